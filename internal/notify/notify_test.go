package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/lab/testlog"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

const waitTimeout = time.Minute

func newNotifier(t *testing.T) (*Notifier, *testlog.Log) {
	t.Helper()
	exec, err := script.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	log := new(testlog.Log)
	n := New(exec, slog.New(slog.NewTextHandler(log, nil)), &observed{})
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		now, stop := context.WithCancel(ctx)
		stop()
		n.Close(now)
		exec.Close(ctx)
	})
	return n, log
}

func resolve(t *testing.T, line string) *script.Command {
	t.Helper()
	words, _ := config.SplitCommand(line)
	c, err := script.Command{Line: line, Args: words}.Resolve(script.Defaults{User: testnet.UserName(t)})
	if err != nil {
		t.Fatal(err)
	}
	return &c
}

// recorder writes a script that appends its process ID and arguments to a file.
func recorder(t *testing.T, dir string) (path, log string) {
	t.Helper()
	path, log = filepath.Join(dir, "rec.sh"), filepath.Join(dir, "rec.log")
	text := "#!/bin/sh\necho \"$$ $*\" >> " + log + "\n"
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	return path, log
}

// recorded returns the arguments of the recorder's runs in the order of their
// process ids, which is the order in which they were started.
func recorded(t *testing.T, log string) []string {
	t.Helper()
	b, err := os.ReadFile(log)
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	type run struct {
		pid  int
		args string
	}
	var runs []run
	for l := range strings.SplitSeq(strings.TrimSpace(string(b)), "\n") {
		pid, args, _ := strings.Cut(l, " ")
		n, _ := strconv.Atoi(pid)
		runs = append(runs, run{n, args})
	}
	slices.SortStableFunc(runs, func(a, b run) int { return cmp.Compare(a.pid, b.pid) })
	// Process ids may have wrapped around: the runs then begin after the
	// largest gap.
	first, gap := 0, 0
	for i := 1; i < len(runs); i++ {
		if d := runs[i].pid - runs[i-1].pid; d > gap && d > 16384 {
			first, gap = i, d
		}
	}
	var args []string
	for i := range runs {
		args = append(args, runs[(first+i)%len(runs)].args)
	}
	return args
}

func flush(t *testing.T, n *Notifier) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if err := n.Flush(ctx); err != nil {
		t.Fatal(err)
	}
}

func hooksFor(t *testing.T, rec, tag string) Hooks {
	t.Helper()
	h := func(event string) *script.Command { return resolve(t, rec+" "+tag+" "+event) }
	return Hooks{
		Master: h("master"), Backup: h("backup"), Fault: h("fault"), Stop: h("stop"),
		Any: h("any"), MasterRxLowerPri: h("rx"), Deleted: h("deleted"), TellDeleted: true,
	}
}

func TestStateScriptRunsBeforeNotify(t *testing.T) {
	n, _ := newNotifier(t)
	rec, log := recorder(t, t.TempDir())
	bare := Hooks{Any: resolve(t, rec+" v3 any"), Fault: resolve(t, rec+" v3 fault")}
	if err := n.Apply(Config{Hooks: map[Object]Hooks{
		{ipc.Instance, "VI_1"}: hooksFor(t, rec, "v1"),
		{ipc.Group, "VI_1"}:    {Any: resolve(t, rec+" g")},
		{ipc.Instance, "VI_3"}: bare,
	}}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []Change{
		{ipc.Instance, "VI_1", Backup, 100},
		{ipc.Instance, "VI_1", Master, 103},
		{ipc.Group, "VI_1", Master, 0},
		{ipc.Instance, "VI_1", MasterRxLowerPri, 103},
		{ipc.Instance, "VI_1", MasterPriority, 90},
		{ipc.Instance, "VI_2", Master, 1},
		{ipc.Instance, "VI_1", Fault, 100},
		{ipc.Instance, "VI_1", Stop, 100},
		{ipc.Instance, "VI_1", Deleted, 100},
		{ipc.Instance, "VI_3", Deleted, 50},
	} {
		deliver(t, n, c)
		flush(t, n)
	}
	want := []string{
		"v1 backup", "v1 any INSTANCE VI_1 BACKUP 100",
		"v1 master", "v1 any INSTANCE VI_1 MASTER 103",
		"g GROUP VI_1 MASTER 0",
		"v1 rx",
		"v1 fault", "v1 any INSTANCE VI_1 FAULT 100",
		"v1 stop", "v1 any INSTANCE VI_1 STOP 100",
		"v1 deleted", "v1 any INSTANCE VI_1 DELETED 100",
		"v3 any INSTANCE VI_3 FAULT 50",
	}
	if d := gocmp.Diff(want, recorded(t, log)); d != "" {
		t.Errorf("scripts (-want +got):\n%s", d)
	}
}

// readAll opens a FIFO and returns a function that reads it until every writer has closed it.
func readAll(t *testing.T, path string) func() string {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return func() string {
		f.SetReadDeadline(time.Now().Add(waitTimeout))
		b, err := io.ReadAll(f)
		if err != nil {
			t.Errorf("reading %s: %v", path, err)
		}
		return string(b)
	}
}

func TestFIFOsGetLinesAndOnlyCreatedOnesAreRemoved(t *testing.T) {
	n, _ := newNotifier(t)
	dir := t.TempDir()
	made, existing := filepath.Join(dir, "made"), filepath.Join(dir, "existing")
	if err := unix.Mkfifo(existing, 0o640); err != nil {
		t.Fatal(err)
	}
	withPriority := map[Object]Hooks{{ipc.Instance, "VI_2"}: {TellPriority: true}}
	if err := n.Apply(Config{Hooks: withPriority, FIFOs: []FIFOConfig{{Path: made, Umask: 0o133}, {Path: existing}}}); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(made)
	if err != nil || info.Mode() != os.ModeNamedPipe|0o644 {
		t.Errorf("created FIFO: %v %v, want prw-r--r--", info.Mode(), err)
	}
	a, b := readAll(t, made), readAll(t, existing)
	deliver(t, n, Change{ipc.Instance, "VI_1", Master, 100})
	deliver(t, n, Change{ipc.Instance, "VI_1", MasterPriority, 90})
	deliver(t, n, Change{ipc.Instance, "VI_2", MasterPriority, 90})
	deliver(t, n, Change{ipc.Instance, "VI_1", MasterRxLowerPri, 100})
	deliver(t, n, Change{ipc.Group, "G 1", Deleted, 0})
	n.Close(context.Background())
	want := "INSTANCE \"VI_1\" MASTER 100\nINSTANCE \"VI_2\" MASTER_PRIORITY 90\nINSTANCE \"VI_1\" MASTER_RX_LOWER_PRI 100\nGROUP \"G 1\" FAULT 0\n"
	for name, got := range map[string]string{made: a(), existing: b()} {
		if d := gocmp.Diff(want, got); d != "" {
			t.Errorf("%s (-want +got):\n%s", filepath.Base(name), d)
		}
	}
	if _, err := os.Lstat(made); !os.IsNotExist(err) {
		t.Errorf("the created FIFO still exists: %v", err)
	}
	if _, err := os.Lstat(existing); err != nil {
		t.Errorf("the FIFO that was there before is gone: %v", err)
	}
}

func TestCreatedFIFOBelongsToItsUser(t *testing.T) {
	needOtherUsers(t)
	n, _ := newNotifier(t)
	id := uint32(65534)
	path := filepath.Join(t.TempDir(), "f")
	if err := n.Apply(Config{FIFOs: []FIFOConfig{{Path: path, UID: &id, GID: &id}}}); err != nil {
		t.Fatal(err)
	}
	var st unix.Stat_t
	if err := unix.Lstat(path, &st); err != nil || st.Uid != id || st.Gid != id {
		t.Errorf("owner %d:%d (%v), want %d:%d", st.Uid, st.Gid, err, id, id)
	}
}

func TestWithoutAReaderNothingBlocksAndDropsAreCounted(t *testing.T) {
	n, log := newNotifier(t)
	path := filepath.Join(t.TempDir(), "f")
	if err := n.Apply(Config{FIFOs: []FIFOConfig{{Path: path}}}); err != nil {
		t.Fatal(err)
	}
	c := Change{ipc.Instance, "VI_1", Master, 100}
	const lines = 10000 // a FIFO holds 64 KiB
	for range lines {
		deliver(t, n, c)
	}
	dropped := n.Dropped()
	held := lines - int(dropped)
	if dropped == 0 || held*len(c.Line()) > 1<<20 {
		t.Fatalf("%d of %d lines dropped", dropped, lines)
	}
	if got := strings.Count(log.String(), "notify FIFO is full"); got != 1 {
		t.Errorf("logged %d times, want once:\n%s", got, log.String())
	}

	read := readAll(t, path)
	got := make(chan string)
	go func() { got <- read() }()
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(time.Millisecond) {
		deliver(t, n, Change{ipc.Instance, "VI_1", Backup, 1})
		if strings.Contains(log.String(), "accepts lines again") {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the FIFO does not accept lines again after a reader opened it")
		}
	}
	if !strings.Contains(log.String(), fmt.Sprintf("dropped=%d", n.Dropped())) {
		t.Errorf("the log does not report the %d lost lines:\n%s", n.Dropped(), log.String())
	}
	n.Close(context.Background())
	text := <-got
	if want := strings.Repeat(c.Line(), held); !strings.HasPrefix(text, want) {
		t.Errorf("the %d lines that fitted were not read whole", held)
	}
	if !strings.HasSuffix(text, "INSTANCE \"VI_1\" BACKUP 1\n") {
		t.Errorf("the last line is not the last event: %q", text[max(0, len(text)-60):])
	}
}

func TestFIFOScriptReadsTheLastLineAndEnds(t *testing.T) {
	n, log := newNotifier(t)
	dir := t.TempDir()
	path, out, reader := filepath.Join(dir, "f"), filepath.Join(dir, "out"), filepath.Join(dir, "reader.sh")
	text := "#!/bin/sh\necho \"args $*\" >> " + out + "\nwhile read l; do echo \"$l\" >> " + out + "; done < \"$2\"\n"
	if err := os.WriteFile(reader, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	cfg := Config{FIFOs: []FIFOConfig{{Path: path, Script: resolve(t, reader+" conf")}}}
	if err := n.Apply(cfg); err != nil {
		t.Fatal(err)
	}
	deliver(t, n, Change{ipc.Instance, "VI_1", Backup, 100})
	cfg.FIFOs[0].Script = resolve(t, reader+" conf") // an equal configuration on reload
	if err := n.Apply(cfg); err != nil {
		t.Fatal(err)
	}
	awaitText(t, out, "BACKUP")
	deliver(t, n, Change{ipc.Instance, "VI_1", Stop, 100})
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	n.Close(ctx)
	if ctx.Err() != nil {
		t.Error("the script did not end with the FIFO")
	}
	want := "args conf " + path + "\nINSTANCE \"VI_1\" BACKUP 100\nINSTANCE \"VI_1\" STOP 100\n"
	got, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	if d := gocmp.Diff(want, string(got)); d != "" {
		t.Errorf("what the script got (-want +got):\n%s", d)
	}
	for deadline := time.Now().Add(waitTimeout); !strings.Contains(log.String(), "notify FIFO script terminated"); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the script's exit was not logged:\n%s", log.String())
		}
	}
}

func awaitText(t *testing.T, path, text string) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if b, _ := os.ReadFile(path); strings.Contains(string(b), text) {
			return
		}
	}
	b, _ := os.ReadFile(path)
	t.Fatalf("timed out waiting for %s to contain %q:\n%s", path, text, b)
}

func TestExitedFIFOScriptRestartsOnlyOnReload(t *testing.T) {
	n, _ := newNotifier(t)
	dir := t.TempDir()
	rec, log := recorder(t, dir)
	cfg := Config{FIFOs: []FIFOConfig{{Path: filepath.Join(dir, "f"), Script: resolve(t, rec)}}}
	if err := n.Apply(cfg); err != nil {
		t.Fatal(err)
	}
	<-n.fifos[0].run.Ended()
	deliver(t, n, Change{ipc.Instance, "VI_1", Backup, 100})
	if got := recorded(t, log); len(got) != 1 {
		t.Errorf("script ran %d times before the reload, want 1", len(got))
	}
	if err := n.Apply(cfg); err != nil {
		t.Fatal(err)
	}
	<-n.fifos[0].run.Ended()
	if got := recorded(t, log); len(got) != 2 {
		t.Errorf("script ran %d times after the reload, want 2", len(got))
	}
}

func TestUnusableFIFOsAreNamedAndTheRestWorks(t *testing.T) {
	n, _ := newNotifier(t)
	dir := t.TempDir()
	good, plain, link := filepath.Join(dir, "good"), filepath.Join(dir, "plain"), filepath.Join(dir, "link")
	if err := errors.Join(os.WriteFile(plain, nil, 0o600), os.Symlink(plain, link)); err != nil {
		t.Fatal(err)
	}
	err := n.Apply(Config{FIFOs: []FIFOConfig{{Path: dir + "/none/f"}, {Path: link}, {Path: good}, {Path: plain}}})
	for _, want := range []string{
		dir + "/none/f cannot be created: no such file or directory; create its directory or correct the path",
		link + ": cannot be opened: ",
		plain + ": is not a FIFO",
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
	read := readAll(t, good)
	c := Change{ipc.Instance, "VI_1", Master, 100}
	deliver(t, n, c)
	n.Close(context.Background())
	if got := read(); got != c.Line() {
		t.Errorf("good FIFO got %q", got)
	}
	if b, err := os.ReadFile(plain); err != nil || len(b) > 0 {
		t.Errorf("the regular file at the FIFO's path has %q, %v", b, err)
	}
}

func TestFlushWaitsForScriptsAndObeysItsContext(t *testing.T) {
	n, _ := newNotifier(t)
	out := filepath.Join(t.TempDir(), "out")
	if err := n.Apply(Config{Hooks: map[Object]Hooks{
		{ipc.Instance, "slow"}:  {Stop: resolve(t, `/bin/sh -c "sleep 0.2; echo done > `+out+`"`)},
		{ipc.Instance, "stuck"}: {Stop: resolve(t, "/bin/sleep 1000")},
	}}); err != nil {
		t.Fatal(err)
	}
	deliver(t, n, Change{ipc.Instance, "slow", Stop, 1})
	flush(t, n)
	if b, err := os.ReadFile(out); err != nil || string(b) != "done\n" {
		t.Errorf("Flush returned before the script had ended: %q %v", b, err)
	}
	deliver(t, n, Change{ipc.Instance, "stuck", Stop, 1})
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	if err := n.Flush(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Flush of a stuck script: %v, want the deadline", err)
	}
}

// Shutdown does not wait for a script that has hung since an earlier transition, but it does wait
// for the stop scripts.
func TestShutdownWaitsOnlyForStopScripts(t *testing.T) {
	n, _ := newNotifier(t)
	out := filepath.Join(t.TempDir(), "out")
	if err := n.Apply(Config{Hooks: map[Object]Hooks{
		{ipc.Instance, "hangs"}: {Master: resolve(t, "/bin/sleep 1000")},
		{ipc.Instance, "slow"}:  {Stop: resolve(t, `/bin/sh -c "sleep 1.5; echo done > `+out+`"`)},
	}}); err != nil {
		t.Fatal(err)
	}
	deliver(t, n, Change{ipc.Instance, "hangs", Master, 1})
	deliver(t, n, Change{ipc.Instance, "slow", Stop, 1})
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if err := n.FlushLast(ctx); !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
		t.Errorf("shutdown waited for the hung script: %v, %v", err, ctx.Err())
	}
	if b, err := os.ReadFile(out); err != nil || string(b) != "done\n" {
		t.Errorf("shutdown did not wait for the stop script: %q %v", b, err)
	}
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

// Dropped is the number of lines that full FIFOs have lost since they were
// opened.
func (n *Notifier) Dropped() uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	var sum uint64
	for _, f := range n.fifos {
		sum += f.dropped
	}
	return sum
}
