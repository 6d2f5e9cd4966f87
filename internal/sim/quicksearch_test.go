package sim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
)

// This search looks for failures of short leases, with paused virtual machines and bursts of packet
// loss. Each cycle has a period of faults, a quiet period, a pause that must change nothing, and the
// death of the holder.

const (
	quickTroubled = 30 * time.Second
	quickQuiet    = 15 * time.Second // leases are short again, and preemption is over
)

// quickRun is one of the search's runs.
type quickRun struct {
	*Cluster
	t       testing.TB
	rnd     *rand.Rand
	away    time.Duration
	states  int // the number of state changes
	met     map[string]int
	excused []excuse
	found   string
	address netip.Addr
	of      *scenario
	various bool // there is a second address, which is slower
}

// excuse covers a machine that was paused together with its clock. It may reply for the rest of its
// lease, including a lease that it was just claiming.
type excuse struct {
	node     string
	address  netip.Addr
	from, to time.Duration
}

// pauseLength is log-normal, with a median of 50 ms and a 99th percentile of 300 ms. One pause in a
// hundred lasts from 1 to 30 s.
func pauseLength(rnd *rand.Rand) time.Duration {
	if rnd.IntN(100) == 0 {
		return time.Second + time.Duration(rnd.Int64N(int64(29*time.Second)))
	}
	return time.Duration(50*math.Exp(0.77*rnd.NormFloat64())) * time.Millisecond
}

func newQuickRun(t testing.TB, s *scenario, seed uint64, watch observers) *quickRun {
	t.Helper()
	r := &quickRun{t: t, rnd: rand.New(rand.NewPCG(seed, 3)), met: map[string]int{}, various: s.various, of: s}
	count := []int{3, 3, 3, 5, 2}[r.rnd.IntN(5)]
	list := nodes(t, count, "quick", s.withScripts(one))
	if r.various {
		if count == 3 {
			count += r.rnd.IntN(2)
		}
		list = nodes(t, count, "quick", s.withScripts(atSpeeds("quick", "auto")))
		for n := range list {
			list[n].LeaseDuration = time.Duration(r.rnd.IntN(2)) * time.Second
		}
		list[r.rnd.IntN(2)].Observer = count == 4
	}
	if count == 2 {
		r.away = time.Duration(20+r.rnd.IntN(180)) * time.Millisecond
		list = append(list, Node{Name: "w", Mesh: true, Witness: true, Away: r.away})
	}
	if r.rnd.IntN(6) == 0 { // as in earlier releases
		for _, i := range list[r.rnd.IntN(count)].VRRP.Instances {
			i.Speed = config.SpeedVRRP
		}
		r.away = time.Hour
	}
	c, err := New(list, Options{Seed: seed, Skew: 0.08, Loss: r.rnd.IntN(2), Wire: watch.wire, Log: func(at time.Duration, text string) {
		if strings.Contains(text, " -> ") {
			r.states++
		}
		if watch.log != nil {
			watch.log(at, text)
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	r.Cluster, r.address = c, c.Addresses()[0]
	return r
}

func (r *quickRun) pass(d time.Duration) {
	if err := r.Run(r.now + d); err != nil {
		r.t.Fatal(err)
	}
}

func (r *quickRun) do(text string) {
	_, what, _ := strings.Cut(text, " ")
	what, _, _ = strings.Cut(what, " for ")
	r.met[what]++
	f, err := ParseFault(text)
	if err == nil {
		err = r.Apply(f)
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// stand pauses a machine, and records the overlap that is excused afterwards.
func (r *quickRun) stand(n *node, d time.Duration, clock bool) {
	r.met["stands still"]++
	if clock {
		r.met["stands still, and its clock"]++
		for k, a := range r.Addresses() {
			rest := time.Duration(0)
			if p := n.process; p != nil && len(p.ids) > 0 { // a reply that is queued for it has expired by then
				term, _ := p.speaker.Quorum.LeaseDuration(p.ids[k])
				rest = term * 109 / 100
			}
			if until := n.answersUntil(a); until != forever {
				rest = max(rest, until-r.now)
			}
			r.excused = append(r.excused, excuse{n.Name, a, r.now + d, r.now + d + rest + 10*time.Millisecond})
		}
	}
	n.pause(d, clock)
}

// harm injects one random machine or network fault.
func (r *quickRun) harm() {
	n := r.nodes[r.rnd.IntN(len(r.nodes))]
	if r.various && !n.Witness && r.rnd.IntN(4) == 0 {
		speeds := []string{"quick", "auto", "vrrp"}
		r.reload(n, speeds[r.rnd.IntN(3)], speeds[r.rnd.IntN(3)])
	}
	burst := fmt.Sprintf(" for %dms", 50+r.rnd.IntN(1950))
	switch r.rnd.IntN(9) {
	case 0, 1, 2:
		r.stand(n, pauseLength(r.rnd), r.rnd.IntN(2) == 0)
	case 3: // a CPU quota: stalls of up to 95 ms in every 100 ms
		for k := range 10 {
			stall := time.Duration(r.rnd.IntN(95)) * time.Millisecond
			r.after(time.Duration(k)*100*time.Millisecond, func() { r.stand(n, stall, false) })
		}
	case 4:
		r.do(n.Name + []string{" cut off", " cut from the mesh", " cut from the lan", " deaf on the mesh"}[r.rnd.IntN(4)] + burst)
	case 5:
		r.do("all" + []string{" cut from the mesh", " adverts filtered"}[r.rnd.IntN(2)] + burst)
	case 6:
		r.do(n.Name + []string{" stops", " crashes", " dies", " freezes"}[r.rnd.IntN(4)] + burst)
	case 7:
		if n.process != nil && n.process.speaker != nil && n.paused <= r.now {
			r.do(n.Name + " loses its vrrp process")
		}
	case 8: // up to a fifth of all packets is lost, or late
		r.met["packets lost"]++
		r.opt.Loss = 1 + r.rnd.IntN(10)
		r.after(time.Duration(r.rnd.IntN(5000))*time.Millisecond, func() { r.opt.Loss = 1 })
	}
}

// reload gives the instances of a node other speeds.
func (r *quickRun) reload(n *node, speeds ...string) {
	r.met["reloads"]++
	if err := r.Reload(n.Name, nodes(r.t, n.id+1, "quick", r.of.withScripts(atSpeeds(speeds...)))[n.id].VRRP); err != nil {
		r.t.Fatal(err)
	}
	r.after(500*time.Millisecond, r.gossip)
}

// gossip tells all nodes of the speeds that the others have now.
func (r *quickRun) gossip() {
	for _, n := range r.nodes {
		n.do(func(p *process) { p.speaker.SetPeerSpeeds(p.peerSpeeds()) })
	}
}

func (r *quickRun) holder() *node {
	for _, n := range r.nodes {
		if n.answersUntil(r.address) > r.now {
			return n
		}
	}
	return nil
}

// cycle runs one cycle and reports whether it found nothing.
func (r *quickRun) cycle() bool {
	r.calm = false
	for end := r.now + quickTroubled; r.now < end; {
		r.harm()
		r.pass(time.Duration(r.rnd.Int64N(int64(3 * time.Second))))
	}
	for _, n := range r.nodes {
		if r.various && !n.Witness {
			r.reload(n, "quick", "auto")
		}
	}
	r.pass(31 * time.Second) // the longest pause is over
	r.do("all heals")
	r.do("all thaws")
	r.do("all starts")
	if r.calm = true; r.various {
		r.after(time.Second, r.gossip)
	}
	r.pass(quickQuiet)
	for _, x := range r.Forbidden() {
		if !r.allowed(&x) {
			r.found = "two holders: " + x.String()
			return false
		}
	}
	if len(r.twoPrimaries) > 0 {
		r.found = "two primaries: " + r.twoPrimaries[0]
		return false
	}
	h := r.holder()
	if h == nil {
		r.found = fmt.Sprintf("nobody holds at %v", r.now)
		return false
	}
	if slow := r.Addresses()[len(r.Addresses())-1]; len(r.Holders(slow)) == 0 {
		r.found = fmt.Sprintf("nobody holds %s at %v", slow, r.now)
		return false
	}
	if r.away == time.Hour {
		return true
	}
	states := r.states
	longest := 250 * time.Millisecond
	if r.of.scripts { // the lease must not lapse, although a renewal is under way and the clock is fast
		longest = 200 * time.Millisecond
	}
	r.stand(h, time.Duration(r.rnd.Int64N(int64(longest))), false)
	r.pass(4 * time.Second)
	if r.states != states || r.holder() != h {
		r.found = fmt.Sprintf("a short pause moves the address: %v", r.now)
		return false
	}
	began := r.now
	r.do(h.Name + " dies")
	// The clock rates differ by 8 %, and a witness adds latency.
	maxTime := time.Duration(1.2*1.09*float64(300*time.Millisecond+r.away)) + 2*r.away + 50*time.Millisecond
	for r.holder() == nil && r.now < began+10*time.Second {
		r.pass(time.Millisecond)
	}
	if r.now-began > maxTime {
		r.found = fmt.Sprintf("dead at %v, replaced after %v, not %v", began, r.now-began, maxTime)
		return false
	}
	r.pass(time.Second)
	r.do("all starts")
	return true
}

func (r *quickRun) allowed(x *Shift) bool {
	for _, e := range r.excused {
		if (e.node == x.Nodes[0] || e.node == x.Nodes[1]) && x.Address == e.address && x.From >= e.from-time.Millisecond && x.To <= e.to {
			return true
		}
	}
	return false
}

// quickCycles is the number of cycles in a run, which lasts about seven simulated minutes.
const quickCycles = 5

// searchQuick performs one run and returns its finding, or "".
func searchQuick(t testing.TB, s *scenario, seed uint64, watch observers) string {
	t.Helper()
	r := newQuickRun(t, s, seed, watch)
	defer r.Close()
	r.pass(quickQuiet)
	for n := 0; n < quickCycles && r.cycle(); n++ {
		r.met["holders that died"]++
	}
	r.met["simulated minutes"], r.met["changes of state"] = int(r.Now().Round(time.Minute).Minutes()), r.states
	met.add(r.met)
	return searchRecovery(t, r.Cluster, r.found)
}
