package lease

import (
	"encoding/binary"
	"slices"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Voter answers requests. Its promises are stored in a Memory and survive restarts of the process.
type Voter struct {
	memory Memory

	// These index the memory.
	grants   map[Address]grant
	sessions map[uint64]holderRecord
	records  map[process]holderRecord
	free     int // the first record in memory that has never been used

	// These are not in the memory. See urgent.go.
	urgencies map[uint64]*urgency // by session
	urgent    map[Address]urgentGrant

	waiters map[Address]waiter // not in the memory either; see precedence.go
}

// process identifies one run of a node's vrrp process.
type process struct {
	node NodeID
	boot uint64
}

// NewVoter returns a voter that continues with memory if that was written during the same boot of
// the machine. Otherwise it clears the memory and does not vote until any promises that it has
// forgotten have expired.
func NewVoter(memory Memory, bootID uint64, now vrrp.Instant) *Voter {
	v := &Voter{
		memory: memory, grants: map[Address]grant{}, sessions: map[uint64]holderRecord{}, records: map[process]holderRecord{},
		urgencies: map[uint64]*urgency{}, urgent: map[Address]urgentGrant{}, waiters: map[Address]waiter{},
	}
	if memory[atFormat] != format || memory[atBootID] != bootID || memory[atGrants] > maxGrants {
		clear(memory[:headWords+maxRecords*recordWords])
		// Start the sessions at the current time, so that they differ from those before the reset.
		memory[atSession], memory[atSilent] = uint64(now), uint64(now.Add(Promise(MaxDuration)))
		memory[atBootID], memory[atFormat] = bootID, format
		return v
	}
	for ; v.free < maxRecords && memory.record(v.free).session() != 0; v.free++ {
		t := memory.record(v.free)
		v.records[t.process()] = t
		v.sessions[t.session()] = t
	}
	for n := range int(memory[atGrants]) {
		g := memory.grant(n)
		v.grants[g.address()] = g
	}
	return v
}

// Set returns the newest version of the voter set that the voter has heard of.
func (v *Voter) Set() uint64 { return v.memory[atSet] }

// Heard records a version of the voter set. A voter does not vote until it has heard of one that
// the cluster has agreed on, because it may have forgotten a newer one than a request names.
func (v *Voter) Heard(set uint64) { v.memory[atSet] = max(v.memory[atSet], set) }

// Scope identifies the cluster and the identity that Set belongs to; 0: unknown.
func (v *Voter) Scope() uint64 { return v.memory[atScope] }

// SetScope forgets the version of the voter set, because those of different clusters cannot be
// compared. The voter keeps its promises, and does not vote until Heard is called.
func (v *Voter) SetScope(scope uint64) {
	v.memory[atSet] = 0
	v.memory[atScope] = scope
}

// SilentUntil returns the time before which the voter promises nothing.
func (v *Voter) SilentUntil() vrrp.Instant { return vrrp.Instant(v.memory[atSilent]) }

// Owner returns the node to which the address is promised and the expiry of the promise, or false
// if there is none.
func (v *Voter) Owner(now vrrp.Instant, a Address) (NodeID, vrrp.Instant, bool) {
	if t := v.last(a); t != nil && v.end(a, t) > now {
		return t.process().node, v.end(a, t), true
	}
	return NodeID{}, 0, false
}

// Last returns the node that was last granted the address and has not released it, even if the
// promise has expired.
func (v *Voter) Last(a Address) (NodeID, bool) {
	if t := v.last(a); t != nil {
		return t.process().node, true
	}
	return NodeID{}, false
}

func (v *Voter) last(a Address) holderRecord {
	if g, ok := v.grants[a]; ok {
		return v.sessions[g.session()]
	}
	return nil
}

// Leave extends the promises to a process to MaxDuration before the voter stops, and returns the
// answer that tells the process so. That answer repeats the last round without its refusals, so it
// is valid only if that round claimed nothing.
func (v *Voter) Leave(now vrrp.Instant, node NodeID, boot uint64) (Answer, bool) {
	t, known := v.records[process{node, boot}]
	if !known || t.until() <= now || v.Set() == 0 {
		return Answer{}, false
	}
	t[recordUntil] = max(t[recordUntil], uint64(now.Add(Promise(MaxDuration))))
	session := v.renewUrgent(now, t, &Request{Duration: MaxDuration}, false)
	return Answer{Boot: boot, Round: t.round(), Session: session, Set: v.Set(), Consent: Leaving}, true
}

// ReleaseAll ends the promises to a process that is dead, and whose addresses have been removed.
func (v *Voter) ReleaseAll(node NodeID, boot uint64) {
	t, known := v.records[process{node, boot}]
	if !known {
		return
	}
	for address := range v.grants {
		v.release(t, address)
	}
}

// release ends the promise of an address, if it was made to the holder's current session.
func (v *Voter) release(t holderRecord, a Address) {
	if g, ok := v.grants[a]; ok && g.session() == t.session() {
		g[grantSession] = 0
		delete(v.urgent, a)
	}
}

// applyReleases applies only the releases of a request, unless a later request has been applied.
func (v *Voter) applyReleases(from NodeID, r *Request) {
	t, known := v.records[process{from, r.Boot}]
	if !known || r.Round <= t.round() {
		return
	}
	for _, address := range r.Releases {
		v.release(t, address)
	}
}

// Epoch returns the highest epoch in which this voter has granted the address, or 0 if unknown.
func (v *Voter) Epoch(a Address) uint64 {
	if g, ok := v.grants[a]; ok {
		return g.epoch()
	}
	return 0
}

// Answer applies a request as far as the promises to other holders allow. It returns false and does
// nothing if a later request has already been applied.
func (v *Voter) Answer(now vrrp.Instant, from NodeID, r *Request) (Answer, bool) {
	a := Answer{Boot: r.Boot, Round: r.Round, Set: v.Set()}
	if now < v.SilentUntil() || v.Set() == 0 {
		a.Wait = max(v.SilentUntil().Sub(now), 0)
		for n := range r.Claims {
			v.queue(from, &r.Claims[n], v.SilentUntil())
		}
		return a, true
	}
	if r.Set < v.Set() {
		v.applyReleases(from, r) // a holder that stops does not repeat them with the newer set
		return a, true
	}
	if r.Shortest() <= 0 || r.Shortest() > r.Duration || r.Duration > MaxDuration {
		return a, true
	}
	v.Heard(r.Set)
	t := v.recordOf(now, process{from, r.Boot})
	if t == nil {
		a.Wait = Promise(MaxDuration)
		return a, true
	}
	if r.Round <= t.round() {
		return a, false
	}
	t[recordRound] = r.Round
	if t.until() <= now {
		v.newSession(t)
	}
	promised := t.until()
	t[recordUntil] = max(t[recordUntil], uint64(now.Add(Promise(r.Duration))))
	a.Session = v.renewUrgent(now, t, r, slices.ContainsFunc(r.Claims, func(c Claim) bool { return c.Urgent }))
	if r.Shorten {
		v.shorten(now, t, r)
		promised = 0
	}
	for _, address := range r.Releases {
		v.release(t, address)
	}
	for n := range r.Claims {
		if refusal, refused := v.claim(now, t, &r.Claims[n], promised); refused {
			a.Refused = append(a.Refused, refusal)
		}
	}
	a.Tail = v.tail(now, t, r)
	return a, true
}

func (v *Voter) newSession(t holderRecord) {
	delete(v.sessions, t.session())
	delete(v.urgencies, t.session())
	v.memory[atSession]++
	t[recordSession] = v.memory[atSession]
	v.sessions[t[recordSession]] = t
}

// claim grants or refuses one claim. The argument promised is the expiry of the holder's promises
// before this request.
func (v *Voter) claim(now vrrp.Instant, t holderRecord, c *Claim, promised vrrp.Instant) (Refusal, bool) {
	g, known := v.grants[c.Address]
	if !known {
		if g = v.newGrant(now, c.Address); g == nil {
			return Refusal{Address: c.Address, Left: Promise(MaxDuration)}, true
		}
	}
	if g.session() == t.session() {
		g[grantEpoch] = max(g[grantEpoch], c.Epoch)
		v.markUrgent(t, c, promised)
		return Refusal{}, false
	}
	claimant := contender{t.process().node, c.Rank}
	if owner, until, taken := v.Owner(now, c.Address); taken {
		v.queue(claimant.node, c, until)
		return Refusal{Address: c.Address, Epoch: g.epoch(), Owner: owner, Left: until.Sub(now)}, true
	}
	if first, until, waits := v.goesFirst(now, c.Address, claimant); waits && !c.Held {
		return Refusal{Address: c.Address, Epoch: g.epoch(), Owner: first, Left: until.Sub(now)}, true
	}
	if c.Epoch <= g.epoch() && !c.Held {
		return Refusal{Address: c.Address, Epoch: g.epoch()}, true
	}
	g[grantEpoch] = max(g[grantEpoch], c.Epoch)
	g[grantSession] = t.session()
	v.markUrgent(t, c, 0)
	return Refusal{}, false
}

// recordOf returns the record of a process, creating it if needed. If the memory is full, it reuses
// the record that expired first. It returns nil if none has expired.
func (v *Voter) recordOf(now vrrp.Instant, p process) holderRecord {
	if t, ok := v.records[p]; ok {
		return t
	}
	var t holderRecord
	if v.free < maxRecords {
		t = v.memory.record(v.free)
		v.free++
	} else {
		for _, old := range v.records {
			if old.until() <= now && (t == nil || old.until() < t.until()) {
				t = old
			}
		}
		if t == nil {
			return nil
		}
		delete(v.records, t.process())
		delete(v.sessions, t.session())
	}
	t[recordUntil], t[recordRound] = 0, 0
	t[recordNodeHigh], t[recordNodeLow], t[recordBoot] = binary.BigEndian.Uint64(p.node[:8]), binary.BigEndian.Uint64(p.node[8:]), p.boot
	v.newSession(t)
	v.records[p] = t
	return t
}

// newGrant allocates the grant for an address. If the memory is full, it reuses the grant of an
// address that has no owner. It returns nil if there is none.
func (v *Voter) newGrant(now vrrp.Instant, a Address) grant {
	var g grant
	if n := v.memory[atGrants]; n < maxGrants {
		g = v.memory.grant(int(n))
		defer func() { v.memory[atGrants] = n + 1 }()
	} else {
		for old := range v.grants {
			if _, _, taken := v.Owner(now, old); !taken {
				g = v.grants[old]
				delete(v.grants, old)
				delete(v.urgent, old)
				delete(v.waiters, old)
				break
			}
		}
		if g == nil {
			return nil
		}
	}
	g[grantEpoch], g[grantSession] = 0, 0
	g[grantAddress] = uint64(a)
	v.grants[a] = g
	return g
}
