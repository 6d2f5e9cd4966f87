package script

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func capturing(t *testing.T, text string) Command {
	t.Helper()
	c := resolved(t, writeScript(t, "#!/bin/sh\n"+text+"\n"))
	c.Capture = true
	return c
}

func TestLastLineIsCaptured(t *testing.T) {
	e := newExecutor(t, nil)
	for text, want := range map[string]string{
		`true`:                                    "",
		`echo one; echo two >&2; echo; echo " "`:  "two",
		`printf '10%%\r  done'`:                   "done",
		`printf 'a\033[2J\0\377\342\200\256 "é"'`: `a\x1b[2J\x00\xff\u202e "é"`,
		`seq 500000`:                              "500000",
		`head -c 1000000 /dev/zero | tr '\0' x`:   strings.Repeat("x", maxLine) + "...",
		`echo reopened >/dev/stderr`:              "reopened",
	} {
		c := capturing(t, text)
		if os.Geteuid() == 0 {
			c.User = "nobody"
			if other, err := c.Resolve(Defaults{}); err == nil {
				c = other
			}
		}
		r := e.Start(c, nil, waitTimeout, nil)
		if res := await(t, r); !res.OK() || r.LastLine() != want {
			t.Errorf("%s: %s with %q, want %q", text, res, r.LastLine(), want)
		}
	}
	r := e.Start(capturing(t, "exec yes"), nil, 300*time.Millisecond, nil)
	if res := await(t, r); !res.TimedOut {
		t.Errorf("endless output: %s", res)
	}
}

// A background child neither delays the result nor depends on the daemon to read its output.
func TestBackgroundChildKeepsItsOutput(t *testing.T) {
	e, dir := newExecutor(t, nil), t.TempDir()
	child := `for i in $(seq 2400); do [ -e "$1/go" ] && break; sleep 0.05; done; seq 100000 && touch "$1/done"`
	r := e.Start(capturing(t, "("+child+") &\nreadlink /proc/$$/fd/2; exit 3"), []string{dir}, waitTimeout, nil)
	if res := await(t, r); res.Code != 3 || !strings.HasPrefix(r.LastLine(), "pipe:") {
		t.Fatalf("%s with %q", res, r.LastLine())
	}
	until := func(what string, ok func() bool) {
		t.Helper()
		for end := time.Now().Add(waitTimeout); !ok(); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("timed out waiting until %s", what)
			}
		}
	}
	until("this process has closed the pipe", func() bool {
		fds, _ := filepath.Glob("/proc/self/fd/*")
		for _, fd := range fds {
			if target, _ := os.Readlink(fd); target == r.LastLine() {
				return false
			}
		}
		return true
	})
	if err := os.WriteFile(dir+"/go", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	until("the child has written its output", func() bool { _, err := os.Stat(dir + "/done"); return err == nil })
}

func TestArgumentsAreMaskedInOutput(t *testing.T) {
	c := Command{Args: []string{"/bin/check", "-p", "80", "secret", "secret-password"}}
	if got, want := c.Mask("/bin/check: -p 80: cannot log in as secret with secret-password"), "/bin/check: -p 80: cannot log in as ****** with ******"; got != want {
		t.Errorf("got %q", got)
	}
}

func TestNameOfAProcessIsNotMasked(t *testing.T) {
	const output = "haproxy: no process found"
	c := Command{Args: []string{"/usr/bin/killall", "-0", "haproxy"}}
	if got := c.Mask(output); got != output {
		t.Errorf("got %q, want %q", got, output)
	}
}

func TestReleasedScriptCanStillPrint(t *testing.T) {
	path := writeScript(t, "#!/bin/sh\nuntil [ -e $0.go ]; do sleep 0.05; done\necho output && echo survived > $0.out\n")
	c := resolved(t, path)
	c.Capture = true
	r := newExecutor(t, nil).Start(c, nil, 0, nil)
	<-r.Started()
	lifeline, isRunning := r.Release()
	if !isRunning {
		t.Fatal("the script has ended, want it running")
	}
	defer lifeline.close()
	// The exit of the process would close its end of the pipe like this.
	if err := errors.Join(r.output.Close(), os.WriteFile(path+".go", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if got := awaitFile(t, path+".out"); got != "survived" {
		t.Errorf("got %q, want survived", got)
	}
}
