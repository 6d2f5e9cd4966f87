package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/lab"
)

// A full store rejects values and new versions. It still rolls back, deletes, and opens again.
func TestFullStore(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, expect: 1})
	m := f.node(1)
	f.start(m)
	f.holds(fleetVIP, "n1")
	f.cluster(m, "be a cluster of one", func(s *statusOf) bool { return s.Quorum.Have })
	f.pushed(m, pushText(""), "--now")
	f.pushed(m, pushText("", second+"/24"), "--now")
	dir, err := m.Outside(lab.RunDir)
	if err != nil {
		t.Fatal(err)
	}
	const limit = "the limit is 128 MiB"
	api, keys := client.New(dir), 0
	for size := consensus.MaxValue; size > 0 && keys < 200; {
		if _, err := api.Put(t.Context(), fmt.Sprint("k", keys), []byte(strings.Repeat("x", size))); err == nil {
			keys++
		} else if strings.Contains(err.Error(), limit) {
			size /= 4
		} else {
			t.Fatal(err)
		}
	}
	if code, out := f.cli(m, "cluster", "put", "another", "value"); code == 0 || !strings.Contains(out, limit) {
		t.Fatalf("after %d values a put exits with %d: %s", keys, code, out)
	}
	third := pushText("", "10.7.0.102/24")
	if code, out := f.push(m, third, "--now"); code == 0 || !strings.Contains(out, limit) {
		t.Errorf("a push exits with %d: %s", code, out)
	}
	if code, out := f.cli(m, "config", "rollback", "--yes", "--now", "1"); code != 0 {
		t.Errorf("a rollback exits with %d: %s", code, out)
	}
	f.holds(second)
	if code, out := f.cli(m, "cluster", "delete", "k0"); code != 0 {
		t.Errorf("a delete exits with %d: %s", code, out)
	}
	f.pushed(m, third, "--now")
	f.stop(m.proc)
	f.start(m)
	f.reads(m, "k1", strings.Repeat("x", consensus.MaxValue))
}
