package push

import (
	"maps"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/push/effects"
)

// chosenInterfaces returns the interfaces that the subnets of the models stand for. A model may be nil.
func chosenInterfaces(models ...*config.Config) map[string]string {
	chosen := map[string]string{}
	for _, model := range models {
		if model != nil {
			maps.Copy(chosen, model.ChosenInterfaces())
		}
	}
	return chosen
}

// nameInterfaces replaces the subnets in the members' configurations by the interfaces that they have
// reported. Probes need the names, and a subnet that replaces the name of its interface changes nothing.
func nameInterfaces(routers []effects.Router, checks []client.ConfigCheck) {
	for _, r := range routers {
		at := slices.IndexFunc(checks, func(x client.ConfigCheck) bool { return x.Node == r.Name })
		if at < 0 {
			continue
		}
		for _, model := range []*config.Config{r.Now, r.Next} {
			if model != nil {
				model.ResolveSubnets(checks[at].Interfaces, nil)
			}
		}
	}
}
