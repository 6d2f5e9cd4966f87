package guest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/vm"
)

// binary is the path of the program under test.
var binary string

func TestMain(m *testing.M) {
	vm.Main()
	if text := os.Getenv(sctpVariable); text != "" {
		os.Exit(runSCTP(text))
	}
	os.Exit(lab.RunTests(suite{m}))
}

// labsAtOnce is how many tests run in parallel. Two keep the guest's only CPU busy, and more would
// starve each other.
const labsAtOnce = "2"

type suite struct{ m *testing.M }

func (s suite) Run() int {
	flag.Parse()
	if os.Getenv("KEEPMESH_VM") == "" {
		fmt.Println("no test runs here: these need a virtual machine: make test-release RELEASE_PARTS=guests")
		return 0
	}
	binary = os.Getenv("KEEPMESH_BIN")
	if !filepath.IsAbs(binary) {
		fmt.Println("KEEPMESH_BIN must name the program under test: the guest has no compiler")
		return 1
	}
	chosen := false
	flag.Visit(func(f *flag.Flag) { chosen = chosen || f.Name == "test.parallel" })
	if !chosen {
		if err := flag.Set("test.parallel", labsAtOnce); err != nil {
			panic(err) // the flag is the testing package's own
		}
	}
	return s.m.Run()
}
