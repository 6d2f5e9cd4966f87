package push

import (
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/push/rollout"
	"github.com/keepmesh/keepmesh/internal/service/host"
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

// excuseRefusedNodes extends a node's known refusal to the instances that the push adds, because a
// cause such as a wrong role is not the version's fault. It does so only if a node without a refusal
// checks the new instance too.
func excuseRefusedNodes(before *versions.Baseline, seen []rollout.Seen, routers []effects.Router) {
	refusals := map[string]string{} // a failing provider check, by node
	added := map[string][]string{}  // the new provider checks, by node
	judged := map[string]bool{}     // the new provider checks of nodes without a refusal
	for _, r := range routers {
		at := slices.IndexFunc(seen, func(n rollout.Seen) bool { return n.Node == r.Name })
		if at < 0 || r.Now == nil || r.Next == nil {
			continue
		}
		now, failing := providerChecks(r.Now), seen[at].Failing
		added[r.Name] = without(providerChecks(r.Next), now)
		if k := slices.IndexFunc(failing, func(check string) bool { return now[check] != nil }); k >= 0 {
			refusals[r.Name] = failing[k]
			continue
		}
		for _, check := range added[r.Name] {
			judged[check] = true
		}
	}
	for node, refusal := range refusals {
		for _, check := range added[node] {
			if judged[check] {
				before.Rename(node, refusal, check)
			}
		}
	}
}
