package vrrpd

import (
	"encoding/hex"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// A Snapshot message carries at most partSize instances with partAddresses addresses in all, but at
// least one instance. That keeps it below ipc.MaxMessage.
const partSize, partAddresses = 40, 600

// nextPart returns how many of the instances the next message carries.
func (p *process) nextPart(views []vrrp.InstanceView) (count int) {
	for addresses := 0; count < min(len(views), partSize); count++ {
		if i := p.lookup(views[count].ID); i != nil {
			addresses += len(i.vips) + len(views[count].Contributions) // a tracker counts as an address
		}
		if addresses > partAddresses && count > 0 {
			break
		}
	}
	return count
}

// snapshot sends the whole state to the control process, in several parts if necessary.
func (p *process) snapshot(seq uint64) {
	now, wall := speaker.Now(), time.Now()
	views := p.speaker.Views()
	untracked := p.untrackedLinks(views)
	for part := 0; part == 0 || len(views) > 0; part++ {
		end := p.nextPart(views)
		s := &ipc.Snapshot{
			Seq: seq, Part: part, More: end < len(views), At: wall, Boot: p.boot,
			WirePort: p.wirePort(), WireError: p.wireError, GateError: p.gates.fault(p.instances), GateRefused: p.gates.refused, LateTimers: p.lateTimers,
		}
		s.Instances = slices.Grow(s.Instances, end)
		for n := range end {
			if i := p.lookup(views[n].ID); i != nil {
				s.Instances = append(s.Instances, p.status(i, &views[n], now, wall))
			}
		}
		views = views[end:]
		if !s.More {
			s.RealTime, s.Ordinary = p.scheduling.isRealTime()
			refused, last := p.speaker.Refused()
			s.Refused = refusals(now, refused)
			if last != 0 {
				s.RefusedAt = wall.Add(-now.Sub(last))
			}
			s.Voters, s.Leases = p.speaker.Quorum.VotersVersion(), ipc.LeaseHolder(p.speaker.Quorum.LeaseHolder())
			s.VoterStates = voterStates(p.speaker.Quorum.VoterStates())
			s.Rehearsed = voterStates(p.speaker.Quorum.Rehearsed())
			for _, v := range p.speaker.Quorum.FarVoters() {
				s.Far = append(s.Far, ipc.FarVoter{Node: v.Name, MS: v.Trip.Milliseconds()})
			}
			s.Probes, s.Defects = p.ports.statuses(), p.defects()
			s.StartupDelayMS = p.speaker.StartupDelayLeft(now).Milliseconds()
			s.HandingOver = p.speaker.Quorum.IsHandingOver(now)
			for _, x := range p.speaker.Paths() {
				path := ipc.WirePath{Node: x.Name, Local: x.Local.String()}
				if x.At != 0 {
					path.HeardMS = new(now.Sub(x.At).Milliseconds())
				}
				s.Paths = append(s.Paths, path)
			}
			for _, x := range p.speaker.LANs() {
				s.LANs = append(s.LANs, ipc.LANPath{Node: x.Name, Port: x.Port, HeardMS: now.Sub(x.At).Milliseconds()})
			}
			s.Groups, s.BFD = p.groupStatus(now, wall), p.bfd.statuses()
			s.Links = p.linkStatuses()
			s.Untracked = untracked
			s.Duplicates = p.duplicates(now, wall)
		}
		p.send(&ipc.Message{Snapshot: s})
	}
}

func (p *process) status(i *instance, v *vrrp.InstanceView, now vrrp.Instant, wall time.Time) ipc.InstanceStatus {
	stats := p.speaker.Stats(i.id)
	stats.Garp = i.garp
	s := ipc.InstanceStatus{
		Name: i.cfg.Name, Family: int(i.cfg.Key.Family), VRID: int(i.cfg.Key.VRID), Interface: i.cfg.Key.Interface,
		State: v.State.String(), Since: wall.Add(-now.Sub(v.Since)), Priority: int(v.Priority), Effective: int(v.Effective),
		Reason: v.Reason, Cause: ipc.CauseOf(v.Cause), AdvertMS: i.cfg.AdvertInterval.Milliseconds(), DownMS: v.DownInterval.Milliseconds(),
		LearntMS: v.LearntInterval.Milliseconds(),
		Policy:   i.settings.Policy, Stats: ipc.Stats(stats.Counters), Patience: string(preemptMode(&i.cfg)),
		Unasked: i.settings.LANProbe == config.Off, UDP: i.settings.UDP, UDPPort: i.settings.UDPPort, Protocol: packet.ProtocolVRRP,
	}
	s.Transition = p.states.latest(ipc.Instance, i.cfg.Name)
	if i.settings.Base != s.Interface {
		s.Base = i.settings.Base
	}
	if x := &i.settings.Pool; x.Name != "" {
		s.Pool = &ipc.Pool{Name: x.Name, Unit: x.Unit, Weight: x.Weight, DelayMS: x.Delay.Milliseconds(), Manual: x.Manual}
	}
	s.CloudSpeed = i.settings.CloudSpeed
	if i.settings.Cloud {
		s.Routed = true
		if i.cfg.NoPreempt {
			s.Patience = string(ipc.PreemptByCloudHandover)
		}
	}
	if p.speaker.Vetoes.DefersPreemption() && s.Patience == "" && s.IsBackup() {
		s.Patience = string(ipc.PreemptAfterSync)
	}
	if i.settings.AuthAH {
		s.Protocol = packet.ProtocolAH
	}
	for n := range i.settings.Peers {
		s.Unicast = append(s.Unicast, i.settings.Peers[n].Addr.String())
	}
	if v.State == vrrp.Fault && len(v.Faults) > 0 {
		s.Reason = v.Faults[0]
		s.Cause = ipc.CauseOf(v.FirstFault)
	}
	if v.State == vrrp.Initialize && len(v.Waiting) > 0 {
		s.Reason = "waiting for " + string(v.Waiting[0])
		s.Cause = ipc.Cause{Code: reasoncode.AwaitingTracker, Tracker: string(v.Waiting[0])}
	}
	if v.Source.IsValid() {
		s.Source = v.Source.String()
	}
	i.listAddresses(&s)
	s.SetTrackers(v.Contributions)
	if h := v.Heard[vrrp.LAN]; h.At != 0 && v.State == vrrp.Backup {
		s.Master, s.MasterPriority = h.Source.String(), int(h.Priority)
	}
	if stats.Refuser.IsValid() {
		s.Refused, s.Refuser = refusals(now, stats.Refusals()), stats.Refuser.String()
		s.RefusedAt = wall.Add(-now.Sub(stats.RefusedAt))
	}
	s.Shut = v.State == vrrp.Active && p.gates.shut(i)
	s.CannotSend = v.State == vrrp.Active && p.speaker.CannotSend(i.id)
	s.Silent = v.State != vrrp.Active && i.stays && i.overlapEnd == 0 && p.gates.gate != nil
	s.Verdict, s.VerdictCode, s.VerdictText = p.speaker.Vetoes.Verdict(i.id)
	s.Apart = p.speaker.Vetoes.HoldersApart(i.id)
	leased, mark := p.speaker.Quorum.LeasedAddresses(i.id)
	s.Mark = mark
	if l, ok := p.speaker.Quorum.Lease(now, i.id); ok {
		s.Epoch, s.LeaseMS, s.Leased = l.Epoch, l.Left.Milliseconds(), leased
		s.PromisedMS, s.ReservedMS = l.Promised.Milliseconds(), l.Reserved.Milliseconds()
		if s.PromisedMS == 0 {
			s.PromisedMS = -1
		}
	}
	term, brake := p.speaker.Quorum.LeaseDuration(i.id)
	s.TermMS, s.Brake = term.Milliseconds(), string(brake)
	s.ByTimer = p.speaker.Quorum.WaitsForVRRPTimer(i.id)
	if term == 0 {
		timeout, brake := p.speaker.Availability.PairTimeout(i.id)
		s.PairMS, s.Brake = timeout.Milliseconds(), string(brake)
	}
	s.HoldsUnleased = p.cfg.KeepUnleased
	s.OffLAN = p.speaker.LAN.MembersOffLAN(i.id)
	s.HasMasterScript = i.settings.Scripts.Promote
	s.NoHeir = p.speaker.Quorum.CannotInherit(i.id)
	speed, slowedBy := p.speaker.Speed(i.id)
	s.Speed, s.SlowedBy = string(speed), slowedBy
	if x, ok := p.speaker.Announcer.Verified(i.id); ok {
		s.Verified = &ipc.Verified{By: x.By, Doubt: x.Doubt}
		if x.At != 0 {
			s.Verified.At = wall.Add(-now.Sub(x.At))
		}
	}
	s.Heard = p.heardRouters(i, now)
	s.Strangers = p.foreignRouters(i, now)
	return s
}

// heardRouters returns the last advert of each sender.
func (p *process) heardRouters(i *instance, now vrrp.Instant) (heard []ipc.Heard) {
	for _, h := range p.speaker.Senders(i.id) {
		x := ipc.Heard{
			Wire: ipc.WireLAN, Priority: int(h.Priority), Usual: int(h.UsualPriority),
			AgeMS: now.Sub(h.At).Milliseconds(), Foreign: h.Foreign, Released: h.Released,
		}
		if h.Source.IsValid() {
			x.Source = h.Source.String()
		}
		if h.Wire == vrrp.Mesh {
			x.Wire, x.Node = ipc.WireMesh, hex.EncodeToString(h.Node[:])
		}
		heard = append(heard, x)
	}
	return heard
}

func (i *instance) listAddresses(s *ipc.InstanceStatus) {
	all := i.settings.Addresses()
	all = all[:min(len(all), len(i.settings.VIPs)+ipc.MaxExcluded)]
	for n := range all {
		a := &all[n]
		if n < len(i.settings.VIPs) {
			s.VIPs = append(s.VIPs, a.Prefix.String())
		} else {
			s.Excluded = append(s.Excluded, a.Prefix.String())
		}
		if a.Dev != s.Interface && a.Dev != i.settings.Base {
			s.Devs = append(append(s.Devs, make([]string, n-len(s.Devs))...), a.Dev)
		}
	}
}

func (p *process) foreignRouters(i *instance, now vrrp.Instant) (out []ipc.Stranger) {
	for _, x := range p.speaker.Guard.ForeignRouters(i.id) {
		y := ipc.Stranger{Source: x.Source.String(), Priority: int(x.Priority), AgeMS: now.Sub(x.At).Milliseconds(), Obeyed: x.Obey != fencing.Ignored}
		for _, a := range x.Addresses {
			y.Addresses = append(y.Addresses, a.String())
		}
		for _, n := range p.speaker.UnknownVRIDs(i.cfg.Key.Interface, i.cfg.Key.Family) {
			y.Numbers = append(y.Numbers, int(n))
		}
		out = append(out, y)
	}
	return out
}

// preemptMode returns the statement that prevents or delays preemption, or "".
func preemptMode(c *vrrp.InstanceConfig) ipc.PreemptMode {
	switch {
	case c.NoPreempt:
		return ipc.NoPreempt
	case c.PreemptDelay > 0:
		return ipc.PreemptAfter(c.PreemptDelay)
	}
	return ""
}

func refusals(now vrrp.Instant, list []speaker.Refusal) []ipc.Refusal {
	var out []ipc.Refusal
	for _, r := range list {
		x := ipc.Refusal{Cause: r.Cause, Count: r.Count}
		if r.Last != 0 {
			x.AgeMS = now.Sub(r.Last).Milliseconds()
		}
		out = append(out, x)
	}
	return out
}

func (p *process) groupStatus(now vrrp.Instant, wall time.Time) []ipc.GroupStatus {
	var out []ipc.GroupStatus
	for _, g := range p.speaker.Groups() {
		s := ipc.GroupStatus{Name: g.Name, State: g.State.String(), Since: wall.Add(-now.Sub(g.Since)), Transition: p.states.latest(ipc.Group, g.Name)}
		for _, m := range g.Members {
			if i := p.lookup(m); i != nil {
				s.Members = append(s.Members, i.cfg.Name)
			}
		}
		out = append(out, s)
	}
	return out
}

// wirePort returns the port on which the peer link is open, or 0.
func (p *process) wirePort() uint16 {
	if p.wire == nil || len(p.wire.Binds) == 0 || p.wireError != "" {
		return 0
	}
	return p.wire.Binds[0].Port()
}

func voterStates(contacts []lease.Contact) (out []ipc.VoterState) {
	for _, v := range contacts {
		out = append(out, ipc.VoterState{
			UUID: hex.EncodeToString(v.Voter[:]), State: ipc.Vote(v.State), WaitMS: v.Wait.Milliseconds(), TripMS: v.Trip.Milliseconds(), Lossy: v.Lossy,
			NeedsSet: v.NeedsSet,
		})
	}
	return out
}
