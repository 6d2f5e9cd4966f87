package push

import (
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/control/host"
)

// Clouds moves the addresses of instances with cloud_address, and checks whether it could.
type Clouds interface {
	host.Mover
	// Verdict returns why the provider refuses to move an instance's addresses to this node, or nil.
	// isPending means that it has yet to check the active configuration.
	Verdict(instance string) (isPending bool, refusal error)
}

// providerCheck names the provider's check of an instance. Leaders of any release print it as it is.
func providerCheck(instance string) string { return "the provider's check of " + instance }

// addProviderChecks adds the providers' checks to a report. They belong to the node and not to an
// instance, because a refusal ends no service, so --now ignores it.
func addProviderChecks(r *client.ConfigReport, clouds Clouds) {
	for n := range r.Instances {
		i := &r.Instances[n]
		check := providerCheck(i.Name)
		switch isPending, refusal := clouds.Verdict(i.Name); {
		case refusal != nil:
			r.Failing = append(r.Failing, check)
			i.Causes[check] = refusal.Error()
		case isPending:
			r.Pending = append(r.Pending, check)
		}
	}
}

// providerChecks returns what each provider's check tests, by its name.
func providerChecks(c *config.Config) map[string]any {
	checks := map[string]any{}
	for _, i := range c.Instances {
		if i.Cloud != nil {
			checks[providerCheck(i.Name)] = i.CloudMoves()
		}
	}
	return checks
}
