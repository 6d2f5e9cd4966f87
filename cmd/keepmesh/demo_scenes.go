package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/internal/phrase"
	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

const (
	demoAdvert = time.Second // advert_int of the nodes
	// slack is the tolerance for injecting a fault, the kernel and the probes. The prober's own
	// delay is added to it.
	slack = 100 * time.Millisecond
)

func (d *demo) tell(format string, args ...any) {
	fmt.Fprintln(d.out, "   "+fmt.Sprintf(format, args...))
}

// promise prints one result. If it is not as expected, the demo fails.
func (d *demo) promise(kept bool, r lab.Report, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if kept {
		d.tell("%s", d.screen.good(text))
		return
	}
	if r.MaxLateness > lab.MaxProberLateness || r.Lost > 0 {
		d.unproven++
		d.tell("%s", d.screen.bad("? "+text+"  The machine was too busy to measure."))
	} else {
		d.broken++
		d.tell("%s", d.screen.bad("! "+text))
	}
	d.tell("  observed: %s", strings.ReplaceAll(r.String(), "\n", "\n   "))
}

// shot is a running measurement and its display.
type shot struct {
	*lab.Prober
	strip *strip
}

// measure starts a scene and shows normal operation for a while.
func (d *demo) measure(ctx context.Context, title string) *shot {
	fmt.Fprintln(d.out, d.screen.bold(title))
	s := &shot{strip: d.screen.strip(d.nodes.members)}
	s.Prober = script.Must(d.nodes.lab.Probe(ctx, lab.ProbeOptions{
		Client: d.nodes.client, VIP: demoVIP, Live: s.strip.update, LiveEvery: liveTime,
	}))
	if err := dwell(ctx, d.timing.before); err != nil {
		_, _ = s.end()
		script.Check(err)
	}
	return s
}

func (s *shot) mark(what string) time.Duration {
	at := s.Mark(what)
	s.strip.mark(at, what)
	return at
}

// end stops the measurement and completes the picture.
func (s *shot) end() (lab.Report, error) {
	r, err := s.Stop()
	s.strip.end()
	return r, err
}

// holder waits until a node is the only holder, and then a moment longer.
func (d *demo) holder(ctx context.Context, i int) {
	waiting, cancel := context.WithTimeout(ctx, demoTimeout)
	defer cancel()
	if err := d.nodes.lab.WaitHolders(waiting, demoVIP, demoNodes[i].name); err != nil {
		script.Check(ctx.Err())
		d.fail(demoNodes[i].name+" should be the only holder", err)
	}
	script.Check(dwell(ctx, d.timing.after))
}

func (d *demo) powerLoss(ctx context.Context) {
	within, limit := d.within(ctx)
	s := d.measure(ctx, "1. lb1, the master, loses power")
	defer s.end()
	// Run it for keepalived's longest outage, plus the rest of the picture.
	other := d.startOther(ctx, (besideCells-besideBefore)*besideCell, func(t *trio) (undo func()) {
		script.Check(t.hosts[0].Kill())
		return func() {
			script.Check(t.hosts[0].Boot(ctx))
			t.daemons[0] = script.Must(t.hosts[0].Keepalived(demoNodes[0].vrrpConf()))
		}
	})
	cut := s.mark("power lost")
	script.Check(d.nodes.hosts[0].Kill())
	d.holder(ctx, 1)
	r := script.Must(s.end())
	skew := demoNodes[1].skew()
	outage := r.Window(cut, r.To).LongestOutage
	low, high, grant := 2*demoAdvert+skew, 3*demoAdvert+skew, slack+r.MaxLateness
	if within > 0 && within < low {
		d.promise(outage <= within+grant, r, "No holder for %s ms, then lb2.  (expected: at most %s ms; VRRP timers alone: %s to %s ms)", ms(outage), ms(within+grant), ms(low), ms(high))
	} else {
		d.promise(outage >= low-grant && outage <= high+grant, r,
			"No holder for %s ms, then lb2.  (VRRP timers: %s to %s ms)", ms(outage), ms(low), ms(high))
		d.tell("%s", phrase.Either(lab.Rootless(), needsRoot(), "The quick failover is off: "+limit+"."))
	}
	if r2, ok := <-other; ok && len(r2.Marks) > 0 {
		d.beside(r, cut, r2, r2.Marks[0].At)
		waiting, cancel := context.WithTimeout(ctx, demoTimeout)
		defer cancel()
		_ = d.other.lab.WaitHolders(waiting, demoVIP, demoNodes[0].name) // for the next comparison
	}
}

// The layout of the picture that compares keepmesh with keepalived.
const (
	besideCell   = 100 * time.Millisecond // the duration of one block
	besideBefore = 5                      // blocks before the fault
	besideCells  = 45
)

// beside shows when each of the two clients got replies, aligned at the fault.
func (d *demo) beside(ours lab.Report, cut time.Duration, theirs lab.Report, theirCut time.Duration) {
	d.tell("The client's view (one block is %s s):", seconds(besideCell))
	for _, x := range []struct {
		name string
		r    lab.Report
		cut  time.Duration
	}{{"keepmesh", ours, cut}, {"keepalived", theirs, theirCut}} {
		row := ""
		for n := range besideCells {
			from := x.cut + time.Duration(n-besideBefore)*besideCell
			if w := x.r.Window(from, from+besideCell); w.LongestOutage > besideCell/2 {
				row += d.screen.paint("90", d.screen.empty)
			} else {
				row += d.screen.paint("32", d.screen.full)
			}
		}
		d.tell("%-10s  %s  %s ms", x.name, row, ms(x.r.Window(x.cut, x.cut+(besideCells-besideBefore)*besideCell).LongestOutage))
	}
	d.tell("%s%s power lost", strings.Repeat(" ", 12+besideBefore), d.screen.under)
}

// returned reports how lb1 took the address back by preemption.
func (d *demo) returned(r lab.Report, since time.Duration) {
	w := r.Window(since, r.To)
	at := time.Duration(-1)
	for _, i := range w.Intervals {
		if slices.Equal(i.Hosts, []string{demoNodes[0].name}) {
			at = i.From - since
			break
		}
	}
	d.promise(at >= 0, w, "After starting, lb1 listened for %s s, then took over from lb2.  (no holder %d ms, two holders %d ms)",
		seconds(max(at, 0)), w.NoneMS, w.DualMS)
}

// blockedPath drops VRRP between all nodes but leaves the mesh intact.
func (d *demo) blockedPath(ctx context.Context) {
	d.await(ctx, "the backups did not hear lb1", func() bool { return d.hearsHolder(ctx, 1) && d.hearsHolder(ctx, 2) })
	s := d.measure(ctx, fmt.Sprintf("2. protocol 112 (VRRP) is blocked between all nodes for %s s", seconds(d.timing.blocked)))
	defer s.end()
	other := d.startOther(ctx, d.timing.blocked, func(t *trio) (undo func()) {
		f := script.Must(t.lab.DropProtocol(ctx, lab.ProtoVRRP))
		return func() { script.Check(f.Undo()) }
	})
	s.mark("blocked")
	until := time.Now().Add(d.timing.blocked)
	fault := script.Must(d.nodes.lab.DropProtocol(ctx, lab.ProtoVRRP))
	vetoed := d.wait(ctx, func() bool { return d.verdict(ctx, 1) == "vetoed" && d.verdict(ctx, 2) == "vetoed" })
	if vetoed != nil {
		script.Check(ctx.Err())
	}
	var view strings.Builder
	if now := d.ask(ctx, 1); now != nil {
		now.Write(&view)
	}
	script.Check(dwell(ctx, time.Until(until)))
	hits := script.Must(fault.Hits())
	script.Check(fault.Undo())
	s.mark("unblocked")
	d.holder(ctx, 0)
	r := script.Must(s.end())
	d.promise(hits > 0 && onlyHolder(r, demoNodes[0].name), r, "One holder throughout: lb1.  (%d VRRP frames were dropped)", hits)
	d.promise(vetoed == nil, r, "lb2 and lb3 still reached lb1 over the peer link, so their takeover was vetoed.")
	d.tellOther(other, "same block")
	fmt.Fprintln(d.out, "\n   lb2$ keepmesh status")
	d.screen.quote(view.String())
}

// onlyHolder reports whether only the named node ever replied, with no gap beyond what a busy
// machine causes.
func onlyHolder(r lab.Report, name string) bool {
	other := func(i lab.Interval) bool { return len(i.Hosts) > 1 || len(i.Hosts) == 1 && i.Hosts[0] != name }
	return r.Probes > 0 && r.LongestOutage <= slack+r.MaxLateness && !slices.ContainsFunc(r.Intervals, other)
}

// startOther injects the same fault into the keepalived nodes in the background. The channel
// delivers the report, or is closed if there is none.
func (d *demo) startOther(ctx context.Context, lasts time.Duration, fault func(*trio) (undo func())) <-chan lab.Report {
	// copied, because close may clear it before the goroutine ends
	result, t := make(chan lab.Report, 1), d.other
	// keepalived was started with the others. If it is not ready by now, it cannot run here.
	if !d.otherIsReady(ctx) {
		close(result)
		return result
	}
	go func() {
		defer close(result)
		_ = script.Attempt(func() { // without a report nothing is compared
			p := script.Must(t.lab.Probe(ctx, lab.ProbeOptions{Client: t.client, VIP: demoVIP}))
			p.Mark("fault")
			undo := fault(t)
			_ = dwell(ctx, lasts)
			undo()
			_ = dwell(ctx, d.timing.after)
			if r := script.Must(p.Stop()); ctx.Err() == nil {
				result <- r
			}
		})
	}()
	return result
}

func (d *demo) tellOther(result <-chan lab.Report, fault string) {
	r, ok := <-result
	if ok {
		d.tell("keepalived for comparison, "+fault+": two or more holders for %s ms.", ms(time.Duration(r.DualMS)*time.Millisecond))
	}
}

func (d *demo) orderlyStop(ctx context.Context) {
	s := d.measure(ctx, "3. lb1's daemon is stopped (SIGTERM), then started again")
	defer s.end()
	term := s.mark("SIGTERM")
	script.Check(d.nodes.daemons[0].Signal(syscall.SIGTERM))
	stopped, cancel := context.WithTimeout(ctx, demoTimeout)
	defer cancel()
	if _, err := d.nodes.daemons[0].Wait(stopped); err != nil {
		d.fail("lb1's daemon did not stop", err)
	}
	ended := lab.Now()
	d.holder(ctx, 1)
	back := s.mark("started again")
	d.start(0)
	d.holder(ctx, 0)
	r := script.Must(s.end())
	skew := demoNodes[1].skew()
	outage := r.Window(term, back).LongestOutage
	d.promise(outage <= skew+slack+r.MaxLateness, r,
		"It exited in %s ms.  No holder for %s ms, then lb2.  (Skew_Time of lb2: %s ms)", ms(ended-term), ms(outage), ms(skew))
	d.returned(r, back)
}

// stall freezes the holder's daemon, which then can neither advertise nor remove its address.
func (d *demo) stall(ctx context.Context) {
	title := fmt.Sprintf("4. lb1's daemon is frozen (SIGSTOP) for %s s, its address stays in the kernel", seconds(d.timing.blocked))
	if lab.Rootless() {
		fmt.Fprintln(d.out, d.screen.bold(title))
		d.tell("Skipped: only root can load the kernel program that silences a stalled holder.")
		return
	}
	s := d.measure(ctx, title)
	defer s.end()
	freeze := func(t *trio) (thaw func()) {
		tree := script.Must(t.daemons[0].Tree())
		script.Check(t.hosts[0].Freeze(ctx, tree...))
		return func() { script.Check(t.hosts[0].Thaw(ctx, tree...)) }
	}
	other := d.startOther(ctx, d.timing.blocked, freeze)
	frozen := s.mark("frozen")
	thaw := freeze(d.nodes)
	script.Check(dwell(ctx, d.timing.blocked))
	thawed := s.mark("thawed")
	thaw()
	d.holder(ctx, 0)
	r := script.Must(s.end())
	w := r.Window(frozen, thawed)
	took := slices.ContainsFunc(w.Intervals, func(i lab.Interval) bool { return slices.Equal(i.Hosts, []string{demoNodes[1].name}) })
	d.promise(took && w.DualMS == 0, r, "The kernel silenced lb1 before lb2 took over.  (no holder %d ms, two holders %d ms)", w.NoneMS, w.DualMS)
	d.tellOther(other, "same stall")
}

// ms formats milliseconds with a space as the thousands separator.
func ms(d time.Duration) string {
	n := d.Round(time.Millisecond).Milliseconds()
	if n < 1000 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%d %03d", n/1000, n%1000)
}

func seconds(d time.Duration) string {
	return strconv.FormatFloat(d.Round(100*time.Millisecond).Seconds(), 'f', -1, 64)
}
