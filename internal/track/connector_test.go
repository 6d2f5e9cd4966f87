package track

import (
	"encoding/binary"
	"errors"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

// message is one connector message as the kernel writes it.
func message(what uint32, fields ...uint32) []byte {
	ne := binary.NativeEndian
	length := unix.NLMSG_HDRLEN + cnHeader + eventHeader + 4*len(fields)
	b := make([]byte, unix.NLMSG_HDRLEN+cnHeader+eventHeader, length)
	ne.PutUint32(b, uint32(length))
	ne.PutUint32(b[unix.NLMSG_HDRLEN+cnHeader:], what)
	for _, f := range fields {
		b = ne.AppendUint32(b, f)
	}
	return b
}

func TestEventsOfProcessesAreDecodedAndThoseOfThreadsLeftOut(t *testing.T) {
	var b []byte
	for _, m := range [][]byte{
		message(0, 0, 0),
		message(procFork, 10, 10, 11, 11), message(procFork, 10, 10, 12, 10),
		message(procExec, 11, 11), message(procName, 11, 11, 0, 0, 0, 0), message(procName, 12, 10, 0, 0, 0, 0),
		message(4, 11, 11, 0, 0), message(procExit, 12, 10, 0, 0), message(procExit, 11, 11, 0, 0),
	} {
		b = append(b, m...)
	}
	var got []procEvent
	collect := func(ev procEvent) { got = append(got, ev) }
	parseEvents(b, collect)
	want := []procEvent{{procFork, 11, 10}, {procExec, 11, 0}, {procName, 11, 0}, {procExit, 11, 0}}
	if d := cmp.Diff(want, got, cmp.AllowUnexported(procEvent{})); d != "" {
		t.Error(d)
	}
	for n := range b {
		parseEvents(b[:n], func(procEvent) {})
	}
	got = nil
	parseEvents(message(procFork, 1, 1), collect)
	if len(got) != 0 {
		t.Errorf("a truncated fork event is decoded as %+v", got)
	}
}

// tree creates a fake /proc with the given processes, keyed by pid.
func tree(t *testing.T, procs map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for pid, name := range procs {
		if err := os.MkdirAll(filepath.Join(root, pid), 0o755); err != nil {
			t.Fatal(err)
		}
		for file, text := range map[string]string{"stat": pid + " (" + name + ") S 0", "cmdline": name + "\x00"} {
			if err := os.WriteFile(filepath.Join(root, pid, file), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	return root
}

func TestExitedProcessIsNoLongerCounted(t *testing.T) {
	tracked := map[string]*process{"a": newProcess(settings.Process{ID: "a", Args: []string{"a"}})}
	all := []*process{tracked["a"]}
	c := newCensus(tree(t, map[string]string{"10": "a", "11": "a", "12": "b"}))
	if n := c.count(all)[0]; n != 2 {
		t.Fatalf("%d counted", n)
	}
	for _, s := range []struct {
		ev    procEvent
		heeds bool
		count int
	}{
		{procEvent{procExit, 12, 0}, false, 2},
		{procEvent{procExit, 10, 0}, true, 1},
		{procEvent{procFork, 10, 11}, true, 2}, // the pid is reused
		{procEvent{procFork, 13, 12}, false, 2},
		{procEvent{procExec, 12, 0}, false, 2},
		{procEvent{procExec, 11, 0}, true, 2},
		{procEvent{procLost, 0, 0}, true, 2},
	} {
		if got := c.note(s.ev, tracked); got != s.heeds {
			t.Errorf("%+v: heeded %v", s.ev, got)
		}
		if n := c.count(all)[0]; n != s.count {
			t.Errorf("%+v: %d counted, want %d", s.ev, n, s.count)
		}
	}
}

// requireConnector skips a test that cannot use the proc connector. The vm lane runs it too, so it is
// covered even if all other lanes run in a container.
func requireConnector(t *testing.T) {
	t.Helper()
	c, err := dialConnector()
	if errors.Is(err, unix.ECONNREFUSED) {
		t.Skip("only the machine's first network namespace has the proc connector")
	}
	if err != nil {
		testnet.Missing(t, "no proc connector", err)
	}
	c.close()
}

// The connector reports a process's start and exit. The polling interval is far too long to see
// either.
func TestConnectorReportsProcesses(t *testing.T) {
	requireConnector(t)
	name := filepath.Join(t.TempDir(), "kmtracked")
	if out, err := exec.Command("cp", "/bin/sleep", name).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	seen := make(chan bool, 10)
	p := NewProcesses(0, nil, func(_ string, up bool, _ string) { seen <- up })
	defer p.Close()
	for end := time.Now().Add(waitTimeout); ; time.Sleep(time.Millisecond) {
		p.mu.Lock()
		ready := p.conn != nil
		p.every = time.Hour
		p.mu.Unlock()
		if ready {
			break
		}
		if time.Now().After(end) {
			t.Fatal("the connector is not used")
		}
	}
	p.Apply([]settings.Process{{ID: "k", Args: []string{"kmtracked"}, Max: math.MaxInt}})
	expect := func(want bool) {
		t.Helper()
		select {
		case got := <-seen:
			if got != want {
				t.Fatalf("up is %v, want %v", got, want)
			}
		case <-time.After(waitTimeout):
			t.Fatalf("no event, want %v", want)
		}
	}
	expect(false)
	for range 3 {
		cmd := exec.Command(name, "1000")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		expect(true)
		if err := cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		expect(false)
		_ = cmd.Wait()
	}
}

func TestConnectorBufferHasTheConfiguredSize(t *testing.T) {
	requireConnector(t)
	p := NewProcesses(0, nil, func(string, bool, string) {})
	defer p.Close()
	p.Enlarge(3 << 20)
	size := func() (n int) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.conn != nil {
			raw, err := p.conn.file.SyscallConn()
			if err != nil {
				t.Fatal(err)
			}
			_ = raw.Control(func(fd uintptr) { n, _ = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF) })
		}
		return n
	}
	for end := time.Now().Add(waitTimeout); size() != 6<<20; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("the buffer has %d bytes", size())
		}
	}
}
