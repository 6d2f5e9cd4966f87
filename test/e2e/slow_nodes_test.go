package e2e

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// Nodes that reply late, as on a busy host, are not reported as gone. They remain members, the
// quorum is as Raft reports it, and the holder's start time is unchanged.
func TestSlowNodesRemainMembers(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 5, expect: 5})
	f.startAll()
	before := f.cluster(f.node(1), "know since when it is the holder", func(s *statusOf) bool { return s.Code() == 0 && !found(s).OwnerSince.IsZero() })
	late := f.nodes[1:4]
	began := lab.Now()
	for _, m := range late {
		f.freeze(m, f.pid(m, pidMesh))
	}
	s, err := f.ask(f.node(5))
	frozen := elapsed(began, lab.Now())
	for _, m := range late {
		f.thaw(m, f.pid(m, pidMesh))
	}
	atMost(t, frozen, 1500*time.Millisecond, "the nodes were frozen long enough to count as gone")
	if err != nil {
		t.Fatal(err)
	}
	i := found(&s)
	if s.Code() != 0 || !s.Quorum.Have || s.Quorum.Alive != 5 || i.Owner != "n1" || i.OwnerSince.Sub(found(&before).OwnerSince).Abs() > time.Second {
		t.Errorf("after %s with 3 of 5 nodes late: code %d, n1 since %s, before since %s\n%s", frozen.value, s.Code(), i.OwnerSince, found(&before).OwnerSince, brief(&s))
	}
	for _, m := range late {
		if got := memberStatus(&s, m.Name()); got != "alive" {
			t.Errorf("%s is %s", m.Name(), got)
		}
	}
}

// A vrrp process that replies late does not trigger the alert for a stalled process.
func TestSlowVRRPProcessIsReportedUp(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{mesh: func(_ int, text string) string {
		return strings.Replace(text, "mesh {", "mesh {\n    http_listen 0.0.0.0:9100", 1)
	}})
	f.startAll()
	m, client := f.node(3), http.Client{Timeout: waitTimeout, Transport: &http.Transport{DialContext: f.hostNamed("client").DialContext}}
	scrape := func() string {
		res, err := client.Get("http://10.7.0.3:9100/metrics")
		if err != nil {
			return err.Error()
		}
		defer res.Body.Close()
		text, _ := io.ReadAll(res.Body)
		return regexp.MustCompile(`(?m)^keepmesh_vrrp_up .*`).FindString(string(text))
	}
	pid := f.pid(m, pidVRRP)
	said, began := make(chan string, 1), lab.Now()
	f.freeze(m, pid)
	go func() { said <- scrape() }()
	f.pass(300 * time.Millisecond)
	f.thaw(m, pid)
	atMost(t, elapsed(began, lab.Now()), 700*time.Millisecond, "the process was frozen long enough to count as stalled")
	if got := <-said; got != "keepmesh_vrrp_up 1" {
		t.Fatalf("after a short freeze: %s", got)
	}
	f.freeze(m, pid)
	defer f.thaw(m, pid)
	if got := scrape(); got != "keepmesh_vrrp_up 0" {
		t.Errorf("during the stall: %s", got)
	}
}
