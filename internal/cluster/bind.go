package cluster

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// binding has the addresses that bind stands for during one session. If bind names an interface or a subnet,
// the session ends when the host has better ones. check runs under Manager.mu during the admission, and
// afterwards on the goroutine of Manager.run.
type binding struct {
	cfg   *config.Mesh
	addrs []netip.Addr
	peers lan.Peers

	checkedAt    time.Time
	differsSince time.Time // since when each check has chosen other addresses; zero if the last has not
	isOutdated   atomic.Bool
}

const (
	// rebindDelay outlasts a network manager that removes an address and adds it again.
	rebindDelay = time.Second
	// idleBindCheckInterval applies while all members reply. Listing a thousand addresses is not free.
	idleBindCheckInterval = 30 * time.Second
)

// newBinding chooses the addresses. The error wraps lan.ErrNoAddress while the host lacks one.
func newBinding(ctx context.Context, cfg *config.Mesh, floating []netip.Addr) (*binding, error) {
	b := &binding{cfg: cfg, peers: bindPeers(ctx, cfg)}
	var err error
	b.addrs, err = lan.BindAddresses(cfg, lan.BindHints{Floating: floating, Peers: b.peers})
	return b, err
}

// bindPeers returns the addresses that this node has to reach, if bind leaves it a choice.
func bindPeers(ctx context.Context, cfg *config.Mesh) (peers lan.Peers) {
	if len(cfg.BindTo) == 0 {
		return peers
	}
	for _, seed := range resolveSeeds(ctx, cfg, quickQueryTimeout) {
		// Debian's /etc/hosts has 127.0.1.1 for the host's own name.
		if at, err := netip.ParseAddrPort(seed); err == nil && !at.Addr().IsLoopback() {
			peers.Seeds = append(peers.Seeds, at.Addr())
		}
	}
	peers.Members = xslices.Map(readAddresses(cfg.DataDir), netip.AddrPort.Addr)
	return peers
}

// check compares the addresses with those that the host has now, and returns isOutdated. A lost address
// without a replacement changes nothing, because its sockets work again when it returns.
func (b *binding) check(ctx context.Context, floating []netip.Addr) bool {
	b.checkedAt = time.Now()
	if len(b.peers.Seeds) == 0 {
		b.peers.Seeds = bindPeers(ctx, b.cfg).Seeds // DNS may have been down
	}
	best, err := lan.BindAddresses(b.cfg, lan.BindHints{Floating: floating, Peers: b.peers, Current: b.addrs})
	switch {
	case err != nil || slices.Equal(best, b.addrs):
		b.differsSince = time.Time{}
	case b.differsSince.IsZero():
		b.differsSince = time.Now()
	case time.Since(b.differsSince) >= rebindDelay:
		b.isOutdated.Store(true)
	}
	return b.isOutdated.Load()
}

// mustRebind reports whether the session has to restart with other addresses.
func (m *Member) mustRebind() bool {
	b := m.binding
	if len(m.cfg.BindTo) == 0 {
		return false
	}
	isDue := !b.differsSince.IsZero() || time.Since(b.checkedAt) >= idleBindCheckInterval || !m.hearsAllMembers()
	return isDue && b.check(m.ctx, *m.manager.floating.Load())
}

func (m *Member) hearsAllMembers() bool {
	nodes := m.mesh.View().Nodes
	isSilent := func(n mesh.Node) bool { return n.Status == mesh.Suspect || n.Status == mesh.Dead }
	return len(nodes) > 1 && !slices.ContainsFunc(nodes, isSilent)
}

// Binds returns the addresses that the session listens on. The result must not be modified.
func (m *Member) Binds() []netip.Addr { return m.binding.addrs }
