package lease

import (
	"fmt"
	"slices"
)

// This file lists the steps that the exhaustive check in model_test.go takes from a state.

// model generates the successors of a state within some bounds.
type model struct {
	bounds
	sets     []Set      // by version, from 1
	leaving  uint8      // the voters that may send a Leaving answer
	logging  bool       // describe each step in world.log
	requests []datagram // see allRequests
	visit    func(*world)
	next     world // the argument of visit

	// The real code is deterministic, so it runs once for each state of a node and call.
	holderCalls map[holderCall]holderResult
	voterCalls  map[voterCall]voterResult
	memory      Memory

	changed [actions]bool // the action has changed the state of a node
	lowered bool          // see holderResult
}

type holderCall struct {
	holderNode
	call
}

type voterCall struct {
	voterState
	call
}

// maxCachedCalls bounds the memory for the results of calls.
const maxCachedCalls = 1 << 19

func newModel(b bounds) *model {
	m := &model{
		bounds: b, holderCalls: map[holderCall]holderResult{}, voterCalls: map[voterCall]voterResult{},
		memory: make(Memory, MemoryWords), requests: b.allRequests(),
	}
	if b.has(leaves) {
		m.leaving = b.faulty[0] | b.faulty[1]
	}
	m.sets = []Set{{Version: 1, Voters: voterIDs(b.firstVoters)}}
	for {
		next, ok := m.sets[len(m.sets)-1].Next(voterIDs(b.lastVoters))
		if !ok {
			return m
		}
		m.sets = append(m.sets, next)
	}
}

func voterIDs(mask uint8) (ids []NodeID) {
	for n := range modelVoters {
		if has(mask, n) {
			ids = append(ids, voterID(n))
		}
	}
	return ids
}

// initial returns the first state: the voters vote, and both holders are about to claim.
func (m *model) initial() world {
	w := world{set: 1, isKnown: true}
	for n := range w.columns {
		w.columns[n].voter.set = 1
	}
	for h := range w.holders {
		w.holders[h].boot = 1
		m.onHolder(&w, h, call{action: learnSet, version: 1})
		m.claimAll(&w, h)
	}
	m.renewPrivateGrants(&w)
	w.normalize(m.leaving)
	return w
}

func (m *model) claimAll(w *world, h int) {
	for a := range m.addresses {
		m.onHolder(w, h, call{action: claimAddress, address: a})
	}
}

// onHolder applies a call to holder h, and returns its request if it sends one.
func (m *model) onHolder(w *world, h int, c call) datagram {
	key := holderCall{holderNode{holderState: w.holders[h]}, c}
	for n := range w.columns {
		key.views[n] = w.columns[n].views[h]
	}
	result, isCached := m.holderCalls[key]
	if !isCached {
		if len(m.holderCalls) >= maxCachedCalls {
			clear(m.holderCalls)
		}
		result = callHolder(key.holderNode, c, m.sets)
		m.holderCalls[key] = result
		m.changed[c.action] = m.changed[c.action] || result.holderNode != key.holderNode
		m.lowered = m.lowered || result.lowered
	}
	w.holders[h] = result.holderState
	for n := range w.columns {
		w.columns[n].views[h] = result.views[n]
	}
	if m.logging {
		w.note(describeHolderCall(h, c, &result))
	}
	return result.request
}

// onVoter applies a call to voter n, and returns its reply if it sends one.
func (m *model) onVoter(w *world, n int, c call) datagram {
	key := voterCall{w.columns[n].voter, c}
	result, isCached := m.voterCalls[key]
	if !isCached {
		if len(m.voterCalls) >= maxCachedCalls {
			clear(m.voterCalls)
		}
		result = callVoter(key.voterState, c, m.memory)
		m.voterCalls[key] = result
		m.changed[c.action] = m.changed[c.action] || result.voterState != key.voterState
	}
	w.columns[n].voter = result.voterState
	if m.logging {
		w.note(describeVoterCall(n, c, result.reply))
	}
	return result.reply
}

// successors passes the result of every possible step to visit, which must not keep the pointer.
func (m *model) successors(w *world) {
	m.passTime(w)
	for h := range w.holders {
		for n := range w.columns {
			if has(m.links[h], n) && w.columns[n].views[h].isMember {
				m.sendRequests(w, h, n)
			}
		}
		if m.faulty[h] != 0 {
			m.changeClaims(w, h)
			m.restartHolder(w, h)
		}
	}
	for n := range w.columns {
		m.deliverDatagrams(w, n)
		if has(m.restarting, n) {
			m.restartVoter(w, n)
		}
	}
	if len(m.sets) > 1 {
		m.changeVoters(w)
	}
}

// emit ends a step.
func (m *model) emit(w *world) {
	m.next = *w
	m.renewPrivateGrants(&m.next)
	m.next.normalize(m.leaving)
	m.visit(&m.next)
}

// renewPrivateGrants gives each holder the longest possible grants from the voter that only it reaches.
func (m *model) renewPrivateGrants(w *world) {
	if !m.oneSharedVoter {
		return
	}
	log := w.log
	for h := range w.holders {
		n := 1 + h
		v, isCurrent := &w.columns[n].views[h], true
		for a, c := range w.holders[h].claims {
			isCurrent = isCurrent && v.granted[a] == c.exists
		}
		if isCurrent && v.until.urgent == longLease {
			continue
		}
		request := m.onHolder(w, h, call{action: sendRequest, voter: uint8(n), datagram: w.plainRequest(h)})
		reply := m.onVoter(w, n, call{action: answerRequest, datagram: request})
		m.onHolder(w, h, call{action: receiveReply, voter: uint8(n), datagram: reply})
	}
	w.log = log
}

// plainRequest returns a request of holder h that claims all its addresses for the long duration.
func (w *world) plainRequest(h int) datagram {
	d := datagram{holder: uint8(h), durations: bothMillis{longLease, longLease}}
	for a, c := range w.holders[h].claims {
		if c.exists {
			d.claims |= 1 << a
		}
	}
	return d
}

func (m *model) holderStep(w world, h int, c call) {
	m.onHolder(&w, h, c)
	m.emit(&w)
}

func (m *model) voterStep(w world, n int, c call) {
	m.onVoter(&w, n, c)
	m.emit(&w)
}

// passTime advances all clocks by one tick. The worst case is that the voters' clocks are fast and the
// holders' are slow. With drift, each clock may be either in each tick.
func (m *model) passTime(w *world) {
	const worstCase = allThree
	for fastClocks := range uint8(1 << (modelVoters + modelHolders)) {
		if fastClocks == worstCase || m.has(drift) {
			next := *w
			m.advance(&next, fastClocks, -1)
			m.emit(&next)
		}
	}
	for h := range w.holders {
		if m.faulty[h] != 0 && m.has(suspends) {
			next := *w
			m.advance(&next, worstCase, h)
			m.holderStep(next, h, call{action: invalidate})
		}
	}
}

// advance moves all clocks but that of a suspended holder. fastClocks has a bit for each voter, and then
// for each holder.
func (m *model) advance(w *world, fastClocks uint8, suspended int) {
	elapsed := func(clock int) millis {
		if has(fastClocks, clock) {
			return m.fastTick
		}
		return m.tick
	}
	w.wait.elapse(m.fastTick)
	for n := range w.columns {
		w.columns[n].voter.advance(elapsed(n))
	}
	for h := range w.holders {
		for a := range modelAddresses {
			w.holders[h].oldGate[a].elapse(elapsed(modelVoters + h)) // the kernel's gate counts a suspend too
		}
		if h != suspended {
			w.advanceHolder(h, elapsed(modelVoters+h))
		}
	}
	if m.logging {
		w.note(fmt.Sprintf("time passes: %d ms for A, %d ms for B, and %d, %d and %d ms for the voters",
			elapsed(modelVoters), elapsed(modelVoters+1), elapsed(0), elapsed(1), elapsed(2)))
	}
}

// sendRequests sends each request that holder h may send to voter n.
func (m *model) sendRequests(w *world, h, n int) {
	plain := w.plainRequest(h)
	send := func(d datagram) {
		next := *w
		d.holder = uint8(h)
		request := m.onHolder(&next, h, call{action: sendRequest, voter: uint8(n), datagram: d})
		m.transmit(next, n, request)
	}
	if !has(m.faulty[h], n) {
		send(plain)
		return
	}
	for _, d := range m.requests {
		if d.claims&^plain.claims == 0 {
			send(d)
		}
	}
}

// allRequests returns the requests that a holder may send over a faulty link.
func (b *bounds) allRequests() (requests []datagram) {
	timings := []datagram{{durations: bothMillis{longLease, longLease}}}
	add := func(durations bothMillis) {
		timings = append(timings, datagram{durations: durations})
		if b.has(shortens) {
			timings = append(timings, datagram{durations: durations, shorten: true})
		}
	}
	if b.has(shortLeases) {
		add(bothMillis{shortLease, shortLease})
	}
	if b.has(urgentClaims) {
		add(bothMillis{shortLease, longLease})
	}
	for _, d := range timings {
		for d.claims = range uint8(1) << b.addresses {
			for d.releases = range uint8(1) << b.addresses {
				isAllowed := d.releases == 0 || b.has(releases)
				if isAllowed && d.claims&d.releases == 0 {
					requests = append(requests, d)
				}
			}
		}
	}
	return requests
}

// transmit delivers a datagram to or from voter n at once. On a faulty link it may be lost or delayed instead.
func (m *model) transmit(w world, n int, d datagram) {
	if d.kind == noDatagram {
		m.emit(&w)
		return
	}
	if has(m.faulty[d.holder], n) {
		lost := w
		m.note(&lost, "that is lost")
		m.emit(&lost)
		if w.inFlight() < m.inFlight {
			delayed := w
			network := &delayed.columns[n].network
			network[slices.Index(network[:], datagram{})] = d
			m.note(&delayed, "that is delayed")
			m.emit(&delayed)
		}
	}
	m.deliver(w, n, d)
}

func (m *model) deliver(w world, n int, d datagram) {
	h := int(d.holder)
	switch v := &w.columns[n].views[h]; {
	case d.kind == requestDatagram:
		reply := m.onVoter(&w, n, call{action: answerRequest, datagram: d})
		isFutile := reply.refused == d.claims && !has(m.faulty[h], n)
		if !isFutile || !m.oneSharedVoter {
			m.transmit(w, n, reply)
		}
	case !v.isMember:
		m.emit(&w)
	default:
		if d.boot != w.holders[h].boot {
			d.round = v.pending[0].round // the rounds of two processes may coincide
		}
		m.holderStep(w, h, call{action: receiveReply, voter: uint8(n), datagram: d})
	}
}

// deliverDatagrams loses, delivers or repeats each delayed datagram to and from voter n.
func (m *model) deliverDatagrams(w *world, n int) {
	for i, d := range w.columns[n].network {
		if d.kind == noDatagram {
			continue
		}
		next := *w
		m.note(&next, "a copy of a delayed datagram arrives")
		m.deliver(next, n, d)

		next = *w
		next.columns[n].network[i] = datagram{}
		lost := next
		m.note(&lost, "a delayed datagram is lost")
		m.emit(&lost)
		m.note(&next, "a delayed datagram arrives")
		m.deliver(next, n, d)
	}
}

// changeClaims takes the steps of holder h that send nothing.
func (m *model) changeClaims(w *world, h int) {
	for a := range m.addresses {
		step := func(do action) { m.holderStep(*w, h, call{action: do, address: a}) }
		if !w.holders[h].claims[a].exists {
			step(claimAddress)
			continue
		}
		if m.has(releases) {
			step(releaseAddress)
			step(retryClaim)
			step(resetClaim)
		}
		if m.has(urgentClaims) {
			step(changeUrgency)
		}
	}
	for n := range w.columns {
		if m.has(shortens) && has(m.faulty[h], n) && w.columns[n].views[h].isMember {
			limit := datagram{durations: bothMillis{shortLease, shortLease}}
			m.holderStep(*w, h, call{action: limitVoter, voter: uint8(n), datagram: limit})
		}
	}
}

func (m *model) restartHolder(w *world, h int) {
	if m.has(inherits) {
		m.holderStep(*w, h, call{action: inherit})
	}
	if !m.has(crashes) {
		return
	}
	if w.holders[h].boot == 1 {
		next := *w
		m.onHolder(&next, h, call{action: crash})
		m.claimAll(&next, h)
		m.emit(&next)
		return
	}
	for n := range w.columns {
		if has(m.faulty[h], n) {
			next := *w
			next.holders[h].oldGate = [modelAddresses]millis{} // the addresses have been removed
			m.voterStep(next, n, call{action: releaseCrashed, holder: uint8(h), boot: 1})
		}
	}
}

func (m *model) restartVoter(w *world, n int) {
	for h := range w.holders {
		if m.has(leaves) && has(m.faulty[h], n) {
			next := *w
			notice := m.onVoter(&next, n, call{action: leave, holder: uint8(h), boot: w.holders[h].boot})
			m.transmit(next, n, notice)
		}
	}
	if m.has(restarts) {
		m.voterStep(*w, n, call{action: restartVoter})
	}
	if m.has(wipes) {
		next := *w
		m.onVoter(&next, n, call{action: wipeVoter})
		if len(m.sets) == 1 { // otherwise that is a step of its own
			m.onVoter(&next, n, call{action: hearSet, version: 1})
		}
		m.emit(&next)
	}
}

// changeVoters takes the steps of Raft. A holder may be given any set so far, and a voter the current one.
func (m *model) changeVoters(w *world) {
	for h := range w.holders {
		for version := range w.set {
			m.holderStep(*w, h, call{action: learnSet, version: version + 1})
		}
	}
	current, heard := m.sets[w.set-1].Voters, 0
	for n := range w.columns {
		if w.columns[n].voter.set != w.set {
			m.voterStep(*w, n, call{action: hearSet, version: w.set})
		} else if slices.Contains(current, voterID(n)) {
			heard++
		}
	}
	if int(w.set) == len(m.sets) {
		return
	}
	next := *w
	if !w.isKnown && heard > len(current)/2 {
		next.isKnown, next.wait = true, m.setWait
		m.note(&next, "the leader sees that a majority has heard of the set")
		m.emit(&next)
	} else if w.isKnown && w.wait == 0 {
		next.set++
		next.isKnown = false
		m.note(&next, "the next voter set takes effect")
		m.emit(&next)
	}
}
