package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/cloud"
)

const (
	providerAddress = "10.77.0.250"
	// providerTime is the provider's latency for each reply. It is not counted against keepmesh.
	providerTime = 50 * time.Millisecond
)

// provided measures, for each kind of cloud_address, how soon the provider learns of a new holder.
func provided(ctx context.Context, b *bench, s setup) {
	for _, kind := range []struct {
		name      string
		addresses int
		serve     func(y *system, provider *lab.Host) *cloud.Fabric
	}{
		{"exec", 1, (*system).servePrograms}, {"aws", 1, (*system).serveEC2}, {"aws", 50, (*system).serveEC2}, {"hetzner", 1, (*system).serveHetzner},
	} {
		s.addresses = kind.addresses
		b.part(kind.name, func() {
			row := b.row("new holder's first advert to its provider", fmt.Sprintf("%s, addresses: %d", kind.name, kind.addresses), meshed, "ms")
			b.with(ctx, meshed, s, []int{100, 100, 50}, func(y *system) {
				f := kind.serve(y, y.beside(ctx, "provider", providerAddress))
				f.Break(cloud.Fault{Delay: providerTime})
				y.settled(ctx)
				want := b.times(3, 10, 20)
				for n := 0; len(row.Samples) < want && n < 2*want; n++ {
					within(ctx, 2*waitTimeout, func(ctx context.Context) { y.sampleProvider(ctx, f, row) })
				}
			})
		})
	}
}

// sampleProvider kills the holder, takes one sample, and brings the host back as a backup.
func (y *system) sampleProvider(ctx context.Context, f *cloud.Fabric, row *series) {
	old := y.steady(ctx)
	y.hasAll(ctx, f, old)
	// The other nodes have queried the provider since their start, so they have idle connections.
	sleep(ctx, 3*time.Second)
	end := watch()
	killed := lab.Now()
	check(old.host.Kill())
	after := y.successor(ctx, old, killed)
	y.hasAll(ctx, f, y.node(after.host))
	moves := f.Moves()
	told := lab.Now() - time.Since(moves[len(moves)-1].At)
	row.take(end(), ms(told-after.at-providerTime))
	check(old.host.Boot(ctx))
	y.ready(ctx, old)
}

// fencedCloud measures the time from the death of a holder to its successor's first call to the
// provider, under fencing_policy quorum with failover_speed quick.
func fencedCloud(ctx context.Context, b *bench, s setup) {
	row := b.row("holder's death to the successor's first provider call", "hetzner", speedQuick, "ms")
	b.with(ctx, speedQuick, s, []int{100, 100, 50}, func(y *system) {
		f := y.serveHetzner(y.beside(ctx, "provider", providerAddress))
		y.settled(ctx)
		want := b.times(3, 10, 20)
		for n := 0; len(row.Samples) < want && n < 2*want; n++ {
			within(ctx, 2*waitTimeout, func(ctx context.Context) { y.sampleFirstCall(ctx, f, row) })
		}
	})
}

// extendedLease outlasts the lease that a provider call needs, and the wait of a voter that has booted.
const extendedLease = 8 * time.Second

// sampleFirstCall kills the holder, takes one sample, and brings the host back as a backup.
func (y *system) sampleFirstCall(ctx context.Context, f *cloud.Fabric, row *series) {
	y.hasAll(ctx, f, y.steady(ctx))
	sleep(ctx, extendedLease)
	old := y.anyPhase(ctx)
	earlier := len(f.Moves())
	end := watch()
	killed, since := time.Now(), lab.Now()
	check(old.host.Kill())
	y.hasAll(ctx, f, y.node(y.successor(ctx, old, since).host))
	row.take(end(), ms(f.Moves()[earlier].At.Sub(killed)))
	check(old.host.Boot(ctx))
	y.ready(ctx, old)
}

// hasAll waits until the provider routes all addresses to a node. The provider's name for the node
// ends with the node's number.
func (y *system) hasAll(ctx context.Context, f *cloud.Fabric, n *node) {
	number := strings.TrimPrefix(n.host.Name(), "n")
	for k := range max(y.setup.addresses, 1) {
		until(ctx, 5*time.Millisecond, func() (bool, string) {
			at := f.Holder(vip(k))
			return strings.HasSuffix(at, number), fmt.Sprintf("the provider has %s at %q, and %s holds it", vip(k), at, n.host.Name())
		})
	}
}

func serveHTTP(h *lab.Host, port int, handler http.Handler) {
	l := must(h.Listen("tcp", fmt.Sprintf("%s:%d", providerAddress, port)))
	s := &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}
	go func() { _ = s.Serve(l) }() // until the process ends
}

// toProvider returns the options that point a node at the benchmark's mock provider.
func toProvider(n int, path string) string {
	return fmt.Sprintf("endpoint http://%s%s metadata http://%[1]s:%[3]d", providerAddress, path, 8001+n)
}

func (y *system) serveEC2(provider *lab.Host) *cloud.Fabric {
	var cards []cloud.Interface
	for n, m := range y.nodes {
		m.cloud = "aws " + toProvider(n, "")
		cards = append(cards, cloud.Interface{
			ID: fmt.Sprintf("eni-0%d", n+1), Subnet: "subnet-0a", MAC: m.host.MAC(0).String(),
			V4: netip.PrefixFrom(vip(0), 24).Masked(), First: netip.AddrFrom4([4]byte{10, 100, 0, byte(240 + n)}),
		})
	}
	e := cloud.NewEC2(cards...)
	serveHTTP(provider, 80, e)
	for n := range cards {
		serveHTTP(provider, 8001+n, e.Metadata(cards[n].ID))
	}
	return &e.Fabric
}

func (y *system) serveHetzner(provider *lab.Host) *cloud.Fabric {
	var servers []int
	for n := range y.nodes {
		servers = append(servers, 471100+n+1)
	}
	h := cloud.NewHetzner(servers, cloud.FloatingIP{ID: 7, IP: netip.PrefixFrom(vip(0), 32)})
	serveHTTP(provider, 80, h)
	for n, m := range y.nodes {
		m.cloud = "hetzner " + toProvider(n, "/v1")
		serveHTTP(provider, 8001+n, h.Metadata(servers[n]))
		check(m.host.WriteFile("/etc/keepmesh/hetzner.token", 0o600, []byte(h.Token)))
	}
	return &h.Fabric
}

// program is a script that sends one line to the mock provider and prints the reply.
const program = `#!/bin/bash
exec 3<>/dev/tcp/` + providerAddress + `/81 || exit 75
echo "NODE $*" >&3
cat <&3
`

func (y *system) servePrograms(provider *lab.Host) *cloud.Fabric {
	l := must(provider.Listen("tcp", providerAddress+":81"))
	f := &cloud.Fabric{}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return // the lab has ended
			}
			go answerProgram(c, f)
		}
	}()
	for _, m := range y.nodes {
		m.cloud = "exec /etc/keepmesh/move"
		check(m.host.WriteFile("/etc/keepmesh/move", 0o755, []byte(strings.Replace(program, "NODE", m.host.Name(), 1))))
	}
	return f
}

// answerProgram serves NODE self, NODE read ADDRESS... and NODE move NODE ADDRESS...
func answerProgram(c net.Conn, f *cloud.Fabric) {
	defer c.Close()
	line, err := bufio.NewReader(c).ReadString('\n')
	words := strings.Fields(line)
	if err != nil || len(words) < 2 {
		return
	}
	time.Sleep(providerTime)
	switch words[1] {
	case "self":
		fmt.Fprintln(c, words[0])
	case "read":
		for _, a := range words[2:] {
			fmt.Fprintln(c, a, cmp.Or(f.Holder(netip.MustParseAddr(a)), "-"))
		}
	case "move":
		for _, a := range words[3:] {
			f.Put(netip.MustParseAddr(a), words[2])
		}
	}
}
