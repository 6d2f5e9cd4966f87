package leave

import (
	"fmt"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/util/setaside"
)

// Facts are everything that decides how a host leaves.
type Facts struct {
	Name   string
	Status *status.Status // nil unless a daemon runs with a mesh

	HasMeshFile bool
	// IsMember means that the cluster still counts on this node. It does not count on a copy.
	IsMember bool
	// IsCopy means that data_dir is known to be a copy of another machine's, which has the same identity.
	IsCopy bool
	// WasSoleMember means that the stored state names no other voter.
	WasSoleMember bool
	// HasDeparted means that an earlier run has recorded what the cluster served.
	HasDeparted bool

	HasOwnFile      bool
	OwnFileCompetes bool
	// OwnFileSharesAddress is OwnFileCompetes without VRIDs and marks, which a host may reuse on another network.
	OwnFileSharesAddress bool
	// Export is set only if the node is the last member.
	Export Export
}

// Facts collects the facts about the host. s is nil unless a daemon runs with a mesh.
func (h *Host) Facts(name string, s *status.Status) (f Facts, err error) {
	dir, served := h.Mesh.DataDir, h.Served()
	f = Facts{
		Name: name, Status: s, HasMeshFile: setaside.Exists(h.MeshFile),
		IsMember: h.IsMember(s), IsCopy: cluster.IsCopy(dir), WasSoleMember: cluster.IsSoleMember(dir),
		HasDeparted: cluster.ServedAtDeparture(dir) != nil,
		HasOwnFile:  h.HasOwnFile(), OwnFileCompetes: h.OwnFileCompetes(served),
		OwnFileSharesAddress: h.ownFileClaims(served, addressesOf),
	}
	if !f.hasLeft() && f.isLast() {
		f.Export, err = h.Export()
	}
	return f, err
}

// IsMember reports whether the cluster still counts on this node. s is nil unless a daemon runs with a mesh.
func (h *Host) IsMember(s *status.Status) bool {
	dir := h.Mesh.DataDir
	// A new member follows the leader a moment before it records its admission on disk.
	wasAdmitted := cluster.HasVoted(dir) || (s != nil && s.Quorum.Have)
	return wasAdmitted && !cluster.WasRemoved(dir) && !cluster.IsCopy(dir)
}

func (f *Facts) hasLeft() bool     { return f.Status == nil && !f.HasMeshFile }
func (f *Facts) hasMajority() bool { return f.Status != nil && f.Status.Quorum.Have }

// isLast reports whether this node is the whole cluster.
func (f *Facts) isLast() bool {
	if !f.hasMajority() || !f.IsMember {
		return f.WasSoleMember && !f.IsCopy
	}
	isOther := func(m status.Member) bool { return m.Name != f.Status.Node }
	return f.Status.Quorum.Voters == 1 && !slices.ContainsFunc(f.Status.AllMembers(), isOther)
}

// Held returns the instances that this node holds.
func (f *Facts) Held() (names []string) {
	if f.Status == nil {
		return nil
	}
	for n := range f.Status.Instances {
		if i := &f.Status.Instances[n]; i.IsMaster() {
			names = append(names, i.Name)
		}
	}
	return names
}

// Action is what the command does with a host.
type Action int

const (
	// Finish sets the remaining state of a host aside that has left earlier, and touches nothing that runs.
	Finish Action = iota
	// ContinueAlone makes the last member a plain VRRP router.
	ContinueAlone
	// Retire stops the daemon, and sets its files aside.
	Retire
)

// Removal says who takes a node that retires out of the cluster's list of members.
type Removal int

const (
	// NoRemoval means that the cluster does not list the node, or ends with it.
	NoRemoval Removal = iota
	// ByItself means that the command removes the node before it stops the daemon.
	ByItself
	// ByOperator means that the node cannot reach a majority.
	ByOperator
)

// Plan is the decision about a host. All fields but Action and Warnings describe a retirement.
type Plan struct {
	Action       Action
	Removal      Removal
	HasOthers    bool // other members continue, and have not been dealt with by an earlier run
	KeepsOwnFile bool
	Warnings     []string
}

// Decide returns what to do with a host, or why it must not leave without force.
func Decide(f *Facts, force bool) (Plan, error) {
	switch {
	case f.hasLeft() && f.HasDeparted && f.OwnFileSharesAddress:
		const warning = "this host has left before, but its keepalived.conf has addresses of the cluster again. It stops without knowing whether another host holds them"
		return Plan{Action: Retire, Warnings: []string{warning}}, nil
	case f.hasLeft() && f.HasDeparted && f.OwnFileCompetes:
		const warning = "keepalived.conf has only other addresses, but shares a virtual_router_id, fwmark or virtual server group with the cluster. Change a shared virtual_router_id if both use one network"
		return Plan{Action: Finish, Warnings: []string{warning}}, nil
	case f.hasLeft():
		return Plan{Action: Finish}, nil
	case f.isLast() && !f.Export.IsIdle:
		return Plan{Action: ContinueAlone}, nil
	}
	p := Plan{Action: Retire, HasOthers: !f.isLast(), KeepsOwnFile: f.HasOwnFile && !f.OwnFileCompetes}
	switch {
	case !f.IsMember || f.isLast():
	case f.hasMajority():
		p.Removal = ByItself
	default:
		p.Removal = ByOperator
	}
	if err := f.obstacle(p.Removal); err != nil && !force {
		return Plan{}, fmt.Errorf("%w; `keepmesh cluster leave --force` leaves anyway", err)
	}
	if warning := f.warning(p.Removal); warning != "" {
		p.Warnings = append(p.Warnings, warning)
	}
	return p, nil
}

// obstacle returns why a retirement would harm the cluster, or nil.
func (f *Facts) obstacle(removal Removal) error {
	switch {
	case removal == NoRemoval:
		return nil
	case f.Status == nil:
		return fmt.Errorf("keepmesh is not running, so %s cannot remove itself from the cluster. Start it first", f.Name)
	case removal == ByOperator:
		return fmt.Errorf("%s cannot reach a majority of its cluster, so it cannot hand over or remove itself. `keepmesh status` shows why", f.Name)
	}
	// Unlike a removed node, this host cannot keep an address that no other node takes.
	for _, instance := range f.Held() {
		if err := failover.Followed(f.Status, instance); err != nil {
			return err
		}
	}
	return nil
}

func (f *Facts) warning(removal Removal) string {
	if removal == ByItself {
		return f.Status.RemovalWarning(f.Name)
	}
	if held := f.Held(); len(held) > 0 {
		return "this node holds " + strings.Join(held, ", ") + ", and stops without knowing whether another host takes over"
	}
	return ""
}
