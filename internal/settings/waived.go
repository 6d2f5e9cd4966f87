package settings

import "github.com/keepmesh/keepmesh/config"

// Waived returns a copy for standalone mode, in which no instance needs a lease. The simulator uses it in
// place of a new translation.
func (v *VRRP) Waived() VRRP {
	out := *v
	out.Standalone, out.Instances = true, nil
	for _, i := range v.Instances {
		waived := *i
		waived.Policy = config.PolicyAvailability
		out.Instances = append(out.Instances, &waived)
	}
	return out
}
