package control

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// guardianBacklog is how many messages of the guardian are read ahead of the loop, so that
// its Stop or its death is noticed while the loop is blocked.
const guardianBacklog = 256

// received is a message from another process, or the error that ended the connection.
type received struct {
	msg  *ipc.Message
	file *os.File
	err  error
}

// receive passes messages on. It calls last at a Stop and at the end of the connection.
func receive(c *ipc.Conn, out chan<- received, last func()) {
	for {
		m, f, err := c.Receive()
		if err != nil || m.Stop != nil {
			last()
		}
		out <- received{m, f, err}
		if err != nil {
			return
		}
	}
}

// loop handles messages and jobs until the process has to stop.
func (p *process) loop(fromGuardian, fromVRRP <-chan received, signals <-chan os.Signal) error {
	var tick, signalDeadline <-chan time.Time // an idle node without a mesh never wakes up
	ticks := 0
	for {
		if p.mesh() != nil && tick == nil {
			tick = time.Tick(time.Second)
		}
		// Messages of the vrrp process wait in the socket until the first configuration is active,
		// because its first transitions need their scripts too.
		vrrp := fromVRRP
		if p.parsed == nil {
			vrrp = nil
		}
		select {
		case r := <-fromGuardian:
			if errors.Is(r.err, io.EOF) || errors.Is(r.err, syscall.ECONNRESET) {
				p.log.Warn("the guardian has died, stopping")
				p.drainVRRP(fromVRRP)
				return p.stopWithoutGuardian()
			}
			if r.err != nil {
				return fmt.Errorf("control socket: %w", r.err)
			}
			if r.msg.Stop != nil {
				p.drainVRRP(fromVRRP)
				if r.msg.Stop.Restarts {
					return p.stopForRestart()
				}
				return p.stop()
			}
			p.handleGuardian(r)
		case r := <-vrrp:
			if errors.Is(r.err, io.EOF) || errors.Is(r.err, syscall.ECONNRESET) {
				p.vrrpEnded, fromVRRP = true, nil // the guardian decides what happens next
				continue
			}
			if r.err != nil {
				return fmt.Errorf("events socket: %w", r.err)
			}
			p.receivedFromVRRP(r)
		case job := <-p.jobs:
			job()
		case <-p.handingOver:
			return p.handOver()
		case <-tick:
			ticks++
			p.tick(ticks)
		case <-signals:
			signalDeadline = time.After(signalGracePeriod)
		case <-signalDeadline:
			return p.stop()
		}
	}
}

// tick runs every second once the node has been in a mesh.
func (p *process) tick(n int) {
	// Changes arrive as messages. This snapshot refreshes ages and makes up for lost messages.
	if n%largeClusterTicks == 0 || !p.cluster.Member().IsLarge() {
		p.requestSnapshot()
	}
	if m := p.mesh(); m != nil {
		p.isolation.Tick()
		p.isolationLog.check(p, m)
	}
}

// largeClusterTicks is the number of seconds between routine snapshots in a large cluster.
const largeClusterTicks = 5

// signalGracePeriod is how long the process waits for the guardian after a signal. A signal to all
// three processes means that the daemon should stop, and the guardian does that in order.
const signalGracePeriod = time.Second

func (p *process) handleGuardian(r received) {
	switch m := r.msg; {
	case m.Prepare != nil:
		reply := &ipc.Prepared{Gen: m.Prepare.Gen}
		if err := p.prepare(m.Prepare.Gen, r.file); err != nil {
			reply.Err = err.Error()
		}
		p.sendGuardian(&ipc.Message{Prepared: reply})
	case m.Commit != nil:
		p.commit(m.Commit.Gen)
	case m.Dump != nil:
		go p.writeDump(m.Dump)
	case m.Leave != nil:
		go p.handleLeave(m.Leave)
	case m.Reloaded != nil:
		p.handleReloaded(m.Reloaded)
	case m.Notice != nil:
		p.handleNotice(m.Notice)
	case m.RestartPlan != nil:
		p.restarting.plans.complete(m.RestartPlan, func(id uint64) bool { return id == m.RestartPlan.ID })
	case m.RestartFailed != nil:
		p.restartFailed(m.RestartFailed.Err)
	case m.HandOver != nil:
		go p.beginHandOver()
	case m.HandedOver != nil && r.file != nil:
		p.inherit(m.HandedOver.Name, r.file)
		return
	}
	if r.file != nil {
		r.file.Close()
	}
}

// handleNotice records something that the guardian has observed. The result of a reload arrives
// separately; see handleReloaded.
func (p *process) handleNotice(n *ipc.Notice) {
	if n.Released {
		// Demote the scripts first, since the resignation lets another node promote its own.
		p.vrrpCrashed()
		p.resignForCrashed()
	}
	p.event(n.Code, "", n.Text)
	if n.Code == reasoncode.ReloadRefused || n.Code == reasoncode.ReloadPartlyRefused {
		p.refusals.Add(1)
	} else if n.Level == "error" {
		p.alarms.Note(status.Alarm{Severity: status.Warning, Text: n.Text, At: time.Now()})
	}
}

func (p *process) receivedFromVRRP(r received) {
	if r.msg.States != nil {
		p.attachStates(r.msg.States, r.file)
	} else {
		p.handleVRRP(r.msg)
	}
	if r.file != nil {
		r.file.Close()
	}
}

func (p *process) handleVRRP(m *ipc.Message) {
	switch {
	case m.Hello != nil:
		p.handleHello(m.Hello)
	case m.Begun != nil:
		p.commit(m.Begun.Gen)
	case m.State != nil:
		p.stateChanged(m.State)
	case m.UnknownRouter != nil:
		p.heardUnknownRouter(m.UnknownRouter)
	case m.Refused != nil:
		p.snmp.current.Load().Refused(m.Refused)
	case m.Event != nil:
		e := events.New(m.Event.Code, m.Event.Instance, m.Event.Text)
		e.At = m.Event.At
		p.recordEvent(e)
	case m.Adjusted != nil:
		p.overrides.pending.complete(nil, func(id uint64) bool { return id <= m.Adjusted.Seq })
	case m.Stall != nil:
		p.stalls.Add(m.Stall)
	case m.Gate != nil:
		replaceValue(p.gatePlaces, m.Gate.GatePlaces)
	case m.BFD != nil:
		p.lvsSessions([]ipc.BFDStatus{*m.BFD})
	case m.Snapshot != nil:
		p.lvsSessions(m.Snapshot.BFD)
		if p.snapshots.Add(m.Snapshot) {
			p.handleSnapshot()
		}
	}
}

// handleHello repeats everything that a new vrrp process, or one with a new configuration, must know.
func (p *process) handleHello(hello *ipc.Hello) {
	p.vrrpReplaced(hello.Boot)
	p.announceTrackers()
	restarted := hello.Boot != p.vrrpBoot
	if restarted {
		p.sendFailoverTime()
		for on, support := range p.lan.Supports() {
			p.sendLANSupport(on, support)
		}
		p.overrides.pending.complete(errVRRPEnded, func(uint64) bool { return true })
		p.cluster.VRRPRestarted()
		if m := p.mesh(); m != nil {
			m.pusher.StandAgain()
		}
	}
	p.resignOrphansOnLAN(!restarted)
	p.vrrpBoot = hello.Boot
	seq := p.requestSnapshot()
	if p.repeat {
		p.repeat = false
		p.repeatSeq = seq
	}
}

// sendFailoverTime tells the vrrp process how soon this node may be replaced under failover_speed
// auto. Only the loop may call it.
func (p *process) sendFailoverTime() {
	p.sendVRRP(&ipc.Message{AutoLease: &ipc.AutoLease{Duration: status.TermOf(p.stalls.FailoverTime())}})
}
