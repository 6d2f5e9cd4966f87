package e2e

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/lab"
)

// blockTime is how long protocol 112 is dropped.
const blockTime = 20 * time.Second

// slackDual is how many ms of two holders the prober may report when there was only one. It allows
// for a single reply that is counted in two milliseconds.
const slackDual = 3

// Protocol 112 is dropped between three nodes for twenty seconds. The same checker judges three
// subjects in one run. keepalived and keepmesh without a mesh must fail the check, and keepmesh
// with a mesh must pass.
func TestPeerLinkKeepsOneHolderWhileProtocol112IsBlocked(t *testing.T) {
	lab.Require(t, lab.Netns, lab.Nftables, lab.Keepalived)
	needsIdleMachine(t)
	var convicted, bare, joined lab.Report
	subjects := []struct {
		name  string
		opt   fleetOptions
		start func(*fleet)
		into  *lab.Report
		want  bool // must pass the check
	}{
		{"keepalived", fleetOptions{plain: true}, (*fleet).startKeepalived, &convicted, false},
		{"keepmesh without a mesh", fleetOptions{plain: true}, (*fleet).startAll, &bare, false},
		{"keepmesh", fleetOptions{}, (*fleet).startAll, &joined, true},
	}
	var fleets []*fleet
	for _, s := range subjects {
		f := newFleet(t, s.opt)
		s.start(f)
		f.pass(f.interval())
		fleets = append(fleets, f)
	}
	verdicts := make([]error, len(subjects))
	// The subjects run concurrently, so that they see the same machine load. A run in which a
	// prober was late is inconclusive and is repeated.
	err := lab.Repeat(4, t.Logf, func() error {
		var wg sync.WaitGroup
		for n, s := range subjects {
			wg.Go(func() {
				var err error
				*s.into, err = fleets[n].blocked()
				if err == nil {
					err = lab.Judge(*s.into, lab.Bounds{MaxDualMS: slackDual, MaxNoneMS: slackDual})
				}
				verdicts[n] = err
			})
		}
		wg.Wait()
		for n, s := range subjects {
			if _, isConvicted := errors.AsType[*lab.Conviction](verdicts[n]); isConvicted && s.want {
				return nil // another subject's late prober is no excuse
			}
		}
		for _, v := range verdicts {
			if _, ok := errors.AsType[*lab.Unusable](v); ok {
				return v
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for n, s := range subjects {
		t.Logf("%s: two or more holders for %d ms, three for %d ms, none for %d ms, prober late by %s",
			s.name, s.into.DualMS, heldBy(*s.into, 3).Milliseconds(), s.into.NoneMS, s.into.MaxLateness)
		var guilty *lab.Conviction
		switch {
		case s.want && verdicts[n] != nil:
			fleets[n].singleHolder(*s.into, slackDual)
			t.Errorf("%s fails the check: %v", s.name, verdicts[n])
		case !s.want && verdicts[n] == nil:
			t.Errorf("%s passes the check, so the checker detects nothing\n%s", s.name, *s.into)
		case !s.want && !errors.As(verdicts[n], &guilty):
			t.Errorf("%s: %v", s.name, verdicts[n])
		}
	}
	if three := heldBy(convicted, 3); three < 10*time.Second {
		t.Errorf("keepalived had three holders for only %s, so the block was not effective", three)
	}
}

// heldBy returns for how long the given number of hosts held the address at once.
func heldBy(r lab.Report, hosts int) (sum time.Duration) {
	for _, i := range r.Intervals {
		if len(i.Hosts) == hosts {
			sum += i.Length()
		}
	}
	return sum
}

// startKeepalived starts the real keepalived on every node.
func (f *fleet) startKeepalived() {
	f.t.Helper()
	for _, m := range f.nodes {
		m.proc = f.keepalived(m.Host, m.conf)
	}
	f.holds(fleetVIP, "n1")
}

// blocked drops protocol 112 for blockTime, and measures from before the block until the nodes have
// settled. It runs in its own goroutine, so it reports problems with Errorf and its result.
func (f *fleet) blocked() (lab.Report, error) {
	client := f.hostNamed("client")
	p, err := f.Probe(f.t.Context(), lab.ProbeOptions{Client: client, VIP: vipOf(fleetVIP)})
	if err != nil {
		return lab.Report{}, err
	}
	from := p.Mark("before")
	block, err := f.DropProtocol(f.t.Context(), lab.ProtoVRRP)
	if err != nil {
		return lab.Report{}, err
	}
	p.Mark("protocol 112 dropped")
	end := time.NewTimer(blockTime)
	defer end.Stop()
	if !f.opt.plain {
		if err := f.provesVetoed(); err != nil {
			f.t.Error(err)
		}
	}
	<-end.C
	if hits, err := block.Hits(); err != nil || hits < 10 {
		f.t.Errorf("the block matched %d frames, %v", hits, err)
	}
	if err := block.Undo(); err != nil {
		return lab.Report{}, err
	}
	p.Mark("healed")
	time.Sleep(3 * f.interval())
	r, err := p.Stop()
	if err != nil || f.opt.plain {
		return r, err
	}
	// Afterwards: the verdicts are lifted and nothing has moved at any time.
	for _, m := range f.nodes[1:] {
		i := f.instance(m.Host, fleetName)
		if i == nil || i.Fencing.Verdict != "" || i.State != "BACKUP" || i.Owner != "n1" {
			f.t.Errorf("after the block %s reports %+v", m.Name(), i)
		}
	}
	for _, a := range f.between(from, 0, "", fleetVRID) {
		if a.Host != "n1" {
			f.t.Errorf("%s advertised priority %d during or after the block", a.Host, a.Priority)
			break
		}
	}
	if gap := f.longestGap(from, lab.Now(), "n1", fleetVRID).value; gap > 1500*time.Millisecond {
		f.t.Errorf("n1 was silent for %s", gap)
	}
	return r, nil
}

// provesVetoed waits, during a block, until both backups report a veto and their events name the
// direction of the loss.
func (f *fleet) provesVetoed() error {
	limit := time.Now().Add(10 * time.Second)
	for _, m := range f.nodes[1:] {
		for {
			i := f.instance(m.Host, fleetName)
			if i != nil && i.Fencing.Verdict == "vetoed" && i.Owner == "n1" && contains(f.history(m), "n1 is MASTER, but no other node receives its adverts on the LAN") {
				break
			}
			if time.Now().After(limit) {
				return fmt.Errorf("during the block %s reports %+v; its events: %q", m.Name(), i, f.history(m))
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	return nil
}

// The holder's host dies during the block, and the next node takes over when its own timer has expired,
// and under the fence also the lease. The old holder returns and preempts, although no advert passes on the LAN.
func TestPeerLinkTakesOverAndPreemptsWhileProtocol112IsBlocked(t *testing.T) {
	t.Parallel()
	t.Run("availability", func(t *testing.T) { takeOverAndPreemptDuringBlock(t, fleetOptions{unfenced: true}) })
	t.Run("default fence", func(t *testing.T) { takeOverAndPreemptDuringBlock(t, fleetOptions{}) })
}

func takeOverAndPreemptDuringBlock(t *testing.T, opt fleetOptions) {
	t.Parallel()
	f := newFleet(t, opt)
	f.startAll()
	block := f.drop(lab.ProtoVRRP)
	f.verdict(f.node(2), "vetoed")
	f.verdict(f.node(3), "vetoed")
	err := lab.Repeat(4, t.Logf, func() error {
		p := f.prober()
		f.pass(f.interval())
		died := f.powerOff(f.node(1))
		p.Mark("n1 lost")
		f.holds(fleetVIP, "n2")
		late := f.takeover(died, "n1", 2)
		tookOver := lab.Now()
		if !opt.unfenced {
			late = min(late, f.sincePromisesEnded(died, 2))
		}
		f.verdict(f.node(3), "vetoed")
		f.powerOn(f.node(1))
		p.Mark("n1 back")
		f.holds(fleetVIP, "n1")
		f.verdict(f.node(2), "vetoed")
		r, err := p.Stop()
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("takeover %s after it was due; two holders %d ms, none %d ms", late, r.DualMS, r.NoneMS)
		takeover := elapsed(died, tookOver)
		takeover.value = late
		f.singleHolder(r, slackDual)
		atMost(t, takeover, f.interval()/2, "the takeover came after it was due")
		bounds := lab.Bounds{MaxDualMS: slackDual, MaxNoneMS: int(f.down(2).Milliseconds()) + 200}
		return f.judge(r, bounds)
	})
	if err != nil {
		t.Error(err)
	}
	f.heal(block)
	f.verdict(f.node(2), "")
	f.verdict(f.node(3), "")
	f.holds(fleetVIP, "n1")
}

// sincePromisesEnded returns how long after the end of the promises to a dead holder node n first
// advertised. A holder renews its lease between adverts, so the promises may outlast the backup's timer.
func (f *fleet) sincePromisesEnded(died time.Duration, n int) time.Duration {
	first := f.between(died, 0, f.node(n).Name(), fleetVRID)[0]
	return first.At - died - lease.Promise(timing.LongDuration(f.interval()))
}
