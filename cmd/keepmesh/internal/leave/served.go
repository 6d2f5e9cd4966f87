package leave

import (
	"fmt"
	"os"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/cluster"
)

// Served identifies the addresses, virtual routers and virtual servers of the cluster.
func (h *Host) Served() []string {
	if recorded := cluster.ServedAtDeparture(h.Mesh.DataDir); recorded != nil {
		return recorded
	}
	served := []string{}
	text := h.clusterText()
	for _, id := range append(h.disk().Others(), h.NodeID) {
		served = append(served, servedBy(load(text, config.ReadingID(text, id, ""), nil))...)
	}
	slices.Sort(served)
	return slices.Compact(served)
}

// clusterText returns the cluster's version, even on a detached node. Without one, it is the own file.
func (h *Host) clusterText() config.Source {
	if j, err := h.disk().Journal(); err == nil && j.Version > 0 {
		if text, err := h.disk().Bundle(j.Version); err == nil {
			return text
		}
	}
	return config.OwnFile(h.OwnFile)
}

// OwnFileCompetes reports whether keepalived.conf would take anything that the cluster serves. A file that
// cannot be read might.
func (h *Host) OwnFileCompetes(served []string) bool { return h.ownFileClaims(served, servedBy) }

// ownFileClaims reports whether any of the claims of keepalived.conf is served, or the file cannot be read.
func (h *Host) ownFileClaims(served []string, claims func(*config.Config) []string) bool {
	if !h.HasOwnFile() {
		return false
	}
	isServed := func(x string) bool { return slices.Contains(served, x) }
	return slices.ContainsFunc([]string{h.NodeID, plainID()}, func(id string) bool {
		c := load(config.File(h.OwnFile), id, nil)
		return c == nil || slices.ContainsFunc(claims(c), isServed)
	})
}

// load reads a configuration without checking it against this machine, and returns nil if that fails.
// pushedTo is that of config.Options.
func load(text config.Source, nodeID string, pushedTo *config.Mesh) *config.Config {
	c, _ := config.Load(text, config.Options{NodeID: nodeID, Env: os.Getenv, Names: os.DirFS("/"), PushedTo: pushedTo})
	return c
}

// servedBy lists what two routers must not both claim. c may be nil.
func servedBy(c *config.Config) (out []string) {
	if c == nil {
		return nil
	}
	for _, i := range c.Instances {
		out = append(out, fmt.Sprintf("IPv%d VRID %d", i.Family, i.VRID))
	}
	for _, v := range c.VirtualServers {
		switch {
		case v.Addr.IsValid():
		case v.Group != "":
			out = append(out, "group "+v.Group)
		default:
			out = append(out, fmt.Sprint("fwmark ", v.FwMark))
		}
	}
	return append(out, addressesOf(c)...)
}

// addressesOf lists the addresses of the instances and virtual servers.
func addressesOf(c *config.Config) (out []string) {
	for _, i := range c.Instances {
		for _, a := range i.Addresses() {
			out = append(out, a.Prefix.Addr().String())
		}
	}
	for _, v := range c.VirtualServers {
		if v.Addr.IsValid() {
			out = append(out, v.Addr.String())
		}
	}
	return out
}
