package speaker

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
)

// Link describes a network interface.
type Link struct {
	Index    int
	Name     string
	Up       bool
	MTU      int
	Prefixes []netip.Prefix // its addresses
	Own      []netip.Addr   // those of them that are not virtual
	MAC      [6]byte
	// NoARP is set where neither ARP nor neighbour discovery exists, so nothing can be probed.
	NoARP bool
	// Base names the interface that probes for this one: its parent with use_vmac. Port names the
	// physical port whose budget the probes count against. Empty means this interface itself.
	Base, Port string
}

// Contains reports whether an address is in one of the link's subnets.
func (l Link) Contains(a netip.Addr) bool {
	return slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Masked().Contains(a) })
}

// Links returns the interfaces by name. The map is read-only, and follows each SetLinks.
func (s *Speaker) Links() map[string]Link { return s.links }

// SetLinks replaces the list of interfaces, and opens and closes sockets accordingly.
func (s *Speaker) SetLinks(links []Link) {
	clear(s.links)
	for _, l := range links {
		s.links[l.Name] = l
	}
	for _, in := range s.instances {
		if in != nil {
			s.selectDestinations(in)
		}
	}
	s.mesh.LinksChanged()
	s.openSockets()
}

// compare orders the sockets, so that a simulated run does not depend on the order of a map.
func (k socketKey) compare(other socketKey) int {
	order := cmp.Or(cmp.Compare(k.dev, other.dev), cmp.Compare(k.family, other.family), k.local.Compare(other.local))
	switch {
	case order != 0 || k.ah == other.ah:
		return order
	case k.ah:
		return 1
	}
	return -1
}

// openSockets opens and closes sockets until there is one for each socketKey in use, joined to all
// groups in use. A recreated interface has a new index, and so gets a new socket.
func (s *Speaker) openSockets() {
	wanted := map[socketKey]socketOptions{}
	for _, in := range s.instances {
		if in == nil || in.Config.Key.FaultOnly != "" || in.Settings.UDP {
			continue
		}
		want := wanted[in.socketKey()]
		if g := in.Settings.Group; g.IsValid() && !in.Config.Key.Unicast && !slices.Contains(want.groups, g) {
			want.groups = append(want.groups, g)
		}
		want.buffer += in.Settings.ReceiveBuffer + in.Settings.ReceiveMTUs*s.links[in.Config.Key.Interface].MTU
		wanted[in.socketKey()] = want
	}
	var obsolete []*socket
	for key, k := range s.sockets {
		link, exists := s.links[key.dev]
		want, used := wanted[key]
		if !exists || !used || link.Index != k.index || !slices.Equal(want.groups, k.groups) {
			s.removeFilter(k)
			s.loop.Unwatch(k.fd)
			delete(s.sockets, key)
			obsolete = append(obsolete, k)
		} else if want.buffer != k.buffer && k.machine == nil {
			k.buffer = want.buffer
			setBuffer(k.fd, k.buffer)
			if k.repeats.quiet != nil {
				setBuffer(k.repeats.quiet.fd, k.buffer)
			}
		}
	}
	if len(obsolete) > 0 {
		s.bindInstances() // the loop may run from here on
	}
	for _, k := range obsolete {
		s.await(func() { k.release(s.loop) })
	}
	opened := map[socketKey]*socket{}
	s.socketErrors = nil
	for _, key := range slices.SortedFunc(maps.Keys(wanted), socketKey.compare) {
		want := wanted[key]
		link, exists := s.links[key.dev]
		if !exists || s.sockets[key] != nil {
			continue
		}
		var k *socket
		var err error
		s.await(func() { k, err = s.openSocket(link, key, want) })
		if err != nil {
			s.log.Error("cannot send or receive adverts", "iface", key.dev, "err", err)
			s.socketErrors = append(s.socketErrors, fmt.Errorf("cannot send or receive adverts on %s: %w", key.dev, err))
			continue
		}
		opened[key] = k
	}
	for key, k := range opened {
		s.sockets[key] = k
		s.loop.Watch(k.fd, func() {
			s.receive(k)
			s.Settle(s.loop.Now())
		})
	}
	s.bindInstances()
}

// SocketErrors returns why sockets that instances need are not open.
func (s *Speaker) SocketErrors() []error { return s.socketErrors }

// bindInstances links the instances and the open sockets to each other.
func (s *Speaker) bindInstances() {
	s.socketList = nil
	for _, key := range slices.SortedFunc(maps.Keys(s.sockets), socketKey.compare) {
		k := s.sockets[key]
		k.indexByVRID(s.instances)
		s.socketList = append(s.socketList, k)
	}
	for _, in := range s.instances {
		if in != nil {
			in.socket = s.sockets[in.socketKey()]
		}
	}
}

func (in *Instance) socketKey() socketKey {
	key := socketKey{dev: in.Config.Key.Interface, family: in.Config.Key.Family, ah: in.Settings.AuthAH && in.Settings.AuthPass != nil}
	if in.Settings.Routed {
		key.local = in.Config.Key.Source
	}
	return key
}
