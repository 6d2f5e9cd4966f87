package conntable

import (
	"math/bits"
	"net/netip"

	"github.com/keepmesh/keepmesh/lvs"
)

// Server is a real server of a virtual service. All services with a firewall mark count as one,
// because a listing does not show which of them a connection uses.
type Server struct {
	Service lvs.Key
	Real    netip.AddrPort
}

// anyMark stands for the services with a firewall mark.
var anyMark = lvs.Key{}

// NewServer returns the Server for a destination of the kernel.
func NewServer(service lvs.Key, real netip.AddrPort) Server {
	if service.FWMark != 0 {
		service = anyMark
	}
	return Server{service, real}
}

// destination is a Server that is in the kernel.
type destination struct {
	Server
	service *lvs.Service
	method  lvs.Method
	// isAmbiguous means that the entries that are attributed to it may belong to another destination.
	isAmbiguous bool
}

// Services attributes entries to virtual services and real servers. It is immutable.
type Services struct {
	isConfigured map[lvs.Key]bool // false for a service of another program
	// destinations has those of configured services. One whose entries may have any port is also
	// found under port 0.
	destinations map[Server]*destination
}

// ftpPort is the port of a service that also gets the data connections to other ports.
const ftpPort = 21

// NewServices indexes the kernel's table. Only the configured services are ours.
func NewServices(table *lvs.Table, configured []lvs.Key) *Services {
	s := &Services{isConfigured: map[lvs.Key]bool{}, destinations: map[Server]*destination{}}
	for _, key := range configured {
		s.isConfigured[key] = true
	}
	for n := range table.Entries {
		service := &table.Entries[n]
		if !s.isConfigured[service.Key] {
			s.isConfigured[service.Key] = false
			continue
		}
		hasManyPorts := service.Port == ftpPort || service.Port == 0 && service.Timeout > 0
		for _, d := range service.Dests {
			to := &destination{Server: NewServer(service.Key, netip.AddrPortFrom(d.Addr, d.Port)), service: &service.Service, method: d.Forward.Method}
			s.add(to.Server, to)
			if hasManyPorts && d.Port != 0 {
				s.add(NewServer(service.Key, netip.AddrPortFrom(d.Addr, 0)), to)
			}
		}
	}
	return s
}

func (s *Services) add(server Server, d *destination) {
	if other := s.destinations[server]; other != nil {
		other.isAmbiguous = true
		d.isAmbiguous = true
	}
	s.destinations[server] = d
}

// IsConfigured reports whether a service is ours.
func (s *Services) IsConfigured(key lvs.Key) bool { return s.isConfigured[key] }

// serviceOf looks a service up in the kernel's order (ip_vs_service_find).
func (s *Services) serviceOf(e Entry) (key lvs.Key, found bool) {
	to := e.Service()
	if mark := e.uint32(atMark); mark != 0 {
		key = lvs.MarkKey(mark, lvs.FamilyOf(to.Addr()))
		if _, found := s.isConfigured[key]; found {
			return key, true
		}
	}
	const ftpDataPort, firstUnprivilegedPort = 20, 1024
	mayBeFTP := to.Port() == 0 || to.Port() == ftpDataPort || to.Port() >= firstUnprivilegedPort
	for _, port := range [...]uint16{to.Port(), ftpPort, 0} {
		key = lvs.AddrKey(e.Protocol(), to.Addr(), port)
		if _, found := s.isConfigured[key]; found && (port == to.Port() || port == 0 || mayBeFTP) {
			return key, true
		}
	}
	return lvs.AddrKey(e.Protocol(), to.Addr(), to.Port()), false
}

func (s *Services) isOurs(e Entry) bool {
	key, _ := s.serviceOf(e)
	return s.isConfigured[key]
}

func (s *Services) isForeign(e Entry) bool {
	key, found := s.serviceOf(e)
	return found && !s.isConfigured[key]
}

// find returns the destination of an entry, or nil if the kernel lacks it or it is not ours.
func (s *Services) find(e Entry) *destination {
	if key, _ := s.serviceOf(e); s.isConfigured[key] {
		return s.findIn(key, e.Real())
	}
	return nil
}

func (s *Services) findIn(service lvs.Key, real netip.AddrPort) *destination {
	if d := s.destinations[NewServer(service, real)]; d != nil {
		return d
	}
	return s.destinations[NewServer(service, netip.AddrPortFrom(real.Addr(), 0))]
}

// binds reports whether a kernel that is fed the entry attaches it to the destination, and so counts
// it there (ip_vs_find_dest).
func (d *destination) binds(e Entry) bool {
	if d.isAmbiguous && d.service.Timeout > 0 || e.isTemplate() && d.service.Port == ftpPort {
		return false
	}
	return d.Real.Port() == 0 || d.Real.Port() == e.Real().Port()
}

// bindable gives the template of a firewall mark the port of its real server. It has port 0, and a
// kernel ignores a copy for which it finds no destination.
func (s *Services) bindable(e Entry) Entry {
	if e.isTemplate() && e.Real().Port() == 0 {
		if d := s.find(e); d != nil && !d.isAmbiguous {
			return e.withUint16(atRealPort, d.Real.Port())
		}
	}
	return e
}

// clientGroup returns the address that the template for a client has (persistence_granularity).
func (d *destination) clientGroup(client netip.Addr) netip.Addr {
	length := int(d.service.Netmask)
	if client.Is4() {
		length = bits.OnesCount32(d.service.Netmask)
	}
	return netip.PrefixFrom(client, length).Masked().Addr()
}

// isInvalidated reports whether the kernel has stopped using a template (ip_vs_check_template).
func isInvalidated(e Entry) bool {
	const noPort = 0xffff
	return e.isTemplate() && e.uint16(atServicePort) == noPort && e.uint16(atRealPort) == noPort
}
