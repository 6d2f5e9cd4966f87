package compare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

const (
	// listTime is enough for the holder to send its list of connections to the backup.
	listTime = 1500 * time.Millisecond
	// quietTime without a change ends a sample. It exceeds VRRP's timeout and two of keepalived's checks.
	quietTime = 5 * time.Second
	// settleTimeout ends a sample that does not become quiet after its event.
	settleTimeout = 20 * time.Second
	// sampleTimeout bounds a sample whose steps hang.
	sampleTimeout = filterTime + time.Minute
	// MaxStall is the longest delay of the client or of an event's steps in a sample that counts.
	MaxStall = 100 * time.Millisecond
)

// Outcome is what the client saw of one event on one system.
type Outcome struct {
	Unserved    time.Duration
	Connections Connections
	Moves       int // changes of the node that served the client
	Takeovers   int // MASTER scripts on another node than the one that ran the previous one
	// Settled says that in the end one node had the address, and had served without a change for a while.
	Settled bool
	// ScriptsAgree says that the final holder ran the last MASTER script, and that the other node's
	// last script is not MASTER.
	ScriptsAgree bool
	FailoverTime time.Duration // as the daemon promised it before the event; 0 for keepalived
	Stall        time.Duration // the longest delay of the client or of a step of the event
	Timeline     []string      // who served and which scripts ran, in seconds from the event's start
}

// Stalled reports whether the machine was too busy for the outcome to count.
func (o Outcome) Stalled() bool { return o.Stall > MaxStall }

// sample is one event in progress on a site.
type sample struct {
	*site
	ctx         context.Context
	connections *clientEnds
	began       time.Duration   // of the event, by lab.Now
	stall       time.Duration   // the longest delay of a step
	breaks      []time.Duration // of the busy connection, from began
}

// measure runs an event on a site that is ready.
func (s *site) measure(ctx context.Context, e Event) (o Outcome, err error) {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	x := &sample{site: s, ctx: ctx, connections: &clientEnds{dialer: s.dialer}}
	defer s.ends.closeOn(Nodes()...)
	defer x.connections.close()
	err = script.Attempt(func() { o = x.run(e) })
	return o, errors.Join(err, s.journal.failure())
}

func (x *sample) run(e Event) Outcome {
	x.prepare(e)
	x.stall = 0
	p := nativePace
	if e.NeedsVM() {
		p = emulatedPace
	}
	c := startClient(x.client, floating, p, func() { x.connections.open(x.ctx) })
	quiet := false
	err := script.Attempt(func() {
		x.awaitHolder(c)
		x.began = lab.Now()
		e.run(x)
		quiet = x.awaitQuiet(c)
	})
	end := lab.Now()
	script.Check(errors.Join(err, c.stop()))
	x.verifyScripts(e.scripts)

	stretches, stall := c.seen()
	holder := c.current().server
	entries := x.journal.since(x.began)
	return Outcome{
		Unserved:     unserved(stretches, end),
		Moves:        moves(stretches),
		Takeovers:    takeovers(entries, x.holder.name),
		Settled:      quiet && slices.Equal(x.holders(), []Node{holder}),
		ScriptsAgree: scriptsAgree(x.journal.since(0), holder),
		Connections:  x.connections.judge(x.ends, holder).withBreaks(x.breaks),
		FailoverTime: x.failoverTime,
		Stall:        max(stall, x.stall),
		Timeline:     timeline(stretches, entries, x.began),
	}
}

// prepare creates the state before the event, and opens the first connections.
func (x *sample) prepare(e Event) {
	x.awaitReady(x.ctx)
	if e.scripts != (scripts{}) {
		x.modified = true
		for _, n := range x.nodes() {
			n.setScripts(e.scripts)
		}
	}
	if e.survivor {
		x.modified = true
		x.backup.powerOff()
		x.wait(quietTime)
	}
	x.connections.openWithin(x.ctx, settleTimeout)
	if opened := len(x.connections.opened()); opened != batchSize {
		script.Check(fmt.Errorf("only %d of %d connections opened before the event", opened, batchSize))
	}
	x.waitUntil(max(lab.Now()+listTime, x.settledAt) + rand.N(time.Second)) // any phase of the adverts
}

// awaitHolder checks that the holder serves the client's first request.
func (x *sample) awaitHolder(c *client) {
	until(x.ctx, func() error {
		if c.current() == (stretch{}) {
			return errors.New("the client's first request has not finished")
		}
		return nil
	})
	if stretches, _ := c.seen(); len(stretches) != 1 || stretches[0].server != x.holder.name {
		script.Check(fmt.Errorf("%s does not serve before the event: %v", x.holder.name, stretches))
	}
}

// awaitQuiet reports whether a node served for quietTime in which no script ran, before settleTimeout.
func (x *sample) awaitQuiet(c *client) bool {
	ended := lab.Now()
	for lab.Now()-ended < settleTimeout {
		x.wait(100 * time.Millisecond)
		from := lab.Now() - quietTime
		current := c.current()
		servedSteadily := current.server != Nobody && current.from < from
		if ended < from && servedSteadily && len(x.journal.since(from)) == 0 {
			return true
		}
	}
	return false
}

// verifyScripts checks that a MASTER script, if one ran, did what the event is about.
func (x *sample) verifyScripts(s scripts) {
	entries := x.journal.since(x.began)
	if countOf(entries, stateMaster) == 0 {
		return
	}
	x.expect(s.restart == 0 || countOf(entries, serviceStops) > 0, "no script restarted the service")
	x.expect(s.sleep == 0 || countOf(entries, scriptSleeps) > 0, "no script was slow")
}

// expect aborts a sample whose fault was not seen to take effect.
func (x *sample) expect(seen bool, otherwise string) {
	if !seen {
		script.Check(fmt.Errorf("the fault had no effect: %s", otherwise))
	}
}

// wait sleeps, and records by how much it overslept.
func (x *sample) wait(d time.Duration) { x.waitUntil(lab.Now() + d) }

// waitUntil sleeps until a time by lab.Now, and records by how much it was late.
func (x *sample) waitUntil(at time.Duration) {
	select {
	case <-time.After(at - lab.Now()):
		x.noteLate(at)
	case <-x.ctx.Done():
		script.Check(x.ctx.Err())
	}
}

// noteLate records the delay of a step that was due at the given time, and has just ended.
func (x *sample) noteLate(due time.Duration) { x.stall = max(x.stall, lab.Now()-due) }

// timeline merges the client's view with the scripts' reports.
func timeline(stretches []stretch, entries []entry, origin time.Duration) []string {
	all := slices.Clone(entries)
	for _, s := range stretches[1:] {
		all = append(all, entry{at: s.from, node: cmp.Or(s.server, "nobody"), action: "serves"})
	}
	slices.SortStableFunc(all, func(a, b entry) int { return cmp.Compare(a.at, b.at) })
	lines := make([]string, len(all))
	for i, e := range all {
		lines[i] = fmt.Sprintf("%.2f %s %s", (e.at - origin).Seconds(), e.node, e.action)
	}
	return lines
}
