// Package alarms keeps the alarms that this node raises about itself. They are part of its status
// report, so every node shows them.
package alarms

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/expiry"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/mesh"
)

// Set holds conditions, which last until they are cleared, and logged errors, which expire.
// It is safe for concurrent use.
type Set struct {
	mu           sync.Mutex
	conditions   map[string]status.Alarm   // by name
	logged       map[string]loggedAlarm    // by text, since errors with one subject can concern different scripts or files
	certificates map[string][]expiry.Watch // by owner
}

// loggedAlarm is an alarm that came from a log record.
type loggedAlarm struct {
	status.Alarm
	rejection *logalarm.Rejection // nil unless it reports a node that was not admitted
}

// NewSet returns an empty Set.
func NewSet() *Set {
	return &Set{
		conditions:   map[string]status.Alarm{},
		logged:       map[string]loggedAlarm{},
		certificates: map[string][]expiry.Watch{},
	}
}

const (
	// loggedTTL is how long an error is shown after it was last logged. Errors that persist are
	// logged every minute.
	loggedTTL = 150 * time.Second
	maxLogged = 32
)

// Raise sets a condition.
func (s *Set) Raise(name string, x status.Alarm) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conditions[name] = x
}

// Clear ends all conditions whose names start with prefix.
func (s *Set) Clear(prefix string) { s.Replace(prefix, nil) }

// Replace swaps the conditions whose names start with prefix for others, in one step.
func (s *Set) Replace(prefix string, by map[string]status.Alarm) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.conditions, func(k string, _ status.Alarm) bool { return strings.HasPrefix(k, prefix) })
	maps.Copy(s.conditions, by)
}

// WatchCertificates replaces the certificates that an owner, such as a keyword, has loaded. Each raises
// an alarm when it is about to expire.
func (s *Set) WatchCertificates(owner string, list []expiry.Watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.certificates[owner] = list
}

func withSubject(a status.Alarm, subject string) status.Alarm {
	a.Subject = subject
	return a
}

// OfExpiry returns the alarm about a certificate that expires soon or has expired.
func OfExpiry(w expiry.Warning, advice string) status.Alarm {
	a := status.NewAlarm(status.OfCertificate, w.Text+". "+advice).Because(status.CauseCertificateExpiry)
	a.IsUpcoming = w.IsValid
	return a
}

// Note records an error that nothing will clear. It expires after a few minutes.
func (s *Set) Note(x status.Alarm) { s.note(loggedAlarm{Alarm: x}) }

func (s *Set) note(x loggedAlarm) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.logged) >= maxLogged {
		s.expireLocked(x.At)
	}
	if len(s.logged) < maxLogged {
		s.logged[x.Text] = x
	}
}

func (s *Set) expireLocked(now time.Time) {
	maps.DeleteFunc(s.logged, func(_ string, x loggedAlarm) bool { return now.Sub(x.At) > loggedTTL })
}

// ForgetRefusals drops the logged refusals of other nodes. It is called when a new mesh session
// starts.
func (s *Set) ForgetRefusals() {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.logged, func(_ string, x loggedAlarm) bool { return x.rejection != nil })
}

// ForgetResolved drops the alarms about rejected nodes whose cause has ended, or that are seeds,
// which have their own alarm where one is needed.
func (s *Set) ForgetResolved(view mesh.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.logged, func(_ string, x loggedAlarm) bool {
		return x.rejection != nil && (isResolved(x.rejection, view) || isRejectingSeed(x.rejection, view))
	})
}

// isRejectingSeed reports whether a node of another cluster is a seed, or one with another key is a
// seed and rejects this node in turn.
func isRejectingSeed(r *logalarm.Rejection, view mesh.View) bool {
	at := slices.IndexFunc(view.Seeds, func(s mesh.SeedStatus) bool {
		withPort, _ := netip.ParseAddrPort(s.Seed) // a seed may have none
		return s.Seed == r.Addr.Addr().String() || (withPort.IsValid() && withPort.Addr() == r.Addr.Addr())
	})
	if at < 0 {
		return false
	}
	isKnown := slices.ContainsFunc(view.Nodes, func(n mesh.Node) bool { return n.Addr.Addr() == r.Addr.Addr() })
	rejects := view.Seeds[at].Err != "" && !view.Seeds[at].Unreachable
	hasOtherKey := r.HasOtherKey() && !isKnown && rejects
	return r.IsOtherCluster || hasOtherKey
}

// isResolved reports whether the rejected node is a member now, or a node that it conflicted with
// is gone.
func isResolved(r *logalarm.Rejection, view mesh.View) bool {
	return slices.ContainsFunc(view.Nodes, func(n mesh.Node) bool {
		if n.Status == mesh.Alive {
			return n.Addr == r.Addr || r.Addr.Port() == 0 && n.Addr.Addr() == r.Addr.Addr()
		}
		return (n.Status == mesh.Dead || n.Status == mesh.Left) && slices.Contains(r.UUIDs, n.UUID)
	})
}

// List returns the conditions, the expiring certificates and then the logged errors, each sorted.
func (s *Set) List(now time.Time) (out []status.Alarm) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expireLocked(now)
	for _, k := range slices.Sorted(maps.Keys(s.conditions)) {
		out = append(out, withSubject(s.conditions[k], k))
	}
	for _, owner := range slices.Sorted(maps.Keys(s.certificates)) {
		for _, w := range expiry.Warnings(s.certificates[owner], owner, now) {
			out = append(out, withSubject(OfExpiry(w, "Renew it and reload"), owner))
		}
	}
	for _, k := range slices.Sorted(maps.Keys(s.logged)) {
		out = append(out, s.logged[k].Alarm)
	}
	return out
}
