package lanprobe

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/outdated"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

// Config is the part of an instance's configuration that probes depend on.
type Config struct {
	ID       vrrp.InstanceID
	Dev      string // carries the adverts
	Family   uint8  // 4 or 6
	Interval time.Duration
	// DownAdverts is how many adverts a backup misses before it takes over.
	DownAdverts int
	Mode        veto.ProbeMode
	// VIPs are the addresses in the adverts, and OnLAN those of them that are on Dev.
	VIPs, OnLAN []netip.Addr
	// Own are all addresses that the instance has as master, advertised or not.
	Own   []OwnAddress
	Peers []netip.Addr // of unicast adverts
	UDP   bool         // the adverts travel on the peer link only
}

// OwnAddress is an address of an instance with its interface.
type OwnAddress struct {
	Dev  string
	Addr netip.Addr
}

// Router is the current VRRP state of an instance.
type Router interface {
	State() vrrp.State
	// Source returns the address from which it sends adverts.
	Source() netip.Addr
	// Senders returns the last adverts of the routers that it obeys.
	Senders() senders.Table
	// Foreign returns the addresses of the routers of other clusters that use its VRID.
	Foreign() []netip.Addr
}

// Instance is the state of the probes for one VRRP instance. The caller sets Config at each reload.
type Instance struct {
	Config
	router   Router
	outdated *outdated.Instance

	checks  [3]lanCheck // by checkKind
	address addressState
	dup     dupCheck

	thirdHost netip.Addr // the neighbour that the backup of a pair has probed last
	prepared  bool       // it has looked for such a neighbour
}

// NewInstance returns an Instance that runs no check.
func NewInstance(router Router, standing *outdated.Instance) *Instance {
	return &Instance{router: router, outdated: standing}
}

// Of implements Action for the types that embed an Instance.
func (in *Instance) Of() *Instance { return in }

// StopChecks ends the checks of Probe, Test and Verify without a result.
func (in *Instance) StopChecks() { in.checks = [3]lanCheck{} }

func (in *Instance) hasForeign() bool { return len(in.router.Foreign()) > 0 }
