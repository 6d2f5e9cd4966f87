package dump

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

func (d *dumper) instance(i *config.Instance) {
	s := d.Status(i)
	d.line(" VRRP Instance = %s", i.Name)
	d.line("   VRRP Version = %d", i.Version)
	d.given("   Sync group = %s", i.SyncGroup)
	d.when(i.Family == config.IPv6, "   Using Native IPv6")
	state, wanted := States(i, s)
	d.line("   State = %s", state)
	if state == ipc.Backup {
		// keepalived shows the unspecified address until it has heard a master.
		d.line("   Master router = %s", cmp.Or(s.Master, phrase.Either(i.Family == config.IPv6, "::", "0.0.0.0")))
		d.line("   Master priority = %d", s.MasterPriority)
		d.when(i.Version == 3, "   Master advert int = %.2f sec", advertInterval(i, s).Seconds())
	}
	d.flags(i)
	d.line("   Wantstate = %s", wanted)
	d.line("   Number of config faults = 0")
	faults, waiting, total := terms(i, s)
	d.line("   Number of interface and track script faults = %d", faults)
	d.line("   Number of track scripts init = %d", waiting)
	d.line("   Last transition = %s", d.stamp(s.Since, timeLayout))
	d.line("   Read timeout = %s", phrase.Either(state == ipc.Fault, "DISABLED", d.stamp(time.Time{}, timeLayout)))
	d.line("   Master down timer = %d usecs", s.DownMS*1000)
	d.network(i, s)
	d.timing(i)
	d.line("   Virtual Router ID = %d", i.VRID)
	d.line("   Priority = %d", i.Priority)
	d.line("   Effective priority = %d", s.Effective)
	d.line("   Total priority = %d", total)
	d.advert(i, s)
	d.authentication(i)
	d.when(i.KernelRxBuf != 0, "   Kernel rx buffer size = %d", i.KernelRxBuf)
	d.when(i.Debug != 0, "   Debug level = %d", i.Debug)
	d.virtual(i, s)
	d.tracked(d.Tracking(i), "processes")
	d.line("   Using smtp notification = %s", phrase.Either(i.SMTPAlert, "yes", "no"))
	d.line("   Notify deleted = %s", phrase.Either(deletedIsNotified(i), "Deleted", "Fault"))
	d.notify(&i.Notify)
	d.line("   Notify priority changes = %t", i.NotifyPriorityChanges)
}

// States returns an instance's state and keepalived's wanted state. While an instance waits for a
// script's first result, keepalived shows FAULT and wants BACKUP.
func States(i *config.Instance, s *ipc.InstanceStatus) (state, wanted ipc.RouterState) {
	faults, waiting, _ := terms(i, s)
	state = stateWord(s.RouterState())
	if state == ipc.Init && waiting > 0 {
		state = ipc.Fault
	}
	if state != ipc.Fault || faults > 0 || waiting == 0 {
		return state, state
	}
	return state, phrase.Either(i.Priority == 255, ipc.Master, ipc.Backup)
}

// stateNumber is a state in keepalived.json and in its SNMP agent.
func stateNumber(word ipc.RouterState) int64 {
	return map[ipc.RouterState]int64{ipc.Init: 0, ipc.Backup: 1, ipc.Master: 2, ipc.Fault: 3}[word]
}

// stateWord returns keepalived's name for a state. That is INIT before the first state, and BACKUP
// while stopping.
func stateWord(s ipc.RouterState) ipc.RouterState {
	switch s {
	case ipc.Master, ipc.Backup, ipc.Fault:
		return s
	case ipc.Stopped:
		return ipc.Backup
	default:
		return ipc.Init
	}
}

// advertInterval returns the interval in use, which under version 3 is learnt from the master.
func advertInterval(i *config.Instance, s *ipc.InstanceStatus) time.Duration {
	return cmp.Or(time.Duration(s.LearntMS)*time.Millisecond, i.AdvertInterval)
}

func deletedIsNotified(i *config.Instance) bool {
	return i.Notify.Deleted != nil || i.Notify.DeletedBare
}

// terms counts an instance's faults and pending trackers, and sums its priority without clamping.
func terms(i *config.Instance, s *ipc.InstanceStatus) (faults, waiting, total int) {
	total = i.Priority
	for _, t := range s.Terms {
		total += t.Amount
		faults += phrase.Bit(t.Fault)
		waiting += phrase.Bit(t.State == ipc.TrackerUnknown)
	}
	return faults, waiting, phrase.Either(i.Priority == 255, 255, total)
}

// flags writes keepalived's flags. If only flags without a text are set, the heading stands alone.
func (d *dumper) flags(i *config.Instance) {
	source := i.McastSrcIP.IsValid() || i.UnicastSrcIP.IsValid()
	configured := i.Unicast || i.UnicastFaultNoPeer ||
		slices.ContainsFunc([]string{"unicast_peer", "unicast_src_ip", "check_unicast_src", "old_unicast_checksum"}, i.Has)
	foreign := func(a config.Address) bool { return a.Prefix.Addr().Is4() != (i.Family == config.IPv4) }
	silent := i.DontTrackPrimary || i.LinkBeatPolling || i.SkipCheckAdvAddr || source || i.CheckUnicastSrc ||
		i.PromoteSecondaries || i.NoPreempt || i.VMAC != nil || i.IPVlan != nil || i.UseVMACAddr || i.GARP.ExtraIfAll || slices.ContainsFunc(i.VIPsExcluded, foreign)
	if !configured && !silent {
		d.line("   Flags: none")
		return
	}
	d.line("   Flags:")
	d.when(i.Unicast, "     Using unicast")
	d.when(configured && !i.Unicast, "     Unicast config option specified but using multicast")
	d.when(i.UnicastFaultNoPeer, "     If unicast go to fault state if no peers")
}

func (d *dumper) network(i *config.Instance, s *ipc.InstanceStatus) {
	if v := i.VMAC; v != nil {
		d.line("   Use VMAC, i/f name %s, is_up = %t, xmit_base = %t", d.Device(i), d.index(d.Device(i)) != 0, i.VMACXmitBase)
		d.given("     MAC = %s", v.MAC)
	}
	if i.UseVMACAddr {
		d.line("   Use VMAC for VIPs on other interfaces")
	} else if v := i.IPVlan; v != nil {
		addr := phrase.Either(v.Addr.IsValid(), ", i/f address = "+v.Addr.String(), "")
		d.line("   Use IPVLAN, i/f %s, is_up = %t%s, type %s", d.Device(i), d.index(d.Device(i)) != 0, addr, cmp.Or(v.Mode, "bridge"))
	}
	if d.Device(i) != i.Interface {
		d.line("   Interface = %s, %s on %s%s", d.Device(i), phrase.Either(i.VMAC != nil, "vmac", "ipvlan"), i.Interface, phrase.Either(i.VMACXmitBase, ", xmit base i/f", ""))
	} else {
		d.line("   Interface = %s", cmp.Or(i.Interface, "not configured"))
	}
	d.given("   VRF = %s", i.VRF)
	d.when(i.DontTrackPrimary, "   VRRP interface tracking disabled")
	d.when(i.SkipCheckAdvAddr, "   Skip checking advert IP addresses")
	d.when(i.Strict, "   Enforcing strict VRRP compliance")
	from, origin := s.Source, ""
	if i.Unicast && i.UnicastSrcIP.IsValid() {
		from, origin = i.UnicastSrcIP.String(), " (from configuration)"
	} else if i.McastSrcIP.IsValid() {
		from, origin = i.McastSrcIP.String(), " (from configuration)"
	}
	d.line("   Using src_ip = %s%s", cmp.Or(from, "(none)"), origin)
	d.when(!i.Unicast, "   Multicast address %s%s", i.McastDstIP, phrase.Either(i.Family == config.IPv6, fmt.Sprintf(", ifindex %d", d.index(d.Device(i))), ""))
}

func (d *dumper) timing(i *config.Instance) {
	g := &i.GARP
	d.line("   Gratuitous ARP delay = %d", seconds(g.MasterDelay))
	d.line("   Gratuitous ARP repeat = %d", g.MasterRepeat)
	d.line("   Gratuitous ARP refresh = %d", seconds(g.MasterRefresh))
	d.line("   Gratuitous ARP refresh repeat = %d", g.MasterRefreshRepeat)
	d.line("   Gratuitous ARP lower priority delay = %d", seconds(g.LowerPrioDelay))
	d.line("   Gratuitous ARP lower priority repeat = %d", g.LowerPrioRepeat)
	d.line("   Down timer adverts = %d", i.DownTimerAdverts)
	d.line("   Send advert after receive lower priority advert = %t", !i.LowerPrioNoAdvert)
	d.line("   Send advert after receive higher priority advert = %t", i.HigherPrioSendAdvert)
}

func (d *dumper) advert(i *config.Instance, s *ipc.InstanceStatus) {
	if i.Version == 2 {
		d.line("   Advert interval = %d sec", seconds(i.AdvertInterval))
	} else {
		d.line("   Advert interval = %d milli-sec", i.AdvertInterval.Milliseconds())
		d.when(stateWord(s.RouterState()) == ipc.Backup, "   Master advert interval = %d milli-sec", advertInterval(i, s).Milliseconds())
	}
	d.line("   Accept = %s", phrase.Either(i.Accept, "enabled", "disabled"))
	d.line("   Preempt = %s", phrase.Either(i.NoPreempt, "disabled", "enabled"))
	d.when(preemptDelay(i) > 0, "   Preempt delay = %s secs", general(preemptDelay(i).Seconds()))
	d.line("   Promote_secondaries = %s", phrase.Either(i.PromoteSecondaries, "enabled", "disabled"))
}

// preemptDelay returns the effective delay, which is 0 with nopreempt.
func preemptDelay(i *config.Instance) time.Duration {
	return phrase.Either(i.NoPreempt, 0, i.PreemptDelay)
}

func (d *dumper) authentication(i *config.Instance) {
	switch {
	case i.Auth.Type == config.AuthAH:
		d.line("   Authentication type = IPSEC_AH")
	case i.Auth.Type == config.AuthPass:
		d.line("   Authentication type = SIMPLE_PASSWORD")
		d.line("   Password = %s", i.Auth.Pass)
	case i.Version == 2:
		d.line("   Authentication type = none")
	}
	d.extension(i)
}

// virtual writes addresses, unicast peers, routes and rules.
func (d *dumper) virtual(i *config.Instance, s *ipc.InstanceStatus) {
	held := s.IsMaster()
	d.list(fmt.Sprintf("   Virtual IP (%d):", len(i.VIPs)), d.addresses(i.VIPs, i, held))
	d.list("   Virtual IP Excluded :", d.addresses(i.VIPsExcluded, i, held))
	if i.Unicast {
		ttl := i.UnicastTTL
		if ttl < 0 && i.Family == config.IPv4 {
			ttl = 255 // for IPv6 keepalived leaves it to the kernel
		}
		d.when(ttl >= 0, "   Unicast TTL = %d", ttl)
		d.line("   Check unicast src : %s", phrase.Either(i.CheckUnicastSrc, "yes", "no"))
		d.line("   Unicast Peer :")
		for _, p := range i.UnicastPeers {
			lo, hi := 0, 255
			if p.HasTTL {
				lo, hi = p.MinTTL, p.MaxTTL
			}
			d.line("     %s min_ttl %d max_ttl %d", p.Addr, lo, hi)
		}
		compat := map[config.ChecksumMode]string{config.ChecksumAuto: "no", config.ChecksumAlways: "config", config.ChecksumNever: "never"}
		d.line("   Unicast checksum compatibility = %s", compat[i.OldUnicastChecksum])
	}
	d.line("   fd_in %d, fd_out %d", noDescriptor, noDescriptor)
	d.list("   Virtual Routes :", texts(i.VirtualRoutes, d.route))
	d.list("   Virtual Rules :", texts(i.VirtualRules, d.rule))
}

// noDescriptor is keepalived's value for a closed socket. keepmesh's sockets belong to another
// process, so their numbers would mean nothing here.
const noDescriptor = -1

// Device is the interface that carries an instance: its VMAC or ipvlan where it has one.
func (f *Facts) Device(i *config.Instance) string {
	if v := cmp.Or(i.VMAC, i.IPVlan); v != nil {
		return cmp.Or(v.Name, fmt.Sprintf("%s.%d", f.c.Global.VMACPrefix, i.VRID))
	}
	return i.Interface
}

// extension writes auth_hmac as keepalived 2.4 does. Without it nothing is written, as under 2.2.7.

func (d *dumper) extension(i *config.Instance) {
	h := i.HMAC
	if h == nil {
		return
	}
	d.line("   Authentication extension = HMAC-SHA256-128")
	d.line("     Keys = %d, active key id = %d", len(h.Keys), h.ActiveKey)
	d.line("     Mode = %s", h.Mode)
	if h.AntiReplay == "monotonic" {
		d.line("     Anti replay = monotonic")
		return
	}
	window := h.TimeWindow.Truncate(time.Second)
	if window <= 0 {
		window = packet.DefaultHMACWindow(i.AdvertInterval)
	}
	d.line("     Anti replay = time, window = %d sec", int64(window/time.Second))
}

// extensionError is a counter with its labels in keepalived.stats and keepalived.json.
type extensionError struct {
	name, field string
	count       uint64
}

func extensionErrors(i *config.Instance, n *ipc.Stats) []extensionError {
	if i.HMAC == nil {
		return nil
	}
	return []extensionError{
		{"Missing", "missing", n.AuthExtMissing}, {"Malformed", "malformed", n.AuthExtMalformed}, {"Unknown Key", "unknown_key", n.AuthExtKey},
		{"Invalid HMAC", "invalid_hmac", n.AuthExtInvalid}, {"Stale", "stale", n.AuthExtStale}, {"Replay", "replay", n.AuthExtReplay},
	}
}
