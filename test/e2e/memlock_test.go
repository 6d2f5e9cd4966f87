package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// programPages sums the executable's mappings in the vrrp process, in kB.
func (f *fleet) programPages(m *member) (size, resident, unlocked int) {
	f.t.Helper()
	smaps := f.run(m.Host, "cat", fmt.Sprintf("/proc/%d/smaps", f.pid(m, pidVRRP))).Stdout
	inProgram, last := false, 0
	for line := range strings.Lines(smaps) {
		fields, kB := strings.Fields(line), 0
		_, _ = fmt.Sscan(fields[1], &kB)
		switch {
		case !strings.HasSuffix(fields[0], ":"):
			inProgram = fields[len(fields)-1] == binary
		case !inProgram:
		case fields[0] == "Size:":
			size, last = size+kB, kB
		case fields[0] == "Rss:":
			resident += kB
		case fields[0] == "VmFlags:" && !strings.Contains(line, " lo "):
			unlocked += last
		}
	}
	return size, resident, unlocked
}

// The kernel cannot reclaim the pages of the vrrp process. With short leases they are all loaded.
func TestTheVRRPProcessLocksItsMemory(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root)
	f := newFleet(t, fleetOptions{mesh: func(n int, text string) string {
		if n == 1 {
			return ""
		}
		return underQuorum("")(n, strings.Replace(text, "mesh {\n", "mesh {\n    failover_speed quick\n", 1))
	}})
	for n, whole := range []bool{false, true} {
		m := f.node(n + 1)
		f.start(m)
		var size, resident, unlocked int
		f.eventually(m.Name()+" to lock its memory", func() bool {
			size, resident, unlocked = f.programPages(m)
			return size > 0 && unlocked == 0 && (resident == size) == whole
		}, func() string { return fmt.Sprintf("%d kB, %d resident, %d not locked", size, resident, unlocked) })
	}

	limited := f.node(3)
	f.write(limited.Host, lab.KeepalivedConf, 0o644, limited.conf)
	f.write(limited.Host, lab.MeshConf, 0o644, limited.mesh)
	p, err := limited.Start(lab.Cmd{Argv: []string{
		"prlimit", "--memlock=65536", "setpriv", "--bounding-set=-ipc_lock", binary, "run", "--run-dir", lab.RunDir, "--mesh", lab.MeshConf,
	}})
	f.says(f.started(limited.Host, p, err), "WARN cannot lock memory.*CAP_IPC_LOCK or LimitMEMLOCK=infinity")
	f.says(p, "Startup complete")
}
