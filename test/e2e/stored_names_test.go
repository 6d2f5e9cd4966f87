package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A node without node_name keeps its name, and the addresses of a member that is off are still known. Each
// sample is a directory with the data_dir of three nodes. The command at TestStoredDataOpens records it.
func TestStoredDataOpensWithNamesAndAddresses(t *testing.T) {
	if name := os.Getenv("KEEPMESH_RECORD"); name != "" {
		recordStoredNames(t, name)
	}
	t.Parallel()
	samples, err := filepath.Glob("testdata/stored/*-names")
	if err != nil || len(samples) == 0 {
		t.Fatalf("%d samples, %v", len(samples), err)
	}
	for _, dir := range samples {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			t.Parallel()
			f := fleetWithoutNodeNames(t)
			n1, n2 := f.node(1), f.node(2)
			f.run(n1.Host, "sh", "-c", "echo renamed >/proc/sys/kernel/hostname")
			for _, m := range []*member{n1, n2} {
				f.unpackDataDir(m, filepath.Join(dir, m.Name()+".tgz"))
				f.start(m)
			}
			f.holds(fleetVIP, "n1")
			f.cluster(n2, "see n1 under its name", func(s *statusOf) bool { return s.Quorum.Have && memberStatus(s, "n1") == "alive" })
			code, text := f.push(n2, pushText("", spareAddressOfN3+"/24"), "--now")
			if code == 0 || !strings.Contains(text, "host address of n3") {
				t.Errorf("a push that takes an address of n3 exits with %d:\n%s", code, text)
			}
		})
	}
}

// spareAddressOfN3 is not in the cluster's state, so only the cache of addresses has it.
const spareAddressOfN3 = "10.7.0.33"

func fleetWithoutNodeNames(t *testing.T) *fleet {
	t.Helper()
	return newFleet(t, fleetOptions{mesh: func(n int, text string) string { return edit(t, text, fmt.Sprintf("node_name n%d", n), "") }})
}

// recordStoredNames pushes a version, stops all nodes, and saves them as a sample.
func recordStoredNames(t *testing.T, name string) {
	old := buildRelease(t, name)
	f := fleetWithoutNodeNames(t)
	f.run(f.node(3).Host, "ip", "address", "add", spareAddressOfN3+"/24", "dev", "eth0")
	for _, m := range f.nodes {
		f.startRelease(m, old)
	}
	f.joined()
	f.pushed(f.node(2), pushText(""), "--now")
	for _, m := range f.nodes {
		f.cluster(m, "end the trial", func(s *statusOf) bool { return s.Config.Version == 1 && !s.Config.Trial })
	}
	for _, m := range f.nodes {
		f.stop(m.proc)
		f.saveDataDir(m, "testdata/stored/"+name+"-names/"+m.Name()+".tgz")
	}
}
