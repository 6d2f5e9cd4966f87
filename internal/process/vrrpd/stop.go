package vrrpd

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// voterPollInterval is how often a delayed stop checks whether the other voters vote.
const voterPollInterval = 50 * time.Millisecond

// stopWhenSafe stops the process. If that would leave no majority while other voters are still
// starting, as in a hasty rolling restart, it keeps working until they vote, for a bounded time.
func (p *process) stopWhenSafe() {
	if !p.speaker.Quorum.AwaitsVoters() {
		p.stop()
		return
	}
	haveMajority := func() bool { return !p.speaker.Quorum.AwaitsVoters() }
	err := p.when(haveMajority, voterPollInterval, ipc.MaxStopDelay, func(timedOut bool) {
		if timedOut {
			p.log.Warn("stopping although the other voters have no majority: addresses may be down until they have one")
		}
		p.stop()
	})
	if err != nil {
		p.log.Warn("cannot wait for the other voters before stopping", "err", err)
		p.stop()
		return
	}
	p.log.Info("delaying the stop until the other voters have a majority", "limit", ipc.MaxStopDelay)
	p.answer(&ipc.Message{StopDelayed: &ipc.StopDelayed{}})
}

// when polls a condition while the loop keeps running, and calls then once it holds or the limit
// has passed.
func (p *process) when(condition func() bool, interval, limit time.Duration, then func(timedOut bool)) error {
	ticker, err := newTicker(interval)
	if err != nil {
		return err
	}
	deadline := speaker.Now().Add(limit)
	p.loop.Watch(ticker, func() {
		var expirations [8]byte
		_, _ = unix.Read(ticker, expirations[:])
		holds := condition()
		if !holds && speaker.Now() < deadline {
			return
		}
		p.loop.Unwatch(ticker)
		unix.Close(ticker)
		then(!holds)
	})
	return nil
}

// newTicker returns a file descriptor that becomes readable after every interval.
func newTicker(interval time.Duration) (int, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return 0, err
	}
	every := unix.NsecToTimespec(interval.Nanoseconds())
	if err := unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Interval: every, Value: every}, nil); err != nil {
		unix.Close(fd)
		return 0, err
	}
	return fd, nil
}

// resignGracePeriod is how long a cluster member keeps its addresses after SIGTERM, unless the guardian
// announces that the whole daemon stops. The service may have stopped with the same signal.
const resignGracePeriod = 500 * time.Millisecond

// leaveAtSignal stops the process after SIGTERM, unless the guardian orders the stop. In a cluster it
// does, because the node must hand on its addresses and then its vote.
func (p *process) leaveAtSignal() {
	if !p.cfg.Mesh {
		p.leave() // if the whole daemon stops, the guardian removes the gate
		return
	}
	p.answer(&ipc.Message{Signalled: &ipc.Signalled{}})
	p.unlessStopIsAnnounced(resignGracePeriod, func() {
		p.log.Info("giving up the addresses after a signal, and voting on in case the whole daemon stops", "limit", ipc.StoppingPatience)
		p.resign()
		p.unlessStopIsAnnounced(ipc.StoppingPatience-resignGracePeriod, p.leave)
	})
}

// unlessStopIsAnnounced calls then after a time without the guardian's Stopping, or at once if it
// cannot wait.
func (p *process) unlessStopIsAnnounced(limit time.Duration, then func()) {
	isAnnounced := func() bool { return p.stopAnnounced }
	err := p.when(isAnnounced, voterPollInterval, limit, func(timedOut bool) {
		if timedOut {
			then()
		}
	})
	if err != nil {
		then()
	}
}

// leave stops the process when another one will follow. The gate stays, to keep leased addresses
// that remain on the host silent until then.
func (p *process) leave() {
	p.gates.left = slices.ContainsFunc(p.instances, func(i *instance) bool { return i != nil && i.stays && i.settings.Leases() })
	p.stop()
}

// serveControl replies to the control process while a stop waits for the scripts. One that has just
// started needs the state table and a snapshot to report them.
func (p *process) serveControl() {
	p.readEvents()
	p.catchUp(0, false)
}

// resign stops all instances for good. The process keeps voting on the leases of other nodes.
func (p *process) resign() {
	p.endOverlaps()
	p.resigned = true
	p.speaker.Inject(&vrrp.Stop{})
}

// stop resigns, cleans the kernel and ends the loop.
func (p *process) stop() {
	if p.stopping {
		return
	}
	p.stopping = true
	p.tasks.Stop()
	p.resign()
	p.bfd.stop()
	p.speaker.Quorum.AwaitHandovers(p.serveControl) // the peer link may need the static addresses and routes
	p.apply(p.planner.Configure(staticOwner(&settings.Static{})))
	p.speaker.Close()
	if !p.cfg.KeepOnStop {
		p.virtuals.close()
	}
	p.firewall.close()
	p.ports.closeAll()
	p.gates.leave(&p.cfg, p.instances)
	p.loop.Stop()
}
