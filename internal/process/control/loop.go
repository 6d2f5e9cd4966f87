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
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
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
			if r.msg.NotStopping != nil {
				return p.stop()
			}
			if r.msg.Stopping != nil {
				signals, signalDeadline = nil, nil // the guardian orders the stop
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
			signals, signalDeadline = nil, time.After(p.reportSignal())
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
	if p.mesh() != nil {
		p.each(func(s *host.Service) func() { return s.Tick })
	}
}

// largeClusterTicks is the number of seconds between routine snapshots in a large cluster.
const largeClusterTicks = 5

// reportSignal handles SIGTERM, and returns how long to wait for the guardian. A signal to all three
// processes means that the daemon should stop, and the guardian does that in order.
func (p *process) reportSignal() time.Duration {
	if !p.mayVote() {
		return time.Second
	}
	p.sendGuardian(&ipc.Message{Signalled: &ipc.Signalled{}})
	return ipc.StoppingPatience
}

// mayVote reports whether this node is in a cluster, or about to be.
func (p *process) mayVote() bool { return p.cluster.IsStarting() || p.cluster.Member() != nil }

func (p *process) handleGuardian(r received) {
	for s := range xslices.Refs(p.services) {
		if s.FromGuardian != nil {
			s.FromGuardian(r.msg)
		}
	}
	switch m := r.msg; {
	case m.Prepare != nil:
		reply := &ipc.Prepared{Gen: m.Prepare.Gen}
		if err := p.prepare(m.Prepare.Gen, r.file); err != nil {
			reply.Err = err.Error()
		}
		p.sendGuardian(&ipc.Message{Prepared: reply})
	case m.Commit != nil:
		p.commit(m.Commit.Gen)
	case m.Reloaded != nil:
		p.handleReloaded(m.Reloaded)
	case m.SubnetWarnings != nil:
		p.subnetWarnings.Store(m.SubnetWarnings)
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
		p.each(func(s *host.Service) func() { return s.VRRPCrashed })
	}
	p.event(n.Code, "", n.Text)
	if n.Code == reasoncode.ReloadRefused || n.Code == reasoncode.ReloadPartlyRefused {
		p.refusals.Add(1)
	} else if n.Level == "error" {
		p.alarms.Note(status.NewAlarm(status.OfLog, n.Text).WithTime(time.Now()))
	}
}

func (p *process) receivedFromVRRP(r received) {
	for s := range xslices.Refs(p.services) {
		if s.FromVRRP != nil {
			s.FromVRRP(r.msg, r.file)
		}
	}
	p.handleVRRP(r.msg)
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
	case m.Event != nil:
		e := events.New(m.Event.Code, m.Event.Instance, m.Event.Text)
		e.At = m.Event.At
		p.recordEvent(e)
	case m.Snapshot != nil:
		if p.snapshots.Add(m.Snapshot) {
			p.handleSnapshot()
		}
	}
}

// handleHello has the services repeat everything that a new vrrp process, or one with a new
// configuration, must know.
func (p *process) handleHello(hello *ipc.Hello) {
	isNew := hello.Boot != p.vrrpBoot
	p.vrrpBoot = hello.Boot
	for s := range xslices.Refs(p.services) {
		if s.VRRPReady != nil {
			s.VRRPReady(hello.Boot, isNew)
		}
	}
	p.requestSnapshot()
}
