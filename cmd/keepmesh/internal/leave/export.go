package leave

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
)

// Export is the keepalived.conf with which the last member continues as a plain router.
type Export struct {
	Text    string   // empty if the own file stays as it is
	Omitted []string // the settings that need a cluster
	IsIdle  bool     // there is nothing to run
}

// Export returns the active configuration as a file for a host without a cluster.
func (h *Host) Export() (Export, error) {
	active, err := h.disk().Choose(h.OwnFile)
	if err != nil {
		return Export{}, err
	}
	isPushed := active.Mark.Version > 0
	if h.Mesh.Role == config.Witness || (!isPushed && !h.HasOwnFile()) {
		return Export{IsIdle: true}, nil
	}
	c := load(active.Source, h.NodeID, active.Mark.PushedTo(h.Mesh))
	if c == nil {
		return Export{}, fmt.Errorf("%s cannot be read; `keepmesh check %[1]s` shows why", active.Name)
	}
	out := Export{Omitted: omitClusterSettings(c)}
	plain := load(active.Source, plainID(), nil)
	readsAlike := plain != nil && len(config.Diff(plain, c)) == 0
	switch {
	case readsAlike && !isPushed:
	case readsAlike && len(c.Bundle.Files) == 1 && !strings.Contains(c.Bundle.Files[0].Text, "include"):
		out.Text = c.Bundle.Files[0].Text // with its comments
	default:
		var text strings.Builder
		err = c.WriteEffective(&text)
		out.Text = text.String()
	}
	return out, err
}

// plainID returns the ID that selects the @id lines of a daemon without a cluster.
func plainID() string {
	name, _ := os.Hostname() // without one, no @id line matches
	short, _, _ := strings.Cut(name, ".")
	return short
}

// omitClusterSettings removes what would not work without a cluster, and lists it.
func omitClusterSettings(c *config.Config) (omitted []string) {
	omitPolicy := func(policy *string) {
		if *policy == config.PolicyQuorum {
			omitted = append(omitted, "fencing_policy quorum")
			*policy = ""
		}
	}
	for _, g := range c.SyncGroups {
		omitPolicy(&g.FencingPolicy)
	}
	for _, i := range c.Instances {
		omitPolicy(&i.FencingPolicy)
		if i.AdvertTransport == config.TransportUDP {
			omitted = append(omitted, "advert_transport udp")
			i.AdvertTransport, i.AdvertPort = "", 0
		}
		if i.FailoverSpeed != "" {
			omitted = append(omitted, "failover_speed")
			i.FailoverSpeed = ""
		}
	}
	if c.Global.KeepConnections != nil {
		omitted = append(omitted, "keep_connections")
		c.Global.KeepConnections = nil
	}
	slices.Sort(omitted)
	return slices.Compact(omitted)
}
