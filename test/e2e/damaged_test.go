package e2e

import (
	"strings"
	"testing"
)

// Each of a node's stored files is corrupted in turn before startup. The node still runs the
// cluster's version, which has an address that its local file lacks.
func TestDamagedFileCostsNoAddress(t *testing.T) {
	t.Parallel()
	const data, saved = "/var/lib/keepmesh", "/var/lib/saved"
	f := newFleet(t, fleetOptions{unfenced: true, advert: fast})
	f.startAll()
	f.pushed(f.node(1), strings.Replace(pushText("    version 3", second+"/24"), "advert_int 1", "advert_int 0.1", 1), "--now")
	f.holds(second, "n1")
	m := f.node(1)
	f.stop(m.proc)
	f.holds(second, "n2")
	f.run(m.Host, "cp", "-a", data, saved)
	for file := range strings.FieldsSeq(f.run(m.Host, "sh", "-c", "cd "+saved+" && find . -type f | sort").Stdout) {
		f.run(m.Host, "sh", "-c", "rm -r "+data+"/* && cp -a "+saved+"/. "+data+" && head -c 100 /dev/urandom >"+data+"/"+file)
		p := f.start(m)
		f.holds(second, "n1")
		if out := p.Output(); strings.Contains(out, "goroutine ") || strings.Contains(out, "died: Respawning") {
			t.Errorf("%s: a process exited:\n%s", file, out)
		}
		t.Log(file)
		f.stop(p)
		f.holds(second, "n2")
	}
}
