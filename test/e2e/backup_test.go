package e2e

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// startAsInstalled starts a node's daemon with the files that are on its disk.
func (f *fleet) startAsInstalled(m *member) *lab.Proc {
	f.t.Helper()
	p, err := m.Start(lab.Cmd{Argv: []string{binary, "run", "-f", lab.KeepalivedConf, "--run-dir", lab.RunDir, "--mesh", lab.MeshConf}})
	m.proc = f.started(m.Host, p, err)
	return m.proc
}

// The manual's backup is enough to rebuild a cluster on empty machines, and then to replace one of them.
func TestManualBackupAndRestore(t *testing.T) {
	t.Parallel()
	old := newFleet(t, fleetOptions{mesh: func(_ int, text string) string {
		text = regexp.MustCompile(`(?m)^ *bootstrap_expect.*\n`).ReplaceAllString(text, "") // as after invite and join
		return edit(t, text, "    data_dir", "    fencing {\n        policy quorum\n    }\n    data_dir")
	}})
	for _, m := range old.nodes {
		old.says(old.start(m), "Startup complete")
	}
	old.mustCLI(old.node(1), "cluster", "init")
	old.mustCLI(old.node(1), "status", "--wait", "25s")
	const included, secret = "/run/auth.conf", "s3cret"
	old.write(old.node(1).Host, included, 0o600, "authentication {\n    auth_type PASS\n    auth_pass "+secret+"\n}\n")
	old.pushed(old.node(1), pushText("include "+included, second+"/24"), "--now")
	old.mustCLI(old.node(1), "cluster", "put", "owner", "network team")
	for _, m := range old.nodes {
		old.run(m.Host, "timeout", "10", "sh", "-c", "until grep -qs owner /var/lib/keepmesh/config/values.json; do sleep 0.1; done")
	}
	token, archives := "", map[string]string{}
	for _, s := range stepsOf(t, "backup.md", "Back up") {
		old.do(s, &token)
	}
	const archive = "/run/keepmesh.tar.gz"
	for _, m := range old.nodes {
		name, err := m.Outside(archive)
		if err != nil {
			t.Fatal(err)
		}
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		archives[m.Name()] = string(data)
		old.powerOff(m)
	}

	f := newFleet(t, fleetOptions{})
	empty := func(m *member) {
		f.run(m.Host, "find", "/etc/keepmesh", "/etc/keepalived", "-mindepth", "1", "-delete")
		f.write(m.Host, archive, 0o600, archives[m.Name()])
	}
	for _, m := range f.nodes {
		empty(m)
	}
	steps := stepsOf(t, "backup.md", "Restore")
	for _, s := range steps {
		f.do(s, &token)
	}
	isRestored := func() {
		t.Helper()
		f.holds(fleetVIP, "n1")
		f.holds(second, "n1")
		for _, m := range f.nodes {
			f.cluster(m, "be healthy", func(s *statusOf) bool {
				return len(s.Pending()) == 0 && s.Quorum.FailureTolerance == 1 && found(s).Fencing.Policy == "quorum" && s.Config.Version == f.kept(m)
			})
			if _, text := f.cli(m, "config", "show", "--secrets"); !strings.Contains(text, secret) {
				t.Errorf("%s runs\n%s", m.Name(), text)
			}
			if _, text := f.cli(m, "cluster", "get", "owner"); !strings.Contains(text, "network team") {
				t.Errorf("%s has lost the value: %s", m.Name(), text)
			}
		}
	}
	isRestored()

	m := f.node(3)
	f.powerOff(m)
	f.boot(m)
	f.wipe(m)
	empty(m)
	for _, s := range steps[:2] {
		f.do(step{s.command, m.Name()}, &token)
	}
	isRestored()
}
