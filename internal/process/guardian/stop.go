package guardian

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/vrrp"
)

// afterScripts is the time that the control process gets at shutdown, beyond that of its scripts,
// to leave the mesh and clean the IPVS table.
const afterScripts = 3 * time.Second

// controlStopTime is how long the control process may take to exit.
func (g *Guardian) controlStopTime() time.Duration {
	limit := g.demotionTime() + g.version.ChildWait + afterScripts
	if g.demotionTime() > 0 {
		limit += g.version.ChildWait // the demotion has this time too, before STOP
	}
	if len(g.version.Control.Connections.Instances) > 0 {
		limit += settings.ConnectionsStopTime
	}
	if g.version.Control.LVS.KeepsConnections {
		limit += settings.LastCopyTime
	}
	return limit
}

// demotionTime is how long the demotion of a stop may take to start, while the vrrp process keeps its
// leases. It is 0 if a stop demotes no script.
func (g *Guardian) demotionTime() time.Duration {
	waits := func(i *settings.Instance) bool {
		return (i.Leases() || g.version.VRRP.Standalone) && (i.Scripts.Demote || i.Scripts.End)
	}
	if slices.ContainsFunc(g.version.VRRP.Instances, waits) {
		return timing.DemotionTimeout
	}
	return 0
}

// vrrpStopTime is how long the vrrp process may take to exit.
func (g *Guardian) vrrpStopTime() time.Duration {
	var delay time.Duration
	for _, i := range g.version.VRRP.Instances {
		if i.Leases() {
			delay = max(delay, i.Scripts.StopDelay)
		}
	}
	return g.version.ChildWait + g.demotionTime() + delay
}

// how many times the control process may be started to complete its shutdown
const endingLives = 2

func (g *Guardian) ending() time.Duration {
	vrrp := g.vrrpStopTime() + prepareTime
	control := prepareTime + g.controlStopTime()
	all := vrrp + endingLives*control + prepareTime
	if g.demotionTime() > 0 {
		all += prepareTime // for bringUpScripts
	}
	if g.clouds() {
		all += handOverTime + prepareTime
	}
	if g.version.Control.Mesh != nil {
		all += ipc.StoppingPatience + ipc.MaxVoteHandover + prepareTime
	}
	if g.version.VRRP.VotesFile != "" {
		all += ipc.MaxStopDelay
	}
	if s := g.version.Shutdown; s != nil {
		all += s.Timeout + 2*killTime
	}
	return all
}

// stop ends the vrrp process first, so that it resigns while everything else still works, and then
// the control process, which runs the STOP scripts. The control process also removes the IPVS
// services, so if it is down or still starting it is brought up first.
func (g *Guardian) stop() {
	g.stopping = true
	if !g.startsAgain { // the service manager would kill the next guardian
		_ = g.opt.Manager.Stopping(g.ending())
	}
	g.predecessors.dismiss()
	g.handOnAddressesAndVote()
	if g.vrrp.running() {
		g.bringUpScripts()
	}
	if g.vrrp.running() {
		g.end(g.vrrp, g.vrrpStopTime())
	}
	g.vrrp.hangUp()
	if g.control.life == 0 {
		return
	}
	for range endingLives {
		if g.wasTold() || !g.control.running() { // otherwise it may have rejected its configuration
			g.bringUp(g.control)
		}
		if !g.control.running() || g.end(g.control, g.controlStopTime()) {
			return
		}
		g.log.Warn("process died during shutdown", "process", g.control.role, "how", g.control.cause)
	}
}

// bringUpScripts starts a control process that has crashed, if the vrrp process would otherwise wait in
// vain for the STOP scripts.
func (g *Guardian) bringUpScripts() {
	if g.wasTold() && g.control.life > 0 && g.demotionTime() > 0 {
		g.bringUp(g.control)
	}
}

// signalSpread is how long after a child's SIGTERM the guardian may still get its own. It counts from the
// child's message, so the time in which the guardian did not run is not part of it.
const signalSpread = 500 * time.Millisecond

// replyToSignalled lets a child exit that alone has received SIGTERM.
func (g *Guardian) replyToSignalled(m fromChild) {
	if !g.wasTold() && m.life == m.child.life && m.child.running() {
		m.child.send(&ipc.Message{NotStopping: &ipc.NotStopping{}}, nil)
	}
}

// voteReplyTime is how long the addresses wait for the control process to say whether it has a vote to
// hand on.
const voteReplyTime = time.Second

// handOnAddressesAndVote gives up the addresses, and then keeps the node running until its cluster can
// do without its vote. The addresses go first, because the service usually stops with the daemon.
func (g *Guardian) handOnAddressesAndVote() {
	isFinal := g.wasTold() && !g.startsAgain
	bothRun := func() bool { return g.control.running() && g.vrrp.running() }
	if !isFinal || g.version.Control.Mesh == nil || !bothRun() || !g.control.ready {
		g.handOver()
		return
	}
	g.vrrp.send(&ipc.Message{Stopping: &ipc.Stopping{}}, nil)
	g.control.send(&ipc.Message{Stopping: &ipc.Stopping{}}, nil)
	needsVote := func() bool { return bothRun() && g.voteHandedOn == nil }
	awaitsReply := func() bool { return needsVote() && !g.awaitsVote }
	g.listenWhile(voteReplyTime, awaitsReply)
	g.handOver()
	// The vrrp process may still wait for voters that are starting, and one of them may be the successor.
	isLastHolder := g.voteHandedOn != nil && g.voteHandedOn.IsLastHolder
	if !bothRun() || isLastHolder {
		return
	}
	g.vrrp.send(&ipc.Message{Resign: &ipc.Resign{}}, nil)
	const lateReplyTime = ipc.StoppingPatience - voteReplyTime
	g.listenWhile(lateReplyTime, awaitsReply)
	if awaitsReply() {
		g.silentFor = lateReplyTime
	}
	if g.awaitsVote {
		g.listenWhile(ipc.MaxVoteHandover+prepareTime, needsVote)
	}
}

// how long cloud providers may take to move addresses at shutdown
const handOverTime = 10 * time.Second

func (g *Guardian) clouds() bool { return len(g.version.Control.Clouds) > 0 }

// handOver moves cloud addresses to another node while this one still serves them. Those that take
// too long fail over as after a crash.
func (g *Guardian) handOver() {
	if !g.clouds() || !g.vrrp.running() || !g.control.running() || !g.control.ready {
		return
	}
	g.control.send(&ipc.Message{Leave: &ipc.Leave{Within: handOverTime}}, nil)
	g.listen(handOverTime+prepareTime, func() bool { return g.control.running() && g.vrrp.running() }, func(m fromChild, _ error) bool {
		// not the reply to an earlier reload
		return m.msg != nil && m.msg.Left != nil && m.msg.Left.Gen == 0
	})
}

// giveAway is handOver for the instances that a new version removes from this node.
func (g *Guardian) giveAway(active *Version) {
	gone := takenAway(active, g.version)
	if len(gone) == 0 || !g.vrrp.running() || !g.control.running() || !g.control.ready {
		return
	}
	g.control.send(&ipc.Message{Leave: &ipc.Leave{Within: handOverTime, Instances: gone, Gen: g.gen}}, nil)
	if _, err := g.await(g.control, func(m *ipc.Message) bool { return m.Left != nil && m.Left.Gen == g.gen }); err != nil {
		g.log.Warn("removing instances although their cloud provider has not moved them yet", "instances", gone, "err", err)
	}
}

// takenAway returns the cloud instances that are in before but not in after, unless another
// instance keeps their addresses. A sync group moves as a whole, so if one member stays, none is
// returned.
func takenAway(before, after *Version) (names []string) {
	has := func(name string) bool {
		return slices.ContainsFunc(after.VRRP.Router.Instances, func(i vrrp.InstanceConfig) bool { return i.Name == name })
	}
	for _, c := range before.Control.Clouds {
		stays := has(c.Instance) ||
			slices.ContainsFunc(before.VRRP.Router.Groups, func(g vrrp.GroupConfig) bool {
				return slices.Contains(g.Members, c.Instance) && slices.ContainsFunc(g.Members, has)
			}) ||
			slices.ContainsFunc(after.Control.Clouds, func(o settings.Cloud) bool {
				return slices.ContainsFunc(o.Addresses, func(a netip.Addr) bool { return slices.Contains(c.Addresses, a) })
			})
		if !stays {
			names = append(names, c.Instance)
		}
	}
	return names
}

// end tells a child to exit, and kills it after the limit. It returns false if the child died of
// another cause.
func (g *Guardian) end(c *child, limit time.Duration) bool {
	isUnserved := g.voteHandedOn != nil && g.voteHandedOn.IsUnserved
	c.send(&ipc.Message{Stop: &ipc.Stop{Followed: !g.wasTold(), Restarts: g.startsAgain, IsUnserved: isUnserved}}, nil)
	if !g.staysSilent(c, limit) && g.awaitEnd(c, limit) {
		return c.cause == nil
	}
	g.log.Warn("process does not stop, killing it", "process", c.role, "pid", c.pid())
	c.kill()
	if !g.awaitEnd(c, prepareTime) && c == g.vrrp {
		g.purge("although the vrrp process cannot be killed", !g.wasTold(), nothing)
	}
	return true
}

// staysSilent reports whether c is a control process that has not replied to Stopping, and does not within
// the limit either. The earlier wait counts towards that limit, so a hung process delays the stop only once.
func (g *Guardian) staysSilent(c *child, limit time.Duration) bool {
	if c != g.control || g.silentFor == 0 {
		return false
	}
	isSilent := func() bool { return c.running() && g.voteHandedOn == nil && !g.awaitsVote }
	g.listenWhile(limit-g.silentFor, isSilent)
	return isSilent()
}

// bringUp starts a child if it is down, and waits until it has applied its configuration.
func (g *Guardian) bringUp(c *child) {
	if !c.running() {
		if err := c.start(g.environment(c)); err != nil {
			g.log.Error("cannot start a process", "process", c.role, "err", err)
			return
		}
		g.configure(c)
	}
	g.listen(prepareTime, func() bool { return c.running() && !c.ready }, func(_ fromChild, refusal error) bool { return refusal != nil })
}

// awaitEnd waits for the child's end, longer if the child announces a delay. It returns false if
// the child is still running.
func (g *Guardian) awaitEnd(c *child, limit time.Duration) bool {
	delayed := func(m fromChild, _ error) bool { return m.msg != nil && m.msg.StopDelayed != nil }
	if g.listen(limit, c.running, delayed) {
		g.listenWhile(ipc.MaxStopDelay+limit, c.running)
	}
	return !c.running()
}

// listen processes the children's messages while a condition holds, or until the awaited message
// arrives. It returns false if the limit expires first.
func (g *Guardian) listen(limit time.Duration, goesOn func() bool, last func(fromChild, error) bool) bool {
	timeout := time.After(limit)
	for goesOn() {
		select {
		case m := <-g.messages:
			if last(m, g.hear(m)) {
				return true
			}
		case <-timeout:
			return false
		}
	}
	return true
}

// listenWhile is listen without an awaited message.
func (g *Guardian) listenWhile(limit time.Duration, goesOn func() bool) {
	g.listen(limit, goesOn, func(fromChild, error) bool { return false })
}

// hear processes a child's message during shutdown. Nothing new is started, except that the control
// process may complete its startup.
func (g *Guardian) hear(m fromChild) error {
	switch {
	case m.life != m.child.life || !m.child.running():
	case m.msg == nil:
		if m.child == g.vrrp && m.err != nil {
			g.purge("after the vrrp process died", !g.wasTold(), nothing)
		}
		if m.child == g.control {
			g.silentFor = 0 // its successor is not sent Stopping
		}
		m.child.cause = m.err
		m.child.ended()
	case m.child == g.control && m.msg.StopDelayed != nil:
		g.awaitsVote = true
	case m.msg.VoteHandedOn != nil:
		g.voteHandedOn = m.msg.VoteHandedOn
	case m.child == g.control && (m.msg.Prepared != nil || m.msg.Committed != nil):
		return g.handle(m)
	}
	return nil
}

// hangUp signals EOF to the other child after this one has exited. Pending messages are read first.
func (c *child) hangUp() {
	if c.events != nil {
		_ = unix.Shutdown(int(c.events.Fd()), unix.SHUT_WR)
	}
}

// purge removes what a vrrp process left in the kernel. followed says that another one will start,
// in this daemon or the next. purge calls released once no address replies any more, and never if
// one remains.
func (g *Guardian) purge(when string, followed bool, released func()) {
	n, err := g.opt.Purge(&g.version.VRRP)
	if g.leaving != nil {
		more, wrong := g.opt.Purge(&g.leaving.VRRP)
		n, err = n+more, errors.Join(err, wrong)
	}
	var silent *settings.VRRP
	if followed {
		g.crashed, silent = true, &g.version.VRRP
	}
	if err != nil {
		released = nothing
	}
	// This comes last, so that an address that could not be removed stays silent.
	g.removed(when, n, errors.Join(err, g.opt.Silence(silent, released)))
}

func (g *Guardian) removed(when string, n int, err error) {
	if err != nil {
		g.log.Error("cannot remove leftovers from the kernel", "when", when, "err", err)
	}
	if n > 0 {
		g.log.Warn("removed addresses and routes left by a daemon that died", "count", n, "when", when)
	}
}

func nothing() {}

// leave restores the host to its state before the daemon. A daemon that exits on its own will be
// restarted, so addresses that need a lease stay silent.
func (g *Guardian) leave() {
	if !g.wasTold() && (g.ready || g.crashed) {
		return
	}
	if err := g.opt.Silence(nil, nothing); err != nil {
		g.log.Error("cannot remove the gate from the kernel; run keepmesh purge", "err", err)
	}
	g.opt.Record.Remove()
}
