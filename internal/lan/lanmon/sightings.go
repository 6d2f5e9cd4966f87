package lanmon

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/mesh"
)

// Adverts show that two nodes share a LAN. On the interface of an address with a dev of its own, only a reply
// shows that: the ports may be isolated from each other, or at different sites. The nodes therefore gossip whom
// they have reached there, and whom they have begun to miss.

// sightingsKey is the gossip key of a node's sightings.
const sightingsKey = "lans"

// sighting is the result of probes between this node and another one.
type sighting struct {
	// Address is a virtual address that identifies the LAN, because nodes may name their interfaces differently.
	Address netip.Addr `json:"a"`
	// Node is the name of a member, or the source address of another router.
	Node    string       `json:"n"`
	Kind    sightingKind `json:"k,omitempty"`
	ownPort              // only in a miss
}

// ownPort describes the port of the node that reports a miss.
type ownPort struct {
	// Works means that a neighbour has replied to its last test.
	Works bool `json:"w,omitempty"`
	// Addresses are the node's own ones there, by which the holder recognizes it among its neighbours. They are
	// omitted if the port works.
	Addresses []netip.Addr `json:"o,omitempty"`
}

type sightingKind uint8

const (
	reached   sightingKind = iota // Node has replied for the address at some time
	missed                        // Node holds the address, and no longer replies
	reachedBy                     // Node has reported reached about this node, and may have restarted since
)

// sightingKey identifies a sighting of this node.
type sightingKey struct {
	dev, node string
	kind      sightingKind
}

// ownSighting is the rest of it.
type ownSighting struct {
	address netip.Addr
	last    time.Time // when it was last confirmed
	port    ownPort
}

func (s *Scanner) noteSighting(key sightingKey, a netip.Addr, port ownPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteSightingLocked(key, a, port)
}

func (s *Scanner) noteSightingLocked(key sightingKey, a netip.Addr, port ownPort) {
	s.sightings[key] = ownSighting{cmp.Or(s.sightings[key].address, a), time.Now(), port}
}

// noteReached records that the holder of an address has replied.
func (s *Scanner) noteReached(dev, holder string, a netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteSightingLocked(sightingKey{dev, holder, reached}, a, ownPort{})
	maps.DeleteFunc(s.sightings, func(k sightingKey, x ownSighting) bool { return k.kind == missed && k.dev == dev && x.address == a })
}

// exchangeSightings reads the sightings of the live members, and publishes those of this node.
func (s *Scanner) exchangeSightings() {
	values, self := s.proc.PeerValues(sightingsKey), s.proc.Name()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.peerSightings = map[string][]peerSighting{}
	for member, value := range values {
		var list []sighting
		_ = json.Unmarshal(value, &list) // a value of a later release counts as none
		for _, x := range list {
			s.addPeerSightingLocked(peerSighting{x, member}, self)
		}
	}
	maps.DeleteFunc(s.sightings, func(k sightingKey, x ownSighting) bool {
		g := s.segments[k.dev]
		return g == nil || !g.hasOwnDev[x.address] || (k.kind == missed && time.Since(x.last) > s.retention)
	})
	if value := s.encodeSightingsLocked(); !bytes.Equal(value, s.published) && s.proc.Publish(sightingsKey, value) == nil {
		s.published = value
	}
}

// peerSighting is a sighting with the name of the member that has published it.
type peerSighting struct {
	sighting
	by string
}

// addPeerSightingLocked files a sighting under each interface with its address. A link-local one may have several.
func (s *Scanner) addPeerSightingLocked(x peerSighting, self string) {
	for dev, g := range s.segments {
		if !g.hasOwnDev[x.Address] {
			continue
		}
		s.peerSightings[dev] = append(s.peerSightings[dev], x)
		if x.Node == self && x.Kind == reached {
			s.noteSightingLocked(sightingKey{dev, x.by, reachedBy}, x.Address, ownPort{})
		}
	}
}

// encodeSightingsLocked returns as many sightings as fit into a gossip value, the misses first.
func (s *Scanner) encodeSightingsLocked() (value []byte) {
	var list []sighting
	for k, x := range s.sightings {
		list = append(list, sighting{x.address, k.node, k.kind, x.port})
	}
	slices.SortFunc(list, func(a, b sighting) int {
		return cmp.Or(boolToInt(b.Kind == missed)-boolToInt(a.Kind == missed), cmp.Compare(a.Kind, b.Kind), a.Address.Compare(b.Address), cmp.Compare(a.Node, b.Node))
	})
	for n := range list {
		longer, _ := json.Marshal(list[:n+1]) // addresses and strings cannot fail
		if len(longer) > mesh.MaxValueSize {
			break
		}
		value = longer
	}
	return value
}

// nodesOn returns the nodes that a chain of replies connects with this one on the LAN of dev.
func (s *Scanner) nodesOn(dev string) map[string]bool {
	self := s.proc.Name()
	s.mu.Lock()
	defer s.mu.Unlock()
	found := map[string]bool{self: true}
	for k := range s.sightings {
		if k.dev == dev && k.kind != missed {
			found[k.node] = true
		}
	}
	for before := 0; before < len(found); {
		before = len(found)
		for _, x := range s.peerSightings[dev] {
			if x.Kind != missed && (found[x.by] || found[x.Node]) {
				found[x.by], found[x.Node] = true, true
			}
		}
	}
	delete(found, self)
	return found
}

// IsShared reports whether this node and another one have seen each other on a LAN that carries no adverts. It
// is false if this node's port is dead, or if a member whose port works misses this node.
func (s *Scanner) IsShared(on lan.LAN) bool {
	isCutOff := s.isDead(on.Dev) || slices.ContainsFunc(s.missesOf(on.Dev), func(x peerSighting) bool { return x.Works })
	return !isCutOff && len(s.nodesOn(on.Dev)) > 0
}

// missesOf returns the reports of members that get no reply for an address that this node holds on dev.
func (s *Scanner) missesOf(dev string) []peerSighting {
	self := s.proc.Name()
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.peerSightings[dev]), func(x peerSighting) bool { return x.Kind != missed || x.Node != self })
}
