package reassign

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
)

// handover is a planned move from the holder to its successor.
type handover struct {
	to       string
	target   provider.Target
	sent     bool            // the request may have reached the provider
	partly   bool            // an earlier attempt has moved some of the addresses
	tries    int             // attempts that were throttled, locked out or got a server error
	retry    time.Duration   // no attempt starts earlier
	repeats  bool            // it is sent again at retry, unless a read shows the switch first
	agreed   bool            // the provider has accepted it
	doubt    *provider.Error // the error of a request with an uncertain result
	until    time.Duration   // deadline for the switch, and then for the resignation
	done     bool            // this node resigns
	isForced bool            // this node resigns even if the provider fails
}

// mayRetryPartial reports whether another attempt may still complete a move that a server error has
// left halfway.
func (g *handover) mayRetryPartial() bool {
	return g.doubt.IsServerError && g.tries < maxPartialTries
}

// abortedMove is a planned move that this node has given up, and that the provider may still carry out.
type abortedMove struct {
	target provider.Target
	until  time.Duration // a read that shows the address here after this instant proves that it had no effect
}

// wasGivenAway reports whether this node's own aborted move explains where the address is.
// The holder then takes the address back without evidence, even if the successor is unreachable.
func (s *addressState) wasGivenAway() bool {
	return s.place.At == s.aborted.target && s.hereUntil < s.aborted.until
}

type rival struct {
	name   string
	since  time.Duration
	calm   time.Duration // no automatic handover starts earlier
	failed int           // consecutive failed handovers
	reason error         // the error of the last one
	tried  string        // the target of the last one
}

const (
	// resignTime is how long a node may keep holding after the provider has switched. It then takes
	// the addresses back.
	resignTime = 15 * time.Second

	// maxPartialTries limits the attempts after server errors while an address may be unassigned.
	maxPartialTries = 3

	calmTime = time.Minute
	longCalm = time.Hour
)

// ErrMoves means that the addresses are already moving to another member.
var ErrMoves = errors.New("it moves")

// Give starts a planned move to a member, which ends with Yield or Kept.
func (m *Machine) Give(now time.Duration, to *Member) error {
	switch {
	case !m.holds:
		return errors.New("this node does not hold it")
	case m.handover == nil:
		m.begin(now, to)
	case m.handover.to != to.Name:
		return fmt.Errorf("%w to %s", ErrMoves, m.handover.to)
	}
	return nil
}

// Force is like Give, but yields even if the provider fails. The provider is only asked if that could
// spare the clients an outage.
func (m *Machine) Force(now time.Duration, to *Member) error {
	isStuck := m.handover != nil && m.handover.isFailing()
	if err := m.Give(now, to); err != nil && !isStuck {
		return err
	}
	m.handover.isForced = true
	isPointless := isStuck || !to.Ready || m.isUnconfirmed()
	if isPointless && !m.handover.done {
		m.cancelWrite()
		m.yield(now, to, forcedText)
	}
	return nil
}

const forcedText = "a failover was forced without its provider"

// isFailing reports whether the provider has failed the move so far.
func (g *handover) isFailing() bool { return !g.agreed && !g.done && (g.tries > 0 || g.doubt != nil) }

func (m *Machine) begin(now time.Duration, to *Member) {
	m.handover = &handover{to: to.Name, target: to.Target, until: now + m.cfg.Switch}
}

// plan continues a planned move, or starts one if another member has been the better holder for a
// while.
func (m *Machine) plan(now time.Duration) {
	g := m.handover
	switch {
	case g == nil:
		m.compare(now)
		if m.handover != nil {
			m.plan(now)
		}
	case g.done && now >= g.until:
		m.keep(now, errors.New("this node still holds it"))
	case g.done && !g.sent:
		m.sooner(g.until)
	case g.isForced && now >= g.until:
		m.cancelWrite()
		m.yield(now, &Member{Name: g.to, Target: g.target}, forcedText)
	case !g.sent && g.tries > 0 && !m.isHeard(g.to):
		m.keep(now, errors.New("it has become unreachable"))
	case !g.sent && g.retry > now:
		m.sooner(g.retry)
	case !g.sent:
		m.request(now, g)
	case g.agreed && !g.done && m.failedReads >= blind:
		m.switched(now) // the provider accepted the move, but fails every read
	case now >= g.until && g.doubt != nil:
		m.keep(now, fmt.Errorf("the provider has not switched within %s: %w", m.cfg.Switch, g.doubt))
	case now >= g.until:
		m.keep(now, fmt.Errorf("the provider has not switched within %s", m.cfg.Switch))
	case !m.isHeard(g.to):
		m.keep(now, errors.New("it has become unreachable"))
	case g.repeats && g.retry <= now:
		m.request(now, g)
	case g.repeats:
		m.sooner(min(g.retry, g.until))
	default:
		m.sooner(g.until)
	}
}

// request sends the move to the successor, unless another write is running.
func (m *Machine) request(now time.Duration, g *handover) {
	if m.write == nil {
		g.sent, g.repeats = true, false
		m.send(now, &Move{Addresses: m.cfg.Addresses, To: g.target, Member: g.to, Why: "planned"})
	}
}

func (m *Machine) isHeard(name string) bool {
	return slices.ContainsFunc(m.members, func(o Member) bool { return o.Name == name && o.Heard })
}

func (m *Machine) given(now time.Duration, e *provider.Error) {
	g := m.handover
	m.pollAt, m.failedReads, g.agreed = now, 0, e == nil
	switch {
	case e == nil, g.done:
		g.doubt = nil
	case g.isForced && (g.tries > 0 || !isWorthRetry(e)):
		m.yield(now, &Member{Name: g.to, Target: g.target}, forcedText)
	case e.IsServerError && !e.Transient() && (!e.Partly || g.tries+1 < maxPartialTries):
		g.tries++
		g.doubt, g.repeats = e, true
		g.partly = true // it may have been carried out
		g.retry = now + pause(e, g.tries)
	case e.Kind == provider.Uncertain && !e.Partly:
		g.doubt = e
	default:
		g.sent, g.partly, g.tries = false, g.partly || e.Partly, g.tries+1
		if g.retry = now + pause(e, g.tries); e.Transient() && g.retry < g.until {
			m.pollAt = g.retry // reads count against the same limit
			return
		}
		m.failed(now, e)
		m.keep(now, e)
	}
}

// isWorthRetry reports whether a forced move gives the provider a second chance.
func isWorthRetry(e *provider.Error) bool {
	return (e.Transient() || e.IsServerError) && e.Pause <= strandedTime
}

// arrived checks whether the provider has switched. One that unassigns before it assigns may have
// failed in between.
func (m *Machine) arrived(now time.Duration, there, lost bool) {
	switch g := m.handover; {
	case !g.sent || g.done:
	case there:
		m.switched(now)
	case lost && g.doubt != nil && !g.mayRetryPartial():
		m.failed(now, g.doubt)
		m.keep(now, fmt.Errorf("the provider unassigned it but did not assign it again: %w", g.doubt))
		m.pollAt = now + fastPoll/2
		return
	}
	// Poll fast, because clients are not served between the switch and the resignation.
	if m.pollAt = now + m.paced(min(max((now-m.wrote)/4, fastPoll/10), fastPoll/2)); m.handover.done {
		m.pollAt = now + m.paced(slowPoll)
	}
}

func (m *Machine) switched(now time.Duration) {
	m.handover.done, m.handover.until = true, now+resignTime
	m.handover.repeats = false
	m.confirmed = Confirmation{At: m.handover.target, When: now}
	m.better.failed, m.better.reason = 0, nil
	m.out = append(m.out, &Yield{To: m.handover.to, Why: "its provider has given it to " + m.handover.to, Planned: true})
}

// keep aborts a planned move, and takes back what the provider may have moved.
func (m *Machine) keep(now time.Duration, reason error) {
	g := m.handover
	m.handover = nil
	m.better.failed++
	m.better.reason = reason
	m.better.tried = g.to
	m.better.calm = now + backoff.Delay(calmTime, longCalm, m.better.failed-1)
	if g.sent || g.partly {
		m.want(now, returned)
		for n := range m.addresses {
			m.addresses[n].aborted = abortedMove{target: g.target, until: now + m.cfg.Switch}
		}
	}
	m.out = append(m.out, &Kept{To: g.to, Err: reason})
}

// best returns the highest-ranking member that could take the addresses now.
func (m *Machine) best(fits func(*Member) bool) (best *Member) {
	for n := range m.members {
		if o := &m.members[n]; o.Able && o.Heard && !o.Holds && o.Target != "" && fits(o) && (best == nil || o.Rank > best.Rank) {
			best = o
		}
	}
	return best
}

// compare starts a planned move to a member that would preempt this node under VRRP.
func (m *Machine) compare(now time.Duration) {
	best := m.best(func(o *Member) bool { return o.Better })
	if best == nil {
		m.better.name = ""
		return
	}
	if m.better.name != best.Name {
		m.better.name, m.better.since = best.Name, m.betterSince(now, best.Name)
	}
	if slices.ContainsFunc(m.addresses, func(s addressState) bool { return !s.place.Known || s.place.At != m.self }) {
		return // only addresses that are here can be handed over
	}
	if at := max(m.better.since+m.cfg.Steady, m.better.calm); at > now {
		m.sooner(at)
		return
	}
	m.begin(now, best)
}
