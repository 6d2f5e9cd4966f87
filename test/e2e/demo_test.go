package e2e

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

const (
	// busyMachine is printed by the demo when a measurement was itself delayed.
	busyMachine = "this machine was too busy for reliable measurements"
	// interrupted is the exit code that a shell reports for a program killed by SIGINT.
	interrupted = 128 + int(syscall.SIGINT)
)

// forAll returns a copy of the binary that every user may execute.
func forAll(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "keepmesh-demo-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	name := filepath.Join(dir, "keepmesh")
	text, err := os.ReadFile(binary)
	if err := errors.Join(err, os.Chmod(dir, 0o755), os.WriteFile(name, text, 0o755)); err != nil {
		t.Fatal(err)
	}
	// A child that a parallel test has just forked holds the file open until it calls exec.
	for errors.Is(exec.Command(name, "--version").Run(), syscall.ETXTBSY) {
		time.Sleep(10 * time.Millisecond)
	}
	return name
}

// asNobody prefixes a command so that it runs as an unprivileged user.
func asNobody(argv ...string) []string {
	if os.Geteuid() != 0 {
		return argv
	}
	return append([]string{"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--"}, argv...)
}

// perform runs a demo to completion, and retries if the machine was too busy.
func perform(t *testing.T, argv ...string) (string, error) {
	t.Helper()
	var out []byte
	err := lab.Repeat(3, t.Logf, func() error {
		cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
		cmd.Env = append(os.Environ(), "TMPDIR=/tmp")
		cmd.Dir = "/"
		var err error
		out, err = cmd.CombinedOutput()
		if err != nil && bytes.Contains(out, []byte(busyMachine)) {
			return &lab.Unusable{Reason: busyMachine}
		}
		return err
	})
	return string(out), err
}

// leftovers returns the processes that still run a program.
func leftovers(t *testing.T, name string) (left []string) {
	t.Helper()
	links, err := filepath.Glob("/proc/[0-9]*/exe")
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range links {
		if target, err := os.Readlink(l); err == nil && strings.HasPrefix(target, name) {
			left = append(left, l)
		}
	}
	return left
}

func TestDemo(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.UserNS)
	users := map[string]func(...string) []string{"an ordinary user": asNobody}
	if lab.Root.Probe() == nil {
		users["root"] = func(argv ...string) []string { return argv }
	}
	for user, as := range users {
		t.Run(user, func(t *testing.T) {
			t.Parallel()
			name := forAll(t)
			compared := lab.Keepalived.Probe() == nil
			out, err := perform(t, as(name, "demo", "--quick")...)
			if err != nil {
				t.Fatalf("the demo failed with %v:\n%s", err, out)
			}
			for _, want := range []string{
				`\n1\. .* loses power\n(.*\n)*.* power lost\n(.* no reply\n)?.* lb2 answers\n +No holder`,
				`No holder for [\d ]+ ms, then lb2\.`,
				`VRRP.* timers.* 2 609 to 3 609 ms`,
				`\n2\. .* seed list, in a network without multicast\n(.*\n)*.*found each other`,
				`All three nodes run version 1, and lb\d holds the address\.`,
				`It was rolled back after [\d.]+ s, and lb\d served throughout\.`,
				`The address went silent on lb\d before lb\d took it\.\n +Two holders for 0 ms`,
				`Cleaned up`,
			} {
				if !regexp.MustCompile(want).MatchString(out) {
					t.Errorf("the output does not match %q:\n%s", want, out)
				}
			}
			speed := `formed a pair (.*\n)*.*No holder for \d{1,3} ms, then lb2\.  \(expected`
			if user != "root" {
				speed = `Without root, a failover takes about 3 s(.*\n)+ +sudo ` + name + ` demo\n(.*\n)*.* power lost\n.* no reply\n`
			}
			if !regexp.MustCompile(speed).MatchString(out) {
				t.Errorf("the output does not match %q:\n%s", speed, out)
			}
			if got := regexp.MustCompile(`keepalived with unicast_peer.*\n(.*\n){4} +Two holders for [1-9] \d{3} ms`).MatchString(out); got != compared {
				t.Errorf("compared with keepalived: %v, want %v:\n%s", got, compared, out)
			}
			if got := regexp.MustCompile(`\n   keepalived  [#.▇▁]+  [23] \d{3} ms\n`).MatchString(out); got != compared {
				t.Errorf("the clients are compared: %v, want %v:\n%s", got, compared, out)
			}
			if long := regexp.MustCompile(`.{81,}`).FindString(out); long != "" {
				t.Errorf("a line has more than 80 columns: %s", long)
			}
			if strings.Contains(out, "\x1b") {
				t.Error("escape sequences in output that is not a terminal")
			}
			if left := leftovers(t, name); len(left) > 0 {
				t.Errorf("left behind: %v", left)
			}
		})
	}
}

func TestDemoInterruptedCleansUp(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.UserNS)
	name := forAll(t)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var out bytes.Buffer
	argv := asNobody(name, "demo", "--quick", "--compare=false")
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), "TMPDIR=/tmp")
	cmd.Dir, cmd.Stdout, cmd.Stderr = "/", w, w
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	w.Close()
	// A terminal sends the interrupt to the whole group.
	buf := make([]byte, 4096)
	for sent := false; ; {
		n, err := r.Read(buf)
		out.Write(buf[:n])
		if !sent && strings.Contains(out.String(), "power lost") {
			sent = true
			if err := syscall.Kill(-cmd.Process.Pid, syscall.SIGINT); err != nil {
				t.Fatal(err)
			}
		}
		if err != nil {
			break
		}
	}
	var exit *exec.ExitError
	if err := cmd.Wait(); !errors.As(err, &exit) || exit.ExitCode() != interrupted {
		t.Errorf("exited with %v, want exit code %d", err, interrupted)
	}
	if !strings.Contains(out.String(), "Cleaned up") {
		t.Errorf("it does not say that it cleaned up:\n%s", out.String())
	}
	if left := leftovers(t, name); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}
