package e2e

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/vrids"
	"github.com/keepmesh/keepmesh/lab"
)

// awaitSources waits until gossip has brought each node the LAN addresses of all others, which can
// take seconds longer than the join. A lab has no gateway, so these are the only hosts that a node can
// probe. A holder that knows only a backup with a dead port would find its own LAN dead.
func (f *fleet) awaitSources() {
	f.t.Helper()
	for _, m := range f.nodes {
		var known []vrids.Known
		var err error
		f.eventually(m.Name()+" to know the sources of all nodes", func() bool {
			known, err = f.routers(m)
			return !slices.ContainsFunc(f.nodes, func(other *member) bool {
				return !slices.ContainsFunc(known, func(k vrids.Known) bool { return k.Node == other.Name() && k.Source.IsValid() })
			})
		}, func() string { return fmt.Sprint(known, err) })
	}
}

// routers returns the instances that a node knows from its configuration and from gossip.
func (f *fleet) routers(m *member) ([]vrids.Known, error) {
	dir, err := m.Outside(lab.RunDir)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(f.t.Context(), 5*time.Second)
	defer cancel()
	return client.New(dir).Routers(ctx)
}
