package memory

import (
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab/detector"
)

// faults returns the number of minor page faults of this process.
func faults(t *testing.T) int {
	t.Helper()
	b, err := os.ReadFile("/proc/self/stat")
	if err != nil {
		t.Fatal(err)
	}
	// The fields from the third on follow the process name; the tenth is minflt.
	n, err := strconv.Atoi(strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+2:]))[7])
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// build makes many small allocations, like a process that sets up instances, and returns the number
// of page faults.
func build(t *testing.T, size int) int {
	t.Helper()
	before := faults(t)
	kept := make([][]byte, size/1024)
	for n := range kept {
		kept[n] = make([]byte, 1024)
		kept[n][0] = 1
	}
	runtime.KeepAlive(kept)
	return faults(t) - before
}

const size = 16 << 20

// TestMain also runs each measurement in a new process, because the heap of an earlier test would
// already be mapped.
func TestMain(m *testing.M) {
	how := os.Getenv("MEMORY_TEST")
	if how == "" {
		os.Exit(m.Run())
	}
	debug.SetGCPercent(-1)
	switch how {
	case "ready":
		Ready(size, func() bool { return false })
	case "enough":
		Ready(size, func() bool { return true })
	}
	n := build(&testing.T{}, size*3/4)
	if _, err := os.Stdout.WriteString(strconv.Itoa(n)); err != nil {
		os.Exit(1)
	}
	os.Exit(0)
}

func TestPagesArePrefaulted(t *testing.T) {
	detector.SkipPageFaultCount(t)
	measure := func(how string) int {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), "MEMORY_TEST="+how)
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		n, err := strconv.Atoi(string(out))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	bare, ready, enough := measure("bare"), measure("ready"), measure("enough")
	t.Logf("faults: %d without prefaulting, %d with it, %d when it was stopped at once", bare, ready, enough)
	if ready > bare/4 || enough < bare/2 {
		t.Error("prefaulting has no effect, or continues after it was stopped")
	}
}

func TestExpectedSizeIsReadOnce(t *testing.T) {
	name, value, _ := strings.Cut(Environ(4711)[0], "=")
	t.Setenv(name, value)
	if first, second := Expected(), Expected(); first != 4711 || second != 0 {
		t.Errorf("%d, then %d", first, second)
	}
}
