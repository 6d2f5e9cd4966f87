package probe

import (
	"bufio"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/checks"
)

// serving marks the child process that accepts a benchmark's connections, so that its CPU time is
// not counted. Its value is "tcp" or "https".
const serving = "KEEPMESH_PROBE_TEST_SERVE"

func acceptForEver() error {
	l, err := net.Listen("tcp", "0.0.0.0:0")
	if err != nil {
		return err
	}
	fmt.Println(l.Addr().(*net.TCPAddr).Port)
	if os.Getenv(serving) == "https" {
		server := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}}
		server.StartTLS()
		select {}
	}
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		c.Close()
	}
}

func startAcceptor(b *testing.B, scheme string) (port uint16) {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), serving+"="+scheme)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StdoutPipe()
	if err != nil {
		b.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		b.Fatal(err)
	}
	if _, err := fmt.Sscan(strings.TrimSpace(line), &port); err != nil {
		b.Fatal(err)
	}
	return port
}

func processorTime() time.Duration {
	var u syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkTCPChecks runs the machine, its driver loop and the prober together at a steady rate,
// with each target checked once a second. The rate fixes the time per operation, so the figure of
// interest is the CPU time.
func BenchmarkTCPChecks(b *testing.B) {
	for _, rate := range []int{1000, 5000} {
		b.Run(fmt.Sprintf("%d per second", rate), func(b *testing.B) { benchmarkRate(b, rate) })
	}
}

func benchmarkRate(b *testing.B, rate int) {
	port := startAcceptor(b, "tcp")
	cfgs := make([]checks.Config, rate)
	targets := make([]TCP, rate)
	for i := range cfgs {
		cfgs[i] = checks.Config{ID: fmt.Sprint(i), DelayLoop: time.Second, Warmup: time.Second, Retry: 1}
		addr := netip.AddrFrom4([4]byte{127, 1, byte(i >> 8), byte(i)})
		targets[i] = TCP{Conn{To: netip.AddrPortFrom(addr, port), Timeout: 5 * time.Second}}
	}
	m := checks.New(rand.New(rand.NewPCG(1, 1)))
	plan, err := m.Prepare(cfgs)
	if err != nil {
		b.Fatal(err)
	}
	events := make(chan []checks.Event, 1000)
	p, err := New(Options{Done: func(evs []checks.Event) { events <- slices.Clone(evs) }})
	if err != nil {
		b.Fatal(err)
	}
	defer p.Close()
	began := time.Now()
	now := func() checks.Instant { return checks.Instant(time.Since(began)) }
	m.Commit(now(), plan)
	var late time.Duration
	var cpu time.Duration
	timer := time.NewTimer(time.Hour)
	for done := 0; done < b.N; {
		due, _ := m.Deadline()
		timer.Reset(time.Duration(due - now()))
		select {
		case evs := <-events:
			for _, ev := range evs {
				if f, ok := ev.(*checks.Finished); !ok || !f.Result.OK {
					b.Fatalf("%+v", ev)
				}
				m.Step(now(), ev)
			}
			done += len(evs)
		case <-timer.C:
			if cpu == 0 {
				cpu = processorTime() // the wait for the first check is over
				b.ResetTimer()
			}
			late = max(late, time.Duration(now()-due))
			var rs []Request
			for _, a := range m.Step(now(), &checks.Tick{}) {
				if s, ok := a.(*checks.Start); ok {
					rs = append(rs, Request{Checker: s.Checker, Run: s.Run, Target: &targets[s.Checker]})
				}
			}
			p.Start(rs)
		}
	}
	b.ReportMetric(float64((processorTime()-cpu).Microseconds())/float64(b.N), "cpu-µs/check")
	b.ReportMetric(float64(late)/float64(time.Millisecond), "ms-latest")
}

// BenchmarkHTTPSFloor compares ten HTTPS checks a second with their floor, which is a TLS handshake
// alone, without verifying the certificate and without a request. The pauses matter, because code
// runs several times slower with cold caches.
func BenchmarkHTTPSFloor(b *testing.B) {
	server := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), startAcceptor(b, "https"))
	for _, curve := range []tls.CurveID{tls.X25519, tls.CurveP256} {
		b.Run("handshake with "+curve.String(), func(b *testing.B) {
			conn, err := newQuietConn()
			if err != nil {
				b.Fatal(err)
			}
			defer conn.set.Close()
			config := &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{curve}}
			tenTimesASecond(b, func() error {
				defer conn.Close()
				if err := conn.connect(b.Context(), server, time.Now().Add(time.Second)); err != nil {
					return err
				}
				return tls.Client(conn, config).Handshake()
			})
		})
	}
	b.Run("whole check", func(b *testing.B) {
		e, err := NewEndpoint(EndpointConfig{URL: "https://" + server.String(), CAFile: writeTestServerCA(b)}, os.ReadFile)
		if err != nil {
			b.Fatal(err)
		}
		defer e.Close()
		tenTimesASecond(b, func() error {
			if r := e.Check(b.Context(), time.Second); !r.OK {
				return errors.New(r.Reason)
			}
			return nil
		})
	})
}

// writeTestServerCA writes the certificate that all servers of package httptest use.
func writeTestServerCA(b *testing.B) (path string) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	path = filepath.Join(b.TempDir(), "ca.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := os.WriteFile(path, text, 0o600); err != nil {
		b.Fatal(err)
	}
	return path
}

// tenTimesASecond reports the CPU time of repeated work, on one processor like the control process.
func tenTimesASecond(b *testing.B, work func() error) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const interval = 100 * time.Millisecond
	tick := time.Tick(interval)
	before := processorTime()
	for b.Loop() {
		<-tick
		if err := work(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(100*float64(processorTime()-before)/float64(time.Duration(b.N)*interval), "%core")
}
