package e2e

import (
	"os"
	"path/filepath"
	"testing"
)

const fenceRecord = "/etc/keepmesh/.mesh.conf.fencing"

// A node that stopped in standalone mode still serves without a majority. Each sample is a directory with
// that node's data_dir and fencing record. The command at TestStoredDataOpens records it.
func TestStoredDataOpensWithAWaiver(t *testing.T) {
	if name := os.Getenv("KEEPMESH_RECORD"); name != "" {
		recordStoredWaiver(t, name)
	}
	t.Parallel()
	samples, err := filepath.Glob("testdata/stored/*-waiver")
	if err != nil || len(samples) == 0 {
		t.Fatalf("%d samples, %v", len(samples), err)
	}
	for _, dir := range samples {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{advert: fast, mesh: underQuorum("")})
			n1 := f.node(1)
			f.unpackDataDir(n1, filepath.Join(dir, "n1.tgz"))
			f.text(n1.Host, "/var/lib/keepmesh/daemon.json", `"config_file"`)
			record, err := os.ReadFile(filepath.Join(dir, "fencing.json"))
			if err != nil {
				t.Fatal(err)
			}
			f.write(n1.Host, fenceRecord, 0o600, string(record))
			f.start(n1)
			f.holds(fleetVIP, "n1")
			f.shows(n1, "standalone mode is on")
		})
	}
}

// recordStoredWaiver stops the last node of a fenced cluster in standalone mode, and saves it as a sample.
func recordStoredWaiver(t *testing.T, name string) {
	old := buildRelease(t, name)
	f := newFleet(t, fleetOptions{advert: fast, mesh: underQuorum("")})
	for _, m := range f.nodes {
		f.startRelease(m, old)
	}
	f.joined()
	f.holds(fleetVIP, "n1")
	f.powerOff(f.node(2))
	f.powerOff(f.node(3))
	f.holds(fleetVIP)
	n1 := f.node(1)
	f.mustCLI(n1, "cluster", "standalone", "--yes")
	f.holds(fleetVIP, "n1")
	f.stop(n1.proc)
	f.saveDataDir(n1, "testdata/stored/"+name+"-waiver/n1.tgz")
	record := f.text(n1.Host, fenceRecord, "waived_until_majority")
	if err := os.WriteFile("testdata/stored/"+name+"-waiver/fencing.json", []byte(record), 0o644); err != nil {
		t.Fatal(err)
	}
}
