package push

import (
	"fmt"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// maxEndedServices limits the addresses and virtual servers that a refusal names.
const maxEndedServices = 5

// servicesOf returns the virtual addresses and virtual servers of a configuration, which may be nil.
func servicesOf(c *config.Config) (names []string) {
	if c == nil {
		return nil
	}
	for _, i := range c.Instances {
		for _, a := range i.Addresses() {
			names = append(names, a.Prefix.Addr().String())
		}
	}
	if count := len(c.VirtualServers); count > 0 {
		names = append(names, phrase.Plural(count, "virtual server"))
	}
	return names
}

// endOfService returns the refusal of a version that has no service for any node, while some node has
// one now. It returns "" otherwise. No rollback would notice that, because every address that is
// configured still has a holder. flag is the option that accepts it.
func endOfService(routers []effects.Router, flag string) string {
	var ended []string
	for _, r := range routers {
		if len(servicesOf(r.Next)) > 0 {
			return ""
		}
		ended = append(ended, servicesOf(r.Now)...)
	}
	if len(ended) == 0 {
		return ""
	}
	slices.Sort(ended)
	return fmt.Sprintf("this configuration has no virtual address and no virtual server, so it would end all service (%s); "+
		"check that the file and its includes are complete, or add %s", phrase.FirstOf(slices.Compact(ended), maxEndedServices), flag)
}
