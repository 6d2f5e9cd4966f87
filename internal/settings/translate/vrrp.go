package translate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// tracker returns a tracker's ID. `status` shows it, so it must be readable.
func tracker(kind, name string) vrrp.TrackerID { return vrrp.TrackerID(kind + ":" + name) }

// ChecksTracker is the id of track_checks with a weight: up while no check of a virtual
// server fails on this node alone.
const ChecksTracker = "checks"

// VRRP translates everything that the vrrp process needs. mesh is nil if the node has no mesh, and
// thus no peer link.
func VRRP(c *config.Config, mesh *config.Mesh) (settings.VRRP, []string) {
	out, notes := VRRPOn(c, mesh, &Machine{})
	var texts []string
	for _, n := range notes {
		texts = append(texts, n.Text)
	}
	return out, texts
}

// Router returns the configuration of the vrrp.Router of a cluster member. It has the member's
// priorities and trackers, which do not depend on its machine or on the rest of its mesh.conf.
func Router(node string, c *config.Config) vrrp.Config {
	out, _ := VRRP(c, &config.Mesh{NodeName: node})
	return out.Router
}

// VRRPOn is like VRRP for a given machine.
func VRRPOn(c *config.Config, mesh *config.Mesh, on *Machine) (settings.VRRP, []Note) {
	t, run := newTranslator(c, mesh, on), sched(c)
	out := settings.VRRP{
		RTPriority: run.RTPriority, RTTimeMicros: run.RLimitRTTime, NoSwap: run.NoSwap, Nice: run.Nice, CPUs: run.CPUAffinity,
		NoRealTimeReason: ordinary(&run, mesh),
		Firewall:         netif.Tables{Name: "keepalived", Priority: -1, Counters: c.Global.NFTablesCounters},
		Mesh:             mesh != nil, LogUnknown: c.Global.LogUnknownVRIDs,
		KeepUnleased: mesh != nil && mesh.Fencing.OnMeshLoss == "hold", Standalone: mesh != nil && mesh.Standalone, Probes: t.probes,
		MaxAutoPriority: c.Global.MaxAutoPriority, AutoPriorityDelay: time.Duration(c.Global.MinAutoPriorityDelay) * time.Microsecond,
		GARPInterval: c.Global.GARPInterval, GNAInterval: c.Global.GNAInterval, GARPGroups: garpGroups(c), BFD: bfds(c.BFDs),
		Promoted: promoted(c), SilentIGMP: c.Global.DisableLocalIGMP, DelayAfterBoot: c.Global.DelayAfterBoot,
	}
	_, out.ProcessName, _ = c.Global.Processes()
	if n := c.Global.NFTables; n.Table != "" {
		out.Firewall.Name, out.Firewall.Priority = n.Table, n.Priority
	}
	out.Router.StartupDelay = c.Global.StartupDelay
	out.Static, out.Delays, out.Polled = t.statics(), t.delays(), polled(c)
	out.Router.Instances = make([]vrrp.InstanceConfig, 0, len(c.Instances))
	out.Instances = make([]*settings.Instance, 0, len(c.Instances))
	for _, inst := range c.Instances {
		r, s := t.instance(inst)
		r.Trackers = append(r.Trackers, t.staticTrackers(inst, out.Static.Groups)...)
		if why := t.faultReason(inst); why != "" {
			t.note(inst.Pos, "vrrp_instance %s stays in FAULT: %s", inst.Name, why)
			// An instance that must stay in FAULT gets a unique key, no veto, no virtual interface,
			// and one tracker that gives the reason.
			r.Key.FaultOnly, r.AskPermit, r.Trackers = r.Name, false, []vrrp.Track{{ID: tracker("config", r.Name)}}
			s.Fault, s.Virtuals, s.HMAC = why, nil, nil
		}
		out.Router.Instances = append(out.Router.Instances, r)
		out.Instances = append(out.Instances, &s)
	}
	setLastResort(c, out.Router.Instances)
	for _, p := range t.speedAdvice() {
		if p.Severity == config.Warning {
			t.drop(p.Pos, "%s: %s", p.Path, p.Message)
		}
	}
	for _, p := range t.cloudSpeedAdvice() {
		t.note(p.Pos, "%s: %s", p.Path, p.Message)
	}
	for _, g := range c.SyncGroups {
		t.dropWeightedBFD(g, out.Router.Instances)
		if gc, ok := t.group(g); ok {
			out.Router.Groups = append(out.Router.Groups, gc)
			first := out.Instances[slices.Min(t.members(g))] // watches the interfaces that the group tracks
			for _, x := range g.TrackInterfaces {
				first.WatchLinks = withNew(first.WatchLinks, x.Name)
			}
		}
	}
	return out, t.notes
}

type translator struct {
	c        *config.Config
	mesh     *config.Mesh
	on       *Machine
	notes    []Note
	taken    map[string]bool       // names of interfaces, configured or given to virtual ones
	sharers  map[config.Router]int // the instances of each virtual router, counted
	defined  map[vrrp.TrackerID]definition
	places   map[string]int               // of instances, by name
	policies map[string]string            // of members of sync groups
	groupOf  map[string]*config.SyncGroup // by the name of the member
	probes   []settings.ProbePort
}

func newTranslator(c *config.Config, mesh *config.Mesh, on *Machine) *translator {
	t := &translator{
		c: c, mesh: mesh, on: on, taken: interfacesOf(c), sharers: make(map[config.Router]int, len(c.Instances)), defined: definitions(c), places: make(map[string]int, len(c.Instances)),
	}
	for n, i := range c.Instances {
		t.places[i.Name] = n
		r, _ := i.Router()
		t.sharers[r]++
	}
	t.groupOf = t.syncGroups()
	t.policies, t.probes = t.groupPolicies(), t.probePorts()
	return t
}

// Note describes something that does not run as the configuration says.
type Note struct {
	Pos     config.Pos
	Text    string // begins with the position
	Dropped bool   // a route, rule, tracker, group or failover_speed is left out
}

func (t *translator) note(pos config.Pos, format string, a ...any) {
	t.notes = append(t.notes, Note{Pos: pos, Text: pos.String() + ": " + fmt.Sprintf(format, a...)})
}

// drop is note for a part of the configuration that is left out.
func (t *translator) drop(pos config.Pos, format string, a ...any) {
	t.note(pos, format, a...)
	t.notes[len(t.notes)-1].Dropped = true
}

// carriers are the interfaces that adverts need: the instance's own, or the VRF
// in which they are routed; none where they are routed and no VRF is named.
func carriers(i *config.Instance) []string {
	if dev := cmp.Or(i.Interface, i.VRF); dev != "" {
		return []string{dev}
	}
	return nil
}

func (t *translator) instance(i *config.Instance) (vrrp.InstanceConfig, settings.Instance) {
	source, identity := i.McastSrcIP, netip.Addr{}
	if i.Unicast {
		source, identity = i.UnicastSrcIP, i.UnicastSrcIP
	}
	r := vrrp.InstanceConfig{
		Name: i.Name,
		Key: vrrp.Key{
			Family: uint8(i.Family), VRID: uint8(i.VRID), Interface: i.Interface, Unicast: i.Unicast, Source: identity,
		},
		Version: uint8(i.Version), Priority: uint8(i.Priority), WantBackup: i.State != config.Master,
		AdvertInterval: i.AdvertInterval, DownTimerAdverts: i.DownTimerAdverts,
		NoPreempt: i.NoPreempt, PreemptDelay: i.PreemptDelay,
		HigherPrioSendAdvert: i.HigherPrioSendAdvert, LowerPrioNoAdvert: i.LowerPrioNoAdvert,
		TimerExpiredBackup: t.timerExpired(i),
		Source:             source,
		Announce: vrrp.AnnounceConfig{
			Repeat: i.GARP.MasterRepeat, Delay: i.GARP.MasterDelay,
			Refresh: i.GARP.MasterRefresh, RefreshRepeat: i.GARP.MasterRefreshRepeat,
			LowerPrioRepeat: i.GARP.LowerPrioRepeat, LowerPrioDelay: i.GARP.LowerPrioDelay,
		},
		AskPermit: t.asks(i),
	}
	s := settings.Instance{
		Group: i.McastDstIP, CheckUnicastSrc: i.CheckUnicastSrc, TTL: 255, SkipCheckAdvAddr: i.SkipCheckAdvAddr,
		OwnerIgnore: i.OwnerIgnoreAdverts && i.Priority == int(vrrp.Owner),
		TrackSrc:    i.TrackSrcIP || i.Interface == "" || i.OwnPeers(), LANProbe: i.LANProbe, Policy: t.policy(i), Speed: t.speed(i),
		Scripts:   t.scripts(i),
		YieldLost: cmp.Or(i.LostAddress, t.c.Global.LostAddress) == config.LostYield, NoAccept: !i.Accept && i.Priority != int(vrrp.Owner), ExtraIf: i.GARP.ExtraIf, ExtraIfAll: i.GARP.ExtraIfAll,
	}
	t.receiveBuffer(i, &s)
	if s.LANProbe == config.Auto && t.mesh != nil {
		s.LANProbe = t.mesh.LANProbe
	}
	if s.Delivered = t.delivered(i); s.Delivered {
		s.LANProbe = config.Off
	}
	t.spread(i, &r, &s)
	t.moved(i, &r, &s)
	t.authentication(i, &s)
	t.checksum(i, &s)
	if i.Unicast {
		s.Group = netip.Addr{}
		if i.UnicastTTL >= 0 {
			s.TTL = i.UnicastTTL
		}
		for _, p := range i.UnicastPeers {
			s.Peers = append(s.Peers, speaker.Peer{Addr: p.Addr, HasTTL: p.HasTTL, MinTTL: p.MinTTL, MaxTTL: p.MaxTTL})
			s.CheckUnicastSrc = s.CheckUnicastSrc || p.HasTTL
		}
	}
	t.transport(i, &r, &s)
	router, _ := i.Router()
	switch {
	case t.sharers[router] < 2:
	case !r.Key.Unicast && s.Group != t.c.Global.McastGroup4 && s.Group != t.c.Global.McastGroup6:
		r.Key.Peer = s.Group
	case r.Key.Unicast && len(s.Peers) > 0:
		r.Key.Peer = s.Peers[0].Addr
	}
	r.Trackers = t.conditions(i)
	if i.Pool != "" {
		asPenalties(r.Trackers)
	}
	if s.HMAC != nil {
		// The vrrp process checks whether its keys can be read.
		r.Trackers = append(r.Trackers, vrrp.Track{ID: tracker("config", i.Name)})
	}
	if len(i.VirtualRoutes)+len(i.VirtualRules) > 0 {
		// The vrrp process checks whether the kernel supports them.
		r.Trackers = append(r.Trackers, vrrp.Track{ID: tracker("kernel", i.Name)})
	}
	s.WatchLinks = carriers(i)
	for _, x := range i.TrackInterfaces {
		s.WatchLinks = withNew(s.WatchLinks, x.Name)
	}
	s.WatchLinks = withNew(s.WatchLinks, implied(i)...)
	on := t.virtuals(i)
	for k := range i.VIPs {
		loose(&s.Loose.Addresses, i.VIPs[k].NoTrack, k)
		s.VIPs = append(s.VIPs, t.floating(i, &i.VIPs[k], on.carrier(&i.VIPs[k])))
	}
	for k := range i.VIPsExcluded {
		loose(&s.Loose.Addresses, i.VIPsExcluded[k].NoTrack, len(i.VIPs)+k)
		s.Excluded = append(s.Excluded, t.floating(i, &i.VIPsExcluded[k], on.carrier(&i.VIPsExcluded[k])))
	}
	s.Base, s.Virtuals, s.VirtualSource = i.Interface, on.made, on.source
	r.Key.Interface = on.sender()
	for _, v := range on.made {
		r.Trackers = append(r.Trackers, vrrp.Track{ID: tracker("vmac", v.Name)})
	}
	t.virtualRouting(i, &s)
	return r, s
}

// virtualRouting translates the routes and rules of an instance.
func (t *translator) virtualRouting(i *config.Instance, s *settings.Instance) {
	for k := range i.VirtualRoutes {
		if route, ok := t.route(&i.VirtualRoutes[k]); ok {
			loose(&s.Loose.Routes, said(i.VirtualRoutes[k].Raw) || s.YieldLost && i.VirtualRoutes[k].NoTrack, len(s.Routes))
			s.Routes = append(s.Routes, route)
		}
	}
	for k := range i.VirtualRules {
		if rule, ok := t.rule(&i.VirtualRules[k]); ok {
			loose(&s.Loose.Rules, i.VirtualRules[k].NoTrack, len(s.Rules))
			s.Rules = append(s.Rules, rule)
		}
	}
}

// conditions are the trackers of an instance, its own interface and source address among them.
func (t *translator) conditions(i *config.Instance) []vrrp.Track {
	out := make([]vrrp.Track, 0, 2) // most have no others
	if !i.DontTrackPrimary {
		for _, dev := range carriers(i) {
			out = append(out, vrrp.Track{ID: tracker("link", dev)})
		}
	}
	out = append(out, vrrp.Track{ID: tracker("source", i.Name)})
	if t.asks(i) {
		out = append(out, vrrp.Track{ID: tracker("mute", i.Name)})
		if i.AdvertTransport == config.TransportUDP {
			out = append(out, vrrp.Track{ID: tracker("mesh", i.Name)})
		}
	}
	if i.TrackChecks != nil && *i.TrackChecks != 0 { // without a weight, the control process compares the nodes
		out = append(out, vrrp.Track{ID: ChecksTracker, Weight: *i.TrackChecks})
	}
	return imply(append(out, t.tracking(&i.Tracking)...), implied(i))
}

func (t *translator) tracking(tr *config.Tracking) (out []vrrp.Track) {
	for _, x := range tr.TrackInterfaces {
		out = append(out, vrrp.Track{ID: tracker("link", x.Name), Weight: x.Weight, Reverse: x.Reverse, Grouped: true})
	}
	out = t.tracks(out, tr.TrackScripts, "script")
	out = t.tracks(out, tr.TrackFiles, "file")
	out = t.tracks(out, tr.TrackProcesses, "process")
	return t.tracks(out, tr.TrackBFDs, "bfd")
}

// definition holds the weight settings of a tracker's own block.
type definition struct {
	weight  int
	reverse bool
	value   bool // the condition is a number
	grouped bool // the weight counts in a sync group too
	late    bool // it is known some time after the start
}

func definitions(c *config.Config) map[vrrp.TrackerID]definition {
	out := make(map[vrrp.TrackerID]definition, len(c.Scripts)+len(c.TrackFiles)+len(c.TrackProcesses)+len(c.BFDs))
	for _, s := range c.Scripts {
		out[tracker("script", s.Name)] = definition{weight: s.Weight, reverse: s.Reverse, late: true}
	}
	for _, f := range c.TrackFiles {
		out[tracker("file", f.Name)] = definition{weight: f.Weight, reverse: f.Reverse, value: true}
	}
	for _, p := range c.TrackProcesses {
		out[tracker("process", p.Name)] = definition{weight: p.Weight, reverse: p.Reverse, grouped: true}
	}
	for _, b := range c.BFDs {
		out[tracker("bfd", b.Name)] = definition{weight: b.Weight, reverse: b.Reverse}
	}
	return out
}

// tracks binds the lines of a track_... block to their definitions. A line's own weight overrides
// the definition's. Package config has reported undefined names.
func (t *translator) tracks(out []vrrp.Track, lines []config.Track, kind string) []vrrp.Track {
	for _, x := range lines {
		id := tracker(kind, x.Name)
		d, defined := t.defined[id]
		if !defined {
			continue
		}
		d.weight, d.reverse = x.Over(d.weight, d.reverse)
		out = append(out, vrrp.Track{ID: id, Weight: d.weight, Reverse: d.reverse, Value: d.value, Grouped: d.grouped, Late: d.late})
	}
	return out
}

// members returns the indexes of a group's instances, without those that were dropped.
func (t *translator) members(g *config.SyncGroup) (out []int) {
	for _, m := range g.Members {
		if n, known := t.places[m.Name]; known {
			out = append(out, n)
		}
	}
	return out
}

// withNew appends the values that the list does not have yet.
func withNew[T comparable](list []T, more ...T) []T {
	for _, x := range more {
		if !slices.Contains(list, x) {
			list = append(list, x)
		}
	}
	return list
}

// dropWeightedBFD drops the weighted BFD trackers of a group's members, unless the group keeps
// weights. A priority that changes for one member alone would split the group.
func (t *translator) dropWeightedBFD(g *config.SyncGroup, instances []vrrp.InstanceConfig) {
	if g.GlobalTracking {
		return
	}
	for _, n := range t.members(g) {
		instances[n].Trackers = slices.DeleteFunc(instances[n].Trackers, func(tr vrrp.Track) bool {
			drop := tr.Weight != 0 && strings.HasPrefix(string(tr.ID), "bfd:")
			if drop {
				t.drop(g.Pos, "vrrp_instance %s is in a sync group, so its weighted track_bfd is ignored; use weight 0, or "+
					"sync_group_tracking_weight in the group", instances[n].Name)
			}
			return drop
		})
	}
}

// group translates a sync group; members that were left out make it smaller.
func (t *translator) group(g *config.SyncGroup) (vrrp.GroupConfig, bool) {
	out := vrrp.GroupConfig{Name: g.Name, TrackWeights: g.GlobalTracking, Trackers: t.tracking(&g.Tracking)}
	for _, n := range t.members(g) {
		out.Members = append(out.Members, t.c.Instances[n].Name)
		if t.c.Instances[n].Pool != "" {
			asPenalties(out.Trackers)
		}
	}
	if len(out.Members) == 0 {
		t.drop(g.Pos, "vrrp_sync_group %s has no usable member and is ignored", g.Name)
		return out, false
	}
	return out, true
}
