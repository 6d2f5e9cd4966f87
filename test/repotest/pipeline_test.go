package repotest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// verbose returns the output of `go test -v` for a package. It fails if one of its tests does.
func verbose(pkg string, tests ...string) string {
	text := strings.Join(tests, "")
	if strings.Contains(text, "--- FAIL") {
		return text + "FAIL\nFAIL\t" + module + pkg + "\t1s\n"
	}
	return text + "PASS\nok  \t" + module + pkg + "\t1s\n"
}

// outcome returns the output of `go test -v` for one test. Each attribute is a key and a value.
func outcome(result, test, message string, attributes ...string) string {
	text := fmt.Sprintf("=== RUN   %s\n    x_test.go:1: %s\n", test, message)
	for _, attribute := range attributes {
		text += fmt.Sprintf("=== ATTR  %s %s\n", test, attribute)
	}
	return text + fmt.Sprintf("--- %s: %s (0.10s)\n", result, test)
}

// runParts runs .ci/test against a fake go command. Each `go test` prints the next of the outputs,
// and the last one from then on.
func runParts(t *testing.T, parts string, outputs ...string) (text string, passed bool) {
	t.Helper()
	dir := t.TempDir()
	files := map[string]string{"go": `#!/bin/sh
[ "$1" = test ] || exit 0
cd "$(dirname "$0")"
next=$(ls output-* | head -n 1)
text=$(cat "$next")
[ "$(ls output-* | wc -l)" = 1 ] || rm "$next"
printf '%s\n' "$text"
case "$text" in *FAIL* | *exit*) exit 1 ;; esac
`}
	for n, output := range outputs {
		files[fmt.Sprint("output-", n)] = output
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	// The output goes to a file, because the script's progress reporter would keep a pipe open.
	cmd := exec.Command("sh", "-c", `.ci/test `+parts+` >"$0/printed" 2>&1`, dir)
	cmd.Env = append(os.Environ(), "GO="+filepath.Join(dir, "go"), "KEEPMESH_LOGS="+dir, "GITHUB_STEP_SUMMARY=", "RUN=Test")
	runErr := cmd.Run()
	printed, err := os.ReadFile(filepath.Join(dir, "printed"))
	if err != nil {
		t.Fatal(err)
	}
	return string(printed), runErr == nil
}

func TestPipelineReportsEveryOutcome(t *testing.T) {
	t.Chdir(root)
	passing := verbose("mesh", outcome("PASS", "TestA", "chatter"))
	for name, c := range map[string]struct {
		outputs []string
		passes  bool
		says    string
	}{
		"all pass": {[]string{passing}, true, `2 passed, 0 failed, 0 skipped\n$`},
		"a skip has its reason": {
			[]string{verbose("lvs", outcome("SKIP", "TestB", "no IPVS"), outcome("SKIP", "TestC", "second tier: later")), passing},
			true, `1 tests are left to .*\nNot run:\n  no IPVS\n +lvs TestB\n1 passed, 0 failed, 1 skipped`,
		},
		"a failure stops nothing": {
			[]string{verbose("lvs", outcome("FAIL", "TestB", "got 1")), verbose("test/e2e", outcome("FAIL", "TestC", "got 2"))},
			false, `(?s)got 1.*got 2.*Failed:\n  lvs TestB\n +x_test.go:1: got 1\n  test/e2e TestC\n +x_test.go:1: got 2\n0 passed, 2 failed`,
		},
		"a message follows its attribute": {
			[]string{passing, verbose("test/e2e", "=== CONT  TestB\n=== CONT  TestC\n=== ATTR  TestB safety violated\n"+
				"    x_test.go:1: two holders\n--- PASS: TestC (1s)\n--- FAIL: TestB (1s)\n")},
			false, `Failed:\n  test/e2e TestB\n +x_test.go:1: two holders\n`,
		},
		"a timeout with a long excerpt stays, and a host's log does not": {
			[]string{passing, verbose("test/e2e", "=== RUN   TestB\n    x_test.go:1: timed out; last seen: a.log, which ends with\n        text\n"+
				"    x_test.go:2: output of n1: b.log, which ends with\n        text\n--- FAIL: TestB (1s)\n")},
			false, `Failed:\n  test/e2e TestB\n +x_test.go:1: timed out.*\n1 passed`,
		},
		"the first tier repeats nothing": {
			[]string{passing, verbose("test/e2e", outcome("FAIL", "TestC", "late", "stall 300 ms")), passing},
			false, `Failed:\n  test/e2e TestC\n`,
		},
		"a timeout names the test and where it waits": {
			[]string{"=== RUN   TestB\npanic: test timed out\n\trunning tests:\n\t\tTestB (9m)\n" + strings.Repeat("runtime\n", 100) +
				"\t/lvs/b_test.go:7 +0x1\nFAIL\t" + module + "lvs\t1s\n", passing},
			false, `(?s)Failed:\n  lvs \n.* TestB \(9m\)\n.* /lvs/b_test.go:7\n`,
		},
		"a guest that hangs shows its last lines": {
			[]string{"=== RUN   TestB\nvmexec: the guest did not exit\nFAIL\t" + module + "lvs\t1s\n", passing},
			false, `Failed:\n  lvs \n +=== RUN   TestB\n +vmexec: the guest did not exit\n`,
		},
		"a panic":          {[]string{"=== RUN   TestB\npanic: oops\nFAIL\t" + module + "lvs\t1s\n", passing}, false, `(?s)panic: oops.*Failed:\n  lvs`},
		"a build error":    {[]string{"# lvs\nlvs/a.go:1:2: undefined: x\nFAIL\t" + module + "lvs [build failed]\n", passing}, false, `undefined: x`},
		"no test selected": {[]string{passing, verbose("test/e2e")}, false, `selected no test`},
		"go itself fails":  {[]string{passing + "go: exit\n", passing}, false, `exited with 1`},
	} {
		t.Run(name, func(t *testing.T) {
			text, passed := runParts(t, "units smoke", c.outputs...)
			if passed != c.passes || !regexp.MustCompile(c.says).MatchString(text) || strings.Contains(text, "chatter") {
				t.Errorf("passed: %t, want %t and a match for %q, without the output of tests that pass:\n%s", passed, c.passes, c.says, text)
			}
		})
	}
}

func TestSoakReportsAllFailuresAndUnknownNames(t *testing.T) {
	t.Chdir(root)
	text, passed := runParts(t, "soak-labs",
		verbose("test/e2e", outcome("FAIL", "TestMixedSpeedsAndThePreviousRelease", "two holders")),
		verbose("test/e2e", outcome("PASS", "TestClusterUnderRandomFaults", "")))
	want := regexp.MustCompile(`Failed:\n  test/e2e TestMixedSpeeds.*\n.*two holders\n  TestScriptsOfTwoNodesAreNeverBothMaster has run no test`)
	if passed || !want.MatchString(text) {
		t.Errorf("passed: %t, want a failure that matches %q:\n%s", passed, want, text)
	}
}

func TestLabIsRepeatedOnlyAfterAMeasuredStall(t *testing.T) {
	t.Chdir(root)
	const stall, violation = "stall 300 ms", "safety violated"
	failure := func(attributes ...string) string {
		return verbose("test/e2e", outcome("FAIL", "TestA", "late", attributes...))
	}
	// subtests returns two failed subtests, of which the first has measured a stall.
	subtests := func(attributesOfSecond string) string {
		return verbose("test/e2e", "=== RUN   TestA\n=== RUN   TestA/x\n=== ATTR  TestA/x "+stall+"\n=== RUN   TestA/y\n"+attributesOfSecond+
			"--- FAIL: TestA (1s)\n    --- FAIL: TestA/x (1s)\n    --- FAIL: TestA/y (1s)\n")
	}
	success := verbose("test/e2e", outcome("PASS", "TestA", ""))
	for name, c := range map[string]struct {
		first, second   string
		repeats, passes bool
	}{
		"a stall":                    {failure(stall), success, true, true},
		"no stall":                   {failure(), success, false, false},
		"two holders during a stall": {failure(violation, stall), success, false, false},
		"a stall both times":         {failure(stall), failure(stall), true, false},
		"a stall in each subtest":    {subtests("=== ATTR  TestA/y " + stall + "\n"), success, true, true},
		"a stall in one subtest":     {subtests(""), success, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			text, passed := runParts(t, "peers", c.first, c.second, success)
			repeated := strings.Contains(text, "Repeated:\n  test/e2e TestA: it failed while the machine stalled for 300 ms\n")
			if passed != c.passes || repeated != c.repeats {
				t.Errorf("passed: %t, repeated: %t; want %t and %t:\n%s", passed, repeated, c.passes, c.repeats, text)
			}
		})
	}
}

func TestSummaryListsTheSlowestTests(t *testing.T) {
	t.Chdir(root)
	const steps = "=== RUN   TestSteps\n=== RUN   TestSteps/a\n--- PASS: TestSteps (30.00s)\n    --- PASS: TestSteps/a (20.00s)\n"
	const table = "=== RUN   TestTable\n=== PAUSE TestTable/a\n=== PAUSE TestTable/b/c\n--- PASS: TestTable (900.00s)\n" +
		"    --- PASS: TestTable/a (25.00s)\n    --- PASS: TestTable/b/c (15.00s)\n"
	text, _ := runParts(t, "peers", verbose("test/e2e", steps, table))
	if want := "Slowest:\n    40 s  test/e2e TestTable\n    30 s  test/e2e TestSteps\n"; !strings.Contains(text, want) {
		t.Errorf("want %q in\n%s", want, text)
	}
}

func TestRowThatHasNotRunFailsThePart(t *testing.T) {
	t.Chdir(root)
	text, passed := runParts(t, "labs", verbose("test/e2e", outcome("PASS", "TestOneGroupWithKeepalived", "")))
	if passed || !strings.Contains(text, "names the row TestOneGroupWithKeepalived/multicast, which has not run") {
		t.Errorf("passed: %t, want a failure that names the row:\n%s", passed, text)
	}
}

// A renamed test would silently lose its place.
func TestListedLabsExist(t *testing.T) {
	t.Chdir(root)
	list, err := os.ReadFile(".ci/labs")
	if err != nil {
		t.Fatal(err)
	}
	entry := regexp.MustCompile(`^(Test\w+) +(first( race)?|((idle( race)?|browser|race) ?)?(third|( ?row=\S+)*))\n$`)
	for line := range strings.Lines(string(list)) {
		if strings.HasPrefix(line, "#") || line == "\n" {
			continue
		}
		match := entry.FindStringSubmatch(line)
		if match == nil {
			t.Errorf(".ci/labs has the line %q, want a test and its tags", line)
			continue
		}
		if err := exec.Command("grep", "-rqF", "func "+match[1]+"(", "test/e2e").Run(); err != nil {
			t.Errorf(".ci/labs lists %s, which is not in test/e2e: %v", match[1], err)
		}
	}
}
