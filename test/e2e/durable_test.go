package e2e

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// A lab's power loss keeps every written byte, so only the system calls show whether data would
// survive a real one. A node forms a cluster and takes a push under strace.
func TestStoredDataIsSynced(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Strace)
	const program, traceFile = "/run/traced", "/var/lib/trace"
	f := newFleet(t, fleetOptions{nodes: 1})
	m := f.node(1)
	// -D keeps the daemon's pid, -y adds the path to each descriptor, and -z prints only calls that succeed.
	f.write(m.Host, program, 0o700, "#!/bin/sh\nexec strace -D -f --seccomp-bpf -qq -y -z -s 0 -o "+traceFile+
		" -e trace=write,pwrite64,fsync,fdatasync,/^renameat "+binary+" \"$@\"\n")
	f.startRelease(m, program)
	f.holds(fleetVIP, "n1")
	f.cluster(m, "be a cluster of one", func(s *statusOf) bool { return s.Quorum.Have })
	f.pushed(m, pushText(""), "--now")
	f.version(m, 1)

	var disk *tracedDisk
	f.eventually("all stored data to be synced", func() bool {
		trace, err := m.ReadFile(traceFile)
		if err != nil {
			t.Fatal(err)
		}
		disk = replayTrace(string(trace), "/var/lib/keepmesh")
		return len(disk.risks()) == 0
	}, func() string { return strings.Join(disk.risks(), "\n") })
	for _, name := range []string{"node.pem", "v1", "journal.json"} {
		if !disk.renamed[name] {
			t.Errorf("%s was not renamed into place; only %v were", name, slices.Sorted(maps.Keys(disk.renamed)))
		}
	}
	if !disk.written[raftFile] {
		t.Errorf("the trace has no write to %s", raftFile)
	}
}

// raftFile has Raft's log, which is written in place.
const raftFile = "raft.db"

// tracedDisk is the state of a data_dir according to a trace.
type tracedDisk struct {
	dirtyFiles map[string]bool   // paths that were written since their last sync
	dirtyDirs  map[string]string // directories since whose last sync an entry was renamed, and that entry
	torn       []string          // paths that were renamed into place with unsynced content
	written    map[string]bool   // base names
	renamed    map[string]bool   // base names
}

var (
	tracedWrite  = regexp.MustCompile(`write(?:64)?\(\d+<([^>]*)>`)
	tracedSync   = regexp.MustCompile(`sync\(\d+<([^>]*)>`)
	tracedRename = regexp.MustCompile(`renameat2?\(\w+<([^>]*)>, "([^"]*)", \w+<([^>]*)>, "([^"]*)"`)
)

func replayTrace(trace, dataDir string) *tracedDisk {
	d := &tracedDisk{dirtyFiles: map[string]bool{}, dirtyDirs: map[string]string{}, written: map[string]bool{}, renamed: map[string]bool{}}
	resolve := func(dir, name string) string {
		if filepath.IsAbs(name) {
			return name
		}
		return filepath.Join(dir, name)
	}
	for line := range strings.Lines(trace) {
		if !strings.Contains(line, dataDir) {
			continue
		}
		if call := tracedWrite.FindStringSubmatch(line); call != nil {
			d.dirtyFiles[call[1]] = true
			d.written[filepath.Base(call[1])] = true
		}
		if call := tracedSync.FindStringSubmatch(line); call != nil {
			delete(d.dirtyFiles, call[1])
			delete(d.dirtyDirs, call[1])
		}
		if call := tracedRename.FindStringSubmatch(line); call != nil {
			d.rename(resolve(call[1], call[2]), resolve(call[3], call[4]))
		}
	}
	return d
}

// rename records that a file, or a directory with all its files, has got its final name.
func (d *tracedDisk) rename(from, to string) {
	d.renamed[filepath.Base(to)] = true
	d.dirtyDirs[filepath.Dir(to)] = filepath.Base(to)
	for path := range d.dirtyFiles {
		if path == from || strings.HasPrefix(path, from+"/") {
			d.torn = append(d.torn, to+strings.TrimPrefix(path, from))
			delete(d.dirtyFiles, path)
		}
	}
}

// risks lists what a power loss could damage or lose.
func (d *tracedDisk) risks() (risks []string) {
	for _, path := range d.torn {
		risks = append(risks, path+" was renamed into place before it was synced")
	}
	for dir, name := range d.dirtyDirs {
		risks = append(risks, dir+" was not synced after "+name+" was renamed")
	}
	for path := range d.dirtyFiles {
		if filepath.Base(path) == raftFile {
			risks = append(risks, path+" was not synced after a write")
		}
	}
	return risks
}
