package probe

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/checks"
)

func listen(t *testing.T, addr string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func at(l net.Listener, timeout time.Duration) Conn {
	return Conn{To: l.Addr().(*net.TCPAddr).AddrPort(), Timeout: timeout}
}

func to(addr string, timeout time.Duration) Conn {
	return Conn{To: netip.MustParseAddrPort(addr), Timeout: timeout}
}

// full returns a listener with a full accept queue, which does not reply to a SYN.
func full(t *testing.T) Conn {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	if err := unix.Listen(fd, 0); err != nil {
		t.Fatal(err)
	}
	sa, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	c := to(fmt.Sprintf("127.0.0.1:%d", sa.(*unix.SockaddrInet4).Port), 300*time.Millisecond)
	conn, err := net.DialTimeout("tcp", c.To.String(), longTimeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	awaitQueued(t, fd)
	return c
}

// awaitQueued waits until a connection is in a listener's accept queue.
func awaitQueued(t *testing.T, listener int) {
	t.Helper()
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}, int(longTimeout.Milliseconds()))
		if n == 1 {
			return
		}
		if !errors.Is(err, unix.EINTR) {
			t.Fatalf("no connection is queued: %v", err)
		}
	}
}

func TestTCP(t *testing.T) {
	d := newHarness(t)
	v4, v6 := listen(t, "127.0.0.1:0"), listen(t, "[::1]:0")
	d.want(&TCP{at(v4, longTimeout)}, "up: ")
	d.want(&TCP{at(v6, longTimeout)}, "up: ")
	d.want(&TCP{to("127.0.0.1:1", longTimeout)}, "down: refused")
	d.want(&TCP{to("[::1]:1", longTimeout)}, "down: refused")
	d.want(&TCP{to("192.0.2.1:80", longTimeout)}, "down: no route")
	d.want(&TCP{full(t)}, "down: timed out after 0.3 s")
	d.want(&TCP{to("10.9.0.77:80", 60*time.Millisecond)}, "down: timed out after 60 ms")
}

func TestTCPHostUnreachable(t *testing.T) {
	d := newHarness(t)
	// No host on d0 replies, so neighbour resolution fails after three solicitations.
	d.want(&TCP{to("10.9.0.78:80", longTimeout)}, "down: host unreachable")
}

// seen returns the source address of the next connection to l.
func seen(t *testing.T, l net.Listener) netip.AddrPort {
	t.Helper()
	l.(*net.TCPListener).SetDeadline(time.Now().Add(longTimeout))
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	return c.RemoteAddr().(*net.TCPAddr).AddrPort()
}

func TestViaIsUsed(t *testing.T) {
	d := newHarness(t)
	l := listen(t, "127.0.0.1:0")
	c := at(l, longTimeout)
	c.Via = &Via{Source: netip.MustParseAddrPort("127.0.0.5:0")}
	d.want(&TCP{c}, "up: ")
	if from := seen(t, l); from.Addr() != c.Via.Source.Addr() {
		t.Errorf("came from %v, want %v", from, c.Via.Source)
	}
	c.Via = &Via{Source: netip.MustParseAddrPort("127.0.0.6:4321")}
	d.want(&TCP{c}, "up: ")
	if from := seen(t, l); from != c.Via.Source {
		t.Errorf("came from %v, want %v", from, c.Via.Source)
	}
	c.Via = &Via{Source: netip.AddrPortFrom(netip.Addr{}, 4322)}
	d.want(&TCP{c}, "up: ")
	if from := seen(t, l); from.Port() != 4322 {
		t.Errorf("came from %v, want port 4322", from)
	}
	c.Via = &Via{Interface: "lo", Mark: 5}
	d.want(&TCP{c}, "up: ")
	seen(t, l)
	c.Via = &Via{Interface: "d0"}
	if got := d.ask(&TCP{c}); got == "up: " {
		t.Error("a connection bound to another interface reached 127.0.0.1")
	}
	t.Run("every kind", everyKindUsesVia)
}

func everyKindUsesVia(t *testing.T) {
	d := newHarness(t)
	via := &Via{Source: netip.MustParseAddrPort("127.0.0.7:4444"), Interface: "lo", Mark: 9}
	sources := make(chan string, 10)
	stream := func(answer string) Conn {
		l := listen(t, "127.0.0.1:0")
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				sources <- c.RemoteAddr().String()
				io.WriteString(c, answer)
				c.(*net.TCPConn).CloseWrite()
				io.Copy(io.Discard, c)
				c.Close()
			}
		}()
		c := at(l, longTimeout)
		c.Via = via
		return c
	}
	packets := func() Conn {
		pc, err := net.ListenPacket("udp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { pc.Close() })
		go func() {
			for b := make([]byte, 1000); ; {
				n, from, err := pc.ReadFrom(b)
				if err != nil {
					return
				}
				sources <- from.String()
				b[2] |= 0x80
				pc.WriteTo(b[:n], from)
			}
		}()
		return Conn{To: pc.LocalAddr().(*net.UDPAddr).AddrPort(), Timeout: longTimeout, Via: via}
	}
	secure := get(stream(""), URL{})
	secure.TLS = &TLS{}
	for _, target := range []Target{
		&TCP{stream("")}, get(stream("HTTP/1.0 200 OK\r\n\r\n"), URL{}), secure,
		&SMTP{Conn: stream("220 hi\r\n")}, &DNS{Conn: packets()}, &UDP{Conn: packets()},
	} {
		if got := d.ask(target); strings.HasPrefix(got, "skipped") {
			t.Errorf("%T: %s", target, got)
			continue
		}
		select {
		case from := <-sources:
			if from != "127.0.0.7:4444" {
				t.Errorf("%T came from %s, want %s", target, from, via.Source)
			}
		case <-time.After(longTimeout):
			t.Errorf("%T never connected", target)
		}
	}
}

func TestMarkIsSet(t *testing.T) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if err := (&Via{Mark: 0xfedcba98}).apply(fd, unix.AF_INET); err != nil {
		t.Fatal(err)
	}
	got, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK)
	if err != nil || uint32(got) != 0xfedcba98 {
		t.Errorf("mark %#x, %v", uint32(got), err)
	}
}

func TestCheckThatCannotRunIsSkipped(t *testing.T) {
	d := newHarness(t)
	l := listen(t, "127.0.0.1:0")
	for name, via := range map[string]*Via{
		"source":    {Source: netip.MustParseAddrPort("192.0.2.9:0")},
		"interface": {Interface: "nosuch0"},
	} {
		c := at(l, longTimeout)
		c.Via = via
		for _, target := range []Target{
			&TCP{c}, &HTTP{Conn: c, URLs: []URL{{Path: "/"}}}, &SMTP{Conn: c}, &UDP{Conn: c}, &DNS{Conn: c}, &Ping{c},
		} {
			if got := d.ask(target); !strings.HasPrefix(got, "skipped: ") {
				t.Errorf("%T with a missing %s: %q, want it skipped", target, name, got)
			}
		}
	}
}

func TestTCPAnswersEveryRequestOnce(t *testing.T) {
	d := newHarness(t)
	l := listen(t, "127.0.0.1:0")
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			c.Close()
		}
	}()
	good := &TCP{at(l, longTimeout)}
	bad := &TCP{to("127.0.0.1:1", longTimeout)}
	late := &TCP{to("10.9.0.77:80", 200*time.Millisecond)}
	const n = 600
	var rs []Request
	for i := range n {
		rs = append(rs, Request{Checker: checks.Number(i), Run: uint32(i + 1), Target: []Target{good, bad, late}[i%3]})
	}
	for part := range 6 {
		d.Start(rs[part*100 : part*100+100])
	}
	got := map[checks.Number]bool{}
	for range n {
		ev, ok := d.next().(*checks.Finished)
		if !ok {
			t.Fatalf("%+v", ev)
		}
		if ev.Result.OK != (ev.Checker%3 == 0) || ev.Run != uint32(ev.Checker)+1 || got[ev.Checker] {
			t.Errorf("answer %+v, twice: %v", ev, got[ev.Checker])
		}
		got[ev.Checker] = true
	}
}

func TestCloseSkipsRunningChecks(t *testing.T) {
	d := newHarness(t)
	slow := to("10.9.0.77:80", time.Hour)
	d.Start([]Request{
		{Checker: 1, Run: 1, Target: &TCP{slow}},
		{Checker: 2, Run: 1, Target: &HTTP{Conn: slow, URLs: []URL{{Path: "/"}}}},
		{Checker: 3, Run: 1, Target: &UDP{Conn: slow, RequireReply: true}},
	})
	closed := make(chan struct{})
	go func() { d.Close(); close(closed) }()
	for range 3 {
		if ev, ok := d.next().(*checks.Skipped); !ok {
			t.Errorf("answer %+v, want it skipped", ev)
		}
	}
	select {
	case <-closed:
	case <-time.After(longTimeout):
		t.Error("Close does not return")
	}
}

// Without file descriptors, checks are skipped and no target is marked up or down.
func TestDescriptorExhaustionRaisesAndClearsAnAlarm(t *testing.T) {
	d := newHarness(t)
	l := listen(t, "127.0.0.1:0")
	d.want(&TCP{at(l, longTimeout)}, "up: ")
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 0, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	restore := func() { syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old) }
	defer restore()
	c := at(l, longTimeout)
	for _, target := range []Target{
		&TCP{c}, &TCP{c}, &HTTP{Conn: c, URLs: []URL{{Path: "/"}}}, &SMTP{Conn: c}, &UDP{Conn: c}, &DNS{Conn: c}, &Ping{c},
	} {
		if got := d.ask(target); !strings.Contains(got, "too many open files") || !strings.HasPrefix(got, "skipped") {
			t.Errorf("%T without descriptors: %q", target, got)
		}
	}
	restore()
	select {
	case err := <-d.alarms:
		if err == nil {
			t.Error("the first alarm has no cause")
		}
	case <-time.After(longTimeout):
		t.Error("no alarm")
	}
	if len(d.alarms) != 0 {
		t.Errorf("%d more alarms for the same shortage", len(d.alarms))
	}
	d.want(&TCP{c}, "up: ")
	for end := time.Now().Add(longTimeout); time.Now().Before(end); {
		d.want(&TCP{c}, "up: ")
		select {
		case err := <-d.alarms:
			if err != nil {
				t.Errorf("alarm %v, want it cleared", err)
			}
			return
		case <-time.After(50 * time.Millisecond):
		}
	}
	t.Error("the alarm is not cleared")
}

// However many targets hang, the rest of the process can still open descriptors.
func TestChecksLeaveDescriptorsToOthers(t *testing.T) {
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 512, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	defer syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old)
	var taken []int
	defer func() {
		for _, fd := range taken {
			unix.Close(fd)
		}
	}()
	// The limit has changed, so let the prober learn it again first.
	for learnt := false; ; {
		fd, err := newSocket(unix.AF_INET, unix.SOCK_STREAM, 0)
		if err == nil {
			taken = append(taken, fd)
			continue
		}
		if !errors.Is(err, unix.EMFILE) {
			t.Fatal(err)
		}
		if learnt {
			break
		}
		learnt = true
		for _, fd := range taken {
			unix.Close(fd)
		}
		taken = taken[:0]
	}
	for range reserve - 1 {
		fd, err := unix.Open("/dev/null", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			t.Fatalf("with %d check sockets open: %v", len(taken), err)
		}
		defer unix.Close(fd)
	}
}

// The caller of Start may also be the goroutine that receives the alarm.
func TestAlarmMayWaitForTheCallerOfStart(t *testing.T) {
	c := at(listen(t, "127.0.0.1:0"), longTimeout)
	returned, told := make(chan struct{}), make(chan error, 1)
	p, err := New(Options{
		Done:  func([]checks.Event) {},
		Alarm: func(err error) { <-returned; told <- err },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 0, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	p.Start([]Request{{Checker: 1, Run: 1, Target: &TCP{c}}})
	syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old)
	close(returned)
	select {
	case err := <-told:
		if err == nil {
			t.Error("the alarm has no cause")
		}
	case <-time.After(longTimeout):
		t.Error("no alarm")
	}
}
