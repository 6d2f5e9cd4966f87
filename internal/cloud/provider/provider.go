// Package provider is the interface between the cloud service and the client of each cloud. A
// Provider only carries out calls. Package reassign decides when to query, move and retry.
//
// Every method follows these rules:
//
//   - It ends with its context, which always has a deadline. Nothing may reach the provider
//     after that, so the request's connection is cut.
//   - It sends each request once. A hidden retry could take an address from its next holder.
//   - It fails with an *Error. Any other error counts as Uncertain after a Move, and otherwise
//     as Unreached.
//   - It is safe for concurrent use.
//
// Each provider is a sibling package with New(Settings) (Provider, error), which only validates the
// options and contacts nothing.
package provider

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"
)

// A Target is a provider's ID of a machine or interface, such as eni-0a1b or 4711. Nodes gossip
// theirs, so that a holder can move an address to its successor.
type Target string

// Place is where the provider has assigned one address.
type Place struct {
	Address netip.Addr `json:"Address"`
	At      Target     `json:"At"`    // empty if it is unassigned
	Known   bool       `json:"Known"` // false if its location could not be read
}

// A Provider moves addresses between machines through a cloud's API.
type Provider interface {
	// Self returns this node's Target. The service retries until it succeeds, and caches the
	// result.
	Self(ctx context.Context) (Target, error)

	// Ready prepares the credentials and the identity. It changes nothing and
	// must be cheap, since each node calls it twice a minute. nil means that a Move would reach the
	// API with valid credentials.
	Ready(ctx context.Context) error

	// Read returns one Place for each address, in any order. An omitted address is unknown.
	Read(ctx context.Context, addresses []netip.Addr) ([]Place, error)

	// Move assigns the addresses to a target regardless of their holders, in as few calls as
	// possible, ideally one atomic call. nil means that the provider has accepted the move, and
	// Read shows when it is done. Nothing else about the target may change.
	Move(ctx context.Context, addresses []netip.Addr, to Target) error
}

// Settings configure a provider for one instance.
type Settings struct {
	Options  []string         // the words of cloud_address after the provider's name
	Hardware net.HardwareAddr // the interface's MAC address, by which clouds identify it
	// Substitute is the MAC address to use if the cloud does not know the interface, as with a dummy.
	Substitute net.HardwareAddr
	// reports floating addresses, which must not be the source of requests
	Moves func(netip.Addr) bool
}

// A Checker can tell, without moving anything, why addresses could not move to this node. Every
// node calls Check after each successful Ready, so it must be cheap.
type Checker interface {
	Check(ctx context.Context, addresses []netip.Addr) error
}

// A Granter can tell, without moving anything, whether a permission that a Move lacked has been
// granted since.
type Granter interface {
	Granted(ctx context.Context, denied *Error) bool
}

// A Resetter caches failures. Reset forgets them after a reload, since they may have been fixed.
type Resetter interface{ Reset() }

// A Timed provider has its own Timing, which may change.
type Timed interface{ Timing() Timing }

// Timing describes how fast a provider works. Zero values mean the defaults.
type Timing struct {
	Interval time.Duration // between polls
	Lag      time.Duration // how long traffic may reach the previous holder after Read shows a move
	// Confirms means that Move or a later Read reports every accepted move that is not carried out, and that
	// Read is never outdated.
	Confirms bool
}

// A Prober runs further read-only checks for `keepmesh preflight`.
type Prober interface {
	Probe(ctx context.Context, addresses []netip.Addr) []Finding
}

// A Finding is the result of one such check.
type Finding struct {
	Subject string // such as "ec2:AssociateAddress"
	State   State
	Words   string // one sentence with the result and the fix
}

// State is the result of one preflight check.
type State int

// The results of a check.
const (
	Good State = iota
	Bad
	Untestable // only a real move can show it
)

// Texts formats addresses as strings.
func Texts(addresses []netip.Addr) []string {
	out := make([]string, len(addresses))
	for n, a := range addresses {
		out[n] = a.String()
	}
	return out
}

// Kind is what a failure means for the next attempt.
type Kind int

// The Kinds. Only after Uncertain may the change have been made.
const (
	Unreached Kind = iota // connecting, DNS or TLS failed, so the request was not received
	Uncertain             // the request may have been received, but the response was lost
	Throttled             // too many requests; wait for Pause
	Busy                  // the object is locked; retry soon
	Expired               // the credentials have expired, and Ready can renew them
	Denied                // the permission in Right is missing
	Misplaced             // no such address or target; the region, project or an option is wrong
	Refused               // rejected for another reason
)

var kindNames = [...]string{"unreached", "uncertain", "throttled", "busy", "expired", "denied", "misplaced", "refused"}

// String returns the kind's name.
func (k Kind) String() string { return kindNames[k] }

// Error is a failed provider call, classified so that the caller can decide whether to retry.
type Error struct {
	Kind  Kind
	Call  string        // such as AssignPrivateIpAddresses
	Code  string        // the provider's error code, if it has one
	Right string        // with Denied, the missing permission
	Pause time.Duration // how long to wait before a retry; 0 if the provider gives none
	Words string        // the provider's message, without credentials
	// Partly means that a part of a Move failed and the rest may have happened, so an address may
	// be unassigned.
	Partly bool
	// IsServerError means that the provider has replied with a 5xx, so repeating the call may succeed.
	IsServerError bool
	// Undone, from a Read, means that a Move which the provider accepted has failed.
	Undone bool
	Err    error // the underlying error, if any
}

// Error returns the text for status, events and the log.
func (e *Error) Error() string {
	words := e.Words
	if words == "" && e.Err != nil {
		words = e.Err.Error()
	}
	if e.Right != "" {
		words = fmt.Sprintf("the permission %s is missing: %s", e.Right, words)
	}
	if e.Call == "" {
		return words
	}
	return e.Call + ": " + words
}

// Unable reports whether this node cannot have addresses moved, while other nodes may. It is false
// for a transient error, and if the request may have been carried out.
func (e *Error) Unable() bool {
	return !e.Partly && e.Kind != Uncertain && !e.Transient()
}

// IsRefusal reports whether the call has failed for a lasting reason, and not because the provider is
// unreachable, slow or overloaded.
func (e *Error) IsRefusal() bool {
	return !e.IsServerError && e.Kind != Unreached && e.Kind != Uncertain && !e.Transient()
}

// Transient reports whether the provider has rejected the call for now, and may accept it later.
func (e *Error) Transient() bool { return e.Kind == Throttled || e.Kind == Busy }

// Unwrap returns the underlying error, if any.
func (e *Error) Unwrap() error { return e.Err }

// As converts any error of a Provider to an *Error, and nil to nil. moving says that the call was a
// Move.
func As(err error, moving bool) *Error {
	if known, ok := errors.AsType[*Error](err); ok || err == nil {
		return known
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return &Error{Kind: Unclear(moving), Words: "timed out", Err: err}
	}
	return &Error{Kind: Unclear(moving), Err: err}
}

// Join combines the results of the parts of a Move. A definite failure takes precedence, because
// the other parts alone are useless.
func Join(failed ...error) error {
	var out *Error
	changed := false
	for _, err := range failed {
		if err == nil {
			changed = true
			continue
		}
		e := As(err, true)
		changed = changed || e.Kind == Uncertain || e.Partly
		if out == nil || out.Kind == Uncertain || out.Transient() && e.Kind != Uncertain {
			out = e
		}
	}
	if out == nil {
		return nil
	}
	if changed && out.Kind != Uncertain {
		some := *out
		some.Partly = true
		return &some
	}
	return out
}

// Unclear returns the Kind of a server error, which may have occurred after the change was made.
func Unclear(changes bool) Kind {
	if changes {
		return Uncertain
	}
	return Unreached
}
