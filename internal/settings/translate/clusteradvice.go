package translate

import "github.com/keepmesh/keepmesh/config"

// ClusterAdvice returns a note for each instance that would stay in FAULT because it needs a cluster.
// It is only a note, because a file is often checked on another machine, or before the cluster is
// formed. mesh is nil without a mesh.conf.
func ClusterAdvice(c *config.Config, mesh *config.Mesh) (out []config.Problem) {
	if mesh != nil {
		return nil
	}
	t := newTranslator(c, mesh, &Machine{})
	for _, i := range c.Instances {
		var setting string
		switch {
		case t.policy(i) == config.PolicyQuorum:
			setting = "fencing_policy quorum"
		case i.AdvertTransport == config.TransportUDP:
			setting = "advert_transport udp"
		default:
			continue
		}
		out = append(out, config.Problem{
			Pos: i.Pos, Severity: config.Note, Path: "vrrp_instance " + i.Name, Code: config.OursOnly,
			Message: setting + " needs a cluster, and this host has none, so the instance would stay in FAULT here",
			Hint:    "form a cluster first, with keepmesh cluster invite or a mesh.conf",
		})
	}
	return out
}
