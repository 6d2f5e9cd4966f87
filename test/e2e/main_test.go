package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/slow"
)

const (
	// labsPerTwoCPUs is how many labs run in parallel for each two CPUs. A lab uses about a sixth of a
	// CPU, and the rest of the time is left for bursts.
	labsPerTwoCPUs = 9
	// maxLabs keeps a large machine within the limits that all namespaces share, such as that of inotify
	// instances.
	maxLabs = 16
)

// binary is the path of the program under test. It is in a temporary directory, so that scripts can
// name it without quotes and any user can run it, whatever the checkout's path and mode are.
var binary string

// suite builds the program before the tests run.
type suite struct{ m *testing.M }

func TestMain(m *testing.M) {
	if address := os.Getenv(serveVariable); address != "" {
		serve(address)
	}
	if dev := os.Getenv(floodVariable); dev != "" {
		flood(dev)
		return
	}
	lab.Main()
	if !slow.Requested() {
		fmt.Println("the labs run in `make test` and `make test-full`, with KEEPMESH_SLOW=1, or by name with -run")
		return
	}
	os.Exit(lab.RunTests(suite{m}))
}

func (s suite) Run() int {
	flag.Parse()
	chosen := false
	flag.Visit(func(f *flag.Flag) { chosen = chosen || f.Name == "test.parallel" })
	if !chosen {
		if err := flag.Set("test.parallel", strconv.Itoa(min(labsPerTwoCPUs*runtime.GOMAXPROCS(0)/2, maxLabs))); err != nil {
			panic(err) // the flag is the testing package's own
		}
	}
	dir, err := os.MkdirTemp("", "keepmesh-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		return 1
	}
	defer os.RemoveAll(dir)
	// One test accesses the directory as an unprivileged user.
	if err := os.Chmod(dir, 0o755); err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		return 1
	}
	if binary, err = build(dir); err != nil {
		fmt.Fprintln(os.Stderr, "e2e: no program to test:", err)
		return 1
	}
	return s.m.Run()
}

// build puts the program into dir. It copies the one that KEEPMESH_BIN names, or compiles it.
func build(dir string) (string, error) {
	out := filepath.Join(dir, "keepmesh")
	cmd := exec.Command("go", "build", "-o", out, "../../cmd/keepmesh")
	if given := os.Getenv("KEEPMESH_BIN"); given != "" {
		cmd = exec.Command("cp", given, out)
	}
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if text, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, text)
	}
	return out, os.Chmod(out, 0o755)
}
