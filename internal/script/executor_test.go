package script

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/lab/testlog"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

const waitTimeout = time.Minute

func newExecutor(t testing.TB, log *slog.Logger) *Executor {
	t.Helper()
	e, err := New(log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		e.Close(ctx)
	})
	return e
}

func resolved(t testing.TB, line string) Command {
	t.Helper()
	words, _ := config.SplitCommand(line)
	c, err := Command{Line: line, Args: words}.Resolve(Defaults{User: testnet.UserName(t)})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func await(t *testing.T, r *Run) Result {
	t.Helper()
	select {
	case <-r.Ended():
		return r.Result()
	case <-time.After(waitTimeout):
		t.Fatalf("script %s has not ended", r.cmd.Line)
		panic("unreachable")
	}
}

// expire runs the timer of a run now, as if its time had passed.
func expire(r *Run) {
	r.mu.Lock()
	r.deadline = time.Now()
	r.mu.Unlock()
	r.timeUp()
}

func run(t *testing.T, e *Executor, line string, extra ...string) Result {
	t.Helper()
	return await(t, e.Start(resolved(t, line), extra, 0, nil))
}

// writeScript creates a world-readable executable in a world-accessible directory.
func writeScript(t *testing.T, text string) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "scripttest")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	path := filepath.Join(dir, "s.sh")
	if err := errors.Join(os.Chmod(dir, 0o755), os.WriteFile(path, []byte(text), 0o700), os.Chmod(path, 0o755)); err != nil {
		t.Fatal(err)
	}
	return path
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// awaitFile waits until the file has content and returns it.
func awaitFile(t *testing.T, path string) string {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		if b, err := os.ReadFile(path); err == nil && bytes.HasSuffix(b, []byte("\n")) {
			return strings.TrimSpace(string(b))
		}
	}
	t.Fatalf("%s was not written", path)
	panic("unreachable")
}

func TestResultDescribesHowAScriptEnded(t *testing.T) {
	e := newExecutor(t, nil)
	for _, tc := range []struct {
		line, want string
		ok         bool
	}{
		{"/bin/true", "exit 0", true},
		{"/bin/sh -c 'exit 7'", "exit 7", false},
		{"/bin/sh -c 'kill -9 $$'", "killed by signal 9 (SIGKILL)", false},
	} {
		r := run(t, e, tc.line)
		if got := r.String(); got != tc.want || r.OK() != tc.ok {
			t.Errorf("%s: got %q ok=%v, want %q ok=%v", tc.line, got, r.OK(), tc.want, tc.ok)
		}
	}
}

func TestExtraArgumentsFollowConfiguredOnes(t *testing.T) {
	e := newExecutor(t, nil)
	path := writeScript(t, "#!/bin/sh\nfor a; do echo \"<$a>\"; done > $0.out\n")
	run(t, e, path+` "x y" '' z`, "INSTANCE", "VI 1", "MASTER", "100")
	want := "<x y>\n<>\n<z>\n<INSTANCE>\n<VI 1>\n<MASTER>\n<100>\n"
	if d := cmp.Diff(want, read(t, path+".out")); d != "" {
		t.Errorf("arguments (-want +got):\n%s", d)
	}
}

func TestTimeoutKillsTheGroupWithGrandchildren(t *testing.T) {
	e := newExecutor(t, nil)
	e.killAfter = 50 * time.Millisecond
	for name, trap := range map[string]string{"exits on SIGTERM": "", "ignores SIGTERM": "trap '' TERM\n"} {
		t.Run(name, func(t *testing.T) {
			path := writeScript(t, "#!/bin/sh\n"+trap+"sleep 1000 &\necho $! > $0.pid\nwait\nwait\n")
			r := e.Start(resolved(t, path), nil, time.Hour, nil)
			pid, err := strconv.Atoi(awaitFile(t, path+".pid"))
			if err != nil {
				t.Fatal(err)
			}
			expire(r)
			res := await(t, r)
			if !res.TimedOut || res.OK() || res.String() != "timed out" {
				t.Errorf("got %+v, want a timeout", res)
			}
			awaitGone(t, pid)
		})
	}
}

// awaitGone waits until a process is gone, or is a zombie that its new parent has not reaped yet.
func awaitGone(t *testing.T, pid int) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil || bytes.Contains(stat, []byte(") Z ")) {
			return
		}
	}
	t.Errorf("process %d is still running", pid)
}

func TestASuccessfulScriptLeavesItsDaemonAlive(t *testing.T) {
	e := newExecutor(t, nil)
	path := writeScript(t, "#!/bin/sh\nsleep 1000 &\necho $! > $0.pid\n")
	if r := run(t, e, path); !r.OK() {
		t.Fatal(r)
	}
	pid, _ := strconv.Atoi(strings.TrimSpace(read(t, path+".pid")))
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Errorf("the script's background process is gone: %v", err)
	}
}

func TestScriptsStartInOrder(t *testing.T) {
	e := newExecutor(t, nil)
	c := resolved(t, "/bin/sleep 1000")
	var runs []*Run
	for range 10 {
		runs = append(runs, e.Start(c, nil, 0, nil))
	}
	last := 0
	for _, r := range runs {
		pid := awaitPid(t, r)
		if pid <= last && last-pid < 16384 { // unless process ids have wrapped around
			t.Errorf("pid %d was forked after pid %d", last, pid)
		}
		last = pid
	}
}

func awaitPid(t *testing.T, r *Run) int {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		r.mu.Lock()
		pid := r.pid
		r.mu.Unlock()
		if pid > 0 {
			return pid
		}
	}
	t.Fatal("the script does not start")
	return 0
}

// In a user namespace without privilege, setgroups is refused.
func TestScriptsRunInAUserNamespace(t *testing.T) {
	if os.Getenv("SCRIPT_TEST_USERNS") != "" {
		if mayCallSetgroups() {
			t.Fatal("setgroups is allowed here, so the test would prove nothing")
		}
		if r := run(t, newExecutor(t, nil), "/bin/sh -c 'exit 5'"); r.Code != 5 {
			t.Fatalf("got %v", r)
		}
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run", "^TestScriptsRunInAUserNamespace$")
	cmd.Env = append(os.Environ(), "SCRIPT_TEST_USERNS=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatal(err)
		}
		t.Skipf("cannot create a user namespace: %v", err)
	}
	if err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}

// ordinarySignals removes the C library's two signals, 32 and 33, from a mask. They stay ignored in
// a process started by its posix_spawn, as make does, and a Go program cannot change that.
func ordinarySignals(t *testing.T, hex string) string {
	t.Helper()
	mask, err := strconv.ParseUint(hex, 16, 64)
	if err != nil {
		t.Fatal(err)
	}
	for _, inherited := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT} { // as under nohup, or in the background
		if signal.Ignored(inherited) {
			mask &^= 1 << (inherited - 1)
		}
	}
	return fmt.Sprintf("%016x", mask&^(3<<31))
}

// scriptNice returns the nice value that a script must have: 0, unless this process has a higher
// one and no privilege to lower it.
func scriptNice(t *testing.T) int {
	t.Helper()
	nice := make(chan int)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
		if syscall.Setpriority(syscall.PRIO_PROCESS, syscall.Gettid(), 0) == nil {
			nice <- 0
			return
		}
		priority, err := syscall.Getpriority(syscall.PRIO_PROCESS, syscall.Gettid())
		if err != nil {
			t.Error(err)
		}
		nice <- 20 - priority
	}()
	return <-nice
}

func TestChildHasACleanEnvironment(t *testing.T) {
	e := newExecutor(t, nil)
	e.env = cleanEnv([]string{"PATH=/usr/bin:/bin", "IFS=x", "LD_PRELOAD=/none.so", "KEEP=1"})
	leak, err := syscall.Open("/dev/zero", syscall.O_RDONLY, 0) // no O_CLOEXEC
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(leak)
	path := writeScript(t, `#!/bin/sh
{ tr '\0' '\n' < /proc/$$/environ; ls -l /proc/$$/fd | grep -c dev/zero
readlink /proc/$$/fd/0 /proc/$$/fd/2
# The shell blocks signals while it starts a program: it must read this itself.
while read -r l; do case $l in SigBlk*|SigIgn*) echo "$l";; esac; done < /proc/$$/status
umask; nice; cut -d ' ' -f 5 /proc/$$/stat; echo $$; } > $0.out
`)
	if r := run(t, e, path); !r.OK() {
		t.Fatal(r)
	}
	lines := strings.Split(strings.TrimSpace(read(t, path+".out")), "\n")
	for n, l := range lines {
		if hex, ok := strings.CutPrefix(l, "SigIgn:\t"); ok {
			lines[n] = "SigIgn:\t" + ordinarySignals(t, hex)
		}
	}
	pid := lines[len(lines)-1]
	want := []string{
		"PATH=/usr/bin:/bin", "KEEP=1", "0", "/dev/null", "/dev/null",
		"SigBlk:\t0000000000000000", "SigIgn:\t0000000000000000", "0177", strconv.Itoa(scriptNice(t)), pid, pid,
	}
	if d := cmp.Diff(want, lines); d != "" {
		t.Errorf("what the script sees (-want +got):\n%s", d)
	}
	if m := syscall.Umask(0o22); m == DefaultUmask {
		t.Error("the daemon's own umask was changed")
	} else {
		syscall.Umask(m)
	}
}

func TestAnotherUserRunsTheScript(t *testing.T) {
	needOtherUsers(t)
	var log testlog.Log
	e := newExecutor(t, slog.New(slog.NewTextHandler(&log, nil)))
	// The script stays until its output has been logged, because the pipe is closed a second after its exit.
	path := writeScript(t, "#!/bin/sh\nid -u; id -g; id -G\nuntil [ -e $0.logged ]; do sleep 0.02; done\n")
	c := Command{Line: path, Args: []string{path}}
	c.User, c.Log = "nobody", true
	c, err := c.Resolve(Defaults{User: "root"})
	if err != nil {
		t.Fatal(err)
	}
	r := e.Start(c, nil, 0, nil)
	want := fmt.Sprintf("text=%d\ntext=%d\ntext=%d\n", c.UID, c.GID, c.GID)
	got := ""
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline) && got != want; time.Sleep(2 * time.Millisecond) {
		got = ""
		for l := range strings.SplitSeq(log.String(), "\n") {
			if i := strings.LastIndex(l, "text="); i >= 0 {
				got += l[i:] + "\n"
			}
		}
	}
	if c.UID == 0 || got != want {
		t.Errorf("ids as the script printed them: %q, want %q", got, want)
	}
	if err := os.WriteFile(path+".logged", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if res := await(t, r); !res.OK() {
		t.Error(res)
	}
}

func TestFailureToStartIsAResult(t *testing.T) {
	e := newExecutor(t, nil)
	path := writeScript(t, "#!/nonexistent/interpreter\n")
	got := make(chan Result, 2)
	e.Start(resolved(t, path), nil, 0, func(r Result) { got <- r })
	select {
	case r := <-got:
		if r.OK() || !errors.Is(r.Err, syscall.ENOENT) || !strings.HasPrefix(r.String(), "cannot run: ") {
			t.Errorf("got %v", r)
		}
	case <-time.After(waitTimeout):
		t.Fatal("done was not called")
	}
}

func TestCloseStopsScriptsAndRejectsNewOnes(t *testing.T) {
	e := newExecutor(t, nil)
	deaf := writeScript(t, "#!/bin/sh\ntrap '' TERM\necho $$ > $0.pid\nwhile :; do sleep 1000; done\n")
	r := e.Start(resolved(t, deaf), nil, 0, nil)
	awaitFile(t, deaf+".pid")
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	if err := e.Close(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Close: %v, want the deadline to have passed", err)
	}
	if res := await(t, r); !res.Stopped || res.OK() {
		t.Errorf("got %+v, want stopped", res)
	}
	if res := await(t, e.Start(resolved(t, "/bin/true"), nil, 0, nil)); !errors.Is(res.Err, ErrClosed) {
		t.Errorf("a start after Close gave %v", res)
	}
	if n := e.Running(); n != 0 {
		t.Errorf("%d scripts left", n)
	}
}

// A daemon that is killed outright must not leave its scripts behind.
func TestScriptDiesWithTheDaemon(t *testing.T) {
	if out := os.Getenv("SCRIPT_TEST_CHILD"); out != "" {
		e, err := New(nil)
		if err != nil {
			os.Exit(3)
		}
		c := Command{Args: []string{"/bin/sh", "-c", "echo $$ > " + out + "; exec sleep 1000"}}
		c, _ = c.Resolve(Defaults{})
		<-e.Start(c, nil, 0, nil).Ended()
		os.Exit(4)
	}
	out := filepath.Join(t.TempDir(), "pid")
	cmd := exec.Command(os.Args[0], "-test.run", "^TestScriptDiesWithTheDaemon$")
	cmd.Env = append(os.Environ(), "SCRIPT_TEST_CHILD="+out)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(awaitFile(t, out))
	if err != nil {
		t.Fatal(err)
	}
	cmd.Process.Kill()
	cmd.Wait()
	awaitGone(t, pid)
}

// needOtherUsers skips the test if it cannot chown files to other users or run processes as them, as
// without root or in a user namespace.
func needOtherUsers(t *testing.T) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "probe")
	err := os.WriteFile(path, nil, 0o600)
	if err == nil {
		err = os.Chown(path, 1, 1)
	}
	if err == nil {
		return
	}
	if os.Getenv("HA_REQUIRE") == "all" {
		t.Fatal(err)
	}
	t.Skipf("cannot use other users: %v", err)
}

// The OOM killer should pick a check before the daemon, but must not prefer a notify script or its
// children to other processes.
func TestOOMScoreOfScripts(t *testing.T) {
	e := newExecutor(t, nil)
	// The score is set just after the start, so the script waits for it, and then checks that it lasts.
	c := resolved(t, writeScript(t, `#!/bin/sh
has() { [ "$(cat /proc/self/oom_score_adj)" = "$1" ]; }
until has "$1"; do sleep 0.02; done
sleep 0.2
has "$1"
`))
	own := max(0, ownScore())
	for timeout, want := range map[time.Duration]int{0: own, time.Hour: min(own+500, 1000)} {
		if r := await(t, e.Start(c, []string{strconv.Itoa(want)}, timeout, nil)); !r.OK() {
			t.Errorf("with timeout %v the score does not stay at %d: %v", timeout, want, r)
		}
	}
}

// Running is the number of scripts that are running or waiting to start.
func (e *Executor) Running() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.running)
}

func TestHomeIsSetOnlyWhereItIsNeeded(t *testing.T) {
	c, err := Command{Args: []string{"/bin/true"}, User: "root"}.Resolve(Defaults{})
	if err != nil {
		t.Fatal(err)
	}
	if env := c.environment(nil); len(env) > 0 {
		t.Errorf("an ordinary script gets %q", env)
	}
	c.NeedsHome = true
	for want, env := range map[string][]string{"A=b HOME=/root": {"A=b"}, "HOME=/srv": {"HOME=/srv"}} {
		if got := strings.Join(c.environment(env), " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
