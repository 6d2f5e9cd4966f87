package cluster

import (
	"errors"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestHostThatHasLeftJoinsOnlyAnotherCluster(t *testing.T) {
	virtual.Test(t, testHostThatHasLeftJoinsOnlyAnotherCluster)
}

func testHostThatHasLeftJoinsOnlyAnotherCluster(t *testing.T) {
	w := newWorld(t, "voter")
	x := w.nodes[0]
	dir := x.mgr.Member().cfg.DataDir
	x.stop()
	if err := errors.Join(RecordDeparture(dir, "edge", []string{"10.0.0.100"}), SetStateAside(dir)); err != nil {
		t.Fatal(err)
	}
	x.start()
	w.eventually("the restored files start a removed node", func() bool { return x.removalText() != "" })
	x.write("mesh.conf", strings.Replace(x.conf, "cluster_name edge", "cluster_name inner", 1))
	x.RequestReload()
	w.eventually("it is a member of the other cluster", func() bool { return x.knows(1, 1) && x.mgr.Position() == Inside })
	if WasRemoved(dir) {
		t.Error("the record of the departure is still there")
	}
}

func TestIsCopy(t *testing.T) {
	dir := t.TempDir()
	for _, isCopy := range []bool{true, false} {
		if err := openTenureFile(dir, "").update(func(r *tenureRecord) { r.Copy = isCopy }); err != nil {
			t.Fatal(err)
		}
		if got := IsCopy(dir); got != isCopy {
			t.Errorf("got %t, want %t", got, isCopy)
		}
	}
}
