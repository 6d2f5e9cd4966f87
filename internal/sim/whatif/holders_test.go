package whatif

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestSimulationStartsFromTheRealHolder(t *testing.T) {
	for _, policy := range []string{config.PolicyAvailability, config.PolicyQuorum} {
		q := question(policy, 1, "lb3 dies")
		file := &q.Nodes[0].Text.(config.Bundle).Files[0] // all nodes share it
		file.Text = strings.Replace(file.Text, "advert_int 1", "nopreempt", 1)
		q.Status = &status.Status{Instances: []status.Instance{{Name: "VI_1", Held: status.ByOne, Owner: "lb3"}}}
		steps, err := Ask(q)
		if err != nil {
			t.Fatal(err)
		}
		if i := steps[1].Instances[0]; !slices.Equal(slices.Concat(i.Before, i.Holders), []string{"lb3", "lb1"}) {
			t.Errorf("%s: the address moves from %v to %v, want from lb3 to lb1", policy, i.Before, i.Holders)
		}
	}
}
