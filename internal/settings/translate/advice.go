package translate

import (
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
)

// SpeedAdvice returns a warning for each failover_speed that has no effect, and a note for each
// instance that pays for its speed with its scripts. mesh is nil without a mesh.conf.
func SpeedAdvice(c *config.Config, mesh *config.Mesh) []config.Problem {
	t := newTranslator(c, mesh, &Machine{})
	return append(t.speedAdvice(), t.cloudSpeedAdvice()...)
}

// cloudSpeedAdvice returns a warning for each failover_speed that cloud_address overrides.
func (t *translator) cloudSpeedAdvice() (out []config.Problem) {
	for _, i := range t.c.Instances {
		if speed := timing.Speed(t.speed(i)); speed.IsTimed() && t.cloudOverridesSpeed(i) {
			out = append(out, config.Problem{
				Pos: i.Pos, Severity: config.Warning, Path: "vrrp_instance " + i.Name, Keyword: "failover_speed", Code: config.OursOnly,
				Message: fmt.Sprintf("failover_speed %s has no effect with cloud_address unless fencing_policy is quorum", speed),
				Hint:    "add fencing_policy quorum, which needs three voters, or set failover_speed auto",
			})
		}
	}
	return out
}

// SpeedWarnings returns each text of misfits as a warning, at the first instance that it applies to.
// misfits is called for the instances whose failover_speed names a time, with a limit up to which it may be raised.
func SpeedWarnings(c *config.Config, mesh *config.Mesh, misfits func(speed timing.Speed, interval, limit time.Duration, leased bool) []string) (out []config.Problem) {
	t := newTranslator(c, mesh, &Machine{})
	for _, i := range c.Instances {
		speed := timing.Speed(t.speed(i))
		if !speed.IsTimed() || t.cloudOverridesSpeed(i) {
			continue
		}
		for _, text := range misfits(speed, i.AdvertInterval, i.AdvertInterval*time.Duration(i.DownTimerAdverts), t.policy(i) == config.PolicyQuorum) {
			if !slices.ContainsFunc(out, func(p config.Problem) bool { return p.Message == text }) {
				out = append(out, config.Problem{
					Pos: i.Pos, Severity: config.Warning, Path: "vrrp_instance " + i.Name, Keyword: "failover_speed", Message: text, Code: config.OursOnly,
				})
			}
		}
	}
	return out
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
