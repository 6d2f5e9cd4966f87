package override

import (
	"fmt"
	"slices"
	"strings"
)

// SyncGroup is the cluster's definition of a sync group. It comes from the replicated store, so it is
// as old as the last quorum.
type SyncGroup struct {
	Name      string
	Instances []string
	Nodes     []string // the nodes that had all of Instances when the definition was stored
	Version   uint64   // of the cluster's configuration that defines it; 0 if the nodes' own files do
}

// Instance is one node's instance of a virtual router.
type Instance struct {
	Name     string // other nodes may use another name
	Family   int    // 4 or 6
	VRID     int
	VIPs     []string
	IsMaster bool
}

// Node is a node with its current instances.
type Node struct {
	Name      string
	IsLive    bool
	Instances []Instance
	Config    Config // only needed for the node that decides
}

// Config describes the configuration that a node runs.
type Config struct {
	Version   uint64 // 0 for the node's own file
	IsOnTrial bool
	Unmade    []string // configured instances that the node could not create
}

// Runs reports whether the configuration is the version that defines the group, or a later one.
func (c *Config) Runs(g *SyncGroup) bool { return c.Version > 0 && c.Version >= g.Version }

// Unintended returns which of its missing instances a node with a part of a group should have. Instances
// that the cluster's version omits on purpose do not count, nor does a version on trial.
func (c *Config) Unintended(g *SyncGroup, missing []string) []string {
	if c.Runs(g) {
		missing = slices.DeleteFunc(slices.Clone(missing), func(name string) bool { return !slices.Contains(c.Unmade, name) })
	}
	if c.IsOnTrial || len(missing) == len(g.Instances) {
		return nil
	}
	return missing
}

// routers returns the group's virtual routers as one of its nodes has them now, or nil if none has them
// all. The definition has only the names that they have on one node, which may be dead by now.
func (g *SyncGroup) routers(nodes []Node) []Instance {
	for n := range nodes {
		if !slices.Contains(g.Nodes, nodes[n].Name) {
			continue
		}
		if routers := nodes[n].Named(g.Instances); routers != nil {
			return routers
		}
	}
	return nil
}

// Yields returns, by instance, why a node should leave it to others: the node has only some of the
// virtual routers of its sync group, and a live peer has all of them now. peers are all other known nodes.
func Yields(self *Node, groups []SyncGroup, peers []Node) map[string]string {
	out := map[string]string{}
	for n := range groups {
		g := &groups[n]
		if self.Named(g.Instances) != nil {
			continue
		}
		routers := g.routers(peers)
		own, missing := self.Match(routers)
		lacks := self.Config.Unintended(g, missing)
		hasAll := func(peer Node) bool {
			_, gaps := peer.Match(routers)
			return peer.IsLive && len(gaps) == 0
		}
		if len(lacks) == 0 || !slices.ContainsFunc(peers, hasAll) {
			continue
		}
		for _, i := range own {
			out[i.Name] = fmt.Sprintf("this node lacks %s of the sync group %s", strings.Join(lacks, " and "), g.Name)
		}
	}
	return out
}
