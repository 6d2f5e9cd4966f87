package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// pushPriorities are those of the five nodes.
var pushPriorities = []int{250, 200, 150, 100, 50}

// pushNow measures `config push --now` on five nodes, with one address added to one instance. It
// records the time until the command reports that all nodes run it, and any other change in the
// meantime, of which there should be none.
func pushNow(ctx context.Context, b *bench, s setup) {
	within(ctx, 10*time.Minute, func(ctx context.Context) {
		b.with(ctx, meshed, s, pushPriorities, func(y *system) {
			y.env = []string{"KEEPMESH_IPVS=memory:" + ipvsChanges} // do not fill the machine's real table
			y.start(y.nodes...)
			y.joined(ctx)
			y.awaitDefaultFence(ctx)
			sleep(ctx, 20*time.Second) // all instances have taken their addresses by then
			y.pushes(ctx, b.times(2, 5, 10))
		})
	})
}

// ipvsChanges is the file in which a host's daemon logs its table operations.
const ipvsChanges = "/run/keepmesh/ipvs.log"

// others counts the changes in all hosts' kernels that do not concern the named addresses.
func (y *system) others(kernels []*lab.Proc, named []string) (n int) {
	for i, host := range y.nodes {
		n += host.balanced()
		for line := range strings.Lines(kernels[i].Output()) {
			if !slices.ContainsFunc(named, func(vip string) bool { return strings.Contains(line, vip) }) {
				n++
			}
		}
	}
	return n
}

// balanced counts the daemon's operations on its IPVS table.
func (n *node) balanced() int {
	ops, err := n.host.ReadFile(ipvsChanges)
	if !errors.Is(err, fs.ErrNotExist) {
		check(err)
	}
	return strings.Count(string(ops), "\n")
}

// missing counts the adverts that did not come: gaps of more than one and a half intervals.
func (y *system) missing() (n int) {
	last := map[router]time.Duration{}
	for _, a := range y.tape.heard() {
		if before, ok := last[a.router]; ok {
			n += max(int((a.at-before+y.setup.interval/2)/y.setup.interval)-1, 0)
		}
		last[a.router] = a.at
	}
	return n
}

func (y *system) pushes(ctx context.Context, times int) {
	var kernels []*lab.Proc
	for _, n := range y.nodes {
		kernels = append(kernels, must(n.host.Start(lab.Cmd{Argv: []string{"ip", "-o", "monitor", "address", "route"}})))
	}
	about := y.setup.String()
	if y.setup.servers > 0 {
		about += fmt.Sprintf(", %d real servers", y.setup.servers)
	}
	row := func(what, unit string) *series {
		return y.bench.row("push of one more VIP: "+what, about, meshed, unit)
	}
	var named []string
	for k := 0; k <= times; k++ {
		if k > 0 {
			y.setup.extra = map[int]netip.Addr{k * 31 % y.setup.count(): added(k)}
		}
		n := y.nodes[k%len(y.nodes)]
		check(n.host.WriteFile(pushed, 0o600, []byte(y.text())))
		named = append(named, added(k).String()+"/32", added(k).String()+" ")
		before := y.others(kernels, named)
		y.tape.keepFrom(lab.Now() - 2*y.setup.interval)
		end, from := watch(), lab.Now()
		n.cli(ctx, "config", "push", "--yes", "--allow-loss", "--now", pushed) // it replaces the previous extra address
		took := lab.Now() - from
		sleep(ctx, 3*y.setup.interval)
		if k == 0 {
			y.awaitFirstPush(ctx, kernels, named)
			continue
		}
		after := y.others(kernels, named)
		if applied := row("applied on 5 nodes after", "ms"); applied.window(end()) {
			applied.add(ms(took))
			row("adverts missed", "").add(float64(y.missing()))
			row("other changes in the kernels", "").add(float64(after - before))
		}
	}
}

// awaitFirstPush waits until the first push has taken full effect. The daemons add real servers long after
// it has finished, and on a busy machine at different times.
func (y *system) awaitFirstPush(ctx context.Context, kernels []*lab.Proc, named []string) {
	for _, n := range y.nodes {
		until(ctx, time.Second, func() (bool, string) {
			ops := n.balanced()
			return ops >= y.setup.servers, fmt.Sprintf("%s has taken %d of %d real servers", n.host.Name(), ops, y.setup.servers)
		})
	}
	last := -1
	until(ctx, 3*time.Second, func() (bool, string) {
		before := last
		last = y.others(kernels, named)
		return last == before, "the kernels change all the time"
	})
}

// joined waits until the nodes have formed a cluster that can write.
func (y *system) joined(ctx context.Context) {
	until(ctx, time.Second, func() (bool, string) {
		n, members := y.nodes[0], 0
		err := attempt(func() {
			text := n.cli(ctx, "cluster", "members")
			if members = strings.Count(text, "alive") + strings.Count(text, "suspect"); members == len(y.nodes) {
				n.cli(ctx, "cluster", "put", "bench", "ready")
			}
		})
		return err == nil && members == len(y.nodes), fmt.Sprintf("the nodes do not form a cluster: %d members, %v", members, err)
	})
}

const pushed = "/etc/keepmesh/push.conf"

// text returns one configuration for all nodes.
func (y *system) text() string {
	var mine strings.Builder
	for _, n := range y.nodes {
		fmt.Fprintf(&mine, "@%s priority %d\n", n.host.Name(), n.priority)
	}
	var b strings.Builder
	b.WriteString(strings.ReplaceAll(y.setup.conf(pushPriorities[0]), fmt.Sprintf(" priority %d\n", pushPriorities[0]), mine.String()))
	const perService = 1000
	servers := y.setup.servers
	for s := range servers {
		if s%perService == 0 {
			fmt.Fprintf(&b, "virtual_server 10.90.0.%d 80 {\n lvs_method DR\n protocol TCP\n", s/perService+1)
		}
		fmt.Fprintf(&b, " real_server 10.91.%d.%d 80 {\n  weight 1\n }\n", s/250, s%250+1)
		if s%perService == perService-1 || s == servers-1 {
			b.WriteString("}\n")
		}
	}
	return b.String()
}
