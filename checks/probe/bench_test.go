package probe

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/checks"
)

// serving marks the child process that accepts a benchmark's connections, so that its CPU time is
// not counted.
const serving = "KEEPMESH_PROBE_TEST_SERVE"

func acceptForEver() error {
	l, err := net.Listen("tcp", "0.0.0.0:0")
	if err != nil {
		return err
	}
	fmt.Println(l.Addr().(*net.TCPAddr).Port)
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		c.Close()
	}
}

func startAcceptor(b *testing.B) (port uint16) {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), serving+"=1")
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
	port := startAcceptor(b)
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
