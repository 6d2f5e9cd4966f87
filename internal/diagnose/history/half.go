// Package history derives the changes of holder from what each node has recorded about itself.
//
//	Half: one node's release or takeover ──▶ Join ──▶ Holding: who held an instance when ──▶ Moves
//
// The moves, the timeline, the reason of the last takeover and the flapping alarm all come from [Join].
// Package moves records the halves and copies them between the members. This package does no I/O and
// reads no clock.
package history

import (
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// ClockTolerance is the difference between two nodes' clocks that is too small to measure reliably.
// It stays uncorrected when a node converts another's times.
const ClockTolerance = 200 * time.Millisecond

// margin is how far apart the times of two nodes may be for the same moment, on a third node.
const margin = 2 * ClockTolerance

// Half is one node's side of a move, for all instances that changed together. Without instances, it
// is an event of the whole node: an isolation, its end, or a drill. A stored Half is never modified.
type Half struct {
	// Seq rises among the halves of one node, also across restarts.
	Seq  uint64    `json:"seq"`
	Node string    `json:"node"`
	At   time.Time `json:"at"` // of the first transition, by the clock of the node that has this copy
	// SpanMS is the time from the first transition to the last.
	SpanMS    int64    `json:"span_ms,omitempty"`
	Instances []string `json:"instances,omitempty"`

	// If neither From nor To is MASTER, the node held the instances and has restarted without a release.
	From   ipc.RouterState `json:"from,omitempty"`
	To     ipc.RouterState `json:"to,omitempty"`
	Reason reasoncode.Code `json:"reason"`
	Text   string          `json:"text"` // never has a script's output
	// Tracker is the failed tracker behind a release, also if it has only lowered the priority.
	Tracker string `json:"tracker,omitempty"`
	// NewName is the instance that a reload has given the addresses of a release.
	NewName string `json:"new_name,omitempty"`
	// Peer is the previous holder of a takeover, or the router to which a release has yielded: a
	// member's name, or an address. It is empty if that is unknown.
	Peer string `json:"peer,omitempty"`

	// SilenceMS is that of events.Event.
	SilenceMS int64 `json:"silence_ms,omitempty"`
	// SignMS is how long before At the address last had a holder for certain; nil if that is unknown. For
	// a takeover that is the last advert. For a release that the node has noticed late, it is when the
	// addresses went silent, or the node's last event before it restarted.
	SignMS *int64 `json:"sign_ms,omitempty"`
	// BackupMS is how long the node had been a backup before a takeover; 0 if that is unknown.
	BackupMS int64 `json:"backup_ms,omitempty"`
	// LagMS is an allowance for the time that the kernel takes to add or remove the addresses.
	LagMS int64 `json:"lag_ms,omitempty"`
}

// Record is a node's copy of the history.
type Record struct {
	// Halves has each node's halves in their order. Those of different nodes are in no particular order.
	Halves []*Half
	// LostUntil is the time up to which halves have been overwritten; zero if none has.
	LostUntil time.Time
}

// IsTakeover reports whether the node became the holder.
func (h *Half) IsTakeover() bool { return h.To == ipc.Master }

// isRelease reports whether the half says when and why the node stopped being the holder.
func (h *Half) isRelease() bool { return h.From == ipc.Master && h.Reason != reasoncode.NoticedLate }

// is reports whether the half has one of the reasons.
func (h *Half) is(reasons ...reasoncode.Code) bool { return slices.Contains(reasons, h.Reason) }

// isPrompt reports whether the node served the addresses right up to this release.
func (h *Half) isPrompt() bool {
	return h.isRelease() && h.is(reasoncode.Handover, reasoncode.Barred, reasoncode.Shutdown, reasoncode.TrackerFailed,
		reasoncode.Removed, reasoncode.Reconfigured, reasoncode.NoSourceAddress, reasoncode.ConfigOutdated)
}

// mayResignLate reports whether the advert with priority 0 can come long after the node has stopped
// serving, as it does after a stall, or when a link comes up again.
func (h *Half) mayResignLate() bool {
	isLinkDown := strings.HasPrefix(h.Tracker, "link:") || strings.HasPrefix(h.Tracker, "vmac:") || h.Reason == reasoncode.NoSourceAddress
	return !h.yields() && (isLinkDown || !h.isPrompt())
}

// isFenced reports whether the node released because it had lost its lease or had stalled. It notices
// that only afterwards.
func (h *Half) isFenced() bool {
	return h.is(reasoncode.LeaseExpired, reasoncode.LeaseLost, reasoncode.Stalled)
}

// yields reports whether the node released because another router was holding.
func (h *Half) yields() bool {
	return h.is(reasoncode.HigherPriority, reasoncode.Replaced, reasoncode.GroupMemberOutranked)
}

// preempts reports whether the node took over from a holder that was still serving.
func (h *Half) preempts() bool { return h.is(reasoncode.Preempted, reasoncode.LANRestored) }

// followsSilence reports whether the node took over because the holder had fallen silent.
func (h *Half) followsSilence() bool {
	timedOut := h.Reason == reasoncode.AdvertTimeout && h.Peer != ""
	return timedOut || h.is(reasoncode.HolderLeaseExpired, reasoncode.HolderUnreachable, reasoncode.HolderStalled)
}

// isFaultyRelease reports whether a fault has made the node release.
func (h *Half) isFaultyRelease() bool {
	return h.Tracker != "" || h.isFenced() ||
		h.is(reasoncode.TrackerFailed, reasoncode.AddressDeleted, reasoncode.AddressRejected, reasoncode.NoSourceAddress)
}

// Sign returns the time that SignMS stands for, if it is known.
func (h *Half) Sign() (at time.Time, isKnown bool) {
	if h.SignMS == nil {
		return at, false
	}
	return h.At.Add(-millis(*h.SignMS)), true
}

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }
