package control

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/vrids"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// unknownRouterDelay gives gossip time to deliver an instance whose adverts arrived first.
const unknownRouterDelay = 5 * time.Second

// vridService knows which virtual routers are in use, and reports unknown ones.
type vridService struct{ p *process }

func (v *vridService) service() host.Service {
	return host.Service{Name: "VRIDs", HandOver: host.Stateless, FromVRRP: v.fromVRRP, Routes: v.routes}
}

func (v *vridService) fromVRRP(m *ipc.Message, _ *os.File) {
	if m.UnknownRouter != nil {
		v.heardUnknownRouter(m.UnknownRouter)
	}
}

func (v *vridService) routes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/vrids", func(w http.ResponseWriter, _ *http.Request) { host.Reply(w, v.knownRouters()) })
}

// heardUnknownRouter reports a sender after unknownRouterDelay, unless it is resigning or is a
// member's instance now. A push removes an instance node by node, so no member may have it by then.
func (v *vridService) heardUnknownRouter(s *ipc.UnknownRouter) {
	// With --now, gossip can drop the instance before this process has read the sender's last advert.
	pushed := v.p.active.Load().Mark.Trial != "" &&
		slices.ContainsFunc(v.knownRouters(), func(k vrids.Known) bool { return k.Source == s.Source })
	if s.Priority != 0 && !pushed && v.routerRelation(s) != vrids.Member {
		time.AfterFunc(unknownRouterDelay, func() { v.p.jobs <- func() { v.reportUnknownRouter(s) } })
	}
}

func (v *vridService) routerRelation(s *ipc.UnknownRouter) vrids.Relation {
	_, relation := vrids.Judge(s.Interface, s.Family, s.VRID, s.Source, v.knownRouters())
	return relation
}

// reportUnknownRouter adds an event for a sender of adverts that no node knows. In a mesh that is
// an alarm. Without one, other routers on the LAN are normal.
func (v *vridService) reportUnknownRouter(s *ipc.UnknownRouter) {
	if v.routerRelation(s) != vrids.Unknown {
		return
	}
	code, who := reasoncode.OtherVRID, "any instance of this node"
	if v.p.mesh() != nil {
		code, who = reasoncode.UnknownVRID, "any member of the cluster"
		v.p.log.Warn("adverts from an unknown router", "iface", s.Interface, "vrid", s.VRID, "family", s.Family, "from", s.Source)
	}
	text := fmt.Sprintf("virtual_router_id %d is in use on %s by %s (IPv%d, priority %d, version %d), which is not known to %s; see `keepmesh vrids`",
		s.VRID, s.Interface, s.Source, s.Family, s.Priority, s.Version, who)
	v.p.event(code, "", text)
}

// knownRouters lists the instances of this node and of all members.
func (v *vridService) knownRouters() []vrids.Known {
	out := []vrids.Known{}
	snap := v.p.snapshots.Latest()
	for i := range xslices.Refs(snap.Instances) {
		source := i.SourceAddr()
		out = append(out, vrids.Known{Node: v.p.node(), Instance: i.Name, Interface: i.Interface, Family: i.Family, VRID: i.VRID, Source: source})
	}
	if m := v.p.mesh(); m != nil {
		view := m.Gossip().View()
		for _, n := range slices.DeleteFunc(view.Nodes, func(n mesh.Node) bool { return n.UUID == view.Self }) {
			for _, i := range n.Digest.Instances {
				out = append(out, vrids.Known{Node: n.Name, Instance: i.Name, Interface: i.Interface, Family: i.Family, VRID: i.VRID, Source: i.Source})
			}
		}
	}
	return out
}
