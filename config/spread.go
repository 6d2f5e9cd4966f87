package config

import (
	"cmp"
	"fmt"
	"strings"
)

// DefaultPool is the pool of a spread keyword without a name.
const DefaultPool = "spread"

const (
	maxPoolName     = 32 // bytes; the name is gossiped with every instance
	maxSpreadWeight = 100
)

// Weight returns the node's spread_weight.
func (g *Global) Weight() int { return *cmp.Or(g.SpreadWeight, new(1)) }

func spreadKeywords() []Keyword {
	spread := &Doc{
		Meaning: "Makes the instance or sync group one unit of a pool. The nodes [share the units of each pool evenly](../spread.md), " +
			"and choose the priorities themselves, so `priority` is ignored. `preempt_delay` (30 s by default) and `nopreempt` then say when a node gets its share back.",
		Values:  "a pool name of up to 32 letters, digits and `_.-`; no value means the pool `spread`",
		Default: "the configured priorities decide which node holds",
		Example: "spread web",
	}
	return []Keyword{
		{Section: "vrrp_instance", Name: "spread", Ours: true, Args: "[POOL]", value: poolName(func(d *decoder) *string { return &d.inst.Spread }), Doc: spread},
		{Section: "vrrp_sync_group", Name: "spread", Ours: true, Args: "[POOL]", value: poolName(func(d *decoder) *string { return &d.group.Spread }), Doc: spread},
		{Section: "global_defs", Name: "spread_weight", Ours: true, Args: "0..100", value: optNum(0, maxSpreadWeight, func(d *decoder) **int { return &d.cfg.Global.SpreadWeight }), Doc: &Doc{
			Meaning: "How many shares of each [pool](../spread.md) the node takes. With 0 it holds only what no other node can. Use an `@id` line to set it for one node.",
			Values:  "0 to 100",
			Default: "1",
			Example: "spread_weight 2",
		}},
	}
}

func poolName(f field[string]) codec {
	valid := func(name string) bool {
		return name != "" && len(name) <= maxPoolName && strings.Trim(strings.ToLower(name), "abcdefghijklmnopqrstuvwxyz0123456789_.-") == ""
	}
	text := func(name string) string { return with("", name, DefaultPool) }
	return optional(f, text, func(d *decoder, s *stmt) {
		d.surplus(s, 1)
		switch {
		case len(s.args) == 0:
			*f(d) = DefaultPool
		case isSwitch(s.args[0].Text):
			d.failAt(s, s.args[0], fmt.Sprintf("takes a pool name, not %q", s.args[0].Text), "write spread without a value to turn it on, or remove the line to turn it off")
		case valid(s.args[0].Text):
			*f(d) = s.args[0].Text
		default:
			d.failAt(s, s.args[0], fmt.Sprintf("%q is not a pool name", printable(s.args[0].Text)), fmt.Sprintf("1 to %d letters, digits and _.-", maxPoolName))
		}
	})
}

// isSwitch reports whether a word turns other keywords on or off. "spread off" must not create a pool.
func isSwitch(word string) bool {
	_, ok := truth[strings.ToLower(word)]
	return ok
}

// checkPools sets Instance.Pool, and reports the settings that cannot work in a pool.
func (d *decoder) checkPools() {
	for _, i := range d.cfg.Instances {
		if i.SyncGroup == "" {
			d.joinPool(i.Spread, i)
		}
	}
	for _, g := range d.cfg.SyncGroups {
		pool, members := g.Spread, make([]*Instance, len(g.Members))
		for n, m := range g.Members {
			i := d.instances[m.Name]
			members[n], pool = i, cmp.Or(pool, i.Spread)
			if i.Spread != "" && i.Spread != pool {
				d.sayOf(&i.Block, i.path())("spread", Error, OursOnly, fmt.Sprintf("names pool %s, but %s moves as one unit of pool %s", i.Spread, g.path(), pool), "write spread in the group only")
			}
		}
		if other := d.instances[g.Name]; pool != "" && other != nil && other.Pool != "" && other.SyncGroup == "" {
			d.sayOf(&g.Block, g.path())("spread", Error, OursOnly, "is ignored, because "+other.path()+" has the same name and is in a pool too", "rename the group")
			continue
		}
		d.joinPool(pool, members...)
	}
	const syncHint = "use lvs_sync_daemon INTERFACE without an instance, so that every node sends and receives"
	if s := d.cfg.Global.LVSSync; s != nil && d.instances[s.Instance] != nil && d.instances[s.Instance].Pool != "" {
		d.report(s.Pos, Warning, OursOnly, "global_defs", "lvs_sync_daemon", "only the holder of "+s.Instance+" sends its connections, but every node of a pool has some", syncHint)
	}
	noted := false
	for _, i := range d.cfg.Instances {
		if i.Pool == "" {
			continue
		}
		d.cfg.NodeID = d.opt.NodeID
		say := d.sayOf(&i.Block, i.path())
		if i.LVSSyncInterface != "" {
			say("lvs_sync_daemon_interface", Warning, OursOnly, "only the holder of this instance sends its connections, but every node of a pool has some", syncHint)
		}
		if i.Has("priority") && !noted {
			noted = true
			say("priority", Note, OursOnly, "is ignored in a pool, where the nodes choose their priorities", "remove "+priorityLines(i)+", unless keepalived reads this file too")
		}
	}
}

// priorityLines names the lines that set an instance's priority. state MASTER alone means 255.
func priorityLines(i *Instance) string {
	if i.Has("state") && i.State == Master {
		return "priority and state MASTER"
	}
	return "priority"
}

// joinPool puts the instances of one unit into a pool, unless one of them is an address owner.
func (d *decoder) joinPool(pool string, unit ...*Instance) {
	for _, i := range unit {
		if pool == "" || i.Priority != 255 {
			continue
		}
		if say := d.sayOf(&i.Block, i.path()); i.Has("priority") {
			say("priority", Error, OursOnly, "255 ties the addresses to this host, so spread is ignored", "remove "+priorityLines(i)+", or remove spread")
		} else {
			say("state", Error, OursOnly, "MASTER without a priority means priority 255, which ties the addresses to this host, so spread is ignored", "remove state MASTER")
		}
		return
	}
	for _, i := range unit {
		i.Pool = pool
	}
}
