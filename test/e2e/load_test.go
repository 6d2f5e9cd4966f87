package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

const (
	longestPause = 150 * time.Millisecond
	// lateBy is how late this machine may be before a round in which an address moved is discarded.
	lateBy = 30 * time.Millisecond
	// calmVIP belongs to an instance with the policy availability.
	calmVIP = "10.7.0.101"
)

// pausing stops processes for the given time, and prints the actual pause in microseconds. It runs
// at real-time priority, or ordinary processes could extend the pause arbitrarily.
const pausing = `d=$1; shift; a=${EPOCHREALTIME/./}
kill -STOP "$@"; read -t "$d" <> <(:); kill -CONT "$@"
echo $((${EPOCHREALTIME/./} - a))`

// pause briefly stops the vrrp process or the whole daemon of a node, and returns the actual
// duration.
func (f *fleet) pause(m *member, whole bool, d time.Duration) time.Duration {
	f.t.Helper()
	pids := []int{f.pid(m, pidVRRP)}
	if whole {
		var err error
		if pids, err = m.proc.Tree(); err != nil {
			f.t.Fatal(err)
		}
	}
	argv := []string{"chrt", "-f", "30", "bash", "-c", pausing, "pause", fmt.Sprint(d.Seconds())}
	for _, pid := range pids {
		argv = append(argv, strconv.Itoa(pid))
	}
	us, err := strconv.Atoi(strings.TrimSpace(f.run(m.Host, argv...).Stdout))
	if err != nil {
		f.t.Fatal(err)
	}
	return time.Duration(us) * time.Microsecond
}

// CPU load, packet loss and short pauses move no address, even with the shortest failover time. The
// test needs KEEPMESH_SOAK.
func TestLoadMovesNothing(t *testing.T) {
	text := os.Getenv("KEEPMESH_SOAK")
	if text == "" {
		t.Skip("slow: runs only in make soak")
	}
	length, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	lab.Require(t, lab.Root, lab.RealTime)
	seed, err := strconv.ParseUint(os.Getenv("KEEPMESH_SEED"), 10, 64)
	if err != nil {
		seed = uint64(time.Now().UnixNano()) % 1e9
	}
	t.Logf("KEEPMESH_SEED=%d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	f := newFleet(t, fleetOptions{
		conf: func(_ int, text string) string {
			return text + strings.NewReplacer(fleetName, "VI_2", fmt.Sprintf("virtual_router_id %d", fleetVRID),
				"#keepmesh: fencing_policy availability\n    virtual_router_id 52", fleetVIP, calmVIP).Replace(text)
		},
		mesh: func(n int, text string) string {
			return underQuorum("")(n, strings.Replace(text, "mesh {\n", "mesh {\n    failover_speed quick\n", 1))
		},
	})
	f.startAll()
	f.cluster(f.node(1), "have a short failover time", func(s *statusOf) bool {
		i := found(s)
		return i != nil && i.Replaced != nil && i.Replaced.WithinMS < 500
	})
	calm, late := 0, 0
	for end := time.Now().Add(length); time.Now().Before(end); {
		if f.underLoad(rnd) {
			calm++
		} else {
			late++
		}
	}
	t.Logf("%d rounds of %s moved nothing; %d were inconclusive because this machine was late", calm, roundOfLoad, late)
	if calm <= 10*late {
		t.Error("this machine is too busy for a conclusive result")
	}
}

// roundOfLoad is how long one measurement takes.
const roundOfLoad = 30 * time.Second

// underLoad stresses the nodes for one round, and reports whether no address moved. If one did, the
// test fails, unless a pause was longer than intended.
func (f *fleet) underLoad(rnd *rand.Rand) bool {
	f.t.Helper()
	probers := map[string]*lab.Prober{}
	for _, vip := range []string{fleetVIP, calmVIP} {
		f.holds(vip, "n1")
		p := f.probe(lab.ProbeOptions{Client: f.hostNamed("client"), VIP: vipOf(vip), Interval: 5 * time.Millisecond})
		probers[vip] = p
	}
	mark := func(what string) {
		for _, p := range probers {
			p.Mark(what)
		}
	}
	begin, paused, calm := lab.Now(), longestPause, true
	var burden []*lab.Proc
	if rnd.IntN(2) == 0 && !overloaded() {
		mark("all processors are busy")
		for range runtime.NumCPU() {
			p, err := f.node(1 + rnd.IntN(3)).Start(lab.Cmd{Argv: []string{"sh", "-c", "while :; do /bin/true; done"}})
			if err != nil {
				f.t.Fatal(err)
			}
			burden = append(burden, p)
		}
	}
	var loss []*lab.Fault
	if rnd.IntN(2) == 0 {
		mark("20 % of all packets between the nodes are lost")
		for _, pair := range [][2]string{{"n1", "n2"}, {"n1", "n3"}, {"n2", "n3"}} {
			x, err := f.LossProtocol(deadline(f.t, waitTimeout), 0, 20, lab.Between(pair[0], pair[1])...)
			if err != nil {
				f.t.Fatal(err)
			}
			loss = append(loss, x)
		}
	}
	for lab.Now() < begin+roundOfLoad {
		f.pass(time.Duration(rnd.IntN(3000)) * time.Millisecond)
		m, whole := f.node(1+rnd.IntN(3)), rnd.IntN(2) == 0
		d := time.Duration(rnd.Int64N(int64(longestPause)))
		mark(fmt.Sprintf("%s pauses for %s, all of it: %t", m.Name(), d.Round(time.Millisecond), whole))
		if was := f.pause(m, whole, d); was > paused {
			mark("that took " + was.String())
			paused = was
		}
	}
	f.heal(loss...)
	for _, p := range burden {
		if _, err := p.Stop(deadline(f.t, waitTimeout)); err != nil {
			f.t.Error(err)
		}
	}
	for vip, vrid := range map[string]uint8{fleetVIP: fleetVRID, calmVIP: 52} {
		r, err := probers[vip].Stop()
		if err != nil {
			f.t.Fatal(err)
		}
		var gap time.Duration
		for _, x := range r.Intervals {
			if len(x.Hosts) == 0 {
				gap = max(gap, x.Length())
			}
		}
		moved := slices.ContainsFunc(f.between(begin, 0, "", vrid), func(a heard) bool { return a.Host != "n1" || a.Priority == 0 })
		if gap > 0 {
			f.t.Logf("%s: no answer for %s, with pauses of up to %s", vip, gap, paused)
		}
		if !moved && r.DualMS == 0 && gap <= paused {
			continue
		}
		calm = false
		text := fmt.Sprintf("%s moved: %t\n%s\n%s", vip, moved, r, strings.Join(f.sequence(begin, vrid), "\n"))
		if r.DualMS == 0 && max(paused-longestPause, r.MaxLateness) > lateBy {
			f.t.Log("this machine was late, and " + text)
			continue
		}
		f.singleHolder(r, 0)
		f.t.Error(text)
	}
	return calm
}
