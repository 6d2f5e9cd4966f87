package main

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// farm is a number of real servers, each checked by TCP once per loop.
type farm struct {
	servers int
	loop    time.Duration
}

func (f farm) String() string { return fmt.Sprintf("%d x %s", f.servers, f.loop) }

// perService is how many real servers a virtual server has.
const perService = 100

// target is the address of the n-th real server.
func target(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 50, byte(n >> 8), byte(n)}) }

const targetPort = 9999

func (f farm) conf() string {
	var b bytes.Buffer
	for n := range f.servers {
		if n%perService == 0 {
			if n > 0 {
				b.WriteString("}\n")
			}
			v := n / perService
			fmt.Fprintf(&b, "virtual_server 10.60.%d.%d 80 {\n delay_loop %g\n lvs_sched rr\n lvs_method NAT\n protocol TCP\n", v>>8, v&255, f.loop.Seconds())
		}
		fmt.Fprintf(&b, " real_server %s %d {\n  TCP_CHECK {\n   connect_timeout 5\n  }\n }\n", target(n), targetPort)
	}
	b.WriteString("}\n")
	return b.String()
}

// checked measures only the health checks, so neither system writes an IPVS table. Lateness is the
// time between two connections to one server beyond delay_loop, by the kernel's clock.
func checked(ctx context.Context, b *bench, s setup) { b.checkedBy(ctx, s, keepalived, keepmesh) }

func (b *bench) checkedBy(ctx context.Context, s setup, names ...string) {
	dir := must(os.MkdirTemp("", "bench-noipvs-"))
	defer os.RemoveAll(dir)
	stub := compileStub(ctx, dir)
	for n := range b.times(1, 3, 5) {
		for i := range names {
			name := names[(i+n)%len(names)]
			within(ctx, 5*time.Minute, func(ctx context.Context) {
				l := must(lab.New(ctx, lab.Options{Name: "bench"}))
				err := attempt(func() { b.inFarm(ctx, l, name, stub, farm{s.servers, s.interval}) })
				checkf(errors.Join(err, l.Close()), "%s", name)
			})
		}
	}
}

//go:embed noipvs.c.txt
var stubSource []byte

func compileStub(ctx context.Context, dir string) string {
	out := filepath.Join(dir, "noipvs.so")
	cc := exec.CommandContext(ctx, "cc", "-shared", "-fPIC", "-O1", "-x", "c", "-o", out, "-", "-ldl")
	cc.Stdin = bytes.NewReader(stubSource)
	text, err := cc.CombinedOutput()
	checkf(err, "compiling what stands in for IPVS: %s", text)
	return out
}

func (b *bench) inFarm(ctx context.Context, l *lab.Lab, name, stub string, f farm) {
	host := func(name, addr string, route ...string) *lab.Host {
		h := must(l.Host(ctx, name, lab.HostOptions{Interfaces: []lab.Iface{{Name: "eth0", Addr: netip.MustParsePrefix(addr)}}}))
		must(h.Run(ctx, append([]string{"ip", "route", "add"}, route...)...))
		return h
	}
	servers := host("servers", "10.77.0.200/16", "local", "10.50.0.0/16", "dev", "lo")
	director := host("n1", "10.77.0.1/16", "10.50.0.0/16", "via", "10.77.0.200")
	open := must(servers.Listen("tcp", fmt.Sprintf("0.0.0.0:%d", targetPort)))
	defer open.Close()
	go accept(open)

	alone := b.checksOf(director, name, stub, farm{servers: 1, loop: f.loop})
	sleep(ctx, 4*time.Second)
	idle := alone.memory(anonymous)
	must(alone.proc.Stop(ctx))

	hits := &connects{all: make([][]time.Duration, f.servers)}
	sniffer := must(l.SniffConnects(context.WithoutCancel(ctx), hits.frame))
	n := b.checksOf(director, name, stub, f)
	err := attempt(func() {
		until(ctx, 50*time.Millisecond, func() (bool, string) {
			hits.mu.Lock()
			defer hits.mu.Unlock()
			return hits.seen == f.servers, fmt.Sprintf("%d of %d servers were checked", hits.seen, f.servers)
		})
	})
	checkf(err, "its output ends with %q", tail(n.proc.Output()))
	row := func(what, unit string) *series { return b.row("checks: "+what, f, name, unit) }
	b.checkPanes(ctx, n, hits, f, row)
	if drops := must(sniffer.Stop()); drops > 0 {
		check(fmt.Errorf("the sniffer lost %d frames", drops))
	}
	row("anonymous memory above one server", "MiB").note(n.memory(anonymous) - idle)
	must(n.proc.Stop(ctx))
}

// accept stands in for all real servers.
func accept(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		c.Close()
	}
}

func (b *bench) checksOf(h *lab.Host, name, stub string, f farm) *node {
	if name == minimal {
		return &node{host: h, proc: minimalJob{Interval: f.loop, Servers: f.servers}.start(h)}
	}
	check(h.WriteFile(lab.KeepalivedConf, 0o644, []byte(f.conf())))
	cmd := lab.Cmd{Argv: []string{b.bin, "keepalived"}, Env: []string{"KEEPMESH_IPVS=memory"}}
	if name == keepalived {
		cmd = lab.Cmd{Argv: []string{"keepalived", "-G"}, Env: []string{"LD_PRELOAD=" + stub}}
	}
	cmd.Argv = append(cmd.Argv, "-n", "-l", "-C", "-f", lab.KeepalivedConf, "-p", "/run/keepalived.pid", "-c", "/run/checkers.pid")
	return &node{host: h, proc: must(h.Start(cmd))}
}

// checkPanes measures windows of at least one loop.
func (b *bench) checkPanes(ctx context.Context, n *node, hits *connects, f farm, row func(what, unit string) *series) {
	sleep(ctx, 3*time.Second) // let the startup work finish
	for range b.times(2, 3, 5) {
		end := watch()
		from := lab.Now()
		before := cpu(n.pids())
		sleep(ctx, max(pane, f.loop))
		used := cpu(n.pids()) - before
		late, count := hits.late(from, f.loop)
		if count == 0 || len(late) == 0 {
			check(errors.New("a window without a check"))
		}
		v := end()
		row("CPU a check", "us").take(v, float64(used/time.Microsecond)/float64(count))
		row("late, median", "ms").take(v, ms(late[len(late)/2]))
		row("late, p99", "ms").take(v, ms(late[len(late)*99/100]))
	}
}

// connects holds the times of the connections to each server, in order.
type connects struct {
	mu   sync.Mutex
	all  [][]time.Duration
	seen int // servers that were connected to
}

func (c *connects) frame(f lab.Frame) {
	const destination = 14 + 16 // of an IPv4 packet in an Ethernet frame
	n := int(f.Bytes[destination+2])<<8 | int(f.Bytes[destination+3])
	c.mu.Lock()
	defer c.mu.Unlock()
	if n < len(c.all) {
		if len(c.all[n]) == 0 {
			c.seen++
		}
		c.all[n] = append(c.all[n], f.At)
	}
}

// late returns the sorted lateness of the checks since from, and their number.
func (c *connects) late(from, loop time.Duration) (late []time.Duration, count int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, times := range c.all {
		for i, at := range times {
			if at < from {
				continue
			}
			count++
			if i > 0 {
				late = append(late, at-times[i-1]-loop)
			}
		}
	}
	slices.Sort(late)
	return late, count
}
