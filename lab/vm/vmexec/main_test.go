package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/keepmesh/keepmesh/lab/vm"
)

func TestArgumentsForTheGuest(t *testing.T) {
	argv, timeout, err := arguments([]string{"/x/y.test", "-test.testlogfile=/a/b", "-test.timeout=8m0s", "-test.v=true", "-name=trace"})
	if err != nil || timeout != 8*time.Minute {
		t.Errorf("timeout %v, %v; want 8m", timeout, err)
	}
	want := []string{"/x/y.test", "-test.timeout=8m0s", "-test.v=true", "-name=trace"}
	if diff := cmp.Diff(want, argv); diff != "" {
		t.Error(diff)
	}
	if _, _, err := arguments([]string{"/x/y.test", "-test.coverprofile=c.out"}); err == nil {
		t.Error("a profile that would be lost is not refused")
	}
}

func TestOptionsOfAPackage(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "testdata"), 0o755); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "testdata", "vm")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("# why\ncopy ../shared # two directories\nprogram snmpd\nmemory 1024\nrun Kernel\n\n")
	opts := vm.Options{Argv: []string{"x.test"}}
	if err := packageOptions(dir, &opts); err != nil {
		t.Fatal(err)
	}
	want := vm.Options{
		Argv:   []string{"x.test", "-test.run=Kernel"},
		Copy:   []string{filepath.Join(dir, "testdata"), filepath.Join(filepath.Dir(dir), "shared")},
		Tools:  []string{"snmpd"},
		Memory: 1024,
	}
	if diff := cmp.Diff(want, opts); diff != "" {
		t.Error(diff)
	}
	chosen := vm.Options{Argv: []string{"x.test", "-test.run=TestOne"}}
	if err := packageOptions(dir, &chosen); err != nil || len(chosen.Argv) != 2 {
		t.Errorf("the user's own choice became %v, %v", chosen.Argv, err)
	}
	write("memory lots\n")
	if err := packageOptions(dir, &opts); err == nil || !strings.Contains(err.Error(), "lots") {
		t.Errorf("an invalid directive gives %v", err)
	}
	write("disk 10\n")
	if err := packageOptions(dir, &opts); err == nil || !strings.Contains(err.Error(), "want copy") {
		t.Errorf("an unknown directive gives %v", err)
	}
}
