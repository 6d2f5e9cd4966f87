package connreset

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/internal/connreset/connlist"
	"github.com/keepmesh/keepmesh/netif"
)

// A backup that is cut off takes over while the holder keeps serving. If its notices reached the
// clients after it is reconnected, it would get their replies and reset working connections. So after
// a takeover from a silent holder, a client is notified only once its next hop has replied to a probe
// and no other host has replied for the address.

const (
	// firstWait and retryWait are the timeouts of the first probe of a hop, and of the later ones.
	firstWait, retryWait = 20 * time.Millisecond, 200 * time.Millisecond
	// The pause between two probes of a hop doubles between these bounds.
	minPause, maxPause = 50 * time.Millisecond, 2 * time.Second
	// giveUp is how long a hop is probed. Its clients are then taken for gone.
	giveUp = time.Minute
	// aloneFor is how long the absence of another holder is relied on for hops that are cleared.
	aloneFor = 500 * time.Millisecond
)

// situation is what a clearance needs to know about an address and its instance.
type situation struct {
	address netif.ZonedAddr
	dev     string
	source  netip.Addr // of the instance's adverts
	// unprobed means that the address must not be probed (lan_probe off). Another holder then shows
	// only by its adverts, within downInterval.
	unprobed     bool
	downInterval time.Duration
}

// clearance decides which clients of one address may be notified after one takeover. It belongs to
// run.
type clearance struct {
	takeover time.Time
	routes   map[netip.Addr]netif.Hop // by the client's address
	hops     map[netif.Hop]*hop
	aloneAt  time.Time // when a probe last found no other holder
}

// hop is the state of one next hop.
type hop struct {
	since   time.Time // when it was first needed
	probeAt time.Time // when it may be probed again; zero before the first probe
	clearAt time.Time // from when its clients may be notified; zero until it has replied
}

// verdict splits a batch of connections. Those in neither list are given up.
type verdict struct {
	clear, withheld []connlist.Conn
	retry           time.Duration // when to try the withheld ones again
}

func newClearance(takeover time.Time) *clearance {
	return &clearance{takeover: takeover, routes: map[netip.Addr]netif.Hop{}, hops: map[netif.Hop]*hop{}}
}

// judge probes what is due for a batch. After an error nothing is known.
func (c *clearance) judge(at *situation, conns []connlist.Conn) (v verdict, err error) {
	finder := netif.Hops{}
	for _, conn := range conns {
		client := conn.Remote().Addr()
		if _, known := c.routes[client]; !known {
			c.routes[client] = finder.To(at.address, client)
		}
	}
	alone, err := c.probe(at, finder, conns)
	if err != nil {
		return v, err
	}
	now := time.Now()
	v.retry = maxPause
	for _, conn := range conns {
		switch h := c.hops[c.routes[conn.Remote().Addr()]]; {
		case h == nil, alone && !h.clearAt.IsZero() && !h.clearAt.After(now):
			v.clear = append(v.clear, conn)
		case now.Sub(h.since) < giveUp:
			v.withheld, v.retry = append(v.withheld, conn), min(v.retry, h.pause(now))
		}
	}
	return v, nil
}

func (h *hop) pause(now time.Time) time.Duration {
	return min(max(now.Sub(h.since), minPause), maxPause)
}

// probe probes the hops of the connections that are due, and reports whether no other host has the
// address.
func (c *clearance) probe(at *situation, finder netif.Hops, conns []connlist.Conn) (alone bool, err error) {
	now := time.Now()
	q, someCleared := netif.HopProbe{Own: at.source, Timeout: firstWait}, false
	retried := map[netif.Hop]bool{}
	for _, conn := range conns {
		next := c.routes[conn.Remote().Addr()]
		if next == (netif.Hop{}) {
			continue
		}
		if c.hops[next] == nil {
			c.hops[next] = &hop{since: now}
		}
		switch h := c.hops[next]; {
		case !h.clearAt.IsZero():
			someCleared = true
		case !h.probeAt.After(now):
			if retried[next] = !h.probeAt.IsZero(); retried[next] {
				q.Timeout = retryWait
			}
			q.Hops, h.probeAt = append(q.Hops, next), now.Add(h.pause(now))
		}
	}
	if len(q.Hops) == 0 && (!someCleared || now.Sub(c.aloneAt) < aloneFor) {
		return true, nil
	}
	if !at.unprobed {
		q.Held = finder.On(at.dev, at.address.IP)
	}
	replied, err := q.Run()
	if err != nil || replied[q.Held] {
		c.aloneAt = time.Time{}
		return false, err
	}
	c.aloneAt = now
	for _, next := range q.Hops {
		switch h := c.hops[next]; {
		case !replied[next]:
		case retried[next] && q.Held == (netif.Hop{}):
			h.clearAt = now.Add(at.downInterval)
		default:
			h.clearAt = now
		}
	}
	return true, nil
}

// cleared returns the connections of a batch whose clients may be notified now, and gives the others
// back to the ledger.
func (s *Service) cleared(a *address, i *instance, n connlist.Notify) []connlist.Conn {
	s.mu.Lock()
	// A cloud delivers the address to one node, whatever the nodes send.
	exempt, takeover := i.Cloud || i.Delivered || s.resigned[i.Instance], i.gainedAt
	at := situation{address: a.zoned, dev: a.dev, source: i.source, unprobed: i.unprobed, downInterval: i.downInterval}
	s.mu.Unlock()
	if exempt {
		return n.Conns
	}
	if a.clearance == nil || !a.clearance.takeover.Equal(takeover) {
		a.clearance = newClearance(takeover)
	}
	v, err := a.clearance.judge(&at, n.Conns)
	if err != nil {
		s.opt.Log.Warn("cannot probe the LAN, so clients are notified without checking for another holder", "instance", i.Instance, "err", err)
		return n.Conns
	}
	if lost := len(n.Conns) - len(v.clear) - len(v.withheld); lost > 0 && n.Round == 0 {
		s.opt.Log.Warn("not notifying clients, because they are unreachable or another host answers for the address", "instance", i.Instance, "connections", lost)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ledger.Withhold(s.now(), n, v.clear, v.withheld, v.retry)
	if s.ledger.IsLost(a.key) { // while the probes were under way
		return nil
	}
	return v.clear
}
