// Package slow keeps long tests out of a plain `go test ./...`.
package slow

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"syscall"
	"testing"
)

// Advice says how to run the tests that were left out.
const Advice = "slow tests are left out; run them with `make test`, with KEEPMESH_SLOW=1, or by name with -run"

// Requested reports whether the slow tests should run.
func Requested() bool {
	if !flag.Parsed() {
		flag.Parse()
	}
	isSelected := func(name string) bool { return flag.Lookup(name).Value.String() != "" }
	isRequired := os.Getenv("KEEPMESH_SLOW") != "" || os.Getenv("HA_REQUIRE") == "all"
	return isRequired || slices.ContainsFunc([]string{"test.run", "test.list", "test.bench", "test.fuzz"}, isSelected)
}

// Test skips a test unless the slow tests are requested.
func Test(t testing.TB) {
	t.Helper()
	if !Requested() {
		t.Skip(Advice)
	}
}

// PrintAdvice prints Advice. The go command hides the output of a package that passes, so the text
// goes to that command's own standard error if it is a terminal or a pipe.
func PrintAdvice() {
	out := os.Stdout
	path := fmt.Sprintf("/proc/%d/fd/2", os.Getppid())
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		if parent, err := os.OpenFile(path, os.O_WRONLY|syscall.O_NONBLOCK|syscall.O_NOCTTY, 0); err == nil {
			defer parent.Close()
			out = parent
		}
	}
	fmt.Fprintln(out, Advice)
}
