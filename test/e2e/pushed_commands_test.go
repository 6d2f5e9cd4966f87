package e2e

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// A node that tightens pushed_commands drops the lines of the active version in all its processes,
// and refuses the next push that has them.
func TestNodeRefusesPushedCommands(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	const dump = "/etc/keepalived/pushed.data"
	globals := "global_defs {\n state_dump_file " + dump + "\n}\n"
	f.pushed(f.node(1), globals+pushText(""), "--now")

	strict := f.node(2)
	f.write(strict.Host, lab.MeshConf, 0o644, strings.Replace(strict.mesh, "mesh {\n", "mesh {\n pushed_commands none\n", 1))
	if code, out := f.cli(strict, "reload"); code != 0 {
		t.Fatalf("reload exits with %d:\n%s", code, out)
	}
	var out string
	f.eventually("an alarm about the refused line", func() bool {
		_, out = f.cli(f.node(1), "status")
		return strings.Contains(out, "n2 refuses")
	}, func() string { return out })
	for m, file := range map[*member]string{f.node(1): dump, strict: "/tmp/keepalived.data"} {
		f.run(m.Host, "sh", "-c", "kill -USR1 $(cat "+lab.RunDir+"/keepmesh.pid)")
		f.text(m.Host, file, fleetName)
	}
	if code, _ := f.code(strict.Host, "test", "-e", dump); code == 0 {
		t.Errorf("n2 wrote %s", dump)
	}

	code, out := f.push(f.node(3), globals+pushText("", second+"/24"), "--now", "--force")
	if code == 0 || !strings.Contains(out, "new.conf:2:") || !strings.Contains(out, "n2 refuses") || !strings.Contains(out, "pushed_commands none") {
		t.Errorf("the push exits with %d:\n%s", code, out)
	}
	f.pushed(f.node(3), pushText("", second+"/24"), "--now")
	f.version(strict, 2)
}
