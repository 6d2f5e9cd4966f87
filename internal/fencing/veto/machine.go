package veto

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// ProbeMode says whether the LAN is probed (lan_probe).
type ProbeMode uint8

// The values of lan_probe.
const (
	ProbeAuto ProbeMode = iota // probe, until the network replies for an address that nobody has
	ProbeOn                    // probe, and trust every reply
	ProbeOff                   // do not probe, and trust the holder's answer
)

// Config is the configuration of a Machine.
type Config struct {
	Self NodeID
	// Members are the other nodes of the mesh. Self and duplicates are skipped.
	Members []NodeID
	// Interval is the advert interval until a Timers event sets another.
	Interval time.Duration
	// DownAdverts is the number of missed adverts after which a master is dead. Below 1 it means 3.
	DownAdverts int
	Probe       ProbeMode
	// FirstNonce is where nonces start. It should differ for each process, so that answers to an
	// earlier one are ignored.
	FirstNonce uint64
	// HoldOff is how long a node does not preempt after the members have outvoted it although its LAN
	// works; 0: three Active_Down_Intervals. It doubles, up to 32-fold, with each Shut within eight
	// hold-offs of the last Reopen.
	HoldOff time.Duration
	// NoPreempt is nopreempt, and SlowPreempt leaves the time of a preemption to the Router, as
	// a preempt_delay needs.
	NoPreempt, SlowPreempt bool
	// Leased is set if the instance needs a lease. The node ID then breaks a tie of backups, and not the address.
	Leased bool
}

// member is what a Machine knows about the same instance on another node.
type member struct {
	id NodeID
	// source and priority are from its last advert or answer.
	source   netip.Addr
	priority uint8

	// lastMeshAdvert is when it last advertised as master on the peer link; 0: never, or it has released
	// the address since. meshAt is the same, but is also cleared when another member takes over.
	lastMeshAdvert vrrp.Instant
	meshAt         vrrp.Instant
	// lanAt is when it last advertised on the LAN; 0: never.
	lanAt vrrp.Instant

	// answer is its last answer to a backup's query, and answeredAt when that arrived. asked is when
	// that query was first sent, which bounds the answer's age; 0: the answer is no longer valid.
	answer     Answer
	answeredAt vrrp.Instant
	asked      vrrp.Instant
	// heardHolderAt is when it last heard the holder on the LAN, by that answer; 0: never.
	heardHolderAt vrrp.Instant
	// winsTieAt is when it last answered as a candidate with this node's priority that goes first; 0: it did not.
	winsTieAt vrrp.Instant

	// ignored is set while its adverts on the peer link do not count, so that both nodes may be master.
	// Either its address was silent and it did not reply to a complaint, or it is on another part of a
	// split LAN, and then apart is set too. An advert on the LAN clears ignored.
	ignored bool
	apart   bool

	// complainedAt is when this backup last complained to it, even if it has withdrawn that since.
	complainedAt vrrp.Instant

	complaint complaint
	// fitAt is when it last told this master that it could take over.
	fitAt vrrp.Instant
	// query is its deferred query, if queried is set; see onQuery.
	query   Query
	queried bool
}

// Machine is the veto for one instance. Use New; the zero value is not usable.
type Machine struct {
	cfg      Config
	members  []*member
	interval time.Duration // A: the master's advert interval
	skew     time.Duration // S: this node's Skew_Time
	nonce    uint64        // the last one that was used

	// The local instance, as of the last Self.
	state    vrrp.State
	priority uint8
	source   netip.Addr
	activeAt vrrp.Instant // when it last became Active
	sentAt   vrrp.Instant // when its last advert was sent on the LAN, or vouched for

	links     Links
	backup    backupState
	holder    holderState
	lan       lanTest
	sending   sending
	tentative tentative

	out []Action // of the current Step
}

// New returns a machine for one instance, in Initialize.
func New(cfg Config) *Machine {
	m := &Machine{nonce: cfg.FirstNonce, interval: cfg.Interval}
	m.Reconfigure(cfg)
	return m
}

// Reconfigure replaces the configuration. It keeps what is known about the members that remain.
func (m *Machine) Reconfigure(cfg Config) {
	if cfg.DownAdverts < 1 {
		cfg.DownAdverts = vrrp.DefaultDownTimerAdverts
	}
	old := m.members
	m.members = nil
	for _, id := range cfg.Members {
		if id == cfg.Self || m.member(id) != nil {
			continue
		}
		p := &member{id: id}
		if n := slices.IndexFunc(old, func(p *member) bool { return p.id == id }); n >= 0 {
			p = old[n]
		}
		m.members = append(m.members, p)
	}
	if m.cfg.Interval != cfg.Interval {
		m.interval = cfg.Interval
	}
	m.cfg = cfg
	m.backup.proxied = false
	m.backup.confirmed, m.backup.other = nil, nil
	m.backup.lesser, m.backup.notice = lesserHolder{}, unheardNotice{}
	if !slices.Contains(m.members, m.backup.holder) {
		m.backup.holder = nil
	}
}

// SetSlowPreempt changes Config.SlowPreempt and nothing else.
func (m *Machine) SetSlowPreempt(on bool) { m.cfg.SlowPreempt = on }

// downInterval is M, the Active_Down_Interval.
func (m *Machine) downInterval() time.Duration {
	return time.Duration(m.cfg.DownAdverts)*m.interval + m.skew
}

// queryLead is how long before the timer expires the query is sent. It is less than an interval if
// the timer has only one, because the holder might otherwise answer just before it dies.
func (m *Machine) queryLead() time.Duration {
	if m.cfg.DownAdverts == 1 {
		return max(m.skew/2, 1)
	}
	return m.interval
}

// answerLifetime is how long an answer is valid, counted from when the query was first sent. It is
// short enough that a dead holder's last answer does not delay the takeover.
func (m *Machine) answerLifetime() time.Duration {
	if m.cfg.DownAdverts > 2 {
		return 2 * m.interval
	}
	return m.queryLead()
}

func (m *Machine) hasMembers() bool { return len(m.members) > 0 && m.interval > 0 }
func (m *Machine) isBackup() bool   { return m.hasMembers() && m.state == vrrp.Backup }

func (m *Machine) find(is func(*member) bool) *member {
	for _, p := range m.members {
		if is(p) {
			return p
		}
	}
	return nil
}

func (m *Machine) member(id NodeID) *member {
	return m.find(func(p *member) bool { return p.id == id })
}

func (m *Machine) bySource(a netip.Addr) *member {
	return m.find(func(p *member) bool { return p.source == a })
}

func (p *member) node() NodeID {
	if p == nil {
		return NodeID{}
	}
	return p.id
}

func (m *Machine) nextNonce() uint64 {
	m.nonce++
	return m.nonce
}

func (m *Machine) emit(a Action) { m.out = append(m.out, a) }

// Step handles one event, and returns the actions to carry out, in order. now must not be zero, and
// must not go back by more than the handling of one event. Carrying out an action may call Step
// again.
func (m *Machine) Step(now vrrp.Instant, ev Event) []Action {
	m.out = nil
	switch e := ev.(type) {
	case *Tick:
		m.serve(now)
	case *Timers:
		m.interval, m.skew = e.Interval, e.Skew
	case *Self:
		m.onSelf(now, e)
	case *AdvertRefused:
		m.onRefused(now)
	case *AdvertSent:
		m.onSent(now)
	case *Advert:
		m.onAdvert(now, e)
	case *FrameHeard:
		m.onFrame(now)
	case *WantHold:
		m.onWantHold(now, e)
	case *MeshSilent:
		m.onMeshSilent(now)
	case *LANSilent:
		m.onLANSilent(now, e)
	case *Query:
		m.onQuery(now, e)
	case *Answer:
		m.onAnswer(now, e)
	case *ProbeResult:
		m.onProbe(now, e)
	case *Unheard:
		m.onUnheard(now, e)
	case *Yield:
		m.onYield(now, e)
	case *Decline:
		m.onDecline(now, e)
	case *Reaches:
		m.onReaches(e)
	case *Apart:
		m.onApart(now, e)
	case *LANTested:
		m.onTested(now, e)
	}
	return m.out
}

// serve runs the timers that are due. Only Tick does so, because queued packets must come first,
// and because the Router must become Active between a Permit and the next timer.
func (m *Machine) serve(now vrrp.Instant) {
	if at := m.holder.returnAt; at != 0 && now >= at {
		m.holder.returnAt = 0
		m.emit(&Takeover{Reason: "its LAN works again", Code: reasoncode.LANRestored, Preempt: true})
		return
	}
	if m.lan.running && now >= m.lan.end.Add(resultTimeout) {
		m.tested(now, &LANTested{Round: m.lan.round, Outcome: TestImpossible})
		if len(m.out) > 0 {
			return // a decision must be the first action, so leave the rest to the next Tick
		}
	}
	if m.isBackup() {
		m.serveBackup(now)
		m.startEarlyChecks(now)
	}
	m.serveHolder(now)
	m.serveTentative(now)
}

// Deadline returns when the next Tick is due, or false if no timer runs. It may change with each
// Step.
func (m *Machine) Deadline() (vrrp.Instant, bool) {
	var d vrrp.Instant
	if m.isBackup() {
		d = m.backupDeadline()
	}
	d = vrrp.Earliest(d, m.holderDeadline(), m.tentativeDeadline())
	return d, d != 0
}

// Verdict returns why the instance currently does not take over, with the evidence. It is Unneeded
// if nothing holds the instance back.
func (m *Machine) Verdict() (Verdict, Detail) {
	d := m.backup.detail
	d.Holder = m.backup.holder.node()
	d.Shut = m.holder.shut
	d.Declined = m.backup.notice.declined
	if m.backup.verdict == Unneeded {
		d.Blocked = m.backup.blocked
	}
	if m.backup.verdict == TwoHolders {
		d.Holder, d.Other, d.OtherOnLAN = m.backup.confirmed.node(), m.backup.other.node(), m.lesserServes()
	}
	if m.backup.awaitsAdvert {
		d.AwaitsAdvert = true
		return m.backup.verdict, d
	}
	return m.backup.shown(), d
}

func (m *Machine) onSelf(now vrrp.Instant, e *Self) {
	was := m.state
	m.state, m.priority, m.source = e.State, e.Priority, e.Source
	if was == e.State {
		return
	}
	m.endSilence(now)
	m.blockPreemption(now, NotBlocked)
	m.backup.newHolderQueryAt, m.backup.resignTestAt = 0, 0
	m.backup.preemptTestedAt, m.backup.preemptPending = 0, false
	m.backup.lesser = lesserHolder{}
	m.holder.reset()
	m.lan.running = false
	m.sending.vouches = e.State == vrrp.Active && m.sending.refused > 0 && now.Sub(m.sending.refusedAt) < m.interval/4
	m.sending.refused, m.sending.asked, m.sending.answers = 0, 0, 0
	if e.State != vrrp.Active {
		m.sending.leftAt = 0
	}
	for _, p := range m.members {
		p.complaint = complaint{}
		p.ignored = p.ignored && e.State == vrrp.Active
	}
	m.answerDeferred(now)
	switch e.State {
	case vrrp.Backup:
		if m.holder.returns {
			m.holder.returns, m.holder.returnAt = false, m.returnAt(now)
		}
		m.backup.lanAt, m.backup.anyAt, m.backup.timerStart = now, now, now
		m.backup.lanHeard = false
		m.endTentative(now)
		m.watchLAN(now)
	case vrrp.Active:
		m.activeAt = now
		if m.sentAt == 0 {
			// The machine was created while the Router was already Active.
			m.sentAt = now
		}
		m.backup.resigned = false
	case vrrp.Initialize, vrrp.Fault, vrrp.Stopped:
		m.sentAt = 0
		m.endTentative(now)
	}
}

func (m *Machine) onAdvert(now vrrp.Instant, e *Advert) {
	var p *member
	newcomer := false
	if e.Wire == vrrp.Mesh || e.From != (NodeID{}) {
		p = m.member(e.From)
		if p == nil {
			return
		}
		p.source, p.priority = e.Source, e.Priority
	}
	if e.Wire == vrrp.Mesh {
		newcomer = e.Priority != 0 && !m.advertisesOnMesh(now, p)
		p.meshAt, p.lastMeshAdvert = now, now
		if p.ignored && e.Priority != 0 && m.state == vrrp.Backup {
			return // the Router does not hear it either
		}
	} else {
		p = m.bySource(e.Source)
		if p == nil {
			m.alarmForeign(e.Source)
		} else {
			p.lanAt, p.ignored = now, false
		}
	}
	m.detectRival(now, p, e)
	m.trackAdvert(now, p, e, newcomer)
	if h := &m.holder; h.returnAt != 0 && m.returnAt(now) == 0 {
		h.returnAt = 0 // another node has taken over in the meantime
	}
}

// CanObserveLAN reports whether this node's LAN works well enough for its probes to mean something
// to others.
func (m *Machine) CanObserveLAN() bool {
	return !(m.holder.shut && m.holder.lanDead) && m.backup.shown() != Isolated
}

// Listens reports whether a member's adverts on the peer link should be passed to the Router.
func (m *Machine) Listens(from NodeID) bool {
	p := m.member(from)
	return p == nil || !p.ignored
}

// alarmForeign raises an alarm for a new sender that is no member, provided that the addresses of
// all members are known. A node that has just started knows no member yet.
func (m *Machine) alarmForeign(a netip.Addr) {
	knowsAllMembers := len(m.members) > 0 && m.bySource(netip.Addr{}) == nil
	if knowsAllMembers && a != m.backup.foreign {
		m.backup.foreign = a
		m.emit(&Alarm{Kind: ForeignRouter, Self: m.cfg.Self, Address: a})
	}
}
