package cloud

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud/reassign"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
)

// The holder nominates its successor, which then has the highest priority and wins the election. The
// holder renews the nomination until it has resigned. It ends with the takeover, or expires.

// nominatePath takes a nominateOrder.
const nominatePath = "/v1/node/cloud/nominate"

const (
	nominationTime     = 10 * time.Second // covers the holder's demotion scripts and the election
	nominationInterval = time.Second      // between renewals
	nomineeBonus       = 253              // raises any priority to the maximum
)

type nominateOrder struct {
	Instance  string     `json:"instance"`
	Withdraw  bool       `json:"withdraw,omitempty"`
	Locations []location `json:"locations,omitempty"` // a holder that stops cannot be queried later
}

// nominee is the holder's side of a nomination.
type nominee struct {
	sending    wakeup.Lock // keeps the orders in sequence
	name       string      // the node that was last nominated, or empty
	isRenewing bool
}

// nomination is the successor's side. The zero value is none.
type nomination struct {
	instances []string // the whole sync group, also its instances without cloud_address
	until     time.Time
}

// nominate sends the nomination to the Machine's successor, and withdraws that of any other node.
func (s *Service) nominate(ctx context.Context, u *unit) error {
	u.nominee.sending.Lock()
	defer u.nominee.sending.Unlock()
	s.mu.Lock()
	previous, next := u.nominee.name, u.machine.View().Successor
	u.nominee.name = next
	isAbandoned := u.holds && previous != "" && previous != next
	order := nominateOrder{Instance: u.parts[0].Instance.Instance, Locations: s.locations(u)}
	s.mu.Unlock()
	send := func(node string, order nominateOrder) error {
		ctx, cancel := context.WithTimeout(ctx, queryTime)
		defer cancel()
		return s.host.Call(ctx, node, nominatePath, order, nil)
	}
	if isAbandoned {
		_ = send(previous, nominateOrder{Instance: order.Instance, Withdraw: true}) // otherwise it expires
	}
	if next == "" {
		return nil
	}
	return send(next, order)
}

// updateNominations renews the nomination that this node has sent, and ends the one that it has
// received. The caller holds the mutex.
func (s *Service) updateNominations(u *unit) {
	isOver := u.holds || time.Now().After(u.nomination.until)
	if isOver && u.nomination.instances != nil {
		u.nomination = nomination{}
		s.busy.Go(s.publish)
	}
	if u.nominee.name == "" || u.nominee.isRenewing {
		return
	}
	u.nominee.isRenewing = true
	s.busy.Go(func() {
		_ = s.nominate(s.life, u) // the next renewal tries again
		clock.Wait(s.life, nominationInterval)
		s.mu.Lock()
		defer s.mu.Unlock()
		u.nominee.isRenewing = false
		s.wakeUp()
	})
}

// resign hands a unit over to the successor of a Yield. Unless the provider has switched already, this
// node stays if the successor does not accept.
func (s *Service) resign(u *unit, a *reassign.Yield) {
	ctx, cancel := context.WithTimeout(s.life, 10*time.Second)
	defer cancel()
	instance := u.parts[0].Instance.Instance
	err := s.nominate(ctx, u)
	if err != nil && !a.Planned {
		s.mu.Lock()
		defer s.mu.Unlock()
		u.machine.Declined(s.now(), a.To, err)
		s.wakeUp()
		return
	}
	if err := s.host.Adjust(ctx, host.Cloud, s.Overrides(), host.Resignation{Instances: []string{instance}, Cause: a.Why}); err != nil {
		s.log.Warn("cannot hand over an address that the provider has moved away or does not move here", "instance", instance, "node", a.To, "err", err)
	}
}

// groupOf returns the members of an instance's sync group, or only the instance if it has none.
func groupOf(snap *ipc.Snapshot, instance string) []string {
	for _, g := range snap.Groups {
		if slices.Contains(g.Members, instance) {
			return g.Members
		}
	}
	return []string{instance}
}

// serveNomination is the successor's part. It replies when its priority has changed.
func (s *Service) serveNomination(w http.ResponseWriter, r *http.Request) {
	var order nominateOrder
	if !host.ReadLenient(w, r, &order) {
		return
	}
	if err := s.accept(&order); err != nil {
		host.Refuse(w, http.StatusConflict, err)
		return
	}
	if err := s.host.Adjust(r.Context(), host.Successor, s.successorOverride, host.Resignation{}); err != nil {
		host.Refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	host.ReplyCompact(w, http.StatusOK, struct{}{})
}

// accept records a nomination or its withdrawal.
func (s *Service) accept(order *nominateOrder) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	snap, _ := s.set.Last()
	u, i := s.unitOf(order.Instance), snap.Named(order.Instance)
	if u == nil || i == nil {
		return fmt.Errorf("no provider moves %s here", order.Instance)
	}
	s.adopt(order.Locations, s.now())
	u.nomination = nomination{}
	if order.Withdraw || i.IsMaster() {
		return nil
	}
	if !i.IsBackup() {
		return fmt.Errorf("%s is not a backup here (%s)", order.Instance, cmp.Or(i.Reason, i.State))
	}
	u.nomination = nomination{instances: groupOf(&snap, order.Instance), until: time.Now().Add(nominationTime)}
	return nil
}

// successorOverride raises the priority of a nominated backup. That of an address owner cannot change.
func (s *Service) successorOverride(i *ipc.InstanceStatus) host.Override {
	s.mu.Lock()
	defer s.mu.Unlock()
	isNominated := slices.ContainsFunc(s.units, func(u *unit) bool { return slices.Contains(u.nomination.instances, i.Name) })
	if !isNominated || !i.IsBackup() || i.Priority == 255 {
		return host.Override{}
	}
	return host.Override{Amount: nomineeBonus, Cause: "its holder hands it over to this node"}
}
