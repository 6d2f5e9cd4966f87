package lease

import (
	"math"

	"github.com/keepmesh/keepmesh/internal/fencing/lease/internal/grants"
)

// This file runs the real code for the exhaustive check in model_test.go. Each call builds a Tracker or
// a Voter from a state, calls it, and converts it back.

// action is one call of the real code, or another event of the model.
type action uint8

const (
	sendRequest action = iota
	receiveReply
	claimAddress
	releaseAddress
	retryClaim
	resetClaim
	changeUrgency
	limitVoter
	invalidate
	inherit
	crash
	learnSet

	answerRequest
	leave
	restartVoter
	wipeVoter
	hearSet
	releaseCrashed

	actions // the number of actions
)

// call is an action with its arguments.
type call struct {
	datagram
	action                  action
	voter, address, version uint8
}

func holderID(h uint8) NodeID { return NodeID{'A' + h} }

func voterID(n int) NodeID { return NodeID{1 + byte(n)} }

func voterIndex(id NodeID) int { return int(id[0]) - 1 }

// Address 0 is reserved, so the addresses of the model begin at 1.
func addressMask(address uint64) uint8 { return 1 << (address - 1) }

func addressesIn(mask uint8) (addresses []uint64) {
	for a := range modelAddresses {
		if has(mask, a) {
			addresses = append(addresses, uint64(a+1))
		}
	}
	return addresses
}

func (b bothMillis) expiry() grants.Expiry {
	return grants.Expiry{Urgent: b.urgent.instant(), Rest: b.rest.instant()}
}

func bothRemaining(x grants.Expiry) bothMillis {
	return bothMillis{remaining(x.Urgent), remaining(x.Rest)}
}

// holderNode is all the state of one holder.
type holderNode struct {
	holderState
	views [modelVoters]view
}

func (s *holderNode) tracker() *grants.Tracker {
	state := grants.State{Boot: uint64(s.boot), Round: uint64(s.round), Set: uint64(s.set)}
	var granted [modelAddresses]uint32
	for n, v := range s.views {
		if !v.isMember {
			continue
		}
		for a := range granted {
			if v.granted[a] {
				granted[a] |= 1 << len(state.Voters)
			}
		}
		state.Voters = append(state.Voters, v.voter(voterID(n)))
	}
	for a, c := range s.claims {
		if c.exists {
			state.Claims = append(state.Claims, grants.ClaimState{
				Address: uint64(a + 1), Urgent: c.urgent, Since: uint64(c.since), Granted: granted[a], Kept: c.kept.expiry(),
			})
		}
	}
	return grants.Restore(state)
}

func (v *view) voter(id NodeID) grants.Voter {
	out := grants.Voter{
		ID: id, Session: uint64(v.session), Until: v.until.expiry(),
		Round: uint64(v.round), SentAt: (-v.age).instant(), LimitedAt: uint64(v.limitedAt),
	}
	for _, p := range v.pending {
		if p.round != 0 {
			out.Pending = append(out.Pending, grants.Pending{
				Round: uint64(p.round), SentAt: (-p.age).instant(), Until: p.until.expiry(), Claims: addressesIn(p.claims),
			})
		}
	}
	return out
}

// store is the inverse of tracker.
func (s *holderNode) store(state grants.State) {
	*s = holderNode{
		gate: s.gate, oldGate: s.oldGate, boot: uint8(state.Boot), round: uint8(state.Round), set: uint8(state.Set)}
	for _, c := range state.Claims {
		s.claims[c.Address-1] = claimState{exists: true, urgent: c.Urgent, since: uint8(c.Since), kept: bothRemaining(c.Kept)}
	}
	for n, from := range state.Voters {
		v := &s.views[voterIndex(from.ID)]
		*v = view{
			isMember: true, session: uint8(from.Session), until: bothRemaining(from.Until),
			round: uint8(from.Round), age: ageOf(from.SentAt), limitedAt: uint8(from.LimitedAt),
		}
		for i, p := range from.Pending {
			v.pending[i] = pendingState{round: uint8(p.Round), age: ageOf(p.SentAt), until: bothRemaining(p.Until)}
			for _, address := range p.Claims {
				v.pending[i].claims |= addressMask(address)
			}
		}
		for _, c := range state.Claims {
			v.granted[c.Address-1] = c.Granted&(1<<n) != 0
		}
	}
}

// position returns the Tracker's index of a voter.
func (s *holderNode) position(voter uint8) (n int) {
	for _, v := range s.views[:voter] {
		if v.isMember {
			n++
		}
	}
	return n
}

// holderResult is a holder after a call.
type holderResult struct {
	holderNode
	request datagram
	lowered bool // the call has lowered a lease, which it must not
}

// callHolder applies a call to a holder. The holder then uses each address for as long as any method of
// its Tracker allows.
func callHolder(s holderNode, c call, sets []Set) (result holderResult) {
	t := s.tracker()
	t.CommonSupport() // fills the cache, which the call must keep valid
	n, address := s.position(c.voter), uint64(c.address+1)
	mayLower := false
	switch c.action {
	case sendRequest:
		result.request = sendTracked(t, n, c.datagram)
		mayLower = c.shorten || c.releases != 0
	case receiveReply:
		receiveTracked(t, n, c.datagram)
	case claimAddress:
		t.Claim(address)
	case releaseAddress:
		t.Release(address)
		mayLower = true
	case retryClaim:
		t.Retry(t.Claim(address))
	case resetClaim:
		t.Reset(t.Claim(address))
	case changeUrgency:
		t.SetUrgent(t.Claim(address), !s.claims[c.address].urgent)
	case limitVoter:
		t.Limit(n, c.durations.expiry())
		mayLower = true
	case invalidate:
		t.Invalidate()
		mayLower = true
	case inherit:
		t = inheritTracker(t)
	case crash:
		s.oldGate, s.gate = s.gate, [modelAddresses]millis{}
		t = grants.New(t.Boot() + 1)
		t.SetVoters(uint64(s.set), sets[s.set-1].Voters)
	case learnSet:
		t.SetVoters(uint64(c.version), sets[c.version-1].Voters)
	default:
		panic("not an action of a holder")
	}
	s.store(t.Save())
	for a := range s.gate {
		var allowed millis
		if s.claims[a].exists {
			claim := t.Claim(uint64(a + 1))
			allowed = remaining(max(t.Lease(claim), t.Support([]*grants.Claim{claim}, false), t.CommonSupport().Of(claim.Urgent())))
		}
		if allowed < s.gate[a] && !mayLower {
			result.lowered = true
		} else {
			s.gate[a] = allowed
		}
	}
	result.holderNode = s
	return result
}

func sendTracked(t *grants.Tracker, n int, d datagram) datagram {
	r := grants.Request{
		Urgent: d.durations.urgent.duration(), Rest: d.durations.rest.duration(), Shorten: d.shorten, Releases: addressesIn(d.releases),
	}
	for _, address := range addressesIn(d.claims) {
		r.Claims = append(r.Claims, t.Claim(address))
	}
	wire := trackRequest(t, begin, n, &r)
	out := datagram{
		kind: requestDatagram, holder: d.holder, boot: uint8(wire.Boot), round: uint8(wire.Round), set: uint8(wire.Set),
		durations: bothMillis{toMillis(wire.UrgentDuration), toMillis(wire.Duration)}, shorten: wire.Shorten,
	}
	for _, c := range wire.Claims {
		out.claims |= addressMask(uint64(c.Address))
		if c.Urgent {
			out.urgent |= addressMask(uint64(c.Address))
		}
	}
	for _, address := range wire.Releases {
		out.releases |= addressMask(uint64(address))
	}
	return out
}

func receiveTracked(t *grants.Tracker, n int, d datagram) {
	a := Answer{Boot: uint64(d.boot), Round: uint64(d.round), Session: uint64(d.session)}
	for _, address := range addressesIn(d.refused) {
		a.Refused = append(a.Refused, Refusal{Address: Address(address)})
	}
	if d.kind == leavingDatagram {
		t.ReceiveLeaving(n, a.reply())
	} else {
		t.Receive(n, a.reply())
	}
}

// inheritTracker passes a Tracker through Holder.Save and Holder.Inherit. The Holder's cached lease has
// no end, so only the Tracker limits what is saved.
func inheritTracker(t *grants.Tracker) *grants.Tracker {
	old := NewHolder(t.Boot())
	old.grants = t
	groupOf := map[Address]ID{}
	for _, c := range t.Save().Claims {
		address := Address(c.Address)
		old.parts[address] = &part{address: address, group: &group{until: math.MaxInt64}, claim: t.Claim(c.Address), held: true}
		groupOf[address] = ID(address)
	}
	next := NewHolder(0)
	next.Inherit(begin, new(old.Save()), groupOf)
	return next.grants
}

// modelProcess returns the process whose record has an index.
func modelProcess(record int) process {
	return process{holderID(uint8(record % modelHolders)), uint64(record/modelHolders + 1)}
}

const (
	modelBootID = 7
	// lastSession exceeds every renumbered session. So a voter never repeats one, as ADR 11 assumes.
	lastSession = 100
)

// voter builds a Voter in memory, which is reused.
func (s *voterState) voter(memory Memory) *Voter {
	clear(memory[:headWords+(modelProcesses+1)*recordWords])
	memory[atFormat], memory[atBootID] = format, modelBootID
	memory[atSilent], memory[atSet] = uint64(s.silent.instant()), uint64(s.set)
	v := NewVoter(memory, modelBootID, begin)
	for i, r := range s.records {
		if r.session == 0 {
			continue
		}
		memory[atSession] = uint64(r.session - 1)
		t := v.recordOf(begin, modelProcess(i))
		t[recordUntil], t[recordRound] = uint64(r.until.instant()), uint64(r.round)
		if r.alias != 0 {
			v.urgencies[t.session()] = &urgency{alias: uint64(r.alias), until: r.urgentUntil.instant(), minUntil: r.minUntil.instant()}
		}
	}
	memory[atSession] = lastSession
	for a, g := range s.grants {
		if g.owner != 0 {
			v.newGrant(begin, Address(a+1))[grantSession] = uint64(s.records[g.owner-1].session)
		}
		if g.urgency != 0 {
			v.urgent[Address(a+1)] = urgentGrant{v.urgencies[uint64(s.records[g.urgency-1].session)], g.minUntil.instant()}
		}
	}
	return v
}

// stateOf is the inverse of voterState.voter.
func stateOf(v *Voter) voterState {
	s := voterState{silent: remaining(v.SilentUntil()), set: uint8(v.Set())}
	for i := range s.records {
		t, known := v.records[modelProcess(i)]
		if !known {
			continue
		}
		r := &s.records[i]
		*r = recordState{until: remaining(t.until()), round: uint8(t.round()), session: uint8(t.session())}
		u := v.urgencies[t.session()]
		if u != nil {
			r.alias = uint8(u.alias)
			r.urgentUntil, r.minUntil = remaining(u.until), remaining(u.minUntil)
		}
		for a := range s.grants {
			if g, known := v.grants[Address(a+1)]; known && g.session() == t.session() {
				s.grants[a].owner = uint8(i + 1)
			}
			if g := v.urgent[Address(a+1)]; u != nil && g.urgency == u {
				s.grants[a].urgency, s.grants[a].minUntil = uint8(i+1), remaining(g.minUntil)
			}
		}
	}
	return s
}

// voterResult is a voter after a call.
type voterResult struct {
	voterState
	reply datagram
}

// callVoter applies a call to a voter.
func callVoter(s voterState, c call, memory Memory) voterResult {
	v := s.voter(memory)
	var answer Answer
	replies := false
	switch c.action {
	case answerRequest:
		answer, replies = v.Answer(begin, holderID(c.holder), c.request())
	case leave:
		answer, replies = v.Leave(begin, holderID(c.holder), uint64(c.boot))
	case restartVoter:
		v = NewVoter(memory, modelBootID, begin)
	case wipeVoter:
		v = NewVoter(memory, modelBootID+1, begin)
	case hearSet:
		v.Heard(uint64(c.version))
	case releaseCrashed:
		v.ReleaseAll(holderID(c.holder), uint64(c.boot))
	default:
		panic("not an action of a voter")
	}
	result := voterResult{voterState: stateOf(v)}
	if replies {
		result.reply = answerDatagram(c.holder, &answer)
	}
	return result
}

// request returns a Request whose claims are marked as held, so that no epoch or queue refuses them.
func (d *datagram) request() *Request {
	r := &Request{
		Boot: uint64(d.boot), Round: uint64(d.round), Set: uint64(d.set),
		Duration: d.durations.rest.duration(), UrgentDuration: d.durations.urgent.duration(), Shorten: d.shorten,
	}
	for _, address := range addressesIn(d.claims) {
		r.Claims = append(r.Claims, Claim{Address: Address(address), Held: true, Urgent: d.urgent&addressMask(address) != 0})
	}
	for _, address := range addressesIn(d.releases) {
		r.Releases = append(r.Releases, Address(address))
	}
	return r
}

func answerDatagram(holder uint8, a *Answer) datagram {
	d := datagram{kind: replyDatagram, holder: holder, boot: uint8(a.Boot), round: uint8(a.Round), session: uint8(a.Session)}
	if a.Consent == Leaving {
		d.kind = leavingDatagram
	}
	for _, r := range a.Refused {
		d.refused |= addressMask(uint64(r.Address))
	}
	return d
}
