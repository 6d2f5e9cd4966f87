package privileges

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

const childVariable = "KEEPMESH_TEST_DROP"

// TestMain lets a child drop its privileges, and print those of its threads and of a program that it
// starts.
func TestMain(m *testing.M) {
	if os.Getenv(childVariable) == "" {
		os.Exit(m.Run())
	}
	if err := Drop(vrrp); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	out, err := exec.Command("sh", "-c", "cat /proc/$PPID/task/*/status /proc/self/status").Output()
	fmt.Println(string(out), err)
}

func TestDropReachesEveryThreadAndSurvivesExec(t *testing.T) {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), childVariable+"=1")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	own, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	sets := regexp.MustCompile(`Cap(?:Prm|Eff):\t(\w+)`)
	before, _ := strconv.ParseUint(sets.FindStringSubmatch(string(own))[1], 16, 64)
	found := sets.FindAllStringSubmatch(string(out), -1)
	for _, m := range found {
		if got, _ := strconv.ParseUint(m[1], 16, 64); Set(got) != Set(before)&vrrp {
			t.Errorf("%s, want %016x", m[0], Set(before)&vrrp)
		}
	}
	if n := strings.Count(string(out), "NoNewPrivs:\t1"); n < 3 || 2*n != len(found) {
		t.Errorf("%d of %d threads have no_new_privs", n, len(found)/2)
	}
}

func TestFileAccessIsKeptOnlyWhereNeeded(t *testing.T) {
	dir := t.TempDir()
	expect := func(step, runDir, logFile string, want bool) {
		t.Helper()
		if got := ForVRRP(runDir, logFile)&(1<<unix.CAP_DAC_OVERRIDE) != 0; got != want {
			t.Errorf("%s: CAP_DAC_OVERRIDE is kept: %t", step, got)
		}
	}
	expect("its own run directory", dir, "", false)
	expect("a log file", dir, "/var/log/keepmesh.log", true)
	expect("an unknown run directory", "", "", true)
	if err := os.WriteFile(filepath.Join(dir, "votes"), nil, 0o400); err != nil {
		t.Fatal(err)
	}
	expect("a file that it cannot write", dir, "", true)
	if other := t.TempDir(); os.Chown(other, os.Geteuid()+1, -1) == nil { // only root can
		expect("another user's run directory", other, "", true)
	}
}
