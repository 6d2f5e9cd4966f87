package dump

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// gaps are the intervals between announcements that some interfaces share. A negative one is unset.
type gaps struct {
	group      int // 0 for an interface on its own
	garp, gna  time.Duration
	interfaces []string
}

const unset = time.Duration(-1)

// gapGroups lists the garp_group blocks that set a gap. If global_defs has vrrp_garp_interval or
// vrrp_gna_interval, it adds a group for every other physical interface in use.
func (d *dumper) gapGroups() []gaps {
	var out []gaps
	taken := map[string]bool{}
	group := 0
	for _, g := range d.c.GARPGroups {
		x := gaps{garp: phrase.Either(g.Has("garp_interval"), g.GARPInterval, unset), gna: phrase.Either(g.Has("gna_interval"), g.GNAInterval, unset)}
		if x.garp == unset && x.gna == unset {
			continue
		}
		if g.Interface != "" {
			x.interfaces = append(x.interfaces, g.Interface)
		}
		if len(g.Interfaces) > 0 {
			group++
			x.group = group
		}
		for _, r := range g.Interfaces {
			x.interfaces = append(x.interfaces, r.Name)
		}
		for _, name := range x.interfaces {
			taken[name] = true
		}
		out = append(out, x)
	}
	garp, gna := cmp.Or(d.c.Global.GARPInterval, unset), cmp.Or(d.c.Global.GNAInterval, unset)
	if garp == unset && gna == unset {
		return out
	}
	for _, i := range d.c.Instances {
		for _, name := range append([]string{i.Interface}, addressDevices(i)...) {
			if name == "" || taken[name] {
				continue
			}
			taken[name] = true
			out = append(out, gaps{garp: garp, gna: gna, interfaces: []string{name}})
		}
	}
	return out
}

// garpGroup writes a group. The time of the next announcement is unknown here, so it is the epoch,
// as before the first one.
func (d *dumper) garpGroup(g gaps) {
	next := d.stamp(time.Time{}, "Mon Jan _2 15:04:05.000000")
	d.line("------< GARP delay group %d >------", g.group)
	d.when(g.garp != unset, " GARP interval = %s\n GARP next time %s", general(g.garp.Seconds()), next)
	d.when(g.gna != unset, " GNA interval = %s\n GNA next time %s", general(g.gna.Seconds()), next)
	d.line(" Interfaces")
	each(g.interfaces, func(name string) { d.line("  %s", name) })()
}

// ifaceGARP writes the gaps of one interface.
func (d *dumper) ifaceGARP(name string) {
	for _, g := range d.gapGroups() {
		if !slices.Contains(g.interfaces, name) {
			continue
		}
		d.when(g.garp != unset, "   Gratuitous ARP interval %dms", g.garp.Milliseconds())
		d.when(g.gna != unset, "   Gratuitous NA interval %dms", g.gna.Milliseconds())
		d.when(g.group != 0, "   Gratuitous ARP aggregation group %d", g.group)
	}
}
