package translate

import (
	"fmt"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/vrrp/timing"
)

// SpeedAdvice returns a warning for each failover_speed that has no effect, and a note for each
// instance that pays for its speed with its scripts. mesh is nil without a mesh.conf.
func SpeedAdvice(c *config.Config, mesh *config.Mesh) []config.Problem {
	return newTranslator(c, mesh, &Machine{}).speedAdvice()
}

func (t *translator) speedAdvice() (out []config.Problem) {
	advise := func(i *config.Instance, severity config.Severity, message, hint string) {
		out = append(out, config.Problem{
			Pos: i.Pos, Severity: severity, Path: "vrrp_instance " + i.Name, Keyword: "failover_speed", Message: message, Hint: hint, Code: config.OursOnly,
		})
	}
	for _, i := range t.c.Instances {
		switch speed := timing.Speed(t.speed(i)); {
		case !speed.IsTimed():
		case t.policy(i) != config.PolicyQuorum && t.mesh == nil:
			advise(i, config.Warning, fmt.Sprintf("failover_speed %s has no effect without a cluster", speed), "create one with keepmesh cluster invite, or remove failover_speed")
		case t.policy(i) == config.PolicyQuorum && t.scripts(i).Demote:
			const text = "with failover_speed %s and a BACKUP or FAULT script or a FIFO, a stall of %.3g s demotes the instance even if no node takes over"
			advise(i, config.Note, fmt.Sprintf(text, speed, speed.Lease().Seconds()), "a longer failover time rides out longer stalls")
		}
	}
	return out
}
