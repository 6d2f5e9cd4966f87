package ipc

// Message is the union of all messages. Exactly one field is set.
type Message struct {
	// From the guardian to its children.
	Prepare        *Prepare // with the configuration attached as a memory file
	Commit         *Commit
	Stopping       *Stopping
	NotStopping    *NotStopping
	Resign         *Resign
	Stop           *Stop
	Dump           *Dump
	Leave          *Leave
	Notice         *Notice   // to the control process
	Reloaded       *Reloaded // to the control process
	SubnetWarnings *SubnetWarnings

	// From the children to the guardian.
	Prepared     *Prepared
	Committed    *Committed
	Left         *Left
	VoteHandedOn *VoteHandedOn
	StopDelayed  *StopDelayed
	Signalled    *Signalled
	Reload       *Reload  // from the control process
	Verdict      *Verdict // from the control process

	// Between the guardian and its children, for a restart.
	RestartTrial  *RestartTrial
	RestartPlan   *RestartPlan
	Restart       *Restart
	RestartFailed *RestartFailed
	HandOver      *HandOver
	HandedOver    *HandedOver // with a file attached

	// From the vrrp process to the control process.
	State         *State
	States        *SharedStates // with the file of a StateTable attached
	Event         *Event
	Snapshot      *Snapshot
	BFD           *BFDStatus
	UnknownRouter *UnknownRouter
	Begun         *Begun
	Gate          *Gate
	Refused       *Refused
	Adjusted      *Adjusted
	Stall         *Stall

	// From the control process to the vrrp process.
	Hello             *Hello
	Tracker           *Tracker
	Failing           *Failing
	Wire              *Wire
	Voters            *Voters
	AutoLease         *AutoLease
	Speeds            *Speeds
	ConfigStanding    *ConfigStanding
	ConfigUnconfirmed *ConfigUnconfirmed
	FailingHolders    *FailingHolders
	Probing           *Probing
	SnapshotRequest   *SnapshotRequest
	Faults            *Faults
	Adjust            *Adjust
	Copying           *Copying
	Override          *Override
	Announce          *Announce
	Overlap           *Overlap
	Assignment        *Assignment
	Fail              *Fail
	Farewell          *Farewell
	EndStartupDelay   *EndStartupDelay
}

// Hello announces that a process has just started and has no state. The vrrp process replies with a
// Snapshot.
type Hello struct{ Boot uint64 }

// EndStartupDelay makes the instances listen to adverts now, for a forced failover.
type EndStartupDelay struct{}

// SubnetWarnings replaces the guardian's warnings about `interface SUBNET`, which status shows.
type SubnetWarnings struct{ Texts []string }
