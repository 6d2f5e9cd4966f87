package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// The tests in this file build each layout twice, under the default policy and under availability. Both
// clusters suffer the same fault, and the fence must not cost a client what the other cluster serves.

type mishapKind string

const (
	deadSwitch  mishapKind = "a switch forwards nothing"
	deadPort    mishapKind = "a port forwards nothing"
	firewall    mishapKind = "a host drops all IP packets on one port"
	pulledCable mishapKind = "a cable is pulled"
	powerCut    mishapKind = "a host loses power"
	hostPause   mishapKind = "a host pauses"
)

// mishap is one fault that ends by itself.
type mishap struct {
	kind    mishapKind
	host    string  // not used for deadSwitch
	network network // not used for faults of a whole host
	lasts   time.Duration
}

// drawMishap prefers the holders, whose faults do the most harm.
func (p *plant) drawMishap(r *rand.Rand, holders []string) mishap {
	kinds := []mishapKind{deadSwitch, deadSwitch, deadSwitch, deadPort, deadPort, firewall, pulledCable, powerCut, hostPause}
	hosts := slices.Concat(p.layout.joins, holders)
	x := mishap{kind: kinds[r.IntN(len(kinds))], host: hosts[r.IntN(len(hosts))], lasts: time.Duration(1+r.IntN(20)) * time.Second}
	networks := slices.DeleteFunc(p.layout.networks(), func(n network) bool { return !slices.Contains(p.plugged[n], p.hostNamed(x.host)) })
	x.network = networks[r.IntN(len(networks))]
	return x
}

// inject begins a fault, and returns the function that ends it.
func (p *plant) inject(x mishap) (end func()) {
	p.t.Helper()
	m := p.nodes[slices.Index(p.layout.joins, x.host)]
	switch x.kind {
	case powerCut:
		p.powerOff(m)
		return func() { p.powerOn(m) }
	case hostPause:
		pids := []int{p.pid(m, pidVRRP), p.pid(m, pidMesh)}
		for _, pid := range pids {
			p.freeze(m, pid)
		}
		return func() {
			for _, pid := range pids {
				p.thaw(m, pid)
			}
		}
	case firewall:
		const table = "table inet wrong { chain i { type filter hook input priority 0; iifname %s drop; }; chain o { type filter hook output priority 0; oifname %[1]s drop; }; }"
		p.run(m.Host, "nft", fmt.Sprintf(table, x.network.dev()))
		return func() { p.run(m.Host, "nft", "delete table inet wrong") }
	case pulledCable:
		return p.undoing(m.CarrierDown(x.network.dev()))
	case deadPort:
		return p.undoing(m.Blackhole(deadline(p.t, waitTimeout), x.network.dev()))
	case deadSwitch:
	}
	outage := lab.Outage{Lasts: x.lasts}
	for _, h := range p.plugged[x.network] {
		port, err := h.Port(x.network.dev())
		if err != nil {
			p.t.Fatal(err)
		}
		outage.Ports = append(outage.Ports, port)
	}
	return p.undoing(p.DropFor(deadline(p.t, waitTimeout), outage))
}

func (p *plant) undoing(f *lab.Fault, err error) func() {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
	return func() { p.undo(f) }
}

// experience is what the clients of one cluster have seen of a fault.
type experience struct {
	probers      []*lab.Prober // by offering
	began, ended time.Duration // the fault, on the lab's clock
}

func (p *plant) startClients() (e experience) {
	for index, s := range p.layout.offerings {
		e.probers = append(e.probers, p.probe(lab.ProbeOptions{Client: p.client, Interface: s.clients.dev(), VIP: p.layout.vip(index), Interval: 50 * time.Millisecond}))
	}
	return e
}

func (e *experience) report(t *testing.T, index int) lab.Report {
	t.Helper()
	r, err := e.probers[index].Stop()
	if err != nil {
		t.Fatal(err)
	}
	return r
}

const (
	// recoveryTime is how long after the end of a fault the fence may still cost service.
	recoveryTime = 3 * time.Second
	// handoverTime covers the gap of a preemption, and the clients' own retries of ARP.
	handoverTime = 1200 * time.Millisecond
)

// compareFault injects a fault into both clusters, and judges the fenced one.
func compareFault(t *testing.T, fenced, plain *plant, x mishap) {
	t.Helper()
	t.Logf("%+v", x)
	with, without := fenced.startClients(), plain.startClients()
	fenced.pass(time.Second)
	with.began = lab.Now()
	endWith := fenced.inject(x)
	without.began = lab.Now()
	endWithout := plain.inject(x)
	fenced.pass(x.lasts)
	endWith()
	with.ended = lab.Now()
	endWithout()
	without.ended = lab.Now()
	fenced.pass(recoveryTime + 2*handoverTime)
	fenced.awaitHolders()
	plain.awaitHolders()
	for index, s := range fenced.layout.offerings {
		got, want := with.report(t, index), without.report(t, index)
		story := fmt.Sprintf("%s, after %+v at %d ms\nfenced: %s\nunfenced: %s", fenced.layout.vip(index), x, (with.began - got.From).Milliseconds(), got, want)
		if got.DualMS > 0 {
			violated(t, "two holders of %s", story)
		}
		lost := onlyIn(got.Outages, want.Outages, with.began-without.began)
		atMost(t, longestOf(lost), s.failoverTime()+handoverTime, "the fence has stopped %s", story)
		due := with.ended + recoveryTime
		if at := slices.IndexFunc(want.Outages, isFailover(s, &want)); at >= 0 {
			// The two holders have sent their last adverts up to an interval apart.
			due = max(due, want.Outages[at].To+with.began-without.began+s.interval)
		}
		atMost(t, longestOf(after(lost, due)), handoverTime, "the fence has outlasted the fault for %s", story)
	}
}

// isFailover returns a test for the outages that another holder has ended, or that waited for VRRP's timer.
func isFailover(s offering, r *lab.Report) func(lab.Interval) bool {
	return func(outage lab.Interval) bool {
		at := slices.IndexFunc(r.Reached, func(i lab.Interval) bool { return i.From == outage.To })
		hasMoved := at >= 2 && !slices.Equal(r.Reached[at].Hosts, r.Reached[at-2].Hosts)
		return hasMoved || outage.Length() >= 2*s.interval
	}
}

// onlyIn returns the parts of some periods that none of the others covers, once those are shifted.
func onlyIn(periods, others []lab.Interval, shift time.Duration) (rest []lab.Interval) {
	for _, p := range periods {
		for _, o := range others {
			if from, to := o.From+shift, o.To+shift; from < p.To && to > p.From {
				rest = append(rest, lab.Interval{From: p.From, To: max(from, p.From)})
				p.From = min(to, p.To)
			}
		}
		rest = append(rest, p)
	}
	return slices.DeleteFunc(rest, func(p lab.Interval) bool { return p.Length() == 0 })
}

// after returns the parts of some periods that follow a time.
func after(periods []lab.Interval, at time.Duration) []lab.Interval {
	return onlyIn(periods, []lab.Interval{{To: at}}, 0)
}

// formBoth builds a layout under both policies. It returns only the obstacle if the default cluster names one.
func formBoth(t *testing.T, l *layout) (fenced, plain *plant, obstacle string) {
	t.Helper()
	t.Logf("%+v", *l)
	fenced, plain = l.build(t), l.build(t)
	if obstacle = fenced.form(false); obstacle != "" {
		t.Log("status names an obstacle:", obstacle)
		return nil, nil, obstacle
	}
	fenced.cluster(fenced.nodes[0], "be fenced", func(s *statusOf) bool { return s.DefaultFence.State == status.FenceActive })
	plain.form(true)
	return fenced, plain, ""
}

// Each row is a layout in which the fence has cost service.
func TestOneFaultCostsNoService(t *testing.T) {
	t.Parallel()
	on := func(n network) offering { return offering{adverts: n, clients: n, interval: time.Second} }
	trio := func(change func(*layout), offerings ...offering) layout {
		l := layout{lans: 2, routers: 3, public: noNetwork, closed: noNetwork, offerings: offerings}
		change(&l)
		l.joins = l.hosts()
		return l
	}
	asIs := func(*layout) {}
	withWitness := func(place witnessPlace) func(*layout) { return func(l *layout) { l.routers, l.witness = 2, place } }
	firstSwitch := mishap{kind: deadSwitch, host: "n1", lasts: 8 * time.Second}
	slow := offering{interval: 5 * time.Second, noPreempt: true}
	for name, c := range map[string]struct {
		layout   layout
		faults   []mishap
		obstacle string // what status must name instead
	}{
		"two LANs":        {trio(asIs, on(0), on(1)), []mishap{firstSwitch, {kind: deadPort, host: "n1", lasts: 10 * time.Second}}, ""},
		"a closed LAN":    {trio(func(l *layout) { l.closed = 1 }, on(0), on(1)), []mishap{firstSwitch}, "7947"},
		"a closed bind":   {trio(func(l *layout) { l.closed = 0 }, on(0), on(1)), []mishap{{kind: deadSwitch, host: "n1", network: 1, lasts: 8 * time.Second}}, "gets no reply"},
		"private adverts": {trio(func(l *layout) { l.public = 1 }, offering{clients: 1, interval: time.Second}), []mishap{firstSwitch}, "second address"},
		"a long interval": {trio(withWitness(localWitness), slow), []mishap{firstSwitch}, ""},
		"a second site":   {trio(withWitness(localWitness), on(0), on(farNetwork)), []mishap{firstSwitch}, "routers"},
		"a detour":        {trio(withWitness(detouredWitness), on(0)), []mishap{{kind: powerCut, host: "n1", lasts: 10 * time.Second}}, "only through"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fenced, plain, obstacle := formBoth(t, &c.layout)
			if obstacle != "" {
				if c.obstacle == "" || !contains([]string{obstacle}, c.obstacle) {
					t.Errorf("want the obstacle %q", c.obstacle)
				}
				return
			}
			for _, x := range c.faults {
				fenced.awaitHolders()
				plain.awaitHolders()
				compareFault(t, fenced, plain, x)
			}
		})
	}
}

// The holder could renew its leases over the second LAN. It must do so only for the clients there, unless
// no other router is better off.
func TestHolderThatIsCutOffFromItsClientsLeaves(t *testing.T) {
	t.Parallel()
	l := layout{lans: 2, routers: 3, public: noNetwork, closed: noNetwork, offerings: []offering{
		{interval: time.Second}, {adverts: 1, clients: 1, interval: time.Second},
	}}
	l.joins = l.hosts()
	p := l.build(t)
	if obstacle := p.form(false); obstacle != "" {
		t.Fatal(obstacle)
	}
	n1 := p.nodes[0]
	for _, begin := range []func() func(){
		func() func() { return p.inject(mishap{kind: firewall, host: "n1"}) },
		func() func() { return p.dropInput(n1, "eth0") },
	} {
		p.awaitHolders()
		end := begin()
		p.holds(l.vip(0).String(), "n2")
		end()
	}
	p.awaitHolders()
	moves := strings.Count(n1.proc.Output(), "Entering BACKUP")
	closed := p.cutPort(7946)
	p.run(p.Switch(), "nft", "table bridge closed { chain c { type filter hook forward priority 0; ip daddr 10.7.0.0/24 udp dport 7947 drop; }; }")
	p.pass(8 * time.Second)
	p.heal(closed)
	if out := n1.proc.Output(); strings.Count(out, "Entering BACKUP") != moves || strings.Contains(out, "(VI_1) Entering BACKUP STATE from=MASTER") {
		t.Error("n1 has given up an address that its clients reached")
	}
}

// The search draws layouts and faults. KEEPMESH_SOAK and KEEPMESH_SEED work as for TestOverlappingOperations.
// Each layout has the seed in its name, and runs alone if that is given without a duration.
func TestOneFaultSearch(t *testing.T) {
	t.Parallel()
	soak, first := soakSettings(t)
	const workers = 4
	var taken atomic.Uint64
	end := time.Now().Add(soak)
	for range workers {
		t.Run("worker", func(t *testing.T) {
			t.Parallel()
			for n := taken.Add(1) - 1; n == 0 || time.Now().Before(end); n = taken.Add(1) - 1 {
				t.Run(fmt.Sprint(first+n), func(t *testing.T) { searchLayout(t, rand.New(rand.NewPCG(first+n, 0))) })
			}
		})
	}
}

func searchLayout(t *testing.T, r *rand.Rand) {
	const faults = 5
	l := drawLayout(r)
	fenced, plain, obstacle := formBoth(t, &l)
	if obstacle != "" {
		return
	}
	for range faults {
		holders := fenced.awaitHolders()
		if t.Failed() || !slices.Equal(holders, plain.awaitHolders()) {
			return // the same fault would no longer hit the same roles
		}
		compareFault(t, fenced, plain, fenced.drawMishap(r, holders))
		for _, p := range []*plant{fenced, plain} {
			p.awaitCluster(len(p.nodes), func(f *status.DefaultFence) bool { return f.State != status.FenceActive || f.Reason == "" })
		}
	}
}
