package keepmesh

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab/safety"
)

// failure is the output of go test for a package in which these tests fail with a message.
func failure(pkg, message string, tests ...string) string {
	var b strings.Builder
	for _, name := range tests {
		fmt.Fprintf(&b, "--- FAIL: %s (0.1s)\n    x_test.go:1: %s\n", name, message)
	}
	return b.String() + "FAIL\nFAIL\t" + module + pkg + "\t1s\n"
}

// steady runs .ci/steady in dir against a fake go command, which prints first for the first
// attempt and again for a retry. Calls with the same dir belong to one run.
func steady(t *testing.T, dir, known, first, again string) (output string, passed bool) {
	t.Helper()
	write := func(name, text string) string {
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
		return name
	}
	write("first", first)
	write("again", again)
	program := write("go", `#!/bin/sh
case "$*" in
*-parallel=4*) file=again ;;
*) file=first ;;
esac
cat "$(dirname "$0")/$file"
! grep -q FAIL "$(dirname "$0")/$file"
`)
	cmd := exec.Command(".ci/steady", "-count=1", "--", "./...")
	cmd.Env = append(os.Environ(), "GO="+program, "UNSTEADY="+write("unsteady", known), "UNSTEADY_SEEN="+filepath.Join(dir, "seen"))
	out, err := cmd.CombinedOutput()
	return string(out), err == nil
}

const success = "ok  \t" + module + "mesh\t1s\n"

// recorder keeps the message of a failure instead of failing the test.
type recorder struct {
	testing.TB
	message string
}

func (r *recorder) Errorf(format string, args ...any) { r.message = fmt.Sprintf(format, args...) }

func TestSteadyRetriesOnlyWhatLoadCanExplain(t *testing.T) {
	t.Setenv("NO_RETRY", "")
	late := failure("mesh", "too late", "TestA")
	violation := &recorder{TB: t}
	safety.Violated(violation, "two holders")
	for _, c := range []struct {
		name, known, first, again string
		passes                    bool
		says                      string
	}{
		{"first time", "# mesh TestA\nmesh TestAB\n", late, success, true, "add this line to .ci/unsteady: mesh TestA\n"},
		{"second time", "mesh TestA\n", late, success, false, "unsteady before"},
		{"fails alone too", "", late, late, false, "again, alone"},
		{"data race", "", "WARNING: DATA RACE\n" + late, success, false, "not retried"},
		{"data race that fails no test", "", "WARNING: DATA RACE\n" + success, success, false, "not retried"},
		{"safety violation", "", failure("mesh", violation.message, "TestA"), success, false, "not retried"},
		{"simulated time", "", failure("daemon/sim", "seed 3", "TestA"), success, false, "simulated time"},
		{"panic", "", "panic: x\n" + late, success, false, "did not run to its end"},
		{"killed after a failure", "", strings.Replace(late, "FAIL\n", "signal: killed\n", 1), success, false, "did not run to its end"},
		{"build error beside a failure", "", late + "FAIL\t" + module + "lvs [build failed]\nFAIL\n", success, false, "lvs did not run"},
		{"three tests", "", late + failure("lvs", "too late", "TestB", "TestC"), success, true, "lvs TestC\n"},
		{"four tests", "", late + failure("lvs", "too late", "TestB", "TestC", "TestD"), success, false, "at most 3"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if out, passed := steady(t, t.TempDir(), c.known, c.first, c.again); passed != c.passes || !strings.Contains(out, c.says) {
				t.Errorf("passed: %t, want %t and %q:\n%s", passed, c.passes, c.says, out)
			}
		})
	}
}

func TestReleaseRunRetriesNothing(t *testing.T) {
	t.Setenv("NO_RETRY", "1")
	if out, passed := steady(t, t.TempDir(), "", failure("mesh", "too late", "TestA"), success); passed {
		t.Errorf("the run has passed, want a failure:\n%s", out)
	}
}

func TestSteadyCountsRetriesOverTheWholeRun(t *testing.T) {
	t.Setenv("NO_RETRY", "")
	dir := t.TempDir()
	for n := 1; n <= 4; n++ {
		if out, passed := steady(t, dir, "", failure("mesh", "too late", fmt.Sprint("Test", n)), success); passed != (n <= 3) {
			t.Errorf("call %d passed: %t\n%s", n, passed, out)
		}
	}
}

// A renamed test would silently drop out of the race run.
func TestRacedTestsExist(t *testing.T) {
	list, err := os.ReadFile(".ci/raced")
	if err != nil {
		t.Fatal(err)
	}
	for name := range strings.Lines(string(list)) {
		if name = strings.TrimSpace(name); strings.HasPrefix(name, "#") {
			continue
		}
		if err := exec.Command("grep", "-rqF", "func "+name+"(", "daemon/e2e").Run(); err != nil {
			t.Errorf(".ci/raced lists %s, which is not in daemon/e2e: %v", name, err)
		}
	}
}

// A CI lane succeeds if and only if all its tests pass.
func TestLaneFailsOnlyIfItsTestsFail(t *testing.T) {
	for name, script := range map[string]string{"pass": "echo 'ok  example.org/p'", "fail": "exit 1", "do not exist": "echo 'ok  example.org/p [no tests to run]'"} {
		program := filepath.Join(t.TempDir(), "go")
		if err := os.WriteFile(program, []byte("#!/bin/sh\n[ \"$1\" = list ] && echo example.org/p && exit\n"+script+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command(".ci/test", "unit")
		cmd.Env = append(os.Environ(), "GO="+program, "GITHUB_STEP_SUMMARY=")
		if out, err := cmd.CombinedOutput(); (err == nil) != (name == "pass") {
			t.Errorf("tests that %s: %v\n%s", name, err, out)
		}
	}
}
