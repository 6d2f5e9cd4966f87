package balance

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/notify"
	"github.com/keepmesh/keepmesh/internal/notify/mail"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Removing a dead server waits only for the kernel write in progress. All servers that die meanwhile
// are removed together by the next write.
func TestDeadServersWaitForAtMostOneWrite(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	const count = 12
	servers, lines := make([]*server, count), make([]string, count)
	for n := range servers {
		servers[n] = newServer(t)
		lines[n] = servers[n].checked()
	}
	writes, goOn := make(chan int, 100), make(chan struct{})
	r.kernel.before = func(ops []lvs.Op) {
		writes <- len(ops)
		<-goOn
	}
	r.load(service(lines...))
	<-writes // the initial table
	goOn <- struct{}{}
	r.eventually("the checks to begin", func() bool { return strings.Count(r.log.String(), "up=true first=true") == count }, func() any { return r.log.String() })

	servers[0].end()
	if n := <-writes; n != 1 {
		t.Errorf("one death is written with %d operations", n)
	}
	for _, s := range servers[1:] {
		s.end()
	}
	r.eventually("all failures to be detected", func() bool { return strings.Count(r.log.String(), "up=false") == count }, func() any { return r.log.String() })
	goOn <- struct{}{}
	if n := <-writes; n != count-1 {
		t.Errorf("%d deaths are written with %d operations", count-1, n)
	}
	close(goOn)
	r.table()
}

// BenchmarkDeaths stops a hundred real servers per second and reports the time from a server's last
// failed attempt until it has left the kernel's table. It needs IPVS; docs/performance.md says how
// to run it in the virtual machine.
func BenchmarkDeaths(b *testing.B) {
	var mu sync.Mutex
	found, took := map[string]time.Time{}, []time.Duration{}
	ready, gone := make(chan struct{}, b.N), make(chan struct{}, b.N)
	x, err := New(Options{
		Kernel: func(*config.Global) (ipvs.Kernel, error) { return ipvs.Open(ipvs.Options{LoadModule: true}), nil },
		Event: func(code reasoncode.Code, name, text string) {
			kind := code.Kind()
			mu.Lock()
			defer mu.Unlock()
			if kind == "check" && strings.Contains(text, " failed") {
				found[name] = time.Now()
			} else if kind == "check" {
				ready <- struct{}{}
			}
		},
		Tell: func(s notify.Server) {
			mu.Lock()
			defer mu.Unlock()
			if at, ok := found[s.Real]; ok && !s.Up {
				took = append(took, time.Since(at))
				gone <- struct{}{}
			}
		},
		Mail: func(mail.Message) {},
	})
	if err != nil {
		b.Fatal(err)
	}
	defer x.Close(context.Background(), false)
	servers, lines := make([]*server, b.N), make([]string, b.N)
	for n := range servers {
		servers[n] = newServer(b)
		// Few checks a second: the virtual machine is slow.
		lines[n] = strings.Replace(servers[n].checked("alpha"), "delay_loop 0.1", "delay_loop 3", 1)
	}
	path := filepath.Join(b.TempDir(), "keepalived.conf")
	if err := os.WriteFile(path, []byte(service(lines...)), 0o644); err != nil {
		b.Fatal(err)
	}
	c, _ := config.Load(config.File(path), config.Options{})
	plan, err := x.Prepare(Setup{Model: c})
	if err != nil {
		b.Fatal(err)
	}
	x.Commit(plan)
	if l := x.Status(b.Context()); l.Kernel != "ok" {
		b.Fatalf("no IPVS: %s", l.Kernel)
	}
	for range servers {
		<-ready
	}
	b.ResetTimer()
	pace := time.NewTicker(10 * time.Millisecond)
	defer pace.Stop()
	for _, s := range servers {
		<-pace.C
		s.end()
	}
	for range servers {
		<-gone
	}
	b.StopTimer()
	slices.Sort(took)
	for name, at := range map[string]int{"median": 50, "p99": 99, "max": 100} {
		b.ReportMetric(float64(took[min(len(took)*at/100, len(took)-1)])/float64(time.Millisecond), fmt.Sprintf("ms-%s", name))
	}
}
