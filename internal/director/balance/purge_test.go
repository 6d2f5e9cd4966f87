package balance

import (
	"context"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lvs"
)

// Purge removes the services of a killed daemon and keeps those of other programs.
func TestPurgeRemovesItsOwnServices(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := newServer(t)
	text := "global_defs {\n lvs_sync_daemon eth9\n}\n" + service(a.checked())
	r.load(text)
	r.table(a.addr + " 1")
	foreign := lvs.Service{Family: lvs.IPv4, FWMark: 77, Scheduler: "rr"}
	r.Close(context.Background(), true)
	if _, err := r.kernel.Apply(t.Context(), []lvs.Op{{Kind: lvs.OpNewService, Service: &foreign}}); err != nil {
		t.Fatal(err)
	}
	n, err := Purge(t.Context(), r.read(text), r.kernel)
	if n != 1 || err != nil {
		t.Errorf("%d services, %v", n, err)
	}
	have, err := r.kernel.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var left []lvs.Key
	for i := range have.Entries {
		left = append(left, have.Entries[i].Key)
	}
	if d := cmp.Diff([]lvs.Key{foreign.Key}, left, cmp.Comparer(func(x, y lvs.Key) bool { return x == y })); d != "" {
		t.Errorf("services (-want +got):\n%s", d)
	}
	if running, err := r.kernel.Daemons(t.Context()); len(running) > 0 || err != nil {
		t.Errorf("sync daemons %v, %v", running, err)
	}
}
