package whatif

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestSimulationBreaksATieAsTheRunningClusterDoes(t *testing.T) {
	for _, c := range []struct {
		policy       string
		ids, sources [3]int
		successor    string
	}{
		{config.PolicyQuorum, [3]int{1, 3, 2}, [3]int{1, 2, 3}, "lb2"},
		{config.PolicyQuorum, [3]int{1, 2, 3}, [3]int{1, 3, 2}, "lb3"},
		{config.PolicyAvailability, [3]int{1, 3, 2}, [3]int{1, 2, 3}, "lb3"},
		{config.PolicyAvailability, [3]int{1, 2, 3}, [3]int{1, 3, 2}, "lb2"},
	} {
		for _, fault := range []string{"lb1 dies", "lb1 stops"} {
			q := question(c.policy, 1, fault)
			file := &q.Nodes[0].Text.(config.Bundle).Files[0] // all nodes share it
			file.Text = regexp.MustCompile(`priority \d+`).ReplaceAllString(file.Text, "nopreempt")
			q.Status = &status.Status{Instances: []status.Instance{{Name: "VI_1", Held: status.ByOne, Owner: "lb1"}}}
			for n := range 3 {
				name, i := fmt.Sprint("lb", n+1), &q.Status.Instances[0]
				q.Status.Members = append(q.Status.Members, status.Member{Name: name, UUID: fmt.Sprint(c.ids[n], "0000000-0000")})
				i.Peers = append(i.Peers, status.Peer{Node: name, Source: fmt.Sprint("192.0.2.", c.sources[n])})
			}
			steps, err := Ask(q)
			if err != nil {
				t.Fatal(err)
			}
			if got := steps[1].Instances[0].Holders; !slices.Equal(got, []string{c.successor}) {
				t.Errorf("%+v: after %q the holder is %v", c, fault, got)
			}
		}
	}
}
