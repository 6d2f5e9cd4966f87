package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab"
)

const (
	waitingClients = 100
	// hangLimit is how long after the takeover a connection is watched. One that is still open then
	// counts with this time.
	hangLimit = 5 * time.Second
	// listTime is enough for the holder to list new connections and to share the list.
	listTime = 1500 * time.Millisecond

	manyConnections = 50_000
	// connectionsPerPort fits into the kernel's default backlog of a listener.
	connectionsPerPort = 2_500
	firstServerPort    = 4000
)

// waiting measures how long clients that wait for a reply hang after a move, and how long the old
// holder keeps their sockets.
func waiting(ctx context.Context, b *bench, s setup) {
	b.side(ctx, []string{keepalived, tuned, meshed}, s, []int{100, 100, 50}, func(all []*system) {
		clients := map[*system]*lab.Host{}
		for _, y := range all {
			clients[y] = y.tcpClient(ctx)
			checkf(attempt(func() { y.settled(ctx) }), "%s", y.name)
		}
		for _, fault := range []string{"stop", "power loss"} {
			rounds(ctx, all, b.times(2, 6, 20), hangRow(fault), func(y *system, ctx context.Context) { y.hang(ctx, clients[y], fault) })
		}
	})
}

func hangRow(fault string) string {
	return fmt.Sprintf("%s: takeover to the last reset of %d waiting clients (%v if none)", fault, waitingClients, hangLimit)
}

// tcpClient adds a host that reaches the virtual addresses.
func (y *system) tcpClient(ctx context.Context) *lab.Host {
	h := must(y.lab.Host(ctx, "client", lab.HostOptions{Interfaces: []lab.Iface{{Name: "eth0", Addr: netip.MustParsePrefix("10.77.0.200/24")}}}))
	must(h.Run(ctx, "ip", "route", "add", vip(0).String(), "dev", "eth0"))
	return h
}

// tcpPairs are both ends of some connections.
type tcpPairs struct{ clients, servers []net.Conn }

// open adds connections to the first virtual address, without the keepalives that Go turns on.
func (p *tcpPairs) open(ctx context.Context, client, holder *lab.Host, count int) {
	listener := must(holder.Listen("tcp4", fmt.Sprintf(":%d", firstServerPort)))
	defer listener.Close()
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	keep := func(list *[]net.Conn, c net.Conn) {
		*list = append(*list, c)
		check(errors.Join(c.(*net.TCPConn).SetKeepAlive(false), c.(*net.TCPConn).SetLinger(0)))
	}
	for range count {
		keep(&p.clients, must(client.DialContext(ctx, "tcp4", fmt.Sprintf("%s:%d", vip(0), firstServerPort))))
		keep(&p.servers, must(listener.Accept()))
	}
}

func (p *tcpPairs) close() {
	for _, c := range append(p.clients, p.servers...) {
		c.Close()
	}
}

// watchEnds reads from connections. wait returns when the last one ended, or the limit if one is
// still open by then; both are by lab.Now.
func watchEnds(conns []net.Conn) (wait func(limit time.Duration) time.Duration) {
	ends := make([]time.Duration, len(conns))
	var all sync.WaitGroup
	for n, c := range conns {
		all.Go(func() {
			ends[n] = math.MaxInt64
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
				ends[n] = lab.Now()
			}
		})
	}
	return func(limit time.Duration) (last time.Duration) {
		for _, c := range conns {
			check(c.SetDeadline(time.Now().Add(limit - lab.Now())))
		}
		all.Wait()
		for _, end := range ends {
			last = max(last, min(end, limit))
		}
		return last
	}
}

func (y *system) hang(ctx context.Context, client *lab.Host, fault string) {
	var pairs tcpPairs
	defer pairs.close()
	pairs.open(ctx, client, y.steady(ctx).host, waitingClients)
	sleep(ctx, listTime)
	old := y.anyPhase(ctx)
	reset, closed := watchEnds(pairs.clients), watchEnds(pairs.servers)
	end, began := watch(), lab.Now()
	if fault == "stop" {
		old.terminate(ctx)
	} else {
		check(old.host.Kill())
	}
	takeover := y.successor(ctx, old, began).at
	// Stolen time is not watched for the whole hang, or few of keepalived's samples would count.
	sleep(ctx, takeover+200*time.Millisecond-lab.Now())
	v := end()
	y.row(hangRow(fault), "ms").take(v, ms(reset(takeover+hangLimit)-takeover))
	if fault == "stop" {
		measure := fmt.Sprintf("stop: TERM to the last closed socket on the old holder (%v if none)", hangLimit)
		y.row(measure, "ms").take(v, ms(closed(began+hangLimit)-began))
		must(old.proc.Wait(ctx))
	} else {
		check(old.host.Boot(ctx))
	}
	y.ready(ctx, old)
}

// listing measures what end_connections costs a holder with many connections, by turning it on and
// off with reloads.
func listing(ctx context.Context, b *bench, s setup) {
	b.with(ctx, meshed, s, []int{150, 100, 50}, func(y *system) {
		client, holder := y.tcpClient(ctx), y.nodes[0]
		y.settled(ctx)
		for n := range manyConnections / connectionsPerPort {
			listener := must(holder.host.Listen("tcp4", fmt.Sprintf(":%d", firstServerPort+n)))
			defer listener.Close()
			fillBacklog(ctx, client, firstServerPort+n)
		}
		for range b.times(1, 3, 5) {
			for _, on := range []bool{false, true} {
				s.endConnections = on
				check(holder.host.WriteFile(lab.KeepalivedConf, 0o644, []byte(s.conf(holder.priority))))
				check(holder.proc.Signal(syscall.SIGHUP))
				sleep(ctx, 3*time.Second) // for the first list, which is sent whole
				if on {
					holder.lists(ctx, manyConnections)
				}
				y.listingCost(ctx, holder, fmt.Sprintf("%d connections, end_connections %s", manyConnections, map[bool]string{false: "off", true: "on"}[on]))
			}
		}
	})
}

// fillBacklog leaves established connections in a listener's backlog, where they need no file
// descriptors. The clients' sockets vanish without a packet, as those of remote hosts are not in
// the holder's kernel either.
func fillBacklog(ctx context.Context, client *lab.Host, port int) {
	var pairs tcpPairs
	defer pairs.close()
	for range connectionsPerPort {
		c := must(client.DialContext(ctx, "tcp4", fmt.Sprintf("%s:%d", vip(0), port)))
		pairs.clients = append(pairs.clients, c)
		check(must(c.(*net.TCPConn).SyscallConn()).Control(func(fd uintptr) {
			check(unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR, 1))
		}))
	}
}

// lists checks that a node's list has so many connections.
func (n *node) lists(ctx context.Context, count int) {
	listed := regexp.MustCompile(`(?m)^keepmesh_instance_connections\{.*\} (.*)$`).FindStringSubmatch(must(n.api(ctx, "/metrics")))
	if listed == nil || must(strconv.ParseFloat(listed[1], 64)) != float64(count) {
		check(fmt.Errorf("%s should list %d connections, but its metrics say %q", n.host.Name(), count, listed))
	}
}

func (y *system) listingCost(ctx context.Context, holder *node, label string) {
	pids, from := holder.pids(), lab.Now()
	y.tape.keepFrom(from)
	used := cpu(pids)
	sleep(ctx, time.Duration(y.times(20, 30, 60))*time.Second)
	y.bench.row("CPU of the holder", label, y.name, "% of a core").note(100 * (cpu(pids) - used).Seconds() / (lab.Now() - from).Seconds())
	late, previous := y.bench.row("advert gap beyond the interval", label, y.name, "ms"), time.Duration(0)
	for _, a := range y.tape.heard() {
		if previous >= from {
			late.note(ms(a.at - previous - y.setup.interval))
		}
		previous = a.at
	}
}
