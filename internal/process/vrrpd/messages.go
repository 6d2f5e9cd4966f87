package vrrpd

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/fencing/outdated"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// send queues a message for the control process. Messages are sent in order, in the same turn of
// the loop unless other instances are about to take over.
func (p *process) send(m *ipc.Message) { p.backlog.messages = append(p.backlog.messages, m) }

// answer sends a message to the guardian.
func (p *process) answer(m *ipc.Message) {
	if err := p.control.Send(m, nil); err != nil {
		p.log.Error("cannot answer the guardian", "err", err)
	}
}

// event adds a line to the event log.
func (p *process) event(code reasoncode.Code, instance, text string) {
	p.send(&ipc.Message{Event: &ipc.Event{At: time.Now(), Code: code, Instance: instance, Text: text}})
}

func (p *process) readEvents() {
	for {
		m, file, err := p.events.Receive()
		if err != nil {
			if !errors.Is(err, unix.EAGAIN) {
				p.log.Warn("cannot read from the control process", "err", err)
			}
			return
		}
		if file != nil {
			file.Close()
		}
		switch {
		case m.Hello != nil:
			p.shareStates()
			p.snapshot(0)
			p.gates.sendPlaces()
		case m.SnapshotRequest != nil:
			if m.SnapshotRequest.Clear {
				p.answerSnapshotRequest() // before the counters are cleared
				p.speaker.ClearStats()
			}
			for _, name := range m.SnapshotRequest.Prolong {
				if i := p.named(name); i != nil {
					p.speaker.Quorum.Prolong(i.id)
				}
			}
			if m.SnapshotRequest.Rehearse {
				p.speaker.Quorum.Rehearse()
			}
			p.speaker.Quorum.PingVoters()
			p.backlog.snapshotSeq = m.SnapshotRequest.Seq
		case m.Tracker != nil:
			p.speaker.Inject(tracker(m.Tracker))
		case m.Failing != nil:
			p.speaker.Elections.SetFailing(vrrp.TrackerID(m.Failing.ID), m.Failing.On)
		case m.Adjust != nil:
			p.adjust(m.Adjust)
		case m.Copying != nil:
			p.awaitConnections(m.Copying.IsWaiting)
		case m.Wire != nil:
			p.setWire(m.Wire)
		case m.Faults != nil:
			p.gates.repair(m.Faults.Gate, p.links)
		case m.Announce != nil:
			if i := p.named(m.Announce.Instance); i != nil && i.holding {
				p.announce(i, i.byIf, 1)
			}
		case m.Overlap != nil:
			p.tasks.Do(func() { p.overlap(m.Overlap) })
		case m.Assignment != nil:
			p.setAssignment(m.Assignment)
		case m.Fail != nil:
			fail(m.Fail)
			p.stalls.excuse(speaker.Now())
		case m.Farewell != nil:
			p.speaker.Quorum.ReleaseForCrashed(m.Farewell.LeaseBoot)
			p.speaker.ResignForCrashed(m.Farewell.Instances)
		case m.EndStartupDelay != nil:
			p.speaker.Inject(&vrrp.EndStartupDelay{})
		case m.Override != nil:
			p.override(m.Override)
		default:
			p.learnOfCluster(m)
		}
	}
}

// learnOfCluster takes what the control process has found out about the other nodes and the LAN.
func (p *process) learnOfCluster(m *ipc.Message) {
	switch {
	case m.AutoLease != nil:
		p.votes.autoDuration = m.AutoLease.Duration
		p.votes.setPolicy(&p.cfg)
	case m.Speeds != nil:
		p.votes.receiveSpeeds(m.Speeds)
	case m.ConfigUnconfirmed != nil:
		p.knowsConfirmation = true
		p.speaker.Guard.SetUnconfirmed(m.ConfigUnconfirmed.On)
	case m.FailingHolders != nil:
		p.speaker.Guard.SetFailingHolders(m.FailingHolders.Instances)
	case m.ConfigStanding != nil:
		p.setStanding(m.ConfigStanding)
	case m.Probing != nil:
		p.setProbing(m.Probing)
	case m.Voters != nil:
		p.votes.receiveVoters(m.Voters, &p.cfg)
	}
}

// assumeUnconfirmed treats a pushed version as unconfirmed until the control process knows better.
func (p *process) assumeUnconfirmed() {
	if !p.knowsConfirmation {
		p.speaker.Guard.SetUnconfirmed(p.cfg.IsPushed)
	}
}

func (p *process) setStanding(s *ipc.ConfigStanding) {
	p.standing = s
	p.speaker.SetStanding(outdated.Standing(*s))
}

func (p *process) setAssignment(a *ipc.Assignment) {
	switch i := p.named(a.Instance); {
	case i == nil:
	case a.Here:
		p.speaker.Availability.SetAssignment(i.id, fencing.AssignedHere)
	case a.Elsewhere:
		p.speaker.Availability.SetAssignment(i.id, fencing.AssignedElsewhere)
	default:
		p.speaker.Availability.SetAssignment(i.id, fencing.Unassigned)
	}
}

// fail simulates a failure for a drill. A sleeping process is as silent as a stopped one, and
// resumes without help.
func fail(f *ipc.Fail) {
	if f.Kill {
		_ = unix.Kill(unix.Getpid(), unix.SIGKILL)
	}
	time.Sleep(f.For)
}

func tracker(t *ipc.Tracker) *vrrp.TrackerChanged {
	state := max(slices.Index(ipc.TrackerStates[:], t.State), int(vrrp.Unknown))
	return &vrrp.TrackerChanged{ID: vrrp.TrackerID(t.ID), State: vrrp.TrackerState(state), Value: t.Value, Cause: t.Cause}
}

// setWire opens the peer link or updates its members. Peers that the message does not name are
// kept.
func (p *process) setWire(w *ipc.Wire) {
	cfg := fencing.PeerLinkConfig{Self: w.Self, SelfName: w.SelfName, Binds: w.Binds, Boot: w.Boot}
	if p.wire != nil && p.wire.Self != w.Self {
		clear(p.peers) // their keys belong to the previous identity
	}
	for _, id := range w.Gone {
		delete(p.peers, id)
	}
	for _, peer := range w.Peers {
		p.peers[peer.Node] = fencing.Member(peer)
	}
	for _, peer := range p.peers {
		cfg.Peers = append(cfg.Peers, peer)
	}
	slices.SortFunc(cfg.Peers, func(a, b fencing.Member) int { return bytes.Compare(a.Node[:], b.Node[:]) })
	for _, source := range w.PreviousSources {
		if p.wire == nil || !slices.Contains(p.wire.PreviousSources, source) { // another router may get the address later
			p.speaker.ForgetOutsider(source)
		}
	}
	p.wire, p.wireError = w, ""
	if err := p.speaker.SetPeerLink(cfg); err != nil {
		p.wireError = err.Error()
		p.log.Error("the peer link is down, VRRP continues without it", "err", err)
		p.event(reasoncode.PeerLinkDown, "", "the peer link is down, VRRP continues without it: "+err.Error())
	}
}
