package push

import (
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

// refuseAlteredBytes fails if a configuration is not UTF-8 and a member would replace those bytes. A member
// that is off or skipped counts too, because it gets the version later.
func (c *Pusher) refuseAlteredBytes(b *config.Bundle) error {
	file := versions.NotUTF8(b)
	if file == "" {
		return nil
	}
	var older []string
	for n := range xslices.Refs(c.set.View().Nodes) {
		// The release of an unheard member is unknown, unless an earlier push has passed this check.
		isProven := n.Capability >= capability.SafeDefaults || (n.Unheard && c.activeIsNotUTF8())
		if !isProven {
			older = append(older, n.Name)
		}
	}
	if len(older) > 0 {
		return versions.EncodingError(file, older)
	}
	return nil
}

func (c *Pusher) activeIsNotUTF8() bool {
	h, _ := c.Head()
	active, err := c.history.text(h.Kept)
	return err == nil && versions.NotUTF8(active) != ""
}
