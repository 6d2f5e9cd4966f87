package lease

import (
	"encoding/binary"
	"slices"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Voter answers requests. By its Memory it keeps its word over restarts of its process.
type Voter struct {
	memory   Memory
	grants   map[Address]grant        // by address
	sessions map[uint64]holderRecord  // by session
	tenants  map[process]holderRecord // by process
	free     int                      // the first tenant of the memory that was never used

	urgencies map[uint64]*urgency // by session; see urgent.go
	urgent    map[Address]urgentGrant
}

type process struct {
	node NodeID
	boot uint64
}

// NewVoter goes on with a memory of the same life of the machine. Any other one is
// wiped, and the voter is silent while promises may stand of which it knows nothing.
func NewVoter(memory Memory, life uint64, now vrrp.Instant) *Voter {
	v := &Voter{
		memory: memory, grants: map[Address]grant{}, sessions: map[uint64]holderRecord{}, tenants: map[process]holderRecord{},
		urgencies: map[uint64]*urgency{}, urgent: map[Address]urgentGrant{},
	}
	if memory[atForm] != form || memory[atLife] != life || memory[atGrants] > maxGrants {
		clear(memory[:headWords+maxTenants*tenantWords])
		// Sessions of a voter with another memory must not look like these.
		memory[atSession], memory[atSilent] = uint64(now), uint64(now.Add(Promise(MaxTerm)))
		memory[atLife], memory[atForm] = life, form
		return v
	}
	for ; v.free < maxTenants && memory.tenant(v.free).session() != 0; v.free++ {
		t := memory.tenant(v.free)
		v.tenants[t.process()] = t
		v.sessions[t.session()] = t
	}
	for n := range int(memory[atGrants]) {
		g := memory.grant(n)
		v.grants[g.address()] = g
	}
	return v
}

func (t holderRecord) process() process {
	var p process
	binary.BigEndian.PutUint64(p.node[:8], t[0])
	binary.BigEndian.PutUint64(p.node[8:], t[1])
	p.boot = t[2]
	return p
}

func (v *Voter) Set() uint64 { return v.memory[atSet] }

// Heard tells of a set of voters. Before the first one that the cluster has agreed on,
// a voter is silent: it may have forgotten a newer one than it is asked by.
func (v *Voter) Heard(set uint64) { v.memory[atSet] = max(v.memory[atSet], set) }

// Silent is until when the voter promises nothing.
func (v *Voter) Silent() vrrp.Instant { return vrrp.Instant(v.memory[atSilent]) }

// Owner is who has the address by this voter's word, and until when; false: nobody.
func (v *Voter) Owner(now vrrp.Instant, a Address) (NodeID, vrrp.Instant, bool) {
	if t := v.last(a); t != nil && v.end(a, t) > now {
		return t.process().node, v.end(a, t), true
	}
	return NodeID{}, 0, false
}

// Last is who had the address last by this voter's word, and has not given it back.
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

// Leave prolongs what a process was promised to MaxTerm, for a voter that is about to stop for a
// while, and gives what that process has to hear of it. It answers the last request once more,
// which must not have claimed anything: what was refused then is not said again.
func (v *Voter) Leave(now vrrp.Instant, node NodeID, boot uint64) (Answer, bool) {
	t, known := v.tenants[process{node, boot}]
	if !known || t.until() <= now || v.Set() == 0 {
		return Answer{}, false
	}
	t[3] = max(t[3], uint64(now.Add(Promise(MaxTerm))))
	session := v.renewUrgent(now, t, &Request{Term: MaxTerm}, false)
	return Answer{Boot: boot, Round: t.round(), Session: session, Set: v.Set(), Consent: Leaving}, true
}

// Epoch is the last one under which the address was granted here; 0: none is known.
func (v *Voter) Epoch(a Address) uint64 {
	if g, ok := v.grants[a]; ok {
		return g.epoch()
	}
	return 0
}

// Answer does what the request asks for, as far as what was promised to others
// allows. False: it was overtaken by a later one, and nothing was done.
func (v *Voter) Answer(now vrrp.Instant, from NodeID, r *Request) (Answer, bool) {
	a := Answer{Boot: r.Boot, Round: r.Round, Set: v.Set()}
	if now < v.Silent() || v.Set() == 0 {
		a.Wait = max(v.Silent().Sub(now), 0)
		return a, true
	}
	if r.Set < v.Set() || r.Shortest() <= 0 || r.Shortest() > r.Term || r.Term > MaxTerm {
		return a, true
	}
	v.Heard(r.Set)
	t := v.tenant(now, process{from, r.Boot})
	if t == nil {
		a.Wait = Promise(MaxTerm)
		return a, true
	}
	if r.Round <= t.round() {
		return a, false
	}
	t[4] = r.Round
	if t.until() <= now {
		v.begin(t)
	}
	promised := t.until()
	t[3] = max(t[3], uint64(now.Add(Promise(r.Term))))
	a.Session = v.renewUrgent(now, t, r, slices.ContainsFunc(r.Claims, func(c Claim) bool { return c.Urgent }))
	for _, address := range r.Releases {
		if g, ok := v.grants[address]; ok && g.session() == t.session() {
			g[2] = 0
			delete(v.urgent, address)
		}
	}
	for n := range r.Claims {
		if refusal, refused := v.claim(now, t, &r.Claims[n], promised); refused {
			a.Refused = append(a.Refused, refusal)
		}
	}
	return a, true
}

func (v *Voter) begin(t holderRecord) {
	delete(v.sessions, t.session())
	delete(v.urgencies, t.session())
	v.memory[atSession]++
	t[5] = v.memory[atSession]
	v.sessions[t[5]] = t
}

// claim is that of a process whose addresses were promised until an instant before it asked.
func (v *Voter) claim(now vrrp.Instant, t holderRecord, c *Claim, promised vrrp.Instant) (Refusal, bool) {
	g, known := v.grants[c.Address]
	if !known {
		if g = v.record(now, c.Address); g == nil {
			return Refusal{Address: c.Address, Left: Promise(MaxTerm)}, true
		}
	}
	if g.session() == t.session() {
		g[1] = max(g[1], c.Epoch)
		v.mark(t, c, promised)
		return Refusal{}, false
	}
	if owner, until, taken := v.Owner(now, c.Address); taken {
		return Refusal{Address: c.Address, Epoch: g.epoch(), Owner: owner, Left: until.Sub(now)}, true
	}
	if c.Epoch <= g.epoch() && !c.Held {
		return Refusal{Address: c.Address, Epoch: g.epoch()}, true
	}
	g[1] = max(g[1], c.Epoch)
	g[2] = t.session()
	v.mark(t, c, 0)
	return Refusal{}, false
}

// tenant finds what is known of a process, or makes a place for it: that of somebody whose time is
// over. Nil: there is none.
func (v *Voter) tenant(now vrrp.Instant, p process) holderRecord {
	if t, ok := v.tenants[p]; ok {
		return t
	}
	var t holderRecord
	if v.free < maxTenants {
		t = v.memory.tenant(v.free)
		v.free++
	} else {
		for _, old := range v.tenants {
			if old.until() <= now && (t == nil || old.until() < t.until()) {
				t = old
			}
		}
		if t == nil {
			return nil
		}
		delete(v.tenants, t.process())
		delete(v.sessions, t.session())
	}
	t[3], t[4] = 0, 0
	t[0], t[1], t[2] = binary.BigEndian.Uint64(p.node[:8]), binary.BigEndian.Uint64(p.node[8:]), p.boot
	v.begin(t)
	v.tenants[p] = t
	return t
}

// record makes a place for an address: if all are taken, that of one which nobody has.
func (v *Voter) record(now vrrp.Instant, a Address) grant {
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
				break
			}
		}
		if g == nil {
			return nil
		}
	}
	g[1], g[2] = 0, 0
	g[0] = uint64(a)
	v.grants[a] = g
	return g
}

// Memory is what a voter must not forget, in words: those of a file in memory that outlives the
// process, or any others. A word is written as a whole, and in such an order that a process which
// dies in between has promised too much, not too little.
//
//	head:    form, life of the machine, silent until, set of voters, last session, grants used
//	tenants: node (2), boot, until, round, session
//	grants:  address, epoch, session
type Memory []uint64

const (
	atForm = iota
	atLife
	atSilent
	atSet
	atSession
	atGrants
	headWords
)

const (
	tenantWords = 6
	grantWords  = 3
	maxTenants  = 128
	maxGrants   = 1 << 13

	MemoryWords = headWords + maxTenants*tenantWords + maxGrants*grantWords
)

const form = 0x6b6d6c6561736531 // "kmlease1"

// holderRecord is a process that was granted something: everything of one session.
type holderRecord []uint64

func (m Memory) tenant(n int) holderRecord {
	at := headWords + n*tenantWords
	return holderRecord(m[at : at+tenantWords])
}

func (t holderRecord) until() vrrp.Instant { return vrrp.Instant(t[3]) }
func (t holderRecord) round() uint64       { return t[4] }
func (t holderRecord) session() uint64     { return t[5] }

// grant says in which session an address was granted last; 0: it was released.
type grant []uint64

func (m Memory) grant(n int) grant {
	at := headWords + maxTenants*tenantWords + n*grantWords
	return grant(m[at : at+grantWords])
}

func (g grant) address() Address { return Address(g[0]) }
func (g grant) epoch() uint64    { return g[1] }
func (g grant) session() uint64  { return g[2] }
