package push

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
)

// repairPoll is how often a node checks whether the new errors of its version have been fixed.
const repairPoll = 5 * time.Second

// awaitRepair reloads the active version when one of its new errors is gone, as after the installation
// of a missing script.
func (c *Pusher) awaitRepair() {
	var tried []string // the fixed errors for which a reload was requested
	for poll := time.Tick(repairPoll); c.wait(nil, poll); {
		fixed := c.fixedErrors()
		if len(fixed) > 0 && !slices.Equal(fixed, tried) {
			c.reloadRepaired()
		}
		tried = fixed
	}
}

// fixedErrors returns the keys of the new errors that a reload would no longer find.
func (c *Pusher) fixedErrors() []string {
	t := c.set.Text()
	if len(t.NewErrors) == 0 || t.Trial != "" {
		return nil
	}
	text, err := c.disk.Bundle(t.Version)
	if err != nil {
		return nil
	}
	machine := config.Machine()
	machine.NodeID = t.NodeID
	machine.Others = t.Others()
	machine.Chosen = t.Interfaces
	machine.PushedTo = t.Mesh
	machine.Mesh = t.Mesh
	_, problems := config.Load(text, machine)
	return slices.DeleteFunc(slices.Clone(t.NewErrors), func(key string) bool {
		return slices.ContainsFunc(problems, func(p config.Problem) bool { return p.Key() == key })
	})
}

func (c *Pusher) reloadRepaired() {
	c.change.Lock()
	defer c.change.Unlock()
	if err := c.reload(c.life, c.host.ActiveConfig().Version); err != nil {
		c.log.Warn("cannot reload the repaired configuration; run `keepmesh reload`", "err", err)
	}
}
