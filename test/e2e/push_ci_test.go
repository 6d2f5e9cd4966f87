package e2e

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// What a CI job sees of a push: no change for the same text, the plan in its log, and no silent outage.
func TestPushFromACIJob(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2})
	f.startAll()
	n1, n2 := f.node(1), f.node(2)
	piped := func(text, command string) (int, string) {
		f.write(n1.Host, "/run/job.conf", 0o600, text)
		return f.code(n1.Host, "sh", "-c", "cat /run/job.conf | "+binary+" config "+command+" --run-dir "+lab.RunDir+" - 2>/dev/null")
	}
	both := pushText("", second+"/24")
	f.pushed(n1, both, "--now")
	f.holds(second, "n1")

	for _, step := range []struct {
		text, command string
		code          int
		prints        string
	}{
		{both, "plan --json", 0, `"changed": false`},
		{both, "push --yes --json", 0, "{\n  \"changed\": false,\n  \"version\": 1\n}"},
		{pushText(""), "plan --json", 0, `"changed": true`},
		{"", "plan --json", 1, "would end all service"},
		{"", "push --yes --now", 1, ""},
		{pushText(""), "push --yes --now", 1, ""},
		{pushText(""), "push --yes --allow-loss --now", 0, "WARNING: n1, n2 will no longer have " + second},
	} {
		f.holds(second, "n1")
		if code, out := piped(step.text, step.command); code != step.code || !strings.Contains(out, step.prints) {
			t.Fatalf("config %s exits with %d, and prints\n%s\nwant %d and %q", step.command, code, out, step.code, step.prints)
		}
	}
	f.holds(second)

	f.pushed(n1, "# nothing\n", "--now", "--force")
	f.holds(fleetVIP)

	// On a detached node, the bare command would only reattach it.
	f.mustCLI(n2, "config", "detach", "--force")
	f.exits(n2, "config release --all --yes", 0, "all nodes run their own files")
	f.version(n1, 0)
	f.holds(fleetVIP, "n1")
}
