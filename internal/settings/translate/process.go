package translate

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/vrrp"
)

// delays translates interface_up_down_delays. A master must enter FAULT before its backups time
// out, so a longer delay is shortened, as in keepalived.
func (t *translator) delays() (out []settings.LinkDelay) {
	for _, d := range t.c.UpDownDelays {
		x := settings.LinkDelay{Dev: d.Interface, Down: d.Down, Up: d.Up}
		for _, i := range t.c.Instances {
			if i.Interface != d.Interface {
				continue
			}
			most := time.Duration(i.DownTimerAdverts-1)*i.AdvertInterval - i.AdvertInterval/256
			switch {
			case i.DownTimerAdverts == 1 && (x.Down > 0 || x.Up > 0):
				t.note(d.Pos, "the delays of %s are ignored, because %s has down_timer_adverts 1", d.Interface, i.Name)
				x.Down, x.Up = 0, 0
			case i.DownTimerAdverts > 1 && x.Down > most:
				t.note(d.Pos, "the delay of %s is reduced from %s to %s, because the backups of %s wait no longer than that", d.Interface, x.Down, most, i.Name)
				if x.Up == x.Down {
					x.Up = most
				}
				x.Down = most
			}
		}
		if x.Down > 0 || x.Up > 0 {
			out = append(out, x)
		}
	}
	return out
}

// polled maps the interfaces whose carrier is polled (linkbeat_interfaces, linkbeat_use_polling) to
// the method.
func polled(c *config.Config) map[string]string {
	out := map[string]string{}
	for _, l := range c.LinkBeat {
		out[l.Interface] = l.Method
	}
	for _, i := range c.Instances {
		if _, named := out[i.Interface]; !named && i.Interface != "" && (c.Global.LinkBeatPolling || i.LinkBeatPolling) {
			out[i.Interface] = ""
		}
	}
	if len(out) == 0 {
		return nil
	}
	return out
}

// promoted are the interfaces with promote_secondaries; a virtual one has it anyway.
func promoted(c *config.Config) (out []string) {
	for _, i := range c.Instances {
		// In a pool the first address of a network leaves alone, and would take the others with it.
		if (i.PromoteSecondaries || i.Pool != "" && i.IPVlan == nil) && i.VMAC == nil && i.Interface != "" && !slices.Contains(out, i.Interface) {
			out = append(out, i.Interface)
		}
	}
	return out
}

func garpGroups(c *config.Config) (out []settings.GARPGroup) {
	for _, g := range c.GARPGroups {
		group := settings.GARPGroup{GARPInterval: g.GARPInterval, GNAInterval: g.GNAInterval}
		if g.Interface != "" {
			group.Interfaces = append(group.Interfaces, g.Interface)
		}
		for _, r := range g.Interfaces {
			group.Interfaces = append(group.Interfaces, r.Name)
		}
		out = append(out, group)
	}
	return out
}

// sched returns the scheduling of the vrrp process. That also runs the BFD sessions, so it gets the
// stronger of the VRRP and BFD settings.
func sched(c *config.Config) config.Sched {
	s, b := c.Global.VRRP, c.Global.BFD
	if len(c.BFDs) == 0 {
		return s
	}
	s.Nice = min(s.Nice, b.Nice)
	s.NoSwap = s.NoSwap || b.NoSwap
	s.RTPriority = max(s.RTPriority, b.RTPriority)
	s.RLimitRTTime = max(s.RLimitRTTime, b.RLimitRTTime)
	if len(s.CPUAffinity) == 0 {
		s.CPUAffinity = b.CPUAffinity
	}
	return s
}

// ordinary returns why the vrrp process does not use real-time scheduling by default, or "" if it
// does.
func ordinary(run *config.Sched, mesh *config.Mesh) string {
	switch {
	case mesh == nil:
		return "there is no cluster"
	case mesh.FailoverSpeed == config.SpeedVRRP:
		return "failover_speed vrrp"
	case run.Nice > 0:
		return "vrrp_priority lowers the priority"
	}
	return ""
}

// noLimit and anyHops are the values of max_hops that switch the check of the TTL off.
const noLimit, anyHops = -1, 255

// bfds translates the sessions. Those of checkers run in the vrrp process too.
func bfds(list []*config.BFD) (out []settings.BFD) {
	for _, b := range list {
		s := settings.BFD{
			Name: b.Name, Neighbor: b.Neighbor, Source: b.Source, MinRx: b.MinRx, MinTx: b.MinTx, IdleTx: b.IdleTx,
			Multiplier: b.Multiplier, Passive: b.Passive, Multihop: b.Multihop, TTL: b.TTL,
		}
		if b.MaxHops != noLimit && b.MaxHops != anyHops {
			s.MinTTL = max(b.TTL-b.MaxHops, 1)
		}
		out = append(out, s)
	}
	return out
}

// statics translates the static addresses, routes and rules, and the track_groups that depend on
// them.
func (t *translator) statics() (out settings.Static) {
	groups := map[string]*settings.StaticGroup{}
	of := func(name string, noTrack bool, devs ...string) *settings.Places {
		if name == "" || noTrack {
			return new(settings.Places) // in no group
		}
		g := groups[name]
		if g == nil {
			g = &settings.StaticGroup{Name: name}
			groups[name] = g
		}
		for _, dev := range devs {
			if dev != "" && !slices.Contains(g.Devs, dev) {
				g.Devs = append(g.Devs, dev)
			}
		}
		return &g.Of
	}
	for k := range t.c.StaticAddresses {
		a := &t.c.StaticAddresses[k]
		dev := cmp.Or(a.Dev, t.c.Global.DefaultInterface)
		loose(&out.Loose.Addresses, a.NoTrack, k)
		group := of(a.TrackGroup, a.NoTrack, dev)
		group.Addresses = append(group.Addresses, k)
		out.Addresses = append(out.Addresses, t.address(a, dev))
	}
	for k := range t.c.StaticRoutes {
		r := &t.c.StaticRoutes[k]
		if route, ok := t.route(r); ok {
			loose(&out.Loose.Routes, said(r.Raw), len(out.Routes))
			group := of(r.TrackGroup, r.NoTrack, r.Dev)
			group.Routes = append(group.Routes, len(out.Routes))
			out.Routes = append(out.Routes, route)
		}
	}
	for k := range t.c.StaticRules {
		r := &t.c.StaticRules[k]
		if rule, ok := t.rule(r); ok {
			loose(&out.Loose.Rules, r.NoTrack, len(out.Rules))
			group := of(r.TrackGroup, r.NoTrack, r.IIF)
			group.Rules = append(group.Rules, len(out.Rules))
			out.Rules = append(out.Rules, rule)
		}
	}
	for _, g := range t.c.TrackGroups {
		if x := groups[g.Name]; x != nil {
			out.Groups = append(out.Groups, *x)
		}
	}
	return out
}

// loose notes that an object is not tracked.
func loose(places *[]int, noTrack bool, at int) {
	if noTrack {
		*places = append(*places, at)
	}
}

// said reports whether no_track was written explicitly. keepalived also assumes it for a route
// without an interface, which it cannot watch.
func said(raw []string) bool { return slices.Contains(raw, "no_track") }

// staticTrackers returns the trackers that an instance gets from track_groups with static objects.
func (t *translator) staticTrackers(i *config.Instance, groups []settings.StaticGroup) (out []vrrp.Track) {
	for _, g := range t.c.TrackGroups {
		member := slices.ContainsFunc(g.Members, func(r config.Ref) bool { return r.Name == i.Name })
		if member && slices.ContainsFunc(groups, func(x settings.StaticGroup) bool { return x.Name == g.Name }) {
			out = append(out, vrrp.Track{ID: tracker("static", g.Name)})
		}
	}
	return out
}

// implied returns the interfaces that an instance depends on because its addresses, routes or rules
// name them. With dont_track_primary its own interface is excluded, whereas keepalived still tracks
// it if a route or rule names it.
func implied(i *config.Instance) (out []string) {
	add := func(noTrack bool, devs ...string) {
		for _, dev := range devs {
			primary := dev == i.Interface && i.DontTrackPrimary
			if dev != "" && !noTrack && !primary && !slices.Contains(out, dev) {
				out = append(out, dev)
			}
		}
	}
	for _, a := range i.Addresses() {
		add(a.NoTrack, a.Dev)
	}
	for k := range i.VirtualRoutes {
		add(i.VirtualRoutes[k].NoTrack, i.VirtualRoutes[k].Dev)
	}
	for k := range i.VirtualRules {
		add(i.VirtualRules[k].NoTrack, i.VirtualRules[k].IIF, i.VirtualRules[k].OIF)
	}
	return out
}

// imply adds trackers for those interfaces. An interface that was tracked with a weight now causes
// a fault when it is down.
func imply(trackers []vrrp.Track, devs []string) []vrrp.Track {
	for _, dev := range devs {
		at := slices.IndexFunc(trackers, func(x vrrp.Track) bool { return x.ID == tracker("link", dev) })
		if at < 0 {
			trackers = append(trackers, vrrp.Track{ID: tracker("link", dev)})
			continue
		}
		if trackers[at].Weight != 0 {
			trackers[at].Weight, trackers[at].Reverse = 0, false
		}
	}
	return trackers
}
