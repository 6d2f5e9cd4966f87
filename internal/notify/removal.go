package notify

import (
	"maps"
	"reflect"
	"slices"

	"github.com/keepmesh/keepmesh/internal/script"
)

// keepRetired adds the hooks of the objects that a configuration removes to its own. They are needed
// for the last notification. The mutex is held.
func (n *Notifier) keepRetired(next map[Object]Hooks) map[Object]Hooks {
	all := make(map[Object]Hooks, len(next))
	for o := range n.hooks {
		h := n.hooks[o]
		h.retired = true
		all[o] = h
	}
	maps.Copy(all, next)
	return all
}

// removed notifies the end of an object that a reload has removed. keepalived runs neither
// notify_backup nor notify_fault then. Under a lease they have to run, because another node's scripts
// may be promoted next.
func (n *Notifier) removed(s *sequence, t *Transition) {
	hooks, wasPromoted := n.hooks[s.object], s.promoted() || s.change.State == "" && t.From == Master
	if t.Successor == s.object && !hooks.TellDeleted {
		return // it stays MASTER under its name, and FAULT would make a script stop the service
	}
	var scripts []invocation
	if wasPromoted && hooks.Leased && t.Successor != s.object {
		c, successor := t.Change, n.hooks[t.Successor]
		c.State = hooks.demoted()
		if own := hooks.script(c.State); own != nil && !successor.demotesWith(own) {
			scripts = append(scripts, invocation{command: *own})
		}
		if hooks.TellDeleted { // `notify` and the FIFOs get DELETED, which they may not act on
			n.write(c.Line(), false)
			scripts = append(scripts, hooks.generic(c)...)
		}
	}
	n.publish(s, t.Change)
	scripts = append(scripts, hooks.invocations(t.Change)...)
	if t.Successor == (Object{}) || t.Successor == s.object {
		n.enter(s, t.Change, scripts, t.Mark, hooks.Leased && wasPromoted)
		return
	}
	// The addresses stay on this node, so MASTER must be the last notification. These scripts count
	// as those of an older state of the successor, whose own scripts follow them.
	n.enter(s, t.Change, nil, t.Mark, true)
	next := n.sequenceOf(t.Successor)
	if successor := n.hooks[t.Successor]; next.change.State == Master {
		next.scripts = successor.invocations(next.change)
	}
	n.run(next, Deleted, scripts)
}

// demotesWith reports whether a command is among the scripts for BACKUP and FAULT. An object that
// keeps another's addresses on this node then takes over the duty to run it.
func (h *Hooks) demotesWith(c *script.Command) bool {
	return slices.ContainsFunc([]*script.Command{h.Backup, h.Fault}, func(own *script.Command) bool { return reflect.DeepEqual(own, c) })
}
