package lanmon

import (
	"net"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/netif"
)

// hostKind is the result of testing a host for proxy ARP.
type hostKind struct {
	proxy  bool // it replies for unused addresses
	tested time.Time
}

func (s *Scanner) isProxy(mac netif.MAC) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hosts[mac].proxy
}

// isHost reports whether a reply for the address of a member may have come from its own host: from
// a MAC address that it has published or, if it has published none, from no known proxy.
func (s *Scanner) isHost(n *mesh.Node, mac netif.MAC) bool {
	if published := n.Digest.Wire.MACs; len(published) > 0 && len(published) < maxGossipedMACs {
		return slices.Contains(published, mac.String())
	}
	return !s.isProxy(mac)
}

// isClassified reports whether a host is known to be a member, a proxy, or neither.
func (s *Scanner) isClassified(mac netif.MAC) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.memberByMAC[mac] != "" || !s.hosts[mac].tested.IsZero()
}

// classify records which of the tested hosts are proxies.
func (s *Scanner) classify(tested, proxies []netif.MAC) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, mac := range slices.Concat(tested, proxies) {
		s.hosts[mac] = hostKind{proxy: slices.Contains(proxies, mac), tested: time.Now()}
	}
}

func (s *Scanner) isOwn(mac netif.MAC) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.localMACs[mac]
}

// learnMACs records the MAC addresses of a member. It does nothing if node is empty.
func (s *Scanner) learnMACs(node string, macs map[netif.MAC]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for mac := range macs {
		if node != "" && !s.hosts[mac].proxy {
			s.memberByMAC[mac] = node
		}
	}
}

// learnGossipedMACs records the MAC addresses that the members have published.
func (s *Scanner) learnGossipedMACs(view *mesh.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n := range xslices.Refs(view.Nodes) {
		for _, text := range slices.Concat(n.Digest.Wire.MACs, n.Digest.Wire.OtherMACs) {
			if mac, err := net.ParseMAC(text); err == nil && len(mac) == len(netif.MAC{}) && n.UUID != view.Self && n.Status == mesh.Alive {
				s.memberByMAC[netif.MAC(mac)] = n.Name
			}
		}
	}
}

// maxGossipedMACs limits each list of MAC addresses in the gossip digest.
const maxGossipedMACs = 4

// GossipedMACs returns the MAC addresses to publish: those of this host's own interfaces, and those
// on LANs without adverts, which other nodes may have too.
func (s *Scanner) GossipedMACs() (own, other []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	own = slices.DeleteFunc(slices.Clone(s.lanMACs), func(mac string) bool { return slices.Contains(s.sharedMACs, mac) })
	return own[:min(len(own), maxGossipedMACs)], s.otherMACs[:min(len(s.otherMACs), maxGossipedMACs)]
}

// readLocalMACs reads the MAC addresses of all interfaces of this host, and finds those that other
// nodes may see.
func (s *Scanner) readLocalMACs() {
	local := map[netif.MAC]bool{}
	kernel, err := netif.New(s.log)
	if err != nil {
		return
	}
	defer kernel.Close()
	links, err := kernel.Links()
	if err != nil {
		return
	}
	snap := s.proc.LastSnapshot()
	inUse, hasVIPs := map[int]bool{}, map[string]bool{}
	hasAdverts := map[string]bool{}
	for i := range xslices.Refs(snap.Instances) {
		hasAdverts[i.Interface] = true
		hasAdverts[lan.Carrier(&snap, i, i.SourceAddr())] = true
		for _, dev := range i.Devs {
			hasVIPs[dev] = true
		}
	}
	for _, x := range links {
		local[x.HardwareAddr] = true
		inUse[x.Index] = hasAdverts[x.Name]
	}
	var macs, shared []string
	isNew := func(x *netif.Link) bool {
		return x.HardwareAddr != (netif.MAC{}) && !slices.Contains(macs, x.HardwareAddr.String())
	}
	for _, x := range links {
		if text := x.HardwareAddr.String(); isNew(&x) && (inUse[x.Index] || inUse[x.Master]) {
			macs = append(macs, text)
			if x.Kind == netif.MACVLAN && x.Parent > 0 { // use_vmac; in a container, a macvlan is the host's own interface
				shared = append(shared, text)
			}
		}
	}
	virtual := len(shared)
	for _, x := range links { // an upstream provider often requires the same MAC on every router
		if text := x.HardwareAddr.String(); isNew(&x) && hasVIPs[x.Name] {
			macs, shared = append(macs, text), append(shared, text)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.localMACs = local
	s.lanMACs = macs
	s.sharedMACs = shared
	s.otherMACs = shared[virtual:]
}
