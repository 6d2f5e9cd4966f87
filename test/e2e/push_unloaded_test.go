package e2e

import (
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// A comment is no edit: it neither hides another node's edit, nor prevents the way back.
func TestFirstPushBesideUnloadedEdits(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, advert: fast})
	f.startAll()
	n1, n2 := f.node(1), f.node(2)
	f.write(n1.Host, lab.KeepalivedConf, 0o644, n1.conf+"# a remark\n")
	f.write(n2.Host, lab.KeepalivedConf, 0o644, edit(t, n2.conf, "priority 200", "priority 190"))
	f.exits(n1, "config push --yes --now", 1, "`keepmesh reload` on n2")
	f.exits(n2, "reload", 0)
	f.exits(n1, "config push --yes --now", 0, "Undo: keepmesh config release --all")
	f.reports(n2.Host, fleetName, "keep its edit", func(i *instanceOf) bool { return i.Priority == 190 })
}
