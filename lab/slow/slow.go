// Package slow marks the tests of the second tier, which `make test` and a plain `go test ./...` leave
// out. A test belongs there if it is long, bounds a real duration, compiles a program, or needs a
// large package.
package slow

import (
	"flag"
	"os"
	"slices"
	"testing"
)

// Advice says how to run the tests that were left out.
const Advice = "second tier: run it with `make test-full`, with KEEPMESH_SLOW=1, or by name with -run"

// Requested reports whether the slow tests should run.
func Requested() bool {
	if !flag.Parsed() {
		flag.Parse()
	}
	isSelected := func(name string) bool { return flag.Lookup(name).Value.String() != "" }
	return os.Getenv("KEEPMESH_SLOW") != "" || slices.ContainsFunc([]string{"test.run", "test.list", "test.bench", "test.fuzz"}, isSelected)
}

// Test skips a test unless the slow tests are requested.
func Test(t testing.TB) {
	t.Helper()
	if !Requested() {
		t.Skip(Advice)
	}
}
