package demo

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

const (
	demoAdvert = time.Second // advert_int of the nodes
	// slack is the tolerance for injecting a fault, the kernel and the probes. The prober's own
	// delay is added to it.
	slack = 100 * time.Millisecond
	// sceneIndent begins each line below the title of a scene.
	sceneIndent = "   "
)

func (d *demo) tell(format string, args ...any) {
	d.screen.print(sceneIndent, "", fmt.Sprintf(format, args...))
}

func (d *demo) title(text string) { d.screen.print("", styleBold, text) }

// promise prints one result. If it is not as expected, the demo fails.
func (d *demo) promise(kept bool, r lab.Report, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if kept {
		d.screen.print(sceneIndent, styleGood, text)
		return
	}
	if r.MaxLateness > lab.MaxProberLateness || r.Lost > 0 {
		d.unproven++
		d.screen.print(sceneIndent, styleBad, "? "+text+" The machine was too busy to measure.")
	} else {
		d.broken++
		d.screen.print(sceneIndent, styleBad, "! "+text)
	}
	if r.Probes > 0 {
		d.tell("Observed: %s", r)
	}
}

// shot is a running measurement and its display.
type shot struct {
	*lab.Prober
	strip *strip
}

// measure starts the client's probes and shows normal operation for a while.
func (d *demo) measure(ctx context.Context) *shot {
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
	s.strip.end(r)
	return r, err
}

func (d *demo) powerLoss(ctx context.Context) {
	within, limit := d.within(ctx, 1)
	d.title("1. lb1, the holder, loses power")
	// Run it for keepalived's longest outage, plus the rest of the picture.
	other := d.startOther(ctx, "power lost", (besideCells-besideBefore)*besideCell, func(t *trio) (undo func()) {
		script.Check(t.hosts[0].Kill())
		return func() {
			script.Check(t.hosts[0].Boot(ctx))
			t.daemons[0] = script.Must(t.hosts[0].Keepalived(demoNodes[0].keepalivedConf()))
		}
	})
	s := d.measure(ctx)
	defer s.end()
	cut := s.mark("power lost")
	script.Check(d.nodes.hosts[0].Kill())
	d.awaitHolder(ctx, 1)
	script.Check(dwell(ctx, d.timing.after))
	r := script.Must(s.end())
	skew := demoNodes[1].skew()
	outage := r.Window(cut, r.To).LongestOutage
	low, high, grant := 2*demoAdvert+skew, 3*demoAdvert+skew, slack+r.MaxLateness
	if within > 0 && within < low {
		d.promise(outage <= within+grant, r, "No holder for %s ms, then lb2.  (expected: at most %s ms)", ms(outage), ms(within+grant))
		d.tell("VRRP's timers alone take %s to %s ms.", ms(low), ms(high))
	} else {
		d.promise(outage >= low-grant && outage <= high+grant, r,
			"No holder for %s ms, then lb2.  (VRRP timers: %s to %s ms)", ms(outage), ms(low), ms(high))
		if !lab.Rootless() {
			d.tell("The quick failover is off: %s.", limit)
		}
	}
	if r2, ok := <-other; ok && len(r2.Marks) > 0 {
		d.beside(r, cut, r2, r2.Marks[0].At)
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
		var row strings.Builder
		for n := range besideCells {
			from := x.cut + time.Duration(n-besideBefore)*besideCell
			if w := x.r.Window(from, from+besideCell); w.LongestOutage > besideCell/2 {
				row.WriteString(d.screen.paint("90", d.screen.empty))
			} else {
				row.WriteString(d.screen.paint("32", d.screen.full))
			}
		}
		fmt.Fprintf(d.out, "%s%-10s  %s  %s ms\n", sceneIndent, x.name, row.String(), ms(x.r.Window(x.cut, x.cut+(besideCells-besideBefore)*besideCell).LongestOutage))
	}
	d.tell("%s%s power lost", strings.Repeat(" ", 12+besideBefore), d.screen.under)
}

// onlyHolder reports whether only the named node ever replied, with no gap beyond what a busy
// machine causes.
func onlyHolder(r lab.Report, name string) bool {
	other := func(i lab.Interval) bool { return len(i.Hosts) > 1 || (len(i.Hosts) == 1 && i.Hosts[0] != name) }
	return r.Probes > 0 && r.LongestOutage <= slack+r.MaxLateness && !slices.ContainsFunc(r.Intervals, other)
}

// startOther injects the same fault into the keepalived nodes in the background. The channel
// delivers the report, whose only mark is the fault, or is closed if there is none.
func (d *demo) startOther(ctx context.Context, name string, lasts time.Duration, fault func(*trio) (undo func())) <-chan lab.Report {
	// copied, because close may clear it before the goroutine ends
	result, t := make(chan lab.Report, 1), d.other
	if t == nil {
		close(result)
		return result
	}
	go func() {
		defer close(result)
		_ = script.Attempt(func() { // without a report nothing is compared
			p := script.Must(t.lab.Probe(ctx, lab.ProbeOptions{Client: t.client, VIP: demoVIP}))
			_ = dwell(ctx, d.timing.before)
			p.Mark(name)
			undo := fault(t)
			_ = dwell(ctx, lasts)
			r := script.Must(p.Stop())
			undo()
			if ctx.Err() == nil {
				result <- r
			}
		})
	}()
	return result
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
