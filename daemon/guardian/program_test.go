package guardian

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The test binary acts as both the guardian, whose file is replaced while it runs, and the child.
func TestChildRunsTheGuardiansBinary(t *testing.T) {
	const role = "PROGRAM_TEST"
	run := func(name, as string) string {
		cmd := exec.Command(name, "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), role+"="+as)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", as, err, out)
		}
		return string(out)
	}
	install := func(name string) {
		text, err := os.ReadFile("/proc/self/exe")
		if err == nil {
			err = os.WriteFile(name+".new", text, 0o755)
		}
		if err == nil {
			err = os.Rename(name+".new", name)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	switch os.Getenv(role) {
	case "guardian":
		install(os.Args[0])
		fmt.Println(run(os.Args[0], "child"))
	case "child":
		SameProgram()
		exe, _ := os.Readlink("/proc/self/exe")
		fmt.Println("runs", exe)
	default:
		name := filepath.Join(t.TempDir(), "program")
		install(name)
		if out := run(name, "guardian"); !strings.Contains(out, "runs "+name+" (deleted)\n") {
			t.Errorf("the child runs the new binary:\n%s", out)
		}
	}
}
