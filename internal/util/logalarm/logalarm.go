// Package logalarm lets the code that logs a problem say how `keepmesh status` should treat it.
//
// By default the control process turns every logged error into an alarm for a few minutes, and
// ignores warnings. A [Mark] among the arguments of a log call changes that. Log handlers print
// nothing for a mark, so no code has to recognize a message by its text.
package logalarm

import (
	"log/slog"
	"net/netip"
)

// A Mark says how status treats one log record. The zero value stands for the default.
type Mark struct {
	// Raise turns a warning into an alarm.
	Raise bool
	// Tracked keeps an error from becoming an alarm, because status already reports its cause for
	// exactly as long as that lasts.
	Tracked bool
	// Kind is the kind of the alarm; empty means that of a logged error.
	Kind string
	// Rejection is set if the record reports that another node was not admitted.
	Rejection *Rejection
}

// A Rejection describes a node that was not admitted to the mesh. Its alarm ends early when the
// node becomes a member, or when a node that it conflicts with is gone.
type Rejection struct {
	Addr  netip.AddrPort // of the rejected node; port 0 matches any port, and the zero value nothing
	UUIDs []string       // the identities that are in conflict

	IsOtherCluster bool // the node has another cluster name
	IsRemoved      bool // the node was removed from this cluster
}

// HasOtherKey reports whether the node was rejected for its key, before it could name its port.
func (r *Rejection) HasOtherKey() bool {
	return !r.IsOtherCluster && r.Addr.IsValid() && r.Addr.Port() == 0
}

// LogValue returns an empty group, which handlers omit.
func (Mark) LogValue() slog.Value { return slog.GroupValue() }

func (m Mark) attr() slog.Attr { return slog.Any("", m) }

// Raise marks a warning that status must show.
func Raise() slog.Attr { return Mark{Raise: true}.attr() }

// RaiseAs marks a warning or an error that status must show as an alarm of the given kind.
func RaiseAs(kind string) slog.Attr { return Mark{Raise: true, Kind: kind}.attr() }

// Tracked marks an error whose cause status reports by other means.
func Tracked() slog.Attr { return Mark{Tracked: true}.attr() }

// Rejected marks the warning that the node at addr was not admitted.
func Rejected(addr netip.AddrPort, uuids ...string) slog.Attr {
	return Mark{Raise: true, Rejection: &Rejection{Addr: addr, UUIDs: uuids}}.attr()
}

// Removed marks the warning that the node at addr was not admitted because it has been removed.
func Removed(addr netip.AddrPort, uuid string) slog.Attr {
	return Mark{Raise: true, Rejection: &Rejection{Addr: addr, UUIDs: []string{uuid}, IsRemoved: true}}.attr()
}

// OtherCluster marks the warning that the node at addr was not admitted because of its cluster name.
func OtherCluster(addr netip.AddrPort) slog.Attr {
	return Mark{Raise: true, Rejection: &Rejection{Addr: addr, IsOtherCluster: true}}.attr()
}

// From returns the mark in an attribute, if it holds one.
func From(a slog.Attr) (Mark, bool) {
	if a.Value.Kind() != slog.KindLogValuer {
		return Mark{}, false
	}
	m, ok := a.Value.LogValuer().(Mark)
	return m, ok
}

// Of returns the mark of a record, or the zero Mark.
func Of(r *slog.Record) (mark Mark) {
	r.Attrs(func(a slog.Attr) bool {
		m, found := From(a)
		mark = m
		return !found
	})
	return mark
}
