package lab

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// A data race in a program of a host fails the lab, even if nobody reads its output or exit code.
func TestCloseReportsDataRaces(t *testing.T) {
	slow.Test(t)
	Require(t, Netns)
	if _, err := exec.LookPath("cc"); err != nil && os.Getenv(RequireVariable) != "all" {
		t.Skip("the race detector needs a C compiler")
	}
	program := filepath.Join(t.TempDir(), "racy")
	build := exec.Command("go", "build", "-race", "-o", program, "./testdata/racy")
	build.Env = append(os.Environ(), "CGO_ENABLED=1")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	l, err := New(t.Context(), Options{Name: "race"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	h, err := l.Host(t.Context(), "a", HostOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.Run(t.Context(), "sh", "-c", program+" >/dev/null 2>&1 || true"); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err == nil || !strings.Contains(err.Error(), "WARNING: DATA RACE") {
		t.Errorf("Close returned %v, want the detector's report", err)
	}
}
