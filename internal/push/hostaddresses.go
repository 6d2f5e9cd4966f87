package push

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// ownerPriority marks the router whose own address is the virtual one (RFC 9568).
const ownerPriority = 255

// memberAddresses are the addresses that a member has.
type memberAddresses struct {
	Own     []lan.OwnAddress `json:"own,omitempty"`     // of its host, except the virtual ones
	Virtual []netip.Addr     `json:"virtual,omitempty"` // of its running instances, held or not
	// Routing has its routes to the voters. A cache that was stored before capability 16 lacks it.
	lan.Routing
}

// hostAddressCache knows the addresses of each member's host. It owns the directory addresses in
// data_dir, which has them for the time when a member is off.
type hostAddressCache struct {
	uuid    string // of this node
	dataDir string
	log     *slog.Logger
	peers   *peerClient

	// The functions are Last, View, HostAddresses and HostRouting of Settings.
	last    func() ipc.Snapshot
	view    func() mesh.View
	listOwn func(isVirtual map[netip.Addr]bool) ([]lan.OwnAddress, error)
	routing func(targets, sources []netip.Addr) lan.Routing
}

// own returns the addresses of this node.
func (h *hostAddressCache) own() (memberAddresses, error) {
	snap := h.last()
	isVirtual := virtualAddresses(&snap)
	own, err := h.listOwn(isVirtual)
	out := memberAddresses{Own: own, Virtual: slices.Collect(maps.Keys(isVirtual))}
	view := h.view()
	if self, found := view.Find(h.uuid); found && h.routing != nil {
		voters := slices.SortedFunc(maps.Keys(voterAddresses(view.Nodes)), netip.Addr.Compare)
		out.Routing = h.routing(voters, xslices.Map(host.APIAddrs(&self), netip.AddrPort.Addr))
	}
	return out, err
}

// fileOf returns the file that caches a member's own addresses for the time when it is off.
func (h *hostAddressCache) fileOf(uuid string) string {
	return filepath.Join(h.dataDir, "addresses", host.PlainID(uuid)+".json")
}

// forget deletes the cached addresses of a removed member.
func (h *hostAddressCache) forget(uuid string) {
	_ = os.Remove(h.fileOf(uuid)) // usually there is none
}

// addressesOf queries a member for its addresses and caches them. Without a reply it returns the cached
// ones.
func (h *hostAddressCache) addressesOf(ctx context.Context, n *mesh.Node) (out memberAddresses) {
	if n.UUID == h.uuid {
		own, err := h.own()
		if err != nil {
			h.log.Warn("cannot list the addresses of this host", "err", err)
		}
		return own
	}
	ctx, cancel := context.WithTimeout(ctx, filesTime)
	defer cancel()
	file := h.fileOf(n.UUID)
	cached, _ := os.ReadFile(file) // there may be none yet
	if !isPresent(n) || h.peers.call(ctx, n, "/v1/config/addresses", struct{}{}, &out) != nil {
		_ = json.Unmarshal(cached, &out) // a damaged cache counts as none
		return out
	}
	text, _ := json.Marshal(memberAddresses{Own: out.Own, Routing: out.Routing}) // addresses cannot fail
	if bytes.Equal(text, cached) {
		return out
	}
	if err := errors.Join(safepath.MkdirAll(filepath.Dir(file), 0o700), atomicfile.Write(file, text)); err != nil {
		h.log.Debug("cannot store the addresses of a member", "node", n.Name, "err", err)
	}
	return out
}

func isPresent(n *mesh.Node) bool { return n.Status == mesh.Alive || n.Status == mesh.Suspect }

// refresh caches the addresses that are missing, or all. A large cluster takes one member at a time.
func (h *hostAddressCache) refresh(ctx context.Context, members []mesh.Node, all bool) {
	for n := range xslices.Refs(members) {
		_, err := os.Stat(h.fileOf(n.UUID))
		if isDue := all || err != nil; !isDue || n.Unheard {
			continue
		}
		h.addressesOf(ctx, n)
		if len(members) >= manyNodes {
			return
		}
	}
}

// hostAddress is an address of a member's host.
type hostAddress struct {
	lan.OwnAddress
	member *mesh.Node
}

// ownersOf returns the members' own addresses, except those that some member runs as virtual ones already.
// replies is parallel to members.
func ownersOf(members []mesh.Node, replies []memberAddresses) map[netip.Addr][]hostAddress {
	owners := map[netip.Addr][]hostAddress{}
	for n, reply := range replies {
		for _, a := range reply.Own {
			owners[a.Addr] = append(owners[a.Addr], hostAddress{a, &members[n]})
		}
	}
	for _, reply := range replies {
		for _, a := range reply.Virtual {
			delete(owners, a)
		}
	}
	return owners
}

// checkHostAddresses returns an error if a push gives one member's own address to another, or takes a route
// to a voter.
func (k *addressChecker) checkHostAddresses(ctx context.Context, routers []effects.Router, meshConf *config.Mesh) error {
	members := k.view().Nodes
	replies := host.Parallel(members, func(n mesh.Node) memberAddresses { return k.hosts.addressesOf(ctx, &n) })
	byName := map[string]*memberAddresses{}
	for n := range members {
		if name := members[n].Name; byName[name] == nil || isPresent(&members[n]) {
			byName[name] = &replies[n]
		}
	}
	owners := ownersOf(members, replies)
	if err := cmp.Or(checkSources(routers, owners), checkVoterRoutes(routers, byName, voterAddresses(members))); err != nil {
		return err
	}
	for _, r := range routers {
		if r.Next == nil || !usesAny(r.Next, owners) {
			continue
		}
		for _, a := range newAddresses(r.Next, nil, meshConf) {
			address := a.Prefix.Addr()
			hasIt := slices.ContainsFunc(owners[address], func(h hostAddress) bool { return h.member.Name == r.Name })
			if a.Instance == "" && (hasIt || r.Keeps != effects.Reached || hasStatic(r.Now, address)) {
				continue
			}
			at := slices.IndexFunc(owners[address], func(h hostAddress) bool { return h.member.Name != r.Name && !h.mayBecome(&a, routers) })
			if at < 0 {
				continue
			}
			if _, isAdvertised := k.detector.hearRouter(ctx, &a); !isAdvertised {
				return owners[address][at].refusal(&a)
			}
			delete(owners, address) // a keepalived still runs on that host
		}
	}
	return nil
}

// mayBecome reports whether a member's address may become the virtual or static address a of another node.
func (h *hostAddress) mayBecome(a *newAddress, routers []effects.Router) bool {
	if h.Addr.IsLinkLocalUnicast() && h.Dev != a.Dev {
		return true
	}
	at := slices.IndexFunc(routers, func(r effects.Router) bool { return r.Name == h.member.Name && r.Next != nil })
	if at < 0 {
		return false // a witness
	}
	owner := &routers[at]
	if hasStatic(owner.Now, h.Addr) && !hasStatic(owner.Next, h.Addr) {
		return true // the push itself takes it away
	}
	for _, i := range owner.Next.Instances {
		if hasAddress(i.VIPs, h.Addr) || hasAddress(i.VIPsExcluded, h.Addr) {
			if h.isValidatedAsFloating(owner, i) {
				return true
			}
			// keepalived can only have left the address of a virtual router that keepmesh does not run yet.
			isRunning := slices.ContainsFunc(h.member.Digest.Instances, func(x mesh.Instance) bool { return x.Family == int(i.Family) && x.VRID == i.VRID })
			return i.Priority == ownerPriority || (h.MayBeLeftover && !isRunning && !h.member.Unheard)
		}
	}
	return false
}

// isValidatedAsFloating reports whether the member has accepted the address for a cloud provider to move.
// Its validation refuses an address on which it depends, and any other is configured statically, as the
// providers' guides advise.
func (h *hostAddress) isValidatedAsFloating(owner *effects.Router, i *config.Instance) bool {
	isMoved := slices.ContainsFunc(i.CloudMoves(), func(m config.CloudMove) bool { return m.Prefix.IsSingleIP() && m.Prefix.Addr() == h.Addr })
	return isMoved && owner.Keeps == effects.Reached && h.Addr != h.member.Addr.Addr()
}

func (h *hostAddress) refusal(a *newAddress) error {
	return fmt.Errorf("%s is the host address of %s, on %s. That host would lose it, or have a duplicate IP. "+
		"Choose an address that no host uses, or use --force to push anyway", a.subject(), h.member.Name, h.Dev)
}

// usesAny reports whether a configuration has any of the addresses. That is much cheaper than newAddresses.
func usesAny(c *config.Config, owners map[netip.Addr][]hostAddress) bool {
	isOwned := func(a config.Address) bool { return len(owners[a.Prefix.Addr()]) > 0 }
	return slices.ContainsFunc(c.StaticAddresses, isOwned) || slices.ContainsFunc(c.Instances, func(i *config.Instance) bool {
		return slices.ContainsFunc(i.VIPs, isOwned) || slices.ContainsFunc(i.VIPsExcluded, isOwned)
	})
}

// hasStatic reports whether a configuration, which may be nil, has a static address.
func hasStatic(c *config.Config, a netip.Addr) bool {
	return c != nil && hasAddress(c.StaticAddresses, a)
}

func hasAddress(list []config.Address, a netip.Addr) bool {
	return slices.ContainsFunc(list, func(x config.Address) bool { return x.Prefix.Addr() == a })
}
