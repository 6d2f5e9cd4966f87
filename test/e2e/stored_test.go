package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
)

// The data that any release has stored opens completely. Each sample is a tarball of the data_dir
// of a one-node cluster. Record a new sample after each release:
//
//	KEEPMESH_RECORD=COMMIT go test ./test/e2e -run TestStoredDataOpens
func TestStoredDataOpens(t *testing.T) {
	if name := os.Getenv("KEEPMESH_RECORD"); name != "" {
		recordStored(t, name)
	}
	t.Parallel()
	samples, err := filepath.Glob("testdata/stored/*.tgz")
	if err != nil || len(samples) < 2 {
		t.Fatalf("%d samples, %v", len(samples), err)
	}
	for _, file := range samples {
		name := strings.TrimSuffix(filepath.Base(file), ".tgz")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{advert: fast, expect: 1})
			m := f.node(1)
			f.unpackDataDir(m, file)
			p := f.start(m)
			f.holds(fleetVIP, "n1")
			f.reads(m, "of", name)
			f.reads(m, "large", strings.Repeat("x", 5000))
			if code, text := f.cli(m, "cluster", "get", "deleted"); code == 0 {
				t.Errorf("a value that was deleted is back: %s", text)
			}
			if name == "7b0eda7" { // this release stored neither events nor versions
				return
			}
			f.happened(m, `^operator .*root on n1 removed the value deleted$`)
			f.version(m, 2)
			f.holds(second, "n1")
			if code, text := f.cli(m, "config", "history"); code != 0 || !strings.Contains(text, "a second address") {
				t.Errorf("config history exits with %d:\n%s", code, text)
			}
			if text := p.Output(); strings.Contains(text, "damaged") {
				t.Errorf("the log reports damage:\n%s", text)
			}
		})
	}
}

// recordStored makes a release store data of each kind, and saves it as a sample.
func recordStored(t *testing.T, name string) {
	old := buildRelease(t, name)
	f := newFleet(t, fleetOptions{advert: fast, expect: 1})
	m := f.node(1)
	p, err := m.Keepmesh(old, m.conf, m.mesh)
	m.proc = f.started(m.Host, p, err)
	f.holds(fleetVIP, "n1")
	f.cluster(m, "be a cluster of one", func(s *statusOf) bool { return s.Quorum.Have })
	for _, args := range [][]string{{"put", "of", name}, {"put", "large", strings.Repeat("x", 5000)}, {"put", "deleted", "1"}, {"delete", "deleted"}} {
		if code, text := f.cli(m, append([]string{"cluster"}, args...)...); code != 0 {
			t.Fatalf("%q exits with %d: %s", args, code, text)
		}
	}
	if name != "7b0eda7" {
		f.pushed(m, pushText(""), "--now")
		f.pushed(m, pushText("", second+"/24"), "--now", "--comment", "a second address")
		f.version(m, 2)
		f.holds(second, "n1")
	}
	f.stop(m.proc)
	f.saveDataDir(m, "testdata/stored/"+name+".tgz")
}

// The versions that the survivor of a pair has pushed alone open too, and reach its peer. Each sample
// is a directory with the data_dir of both nodes. The command above records it.
func TestStoredDataOpensWithABranch(t *testing.T) {
	if name := os.Getenv("KEEPMESH_RECORD"); name != "" {
		recordStoredPair(t, name)
	}
	t.Parallel()
	samples, err := filepath.Glob("testdata/stored/*-pair")
	if err != nil || len(samples) == 0 {
		t.Fatalf("%d samples, %v", len(samples), err)
	}
	for _, dir := range samples {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{nodes: 2})
			n1, n2 := f.node(1), f.node(2)
			for _, m := range f.nodes {
				f.unpackDataDir(m, filepath.Join(dir, m.Name()+".tgz"))
			}
			f.start(n2)
			f.holds(second, "n2")
			f.exits(n2, "config history", 0, "2 .* n2 .* active")
			f.start(n1)
			f.preemptsWith(n1, second)
			f.withoutAlarms(n2)
			f.exits(n1, "config history", 0, "2 .* n2 .* active.*a second address")
		})
	}
}

// recordStoredPair makes n2 of a pair push a version while n1 is down, and saves both as a sample.
func recordStoredPair(t *testing.T, name string) {
	old := buildRelease(t, name)
	f := newFleet(t, fleetOptions{nodes: 2})
	n1, n2 := f.node(1), f.node(2)
	f.startRelease(n1, old)
	f.startRelease(n2, old)
	f.joined()
	f.pushed(n2, pushText(""), "--now")
	f.cluster(n1, "end the trial", func(s *statusOf) bool { return !s.Config.Trial })
	f.stop(n1.proc)
	f.pushed(n2, pushText("", second+"/24"), "--now", "--comment", "a second address")
	f.cluster(n2, "end the trial", func(s *statusOf) bool { return !s.Config.Trial })
	f.stop(n2.proc)
	for _, m := range f.nodes {
		f.saveDataDir(m, "testdata/stored/"+name+"-pair/"+m.Name()+".tgz")
	}
}

// The roster and the alarm ledger open too. Each sample is a directory with the data_dir of n1, n2
// and n4, which has replaced n3. The command above records it.
func TestStoredDataOpensWithARosterAndAlarms(t *testing.T) {
	if name := os.Getenv("KEEPMESH_RECORD"); name != "" {
		recordStoredRoster(t, name)
	}
	t.Parallel()
	samples, err := filepath.Glob("testdata/stored/*-roster")
	if err != nil || len(samples) == 0 {
		t.Fatalf("%d samples, %v", len(samples), err)
	}
	for _, dir := range samples {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{nodes: 4, expect: 3})
			n1 := f.node(1)
			for _, m := range []*member{n1, f.node(2), f.node(4)} {
				f.unpackDataDir(m, filepath.Join(dir, m.Name()+".tgz"))
				f.start(m)
			}
			f.holds(fleetVIP, "n1")
			f.joined()
			f.exits(n1, "cluster get --linearizable "+consensus.RosterKey, 0, `"retired":\[\{"uuid":"[^"]+","name":"n3","rejoins":true\}`)
			// Only the stored ledger knows that this alarm has fired.
			f.withinAMinute("the end of the stored alarm", func() bool {
				return strings.Contains(n1.proc.Output(), "alarm resolved: n4 is")
			})
		})
	}
}

// recordStoredRoster replaces n3 by n4, lets the alarm about the death of n4 fire, and saves the
// remaining nodes as a sample.
func recordStoredRoster(t *testing.T, name string) {
	old := buildRelease(t, name)
	f := newFleet(t, fleetOptions{nodes: 4, expect: 3})
	n1, n2 := f.node(1), f.node(2)
	n3, n4 := f.node(3), f.node(4)
	for _, m := range []*member{n1, n2, n3} {
		f.startRelease(m, old)
	}
	f.joined()
	f.stop(n3.proc)
	f.startRelease(n4, old)
	f.pass(30 * time.Second)
	f.withinAMinute("n3 to expire", func() bool {
		s, err := f.ask(n1)
		return err == nil && memberStatus(&s, "n3") == ""
	})
	f.joined()
	f.powerOff(n4)
	f.withinAMinute("the alarm about n4", func() bool { return strings.Contains(n1.proc.Output(), "alarm firing: n4 is") })
	f.stop(n2.proc)
	f.stop(n1.proc)
	f.boot(n4)
	for _, m := range []*member{n1, n2, n4} {
		f.saveDataDir(m, "testdata/stored/"+name+"-roster/"+m.Name()+".tgz")
	}
}

// The roster still has a node that went down in maintenance. Each sample is a directory with the data_dir
// of three nodes. The command above records it.
func TestStoredDataOpensWithMaintenance(t *testing.T) {
	if name := os.Getenv("KEEPMESH_RECORD"); name != "" {
		recordStoredMaintenance(t, name)
	}
	t.Parallel()
	samples, err := filepath.Glob("testdata/stored/*-maintenance")
	if err != nil || len(samples) == 0 {
		t.Fatalf("%d samples, %v", len(samples), err)
	}
	for _, dir := range samples {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{})
			for _, m := range f.nodes {
				f.unpackDataDir(m, filepath.Join(dir, m.Name()+".tgz"))
			}
			f.start(f.node(2))
			f.start(f.node(3))
			f.awaitMaintenanceInRoster(f.node(2))
			f.start(f.node(1))
			f.shows(f.node(2), `n1 has been in maintenance`)
			f.holds(fleetVIP, "n2")
		})
	}
}

// recordStoredMaintenance stops n1 in maintenance, and saves all nodes as a sample.
func recordStoredMaintenance(t *testing.T, name string) {
	old := buildRelease(t, name)
	f := newFleet(t, fleetOptions{})
	for _, m := range f.nodes {
		f.startRelease(m, old)
	}
	f.joined()
	f.holds(fleetVIP, "n1")
	f.mustCLI(f.node(1), "maintenance", "on")
	f.stop(f.node(1).proc)
	f.awaitMaintenanceInRoster(f.node(2))
	f.stop(f.node(2).proc)
	f.stop(f.node(3).proc)
	for _, m := range f.nodes {
		f.saveDataDir(m, "testdata/stored/"+name+"-maintenance/"+m.Name()+".tgz")
	}
}

func (f *fleet) awaitMaintenanceInRoster(m *member) {
	f.t.Helper()
	var roster string
	f.eventually("a node in maintenance in the roster", func() bool {
		_, roster = f.cli(m, "cluster", "get", "--linearizable", consensus.RosterKey)
		return strings.Contains(roster, `"maintained":{"`)
	}, func() string { return roster })
}

// saveDataDir writes the data_dir of a stopped node to a tarball.
func (f *fleet) saveDataDir(m *member, file string) {
	f.t.Helper()
	f.run(m.Host, "tar", "czf", "/var/lib/keepmesh.tgz", "-C", "/var/lib", "keepmesh")
	data, err := m.ReadFile("/var/lib/keepmesh.tgz")
	if err != nil {
		f.t.Fatalf("%d bytes, %v", len(data), err)
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		f.t.Fatal(err)
	}
	if err := os.WriteFile(file, data, 0o644); err != nil {
		f.t.Fatal(err)
	}
}

// unpackDataDir gives a node the data_dir that saveDataDir has written.
func (f *fleet) unpackDataDir(m *member, file string) {
	f.t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		f.t.Fatal(err)
	}
	f.write(m.Host, "/var/lib/keepmesh.tgz", 0o600, string(data))
	f.run(m.Host, "tar", "xzf", "/var/lib/keepmesh.tgz", "-C", "/var/lib")
}
