package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

func (i *Instance) path() string { return "vrrp_instance " + i.Name }

// maxV3Interval is the largest 12-bit number of centiseconds.
const maxV3Interval = 40950 * time.Millisecond

const centisecond = 10 * time.Millisecond

// checkInstance validates one instance. It returns false if the instance cannot run and is dropped,
// as in keepalived.
func (d *decoder) checkInstance(i *Instance) bool {
	usable, say := true, d.sayOf(&i.Block, i.path())
	ignore := d.sayKind(KindInstanceIgnored, &i.Block, i.path())
	settle(say, i.Interface != "" && i.VRF != "", &i.VRF, "", "vrf", "conflicts with interface, it is ignored", "keep one of them")
	if i.Interface == "" {
		usable = d.checkRouted(i, say, ignore)
	}
	if i.Interface == "lo" {
		ignore("interface", Error, General, "lo cannot carry VRRP, the instance is ignored", "name the interface that reaches the peers")
		usable = false
	}
	if i.VRID == 0 {
		usable = false
		if !i.Has("virtual_router_id") {
			ignore("virtual_router_id", Error, General, "is missing, the instance is ignored", "virtual_router_id N, 1 to 255, the same on all peers")
		}
	}
	if i.Strict { // first, because later checks depend on the version and on NoVIP
		settle(say, i.Family == IPv6 && i.Version == 2, &i.Version, 3, "version", "2 does not support IPv6 under vrrp_strict, 3 is used", "version 3, the same on all peers")
		if i.Family == IPv6 && !i.Unicast && len(i.VIPs) > 0 && !i.VIPs[0].Prefix.Addr().IsLinkLocalUnicast() {
			say("virtual_ipaddress", Warning, General, "the first IPv6 address is not link-local, which vrrp_strict requires", "put an address of fe80::/10 first")
		}
		settle(say, i.NoVIP, &i.NoVIP, false, "no_virtual_ipaddress", "conflicts with vrrp_strict, it is reset", "virtual_ipaddress { ADDRESS ... }")
	}
	if pos, has := d.otherFamily[i]; has && len(i.VIPs)+len(i.VIPsExcluded) == 0 {
		i.Unread = append(i.Unread, pos) // a master without any address would serve nobody
	}
	i.checkEmpty(say)
	settle(say, i.NoPreempt && i.Priority == 255, &i.NoPreempt, false, "nopreempt", "conflicts with priority 255, it is cleared", "the address owner always takes over; lower the priority")
	settle(say, i.NoPreempt && i.State == Master, &i.NoPreempt, false, "nopreempt", "conflicts with state MASTER, it is cleared", "use state BACKUP on all nodes")
	settle(say, i.PreemptDelay > 0 && i.Strict, &i.PreemptDelay, 0, "preempt_delay", "conflicts with vrrp_strict, it is cleared", "")
	settle(say, i.PreemptDelay > 0 && i.NoPreempt, &i.PreemptDelay, 0, "preempt_delay", "conflicts with nopreempt, it is cleared", "keep one of them")
	settle(say, i.PreemptDelay > 0 && i.State == Master, &i.PreemptDelay, 0, "preempt_delay", "conflicts with state MASTER, it is cleared", "use state BACKUP on all nodes")
	i.checkInterval(say)
	checkSpeed(say, &i.FailoverSpeed, i.timeout())
	i.checkAuth(say)
	d.checkUnicast(i, say)
	if i.Strict {
		i.checkStrict(say)
	}
	d.checkSpace(i, say)
	virtual := i.VMAC != nil || i.IPVlan != nil
	settle(say, i.VMACXmitBase && !virtual, &i.VMACXmitBase, false, "vmac_xmit_base", "needs use_vmac", "remove it, or add use_vmac")
	settle(say, i.PromoteSecondaries && virtual, &i.PromoteSecondaries, false, "promote_secondaries", "is always on for the interface of use_vmac, it is ignored", "remove it")
	if i.VMAC != nil && i.IPVlan != nil {
		say("use_ipvlan", Error, General, "excludes use_vmac", "keep one of them")
	}
	if v := i.IPVlan; v != nil && i.Family == IPv4 && !v.Addr.IsValid() {
		say("use_ipvlan", Error, General, "needs a source address, the instance stays in FAULT", "use_ipvlan ADDRESS/LENGTH")
		i.Fault = "use_ipvlan has no source address"
	}
	if i.Unicast && i.Has("mcast_dst_ip") {
		say("mcast_dst_ip", Warning, General, "conflicts with unicast_peer, it is ignored", "keep one of them")
	}
	d.checkTracking(i)
	d.checkCloud(i, say)
	return usable
}

// checkRouted validates an instance without an interface. If its adverts are routed to unicast
// peers, a source address is enough.
func (d *decoder) checkRouted(i *Instance, say, ignore sayFunc) bool {
	switch {
	case len(i.UnicastPeers) == 0:
		ignore("interface", Error, General, "is missing, the instance is ignored", "interface IFNAME")
	case !i.UnicastSrcIP.IsValid() || i.UnicastSrcIP.IsLinkLocalUnicast():
		ignore("interface", Error, General, "is missing, and there is no source address; the instance is ignored", "interface IFNAME, or unicast_src_ip ADDRESS")
	case i.VMAC != nil || i.IPVlan != nil:
		ignore("interface", Error, General, "is missing but required by use_vmac and use_ipvlan; the instance is ignored", "interface IFNAME")
	default:
		say("interface", d.divergentBefore(releaseWithoutInterface), General, "is missing, so keepalived 2.2.7 would ignore the instance", "keepmesh and keepalived 2.2.8 accept it; peers with 2.2.7 need interface IFNAME")
		return true
	}
	return false
}

// checkEmpty handles an instance without addresses to advertise. It runs, since it may exist for
// its excluded addresses, routes or scripts. If the addresses were lost to an error it does not, or
// the peers would yield to a master that serves nothing.
func (i *Instance) checkEmpty(say sayFunc) {
	if i.Fault == "" && len(i.Unread) > 0 && len(i.VIPs)+len(i.VIPsExcluded) == 0 {
		i.Fault = "none of its addresses can be read"
	}
	switch {
	case len(i.VIPs) > 0 || i.NoVIP:
	case i.Version == 3 || i.Strict:
		say("virtual_ipaddress", divergent, General, "no address is given; keepalived would not start under version 3 or vrrp_strict", "virtual_ipaddress { ADDRESS ... }")
	default:
		say("virtual_ipaddress", Warning, General, "no address is given", "virtual_ipaddress { ADDRESS ... }")
	}
}

func (i *Instance) checkInterval(say sayFunc) {
	use := func(interval time.Duration, message, hint string) {
		say("advert_int", Warning, General, fmt.Sprintf(message, i.AdvertInterval, interval), hint)
		i.AdvertInterval = interval
	}
	switch {
	case i.Version == 2 && i.AdvertInterval%time.Second != 0:
		use(max(i.AdvertInterval.Round(time.Second), time.Second), "%v is not a whole second, %v is used", "VRRP version 2 counts whole seconds; version 3 counts centiseconds")
	case i.Version == 3 && i.AdvertInterval > maxV3Interval:
		use(maxV3Interval, "%v is too long, %v is used", "VRRP version 3 allows at most 40.95 s")
	case i.Version == 3 && i.AdvertInterval%centisecond != 0:
		use(i.AdvertInterval.Round(centisecond), "%v is rounded to %v", "VRRP version 3 counts hundredths of a second")
	}
}

func (i *Instance) checkAuth(say sayFunc) {
	given := i.Auth.Type != AuthNone
	drop := func(message, hint string) {
		say("authentication", Warning, General, message, hint)
		i.Auth = Auth{}
	}
	switch {
	case i.Version == 3 && given:
		drop("VRRP version 3 has no authentication, it is ignored", "remove it, or use version 2 on all peers")
	case i.Strict && given:
		drop("conflicts with vrrp_strict, it is ignored", "RFC 3768 removed it")
	case given && i.Auth.Pass == "":
		drop("has no auth_pass, it is ignored", "auth_pass PASSWORD, the same on all peers")
	case !given && i.Auth.Pass != "" && !i.Has("auth_type"):
		say("auth_pass", Warning, OursOnly, "has no effect without auth_type", "auth_type PASS")
		i.Auth = Auth{}
	}
	if i.Auth.Type == AuthAH && i.State == Master && i.Priority < 255 {
		say("state", Warning, General, "MASTER conflicts with AH authentication, BACKUP is used", "auth_type PASS, or state BACKUP")
		i.State = Backup
	}
}

func (d *decoder) checkUnicast(i *Instance, say sayFunc) {
	unicast := i.Has("unicast_src_ip") || i.Has("unicast_peer") || i.Has("check_unicast_src")
	absent := i.Interface == "" || d.ifaces != nil && !d.ifaces[i.Interface]
	atEnd := func(keyword, message, hint string) {
		d.report(i.End, Warning, General, i.path(), keyword, message, hint)
	}
	if i.VMAC != nil && unicast && absent && !i.AwaitsSubnet() {
		atEnd("use_vmac", "conflicts with unicast if there is no interface; keepalived clears it", "interface IFNAME")
	} else if i.VMAC != nil && unicast && !i.VMACXmitBase {
		atEnd("use_vmac", "needs vmac_xmit_base with unicast peers, so that has been enabled", "add vmac_xmit_base")
		i.VMACXmitBase = true
	}
	if len(i.UnicastPeers) > 0 {
		if p := i.UnicastPeers[0]; len(i.UnicastPeers) == 1 && p.Addr == i.UnicastSrcIP {
			d.report(p.Pos, Warning, OursOnly, i.path(), "unicast_peer", "lists only this node's own unicast_src_ip, "+p.Addr.String(), "add the other nodes")
		}
		if i.Strict && i.Has("mcast_src_ip") {
			say("mcast_src_ip", Warning, OursOnly, "has no effect with unicast peers", "unicast_src_ip")
		}
		return
	}
	if i.UnicastFaultNoPeer {
		i.Fault = "there is no unicast peer"
	}
	if i.Has("unicast_ttl") {
		atEnd("unicast_ttl", "needs unicast_peer, it is ignored", "unicast_peer { ADDRESS ... }")
		i.UnicastTTL = -1
	}
	for _, k := range []string{"unicast_src_ip", "unicast_peer", "check_unicast_src", "old_unicast_checksum"} {
		if i.Has(k) && !i.UnicastFaultNoPeer {
			say(k, Warning, General, "there is no unicast peer, so adverts use multicast", "unicast_peer { ADDRESS ... }")
			return
		}
	}
}

func (i *Instance) checkStrict(say sayFunc) {
	const reset = " conflicts with vrrp_strict, it is reset"
	if owner := i.Priority == 255; owner != (i.State == Master) {
		say("state", Warning, General, fmt.Sprintf("%v conflicts with priority %d under vrrp_strict", i.State, i.Priority), "MASTER is for the address owner, priority 255")
		if i.State = Backup; owner {
			i.State = Master
		}
	}
	settle(say, i.DownTimerAdverts != 3, &i.DownTimerAdverts, 3, "down_timer_adverts", "a number other than 3"+reset, "")
	settle(say, i.Has("accept") && i.Version == 2 && i.Priority != 255, &i.Accept, false, "accept", "accept mode in version 2"+reset, "")
	for _, k := range []string{"garp_lower_prio_delay", "garp_lower_prio_repeat"} {
		if i.Has(k) {
			say(k, Warning, General, k+reset, "")
		}
	}
	settle(say, i.Has("lower_prio_no_advert") && !i.LowerPrioNoAdvert, &i.LowerPrioNoAdvert, true, "lower_prio_no_advert", "off"+reset, "")
	settle(say, i.HigherPrioSendAdvert, &i.HigherPrioSendAdvert, false, "higher_prio_send_advert", "on"+reset, "")
	settle(say, i.VMACXmitBase, &i.VMACXmitBase, false, "vmac_xmit_base", "vmac_xmit_base"+reset, "")
	if i.VMAC != nil {
		settle(say, i.VMAC.MAC != "", &i.VMAC.MAC, "", "use_vmac", "a custom MAC address"+reset, "")
	}
	if i.Unicast && i.Interface != "" {
		say("unicast_peer", Warning, OursOnly, "conflicts with vrrp_strict in keepalived 2.4, which does not start if the interface supports multicast", "remove vrrp_strict")
	}
}

// checkTracking drops what an instance cannot track, as keepalived does.
func (d *decoder) checkTracking(i *Instance) {
	d.checkTrackers(&i.Tracking, i.path())
	drop := func(t *Track, sev Severity, keyword, message, hint string) bool {
		d.report(t.Pos, sev, General, i.path(), keyword, t.Name+message, hint)
		return true
	}
	ofOwner := func(t *Track, keyword string) bool {
		return i.Priority == 255 && t.Weight != 0 &&
			drop(t, lossy, keyword, " has a weight, which an address owner cannot use; it is not tracked", "priority 255 never changes; lower the priority")
	}
	i.TrackInterfaces = slices.DeleteFunc(i.TrackInterfaces, func(t Track) bool {
		if t.Name == i.Interface {
			return drop(&t, Warning, "track_interface", " is the instance's own interface, the line is ignored", "remove it")
		}
		return ofOwner(&t, "track_interface")
	})
	i.TrackScripts = slices.DeleteFunc(i.TrackScripts, func(t Track) bool { return ofOwner(&t, "track_script") })
}

// checkTrackers drops references to undefined trackers, and gives an unweighted track_script line
// the script's own weight.
func (d *decoder) checkTrackers(t *Tracking, path string) {
	t.TrackScripts = dropUnknown(d, t.TrackScripts, path, "track_script", "vrrp_script", d.defined.scripts)
	for n := range t.TrackScripts {
		x := &t.TrackScripts[n]
		s := d.defined.scripts[x.Name]
		x.Weight, x.Reverse = x.Over(s.Weight, s.Reverse)
	}
	t.TrackFiles = dropUnknown(d, t.TrackFiles, path, "track_file", "track_file", d.defined.files)
	t.TrackProcesses = dropUnknown(d, t.TrackProcesses, path, "track_process", "vrrp_track_process", d.defined.processes)
	t.TrackBFDs = slices.DeleteFunc(dropUnknown(d, t.TrackBFDs, path, "track_bfd", "bfd_instance", d.defined.bfds), func(x Track) bool {
		usable := d.defined.bfds[x.Name].ForVRRP()
		if !usable {
			d.report(x.Pos, Error, General, path, "track_bfd", "bfd_instance "+x.Name+" is for checkers only, the line is ignored", "add vrrp to it")
		}
		return !usable
	})
}

func dropUnknown[T any](d *decoder, list []Track, path, keyword, kind string, have map[string]T) []Track {
	return slices.DeleteFunc(list, func(t Track) bool {
		_, known := have[t.Name]
		if !known {
			name := printable(t.Name)
			d.report(t.Pos, Error, General, path, keyword,
				fmt.Sprintf("there is no %s %s, the line is ignored", kind, name), cmp.Or(nearest(t.Name, maps.Keys(have)), "define it with "+kind+" "+name+" { ... }"))
		}
		return !known
	})
}
