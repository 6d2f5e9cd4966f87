package probeport

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// turns is a loop with one descriptor.
type turns struct {
	sync.Mutex
	fd int
	fn func()
}

func (l *turns) Watch(fd int, fn func()) { l.fd, l.fn = fd, fn }
func (l *turns) Unwatch(int)             { l.fn = nil }

// run serves until the test ends.
func (l *turns) run(t *testing.T) {
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-stop:
				return
			default:
			}
			l.Lock()
			if l.fn != nil {
				l.fn()
			}
			l.Unlock()
			_, _ = unix.Poll([]unix.PollFd{{Fd: int32(l.fd), Events: unix.POLLIN}}, 5)
		}
	}()
	t.Cleanup(func() { close(stop); <-done })
}

func open(t *testing.T, host string) (*Port, *turns, string) {
	t.Helper()
	free, err := net.Listen("tcp", host+":0")
	if err != nil {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatal(err)
		}
		t.Skip(err) // no IPv6 here
	}
	at := free.Addr().String()
	free.Close()
	l := &turns{}
	p, err := Open(l, netip.MustParseAddrPort(at))
	if err != nil {
		t.Fatal(err)
	}
	return p, l, at
}

func TestProbesAreAnswered(t *testing.T) {
	p, l, at := open(t, "127.0.0.1")
	l.run(t)
	client := &http.Client{Timeout: time.Minute}
	for method, want := range map[string]struct {
		code int
		body string
	}{"GET": {200, "ok\n"}, "HEAD": {200, ""}, "OPTIONS": {200, ""}, "POST": {405, ""}, "DELETE": {405, ""}} {
		r, err := http.NewRequest(method, "http://"+at+"/any/path?x=1", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("X-Long", strings.Repeat("x", 3000))
		a, err := client.Do(r)
		if err != nil {
			t.Fatalf("%s: %v", method, err)
		}
		body, err := io.ReadAll(a.Body)
		if a.StatusCode != want.code || string(body) != want.body || err != nil || !a.Close {
			t.Errorf("%s: %d %q %v, closes %t", method, a.StatusCode, body, err, a.Close)
		}
	}
	// Old probes send lines by hand, in pieces.
	c, err := net.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	for _, piece := range []string{"G", "ET / HT", "TP/1.0\n", "\n"} {
		if _, err := io.WriteString(c, piece); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Millisecond)
	}
	if line, err := bufio.NewReader(c).ReadString('\n'); line != "HTTP/1.1 200 OK\r\n" {
		t.Errorf("%q, %v", line, err)
	}
	c.Close()

	l.Lock()
	p.Close()
	l.Unlock()
	if _, err := net.Dial("tcp", at); !errors.Is(err, unix.ECONNREFUSED) {
		t.Errorf("the closed port: %v", err)
	}
}

// New connections evict idle ones, so that no probe is refused.
func TestIdleConnectionsMakeRoom(t *testing.T) {
	p, l, at := open(t, "127.0.0.1")
	t.Cleanup(p.Close)
	l.run(t)
	var idle []net.Conn
	for range 2 * most {
		c, err := net.Dial("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		idle = append(idle, c)
	}
	a, err := (&http.Client{Timeout: time.Minute}).Get("http://" + at)
	if err != nil || a.StatusCode != http.StatusOK {
		t.Fatalf("%v, %v", a, err)
	}
	a.Body.Close()
	_ = idle[0].SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := idle[0].Read(make([]byte, 1)); !errors.Is(err, io.EOF) && !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("the oldest connection: %v", err)
	}
}

func TestPortsOfBothFamilies(t *testing.T) {
	p, l, at := open(t, "[::]")
	t.Cleanup(p.Close)
	l.run(t)
	_, port, err := net.SplitHostPort(at)
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"127.0.0.1", "::1"} {
		c, err := net.Dial("tcp", net.JoinHostPort(host, port))
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
	}
	if _, err := Open(l, netip.MustParseAddrPort("0.0.0.0:"+port)); !errors.Is(err, unix.EADDRINUSE) {
		t.Errorf("a port that is taken: %v", err)
	}
	// An address that is not here yet.
	q, err := Open(&turns{}, netip.MustParseAddrPort("192.0.2.1:"+port))
	if err == nil {
		q.Close()
	} else if !errors.Is(err, unix.EADDRINUSE) {
		t.Error(err)
	}
}

// The loop's process does not run the garbage collector while it is idle.
func TestProbesDoNotAllocate(t *testing.T) {
	p, l, at := open(t, "127.0.0.1")
	t.Cleanup(p.Close)
	address := unix.SockaddrInet4{Port: int(netip.MustParseAddrPort(at).Port()), Addr: [4]byte{127, 0, 0, 1}}
	request := []byte("GET / HTTP/1.1\r\n\r\n")
	probe := func(serve bool) func() {
		return func() {
			fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
			if err != nil {
				t.Fatal(err)
			}
			if err := unix.Connect(fd, &address); err != nil {
				t.Fatal(err)
			}
			_, _ = unix.Write(fd, request)
			for range 3 {
				if serve {
					l.fn()
				}
			}
			unix.Close(fd)
		}
	}
	if with, without := testing.AllocsPerRun(200, probe(true)), testing.AllocsPerRun(20, probe(false)); with > without {
		t.Errorf("a probe makes %g allocations, its client alone %g", with, without)
	}
}

// A process without descriptors neither spins nor stops for good.
func TestPortBacksOffWithoutDescriptors(t *testing.T) {
	p, l, at := open(t, "127.0.0.1")
	t.Cleanup(p.Close)
	c, err := net.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	next, err := unix.Dup(0)
	if err != nil {
		t.Fatal(err)
	}
	unix.Close(next)
	var usual unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &usual); err != nil {
		t.Fatal(err)
	}
	limit := func(to uint64) {
		t.Helper()
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: to, Max: usual.Max}); err != nil {
			t.Fatal(err)
		}
	}
	// Run the loop without pausing for two backoff periods.
	served := 0
	limit(uint64(next))
	for end, polls := time.Now().Add(2*rest), 0; polls == 0 || time.Now().Before(end); polls++ {
		if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(l.fd), Events: unix.POLLIN}}, 10); n > 0 {
			l.fn()
			served++
		}
	}
	limit(usual.Cur)
	if served == 0 || served > 10 {
		t.Errorf("the loop has served it %d times", served)
	}
	l.run(t)
	if _, err := io.WriteString(c, "GET / HTTP/1.0\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(c).ReadString('\n'); line != "HTTP/1.1 200 OK\r\n" {
		t.Errorf("afterwards: %q, %v", line, err)
	}
}

func TestFreeDetectsAPortInUse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	at := netip.MustParseAddrPort(l.Addr().String())
	if err := Free(at); !errors.Is(err, unix.EADDRINUSE) {
		t.Errorf("a port that is taken: %v", err)
	}
	l.Close()
	if err := Free(at); err != nil {
		t.Errorf("a free port: %v", err)
	}
}
