package status

import "github.com/keepmesh/keepmesh/daemon/ipc"

// SuccessionRank orders the states for succession, lowest first. Unfit states have rank 0.
func SuccessionRank(state ipc.RouterState) int { return ranks[state] }

var ranks = map[ipc.RouterState]int{ipc.Master: -2, ipc.Backup: -1, ipc.Unknown: 1}

// RouterState returns State as a typed value.
func (p *Peer) RouterState() ipc.RouterState { return ipc.RouterState(p.State) }

// IsMaster reports whether the instance is in state MASTER on that node.
func (p *Peer) IsMaster() bool { return p.RouterState() == ipc.Master }

// IsBackup reports whether the instance is in state BACKUP on that node.
func (p *Peer) IsBackup() bool { return p.RouterState() == ipc.Backup }

// IsFault reports whether the instance is in state FAULT on that node.
func (p *Peer) IsFault() bool { return p.RouterState() == ipc.Fault }

// IsUnknown reports whether the instance is in state UNKNOWN on that node.
func (p *Peer) IsUnknown() bool { return p.RouterState() == ipc.Unknown }

// RouterState returns State as a typed value.
func (i *Instance) RouterState() ipc.RouterState { return ipc.RouterState(i.State) }

// IsMaster reports whether the instance is in state MASTER on the queried node.
func (i *Instance) IsMaster() bool { return i.RouterState() == ipc.Master }

// IsFault reports whether the instance is in state FAULT on the queried node.
func (i *Instance) IsFault() bool { return i.RouterState() == ipc.Fault }

// IsUnknown reports whether the instance is in state UNKNOWN on the queried node.
func (i *Instance) IsUnknown() bool { return i.RouterState() == ipc.Unknown }
