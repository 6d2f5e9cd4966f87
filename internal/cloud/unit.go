package cloud

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/cloud/reassign"
	"github.com/keepmesh/keepmesh/mesh"
)

// unit is an instance or a sync group, whose addresses move together.
type unit struct {
	name    string // of the group, or the instance
	parts   []part
	machine *reassign.Machine
	cut     context.CancelFunc // cancels the running write
	seen    bool               // its state is known
	holds   bool
	// the last state change of its first instance, which may be newer than the snapshot
	lastChange ipc.State
	since      time.Time // when its state began
	members    map[string]*member
	waiters    []chan error // for the result of a requested move
	alarmed    string
	moveErr    error // the error of the last move

	// needsLease and mayOverlap are current, unlike Quorum and Overlap in parts. Moves read them without the mutex.
	needsLease, mayOverlap atomic.Bool

	created    time.Time
	generation uint64 // Service.generation when it was created

	done, failed uint64 // numbers of moves
	// denied is why the last move to this node failed. A missing permission counts until it is shown
	// to be granted. Other causes expire at deniedUntil, because only another attempt can show that
	// they are gone.
	denied      error
	deniedUntil time.Time
	wasUnable   bool // unable() at the last turn
	last        bool // this node's priority is lowered so that others go first

	successor  string    // of the current or last planned move
	overlapped bool      // that node has agreed to accept traffic before it takes over
	renewed    time.Time // when it was last asked to

	nominee    nominee
	nomination nomination

	newcomer     newcomer
	challengedAt time.Time          // when another node last advertised while this one held
	endSample    context.CancelFunc // of the running sample of the traffic, or nil
	sampleFailed bool
	assignment   sentAssignment
	isSharing    bool // assignment is on its way to the vrrp process
}

// how long a node is the last choice after a move to it failed
const deniedTime = 10 * time.Minute

// unable returns the known reason why the addresses cannot be moved to this node, or nil.
func (u *unit) unable() error {
	for _, p := range u.parts {
		if !p.backend.tried && time.Since(p.backend.began) > slowTime {
			return errors.New("no response yet")
		} else if p.backend.err != nil {
			return p.backend.err
		} else if err := p.unfit(); err != nil {
			return err
		}
	}
	return u.refusal()
}

// refusal returns why the last move to this node failed, as long as that counts.
func (u *unit) refusal() error {
	if u.denied != nil && (provider.As(u.denied, true).Kind == provider.Denied || time.Now().Before(u.deniedUntil)) {
		return u.denied
	}
	return nil
}

// uses reports whether a backend moves some of the unit's addresses.
func (u *unit) uses(w *backend) bool {
	return slices.ContainsFunc(u.parts, func(p part) bool { return p.backend == w })
}

// label returns an address as operators know it, which is as a prefix if it stands for a route.
func (u *unit) label(a netip.Addr) string {
	for _, p := range u.parts {
		if at := slices.IndexFunc(p.Prefixes, func(d netip.Prefix) bool { return d.Addr() == a }); at >= 0 {
			return p.Prefixes[at].String()
		}
	}
	return a.String()
}

// part is an instance, or its addresses on one interface.
type part struct {
	Instance
	backend *backend
}

// unfit returns why the part's addresses could not move to this node, or nil.
func (p *part) unfit() error {
	return cmp.Or(p.ownAddressError(), p.backend.unfit[p.Instance.Instance])
}

// ownAddressError returns an error if a move would take this node's own address away.
func (p *part) ownAddressError() error {
	if !p.Own.IsValid() {
		return nil
	}
	return &provider.Error{Kind: provider.Refused, Words: p.Own.String() + " is this node's own address, which must not move; choose another floating address"}
}

// member is another node with the same instances. It is kept while it is unreachable.
type member struct {
	reassign.Member
	targets    []provider.Target // by part
	since      time.Time         // when the state of its first instance began
	source     netip.Addr        // of its adverts
	spare      bool              // it could take over, if only as the last choice
	checkFails bool              // a failing check lowers its priority
	silence    silence
}

// leaves returns why other nodes should take over first, or nil if there is no reason or none can.
func (u *unit) leaves() error {
	for _, m := range u.members {
		if m.Able {
			return u.unable()
		}
	}
	return nil
}

const (
	steady   = 3 * time.Second  // how long a node must be better before a handover
	switches = 90 * time.Second // the slowest provider known takes 60 s
	// lately is the age up to which a takeover that this process missed still moves the addresses
	// without a read.
	lately = 10 * time.Second
)

func newUnit(all []Instance, backendOf func(*Instance) *backend) *unit {
	u := &unit{name: cmp.Or(all[0].Group, all[0].Instance), members: map[string]*member{}, cut: func() {}, created: time.Now()}
	cfg := reassign.Config{Pace: pollInterval, Steady: steady, Switch: switches}
	for n := range all {
		u.parts = append(u.parts, part{all[n], backendOf(&all[n])})
		cfg.Addresses = append(cfg.Addresses, all[n].Addresses...)
		cfg.Steady = max(cfg.Steady, all[n].PreemptDelay)
	}
	u.machine = reassign.New(cfg)
	u.setPolicy(all)
	return u
}

// same reports whether two units differ at most in their fencing policy. The cluster changes that by itself,
// which must not cancel a move.
func (u *unit) same(o *unit) bool {
	return slices.EqualFunc(u.parts, o.parts, func(a, b part) bool {
		a.Quorum, a.Overlap = b.Quorum, b.Overlap
		return a.backend == b.backend && reflect.DeepEqual(a.Instance, b.Instance)
	})
}

// setPolicy takes the fencing policy of the unit's instances. The caller holds the mutex.
func (u *unit) setPolicy(all []Instance) {
	u.needsLease.Store(slices.ContainsFunc(all, func(i Instance) bool { return i.Quorum }))
	u.mayOverlap.Store(!slices.ContainsFunc(all, func(i Instance) bool { return !i.Overlap }))
	u.overlapped = u.overlapped && u.overlaps()
	u.machine.SetLeased(u.isLeased())
}

var errReplaced = errors.New("its configuration has changed meanwhile")

// answer sends the result of a planned move to its waiters.
func (u *unit) answer(err error) {
	for _, w := range u.waiters {
		w <- err
	}
	u.waiters = nil
}

// isReady reports whether each backend has this node's ID, or has failed to get it.
func (u *unit) isReady() bool {
	return !slices.ContainsFunc(u.parts, func(p part) bool { return p.backend.self == "" && !p.backend.tried })
}

// pace returns the interval between reads when all is well.
func (u *unit) pace() (pace time.Duration) {
	for _, p := range u.parts {
		pace = max(pace, p.backend.timing().Interval)
	}
	return pace
}

// state records when the state of the unit's first instance began, and reports whether that is MASTER.
func (u *unit) state(snap *ipc.Snapshot, i *ipc.InstanceStatus) (isMaster bool) {
	if u.lastChange.At.After(snap.At) {
		u.since = u.lastChange.At
		return u.lastChange.To == ipc.Master
	}
	u.since = i.Since
	return i.IsMaster()
}

// watch passes the vrrp process's state and the members to the Machine.
func (u *unit) watch(now time.Duration, snap *ipc.Snapshot, i *ipc.InstanceStatus, holds bool) {
	if u.isReady() {
		u.machine.Self(here)
	}
	began := u.seen || snap.At.Sub(i.Since) < lately
	if u.holds && !holds {
		u.answer(nil) // the handover is complete
	}
	u.seen, u.holds = true, holds
	u.machine.Hold(now, holds, began)
	all := make([]reassign.Member, 0, len(u.members))
	// On a tie the Machine takes the first member, and VRRP the higher address.
	for _, o := range slices.SortedFunc(maps.Values(u.members), func(a, b *member) int {
		return cmp.Or(b.source.Compare(a.source), cmp.Compare(a.Name, b.Name))
	}) {
		m := o.Member
		// With nopreempt the addresses stay, unless this node has lowered its priority to give them
		// up.
		m.Better = m.Rank > i.Effective && (!u.parts[0].NoPreempt || i.Effective <= 1)
		if u.assignment.Assignment == reassign.Elsewhere { // the low priority only lasts until the addresses are here
			m.Better = false
		}
		m.Healthy = m.Healthy && (!o.checkFails || i.HasFailingWeight())
		all = append(all, m)
	}
	u.machine.Members(all)
	u.machine.Pace(u.pace())
	u.machine.Confirms(!slices.ContainsFunc(u.parts, func(p part) bool { return !p.backend.timing().Confirms }))
}

const here provider.Target = "." // stands for this node; no real node can have this name

// learn updates the members from gossip, and reports whether one has begun or ceased to hold. A member
// that is gone keeps its targets.
func (u *unit) learn(nodes []mesh.Node) (changed bool) {
	successor := u.machine.View().Successor
	for _, m := range u.members {
		m.Ready, m.Able = false, false
		// A successor may be known from its reply alone.
		m.Heard = m.Name == successor && slices.ContainsFunc(nodes, func(n mesh.Node) bool { return n.Name == successor })
	}
	for n := range nodes {
		m := u.memberOf(&nodes[n])
		if m == nil {
			continue
		}
		if previous := u.members[m.Name]; previous != nil && !previous.since.Equal(m.since) {
			changed = changed || previous.Holds || m.Holds
		}
		u.members[m.Name] = m
	}
	return changed
}

// memberOf returns a node as a member, or nil if it lacks one of the instances.
func (u *unit) memberOf(node *mesh.Node) *member {
	m := &member{
		Name: node.Name, Target: provider.Target(node.Name), Heard: true, Ready: true,
		targets: make([]provider.Target, len(u.parts)), spare: true,
	}
	if previous := u.members[node.Name]; previous != nil {
		// A node that has just started reports no ID yet, and must not be mistaken for a foreign machine.
		copy(m.targets, previous.targets)
		m.source = previous.source
		m.silence, m.SilentSince = previous.silence, previous.SilentSince
	}
	standsBy, isLastResort := node.Status == mesh.Alive, false
	for k := range u.parts {
		p := &u.parts[k]
		at := slices.IndexFunc(node.Digest.Instances, func(i mesh.Instance) bool { return i.Name == p.Instance.Instance })
		if at < 0 {
			return nil
		}
		i := &node.Digest.Instances[at]
		if k == 0 {
			m.since, m.source = i.Since, cmp.Or(i.Source, m.source)
		}
		m.Rank = i.Effective
		m.Holds = m.Holds || i.IsMaster()
		m.spare = m.spare && (i.IsBackup() || i.IsMaster())
		m.checkFails = m.checkFails || i.CheckFails
		standsBy = standsBy && i.IsBackup() && i.Verdict == ""
		isLastResort = isLastResort || i.Effective <= 1
		end := p.endAt(node, i)
		m.Ready = m.Ready && end != nil && end.Ready
		if end != nil {
			m.targets[k] = provider.Target(end.Target)
		}
	}
	m.Able = standsBy && m.Ready && !isLastResort
	m.Healthy = standsBy && node.Digest.Wire.Maintenance == nil
	return m
}

// endAt returns a node's ID at the provider for the part, or nil if it has not gossiped one.
func (p *part) endAt(n *mesh.Node, i *mesh.Instance) *mesh.CloudEnd {
	for k := range n.Digest.Wire.Cloud {
		e := &n.Digest.Wire.Cloud[k]
		if e.Instance != i.Name || e.Address == "" {
			continue
		}
		if a, err := netip.ParseAddr(e.Address); err == nil && slices.Contains(p.Addresses, a) {
			if e.Target == "" {
				return nil
			}
			return e
		}
	}
	return endOf(n, p.backend.kind, i)
}

// endOf returns a node's ID at the provider for an instance, or nil if it has not gossiped one.
func endOf(n *mesh.Node, kind string, i *mesh.Instance) (found *mesh.CloudEnd) {
	for k := range n.Digest.Wire.Cloud {
		e := &n.Digest.Wire.Cloud[k]
		if e.Provider != kind || e.Interface != i.Interface || e.Target == "" || e.Address != "" {
			continue
		}
		if e.Instance == i.Name {
			return e
		}
		if e.Instance == "" && found == nil {
			found = e
		}
	}
	return found
}

// twin returns a member that has the same ID at a provider as this node, and that ID. Both are
// empty if there is none.
func (u *unit) twin() (member string, name provider.Target) {
	for _, m := range u.members {
		for k, t := range m.targets {
			if m.Heard && t != "" && t == u.parts[k].backend.self {
				return m.Name, t
			}
		}
	}
	return "", ""
}

// goesBefore orders members as VRRP does, where the higher address wins a tie.
func (m *member) goesBefore(o *member) bool {
	if m.Able != o.Able {
		return m.Able
	}
	return m.Rank > o.Rank || m.Rank == o.Rank && m.source.Compare(o.source) > 0
}

// targetOf converts the Machine's node name to the ID at the provider of part k.
func (u *unit) targetOf(k int, to provider.Target) provider.Target {
	if to == here {
		return u.parts[k].backend.self
	}
	if m := u.members[string(to)]; m != nil {
		return m.targets[k]
	}
	return ""
}

// nameOf is the inverse of targetOf. A foreign machine keeps its ID, after a slash, which no node
// name has.
func (u *unit) nameOf(k int, t provider.Target) provider.Target {
	switch t {
	case "":
		return ""
	case u.parts[k].backend.self:
		return here
	}
	name := "/" + t
	for _, m := range u.members {
		if m.targets[k] == t && (m.Heard || name[0] == '/') { // a renamed node appears twice
			name = provider.Target(m.Name)
		}
	}
	return name
}

// perhaps reports whether a seemingly foreign machine may be this node, whose ID is still unknown.
func (u *unit) perhaps(k int, at provider.Target) bool {
	return u.parts[k].backend.self == "" && strings.HasPrefix(string(at), "/")
}

func (u *unit) partOf(a netip.Addr) int {
	return slices.IndexFunc(u.parts, func(p part) bool { return slices.Contains(p.Addresses, a) })
}
