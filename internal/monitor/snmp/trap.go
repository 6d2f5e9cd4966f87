package snmp

import (
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/monitor/agentx"
	"github.com/keepmesh/keepmesh/internal/notify"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

type varBind = agentx.VarBind

// snmpTrapOID is the name of the value that says which trap it is (RFC 3416).
var snmpTrapOID = oid{1, 3, 6, 1, 6, 3, 1, 1, 4, 1, 0}

func trap(kind oid, vars ...varBind) []varBind {
	return append([]varBind{{Name: snmpTrapOID, Type: agentx.ObjectID, ID: kind}}, vars...)
}

func bind(name oid, v value) varBind { return varBind{Name: name, Value: v} }

// router is the last variable of keepalived's own traps. Contrary to the SMI, their columns have no
// instance suffix, and receivers match on that.
func (s *scope) router() varBind { return bind(keepalived.Add(1, 2, 0), text(s.routerID())) }

// stateTraps are the traps of one change, in keepalived's order.
func (s *scope) stateTraps(c *ipc.State, reason MasterReason) (out [][]varBind) {
	g := &s.Serves
	if c.Kind == ipc.Group {
		if g.VRRP {
			out = append(out, trap(keepalived.Add(2, 10, 0, 1),
				bind(keepalived.Add(2, 1, 1, 2), text(c.Name)), bind(keepalived.Add(2, 1, 1, 3), state(c.To)), s.router()))
		}
		return out
	}
	master := slices.ContainsFunc(s.Model.Instances, func(i *config.Instance) bool { return i.Name == c.Name && i.State == config.Master })
	now := c.To
	if c.Deleted && now != ipc.Fault {
		now = ipc.Deleted
	}
	if g.VRRP {
		out = append(out, trap(keepalived.Add(2, 10, 0, 2),
			bind(keepalived.Add(2, 3, 1, 2), text(c.Name)), bind(keepalived.Add(2, 3, 1, 4), state(now)),
			bind(keepalived.Add(2, 3, 1, 5), integer(phrase.Either(master, 2, 1))), s.router()))
	}
	if c.To != ipc.Master {
		return out
	}
	if g.RFCv2 {
		for _, r := range s.routers2787() {
			if r.Name == c.Name {
				out = append(out, trap(vrrpMIB.Add(0, 1), bind(vrrpMIB.Add(1, 3, 1, 7).Add(r.at...), ipv4(r.own))))
			}
		}
	}
	if g.RFCv3 {
		for _, r := range s.routers6527() {
			if r.Name == c.Name {
				out = append(out, trap(vrrpv3MIB.Add(0, 1), bind(vrrpv3MIB.Add(1, 1, 1, 1, 3).Add(r.at...), address(r.own)),
					bind(vrrpv3MIB.Add(1, 2, 5, 1, 2).Add(r.at...), integer(int(reason)))))
			}
		}
	}
	return out
}

// refusedTraps returns the RFC traps for a rejected advert. They name the VMAC interface if there
// is one.
func (s *scope) refusedTraps(r *ipc.Refused) (out [][]varBind) {
	at := func(rows []router) oid {
		for _, x := range rows {
			if x.Name != r.Instance {
				continue
			}
			index := x.at.Add()
			if dev := s.Interface(s.Device(x.Instance)); dev != nil {
				index[0] = uint32(dev.Index)
			}
			return index
		}
		return nil
	}
	if kind := authenticationErrors[r.Counter]; kind != 0 && s.Serves.RFCv2 {
		if index := at(s.routers2787()); index != nil {
			out = append(out, trap(vrrpMIB.Add(0, 2), bind(vrrpMIB.Add(1, 5).Add(index...), ipv4(r.From)),
				bind(vrrpMIB.Add(1, 6).Add(index...), integer(kind))))
		}
	}
	if kind := protocolErrors[r.Counter]; kind != NoError && s.Serves.RFCv3 {
		if index := at(s.routers6527()); index != nil {
			out = append(out, trap(vrrpv3MIB.Add(0, 2), bind(vrrpv3MIB.Add(1, 2, 5, 1, 6).Add(index...), integer(int(kind)))))
		}
	}
	return out
}

// authenticationErrors are vrrpTrapAuthErrorType, by keepalived's counters.
var authenticationErrors = map[string]int{"invalid_authtype": 1, "authtype_mismatch": 2, "auth_failure": 3}

// serverTrap returns the trap of a real server or a quorum, or none if the server has been removed.
func (s *scope) serverTrap(c *notify.Server) [][]varBind {
	for n := range s.Servers {
		now := &s.Servers[n]
		if now.Name != c.Virtual {
			continue
		}
		v := &virtual{VirtualServer: now.Model, now: now, s: s}
		if c.Real == "" {
			return [][]varBind{v.quorumTrap(phrase.Either(c.Up, 1, 2))}
		}
		for i, r := range v.RealServers {
			if now.Reals[i].Name != c.Real {
				continue
			}
			column := keepalived.Add(3, 4, 1)
			vars := []varBind{
				bind(column.Add(3), family(r.Addr)), bind(column.Add(4), address(r.Addr)),
				bind(column.Add(5), gauge(now.Reals[i].Port)), bind(column.Add(6), yes(c.Up)),
			}
			return [][]varBind{trap(keepalived.Add(3, 5, 0, 1), append(append(vars, v.service()...), v.tally()...)...)}
		}
	}
	return nil
}

// quorumTrap reports that a quorum is met (1), lost (2) or ends with the daemon (3).
func (v *virtual) quorumTrap(state int) []varBind {
	vars := append(v.service(), bind(keepalived.Add(3, 3, 1, 23), integer(state)), bind(keepalived.Add(3, 3, 1, 22), gauge(v.Quorum)))
	return trap(keepalived.Add(3, 5, 0, 2), append(vars, v.tally()...)...)
}

func (s *scope) shutdownTraps() (out [][]varBind) {
	for n := range s.Servers {
		v := &virtual{VirtualServer: s.Servers[n].Model, now: &s.Servers[n], s: s}
		out = append(out, v.quorumTrap(3))
	}
	return out
}

// service names a virtual server in a trap.
func (v *virtual) service() []varBind {
	column := keepalived.Add(3, 3, 1)
	out := []varBind{bind(column.Add(2), integer(v.kind()))}
	switch v.kind() {
	case 1:
		out = append(out, bind(column.Add(4), gauge(v.FwMark)))
	case 2:
		out = append(out, bind(column.Add(5), v.family()), bind(column.Add(6), address(v.Addr)), bind(column.Add(7), gauge(v.Port)))
	default:
		out = append(out, bind(column.Add(3), text(v.Group)))
	}
	return append(out, bind(column.Add(8), integer(phrase.Either(v.Protocol == "TCP", 1, 2))))
}

// tally is how many real servers are up, and how many there are.
func (v *virtual) tally() []varBind {
	return []varBind{
		bind(keepalived.Add(3, 3, 1, 21), gauge(v.up())), bind(keepalived.Add(3, 3, 1, 20), gauge(len(v.RealServers))), v.s.router(),
	}
}
