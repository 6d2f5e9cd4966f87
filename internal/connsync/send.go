package connsync

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

const (
	// batchBytes keeps a request well below the limit of the API, and short on a slow link.
	batchBytes = 128 << 10
	// batchPause lets changes accumulate between two requests.
	batchPause = 20 * time.Millisecond
	// heartbeatPeriod is the longest pause between two requests of a holder. A copy that has not been
	// confirmed for staleAfter is out of date.
	heartbeatPeriod = time.Second
	staleAfter      = 3 * heartbeatPeriod
	// behindPeriod replaces heartbeatPeriod while the receiver verifies its copy.
	behindPeriod = 200 * time.Millisecond
	// A request may take twice as long as the last one, within these bounds. With a fixed timeout, a busy
	// director would cancel each request, and pay for a new TLS handshake every time.
	callTimeout, maxCallTimeout = 3 * time.Second, 24 * time.Second
	// joinTime is how long after its start a director may not know the other members yet.
	joinTime = 5 * time.Second
)

// peer is another live member as a receiver of this node's table. mu guards it.
type peer struct {
	name   string
	cancel context.CancelFunc
	wake   wakeup.Bell

	progress
	isReady     bool      // its last reply had that incarnation
	problem     string    // why it does not receive entries, or its kernel does not
	hasLostCopy bool      // the problem means that its kernel has none of them
	askedAt     time.Time // when the current request was made
	confirmedAt time.Time // it has everything that the table had at this time
	neededSince time.Time // when it was found, its kernel last lacked nothing, or this node last held nothing
	last        copyReply
	// flushes counts the calls of requestFlush. sending is its value at the current request, and
	// flushed at the last one that left nothing to send.
	flushes, sending, flushed int
}

// progress says how much of this node's table another member has.
type progress struct {
	incarnation string           // of its table; empty until it has one
	stream      conntable.Stream // valid with an incarnation
	round       conntable.Round  // see copyRequest
	knowsClaim  bool             // it may regard this node as a holder
	hasGap      bool             // the stream has skipped changes since that round began
}

// requestFlush makes the sender confirm that the peer has all entries, even if it knows of no change.
func (p *peer) requestFlush() {
	p.flushes++
	p.wake.Ring()
}

func (p *peer) isFlushed() bool { return p.flushed == p.flushes }

func (p *peer) isComplete(now time.Time) bool {
	return p.isReady && p.problem == "" && !p.last.IsBehind && now.Sub(p.confirmedAt) < staleAfter
}

// wakeSenders announces a change. The caller holds mu.
func (d *director) wakeSenders() {
	for _, p := range d.peers {
		p.wake.Ring()
	}
}

// followMembers runs a sender for each member that is alive or suspect.
func (d *director) followMembers() {
	for ok := true; ok; ok = d.membersChanged.Wait(d.ctx, heartbeatPeriod) {
		members := d.service.host.Members()
		present := map[string]bool{}
		d.mu.Lock()
		for n := range xslices.Refs(members) {
			present[n.Name] = true
			if d.peers[n.Name] == nil {
				d.addPeer(n.Name)
			}
		}
		for name, p := range d.peers {
			if !present[name] {
				p.cancel()
				d.departed[name] = p.progress
				delete(d.peers, name)
				delete(d.currentAt, name)
			} else if !d.holdings().holdsAny {
				p.neededSince = time.Now()
			}
		}
		for name, s := range d.sources {
			if !present[name] && time.Since(s.heardAt) > staleAfter {
				d.removeSource(name)
			}
		}
		d.mu.Unlock()
		d.announceWaiting(members)
	}
}

func (d *director) addPeer(name string) {
	ctx, cancel := context.WithCancel(d.ctx)
	p := &peer{name: name, cancel: cancel, wake: wakeup.New(), neededSince: time.Now(), progress: d.departed[name]}
	delete(d.departed, name)
	if d.sources[name] != nil {
		p.requestFlush()
	}
	d.peers[name] = p
	d.running.Go(func() { d.send(ctx, p) })
}

// send delivers the table and its changes to one member.
func (d *director) send(ctx context.Context, p *peer) {
	var retry time.Duration
	timeout := callTimeout
	for ctx.Err() == nil {
		request, batch := d.nextRequest(p)
		if request == nil {
			p.wake.Wait(ctx, heartbeatPeriod)
			continue
		}
		var reply copyReply
		began := time.Now()
		callCtx, cancel := context.WithTimeout(ctx, timeout)
		err := d.service.host.Call(callCtx, p.name, copyPath, request, &reply)
		cancel()
		timeout = min(max(2*time.Since(began), callTimeout), maxCallTimeout)
		switch hasMore := d.replied(p, request, batch, &reply, err); {
		case err != nil || reply.Incarnation == "" && batch == nil:
			retry = backoff.Next(retry, batchPause, heartbeatPeriod)
			clock.Wait(ctx, retry)
		case hasMore:
			retry = 0
		default:
			retry = 0
			clock.Wait(ctx, batchPause)
			period := heartbeatPeriod
			if reply.IsBehind && request.IsComplete {
				period = behindPeriod
			}
			p.wake.Wait(ctx, period-batchPause)
		}
	}
}

// nextRequest returns nil if there is nothing to say. A request without a batch only asks for the
// peer's incarnation.
func (d *director) nextRequest(p *peer) (*copyRequest, *conntable.Batch) {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.holdings()
	request := &copyRequest{From: d.service.opt.Node(), Holds: h.holdsAny, Claim: h.claim}
	p.sending, p.askedAt = p.flushes, time.Now()
	isDue := request.Holds || !p.isFlushed() || p.knowsClaim
	p.knowsClaim = p.knowsClaim || request.Holds
	if p.incarnation == "" {
		if !isDue && !d.hasEntries {
			return nil, nil
		}
		return request, nil
	}
	p.hasGap = p.hasGap || d.table.HasGap(&p.stream)
	batch := d.table.Next(d.now(), &p.stream, batchBytes)
	if batch.IsEmpty() && !isDue {
		p.stream.Delivered(batch)
		return nil, nil
	}
	if p.hasGap && batch.IsLast { // starting again sooner could keep a slow receiver from ever finishing
		p.round = 0
	}
	request.Round = p.round
	request.Incarnation, request.IsComplete = p.incarnation, batch.IsLast && d.isInSync()
	request.Changes, request.Copies = conntable.Encode(batch.Changes), conntable.Encode(batch.Copies)
	return request, batch
}

// replied records the result of a request, and reports whether another one is due at once.
func (d *director) replied(p *peer, request *copyRequest, batch *conntable.Batch, reply *copyReply, err error) (hasMore bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		d.log.Debug("cannot copy connections", "node", p.name, "err", err)
		p.problem, p.hasLostCopy = describeFailure(err)
		if p.hasLostCopy {
			p.progress, p.flushed = progress{}, p.sending
		}
		return false
	}
	p.problem, p.hasLostCopy = reply.Problem, reply.Problem != ""
	p.isReady = reply.Incarnation != ""
	p.last, p.knowsClaim = *reply, request.Holds
	if p.isReady && reply.Incarnation != p.incarnation {
		p.progress = progress{incarnation: reply.Incarnation, stream: d.table.NewStream(), round: reply.Round, knowsClaim: p.knowsClaim}
		p.confirmedAt = time.Time{}
		return true
	}
	if batch == nil {
		return false
	}
	p.stream.Delivered(batch)
	if batch.IsLast && p.isReady {
		p.flushed = p.sending
	}
	if reply.Round != 0 && reply.Round != request.Round {
		p.round, p.hasGap = reply.Round, false
		d.table.Repeat(&p.stream)
		return true
	}
	if request.IsComplete && p.isReady && p.problem == "" && !reply.IsBehind {
		p.confirmedAt = p.askedAt
		if len(reply.Missing) == 0 && !reply.IsOverLimit {
			p.neededSince = p.confirmedAt
		}
	}
	return !batch.IsLast
}

// describeFailure words the error of a request, and says whether the peer keeps no copy at all.
func describeFailure(err error) (problem string, keepsNothing bool) {
	failed, ok := errors.AsType[*host.Error](err)
	switch {
	case ok && failed.Code == statusOff:
		return "keep_connections is off there", true
	case ok && failed.Code == http.StatusGatewayTimeout:
		return "it is unreachable", false
	}
	return err.Error(), false
}

// awaitSent waits until every member that can receive entries has those that the kernel had when the
// addresses were released.
func (d *director) awaitSent(ctx context.Context) bool {
	for !d.hasSentAll() {
		if !clock.Wait(ctx, batchPause) {
			return false
		}
	}
	return true
}

func (d *director) hasSentAll() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	isBroken := d.problem != nil && !isStarting(d.problem)
	mayBeJoining := len(d.peers) == 0 && d.now() < joinTime
	switch {
	case d.releases == 0 || isBroken:
		return true
	case !d.isReady() || d.listed < d.releases || mayBeJoining: // as right after a restart
		return false
	}
	for _, p := range d.peers {
		isDone := !d.hasEntries
		if p.incarnation != "" {
			isDone = d.table.Next(d.now(), &p.stream, 1).IsEmpty()
		}
		if !p.hasLostCopy && !isDone { // a member that has missed a request may only be busy
			return false
		}
	}
	return true
}
