package vrrpd

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// timers combines the speaker's timers with those of the process.
type timers struct {
	p         *process
	asleep    func() time.Duration // returns the total time that the machine was suspended
	slept     time.Duration        // its result at checkedAt
	checkedAt vrrp.Instant
}

// deferred is work with a deadline.
type deferred struct {
	due func(p *process) vrrp.Instant // 0: none
	run func(p *process, now vrrp.Instant)
}

// asTask makes deferred work of something that may wait for the kernel. It is never due while
// another task is suspended, so that it cannot pile up.
func asTask(due func(*process) vrrp.Instant, run func(*process, vrrp.Instant)) deferred {
	return deferred{
		due: func(p *process) vrrp.Instant {
			if at := due(p); at != 0 && !p.tasks.Suspended() {
				return at
			}
			return 0
		},
		run: func(p *process, now vrrp.Instant) { p.tasks.Do(func() { run(p, now) }) },
	}
}

// work lists all deferred work, in the order in which it runs. It is a table so that an idle node
// touches little memory here: after a long sleep, cache misses are most of an advert's cost.
var work = [...]deferred{
	asTask(func(p *process) vrrp.Instant { return p.virtuals.checkAt }, (*process).settingsDue),
	{func(p *process) vrrp.Instant { return p.limiters.deadline() }, (*process).sendPaced},
	{func(p *process) vrrp.Instant { return p.heap.dueAt }, (*process).tidyDue},
	{func(p *process) vrrp.Instant { return p.defenceAt }, (*process).defendAddresses},
	{func(p *process) vrrp.Instant { return p.bursts.next }, (*process).announceDeferred},
	{func(p *process) vrrp.Instant { return p.gates.keeper.Deadline() }, (*process).reopen},
	asTask(func(p *process) vrrp.Instant { return p.debounce.deadline() }, (*process).delaysDue),
	asTask(func(p *process) vrrp.Instant { return p.sourceGraceEnd }, (*process).sourcesDue),
	asTask(func(p *process) vrrp.Instant { return p.rerunAt }, (*process).rerunScripts),
	asTask(func(p *process) vrrp.Instant { return p.overlapEnd }, (*process).overlapsDue),
	asTask(func(p *process) vrrp.Instant { return p.linkbeat.next }, (*process).pollCarriers),
	{func(p *process) vrrp.Instant { return p.extraAt }, (*process).announceExtra},
	{func(p *process) vrrp.Instant { return p.stalls.next }, func(*process, vrrp.Instant) {}},
	{func(p *process) vrrp.Instant { return p.ports.retryAt }, (*process).updatePorts},
	asTask(func(p *process) vrrp.Instant { return p.firewall.checkAt }, (*process).checkTables),
	asTask(func(p *process) vrrp.Instant { return p.backoff.next }, func(p *process, now vrrp.Instant) { p.backoff.runDue(now) }),
}

// sooner returns the earlier of two instants, ignoring one that is 0.
func sooner(a, b vrrp.Instant) vrrp.Instant {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// Deadline implements speaker.Timers.
func (t *timers) Deadline() (vrrp.Instant, bool) {
	at, ok := t.p.speaker.Deadline()
	for n := range work {
		if x := work[n].due(t.p); x != 0 && (!ok || x < at) {
			at, ok = x, true
		}
	}
	return at, ok
}

// Spare implements speaker.Timers. It does the work that waits for idle time.
func (t *timers) Spare() {
	p := t.p
	p.tasks.Run()
	p.backlog.lines = p.logBuffer.setBuffering(false)
	needsUpdate := p.claims.stale || p.gates.stale || p.ports.stale
	if !needsUpdate && !p.backlog.pending() && !p.heap.tidied.Load() {
		return
	}
	at, ok := p.speaker.Deadline()
	// A new holder listens before it repeats its announcements, so that it misses no later answer.
	if !p.stopping && p.claims.due(at, ok) {
		p.claims.update(p.instances, p.planner)
	}
	p.catchUp(at, ok)
	if !p.stopping && p.gates.due(at, ok) {
		p.gates.update(&p.cfg, p.instances, p.planner)
	}
	if p.ports.stale && !p.stopping && p.gates.settled() {
		p.updatePorts(speaker.Now())
	}
	p.heap.warm()
}

// Precise implements speaker.Timers.
func (t *timers) Precise() bool { return t.p.speaker.Precise() }

// Due implements speaker.Timers. After a stall as long as the backups' timeout, another node may
// have taken over and yielded again without this one noticing. The addresses are then announced
// again, once the queued packets have been read.
func (t *timers) Due(now vrrp.Instant) {
	t.p.logBuffer.setBuffering(true)
	at, ok := t.p.speaker.Deadline()
	t.p.votes.endAfterSuspend(t.asleep)
	t.p.votes.reportAbility(&t.p.scheduling, &t.p.gates)
	t.p.speaker.Due(now)
	late := t.suspended(now)
	t.p.gates.keeper.Slept = t.slept
	if late > 0 {
		t.p.gates.woke(now, t.p.instances)
	}
	if ok && at < now {
		if now.Sub(at) > lateTimer {
			t.p.lateTimers++
		}
		t.p.scheduling.raise(now.Sub(at), &t.p.cfg)
		late += now.Sub(at)
	}
	if late > minDownInterval || t.p.lateBy > 0 {
		t.p.announceAfterStall(now, late)
	}
	t.p.stalls.observe(now, late)
	for _, away := range t.p.speaker.TakeAbsences() {
		t.p.stalls.report(now, away)
	}
	t.p.virtuals.settingsWhenAwake(now)
	for n := range work {
		if x := work[n].due(t.p); x != 0 && x <= now {
			work[n].run(t.p, now)
		}
	}
	if at := t.p.silenceCheckAt; at != 0 && at < now {
		t.p.reviewSilences()
	}
}

// minDownInterval is the shortest timeout that a backup can have: three intervals of 10 ms.
const minDownInterval = 30 * time.Millisecond

// lateTimer is how late a timer may be before it is counted.
const lateTimer = 10 * time.Millisecond

// suspendCheckInterval limits how often the process checks for a suspend.
const suspendCheckInterval = 500 * time.Millisecond

// asleep returns the total time that the machine was suspended since boot.
func asleep() time.Duration { return clockDifference(sinceBoot, speaker.Now) }

// clockDifference returns how far the boot clock is ahead of the monotonic one. A stall between the
// two readings makes that too small, which would shut the gate early and then look like a suspend. So
// it repeats a slow reading.
func clockDifference(boot func() time.Duration, monotonic func() vrrp.Instant) (ahead time.Duration) {
	const (
		attempts    = 4
		maxReadTime = time.Millisecond
	)
	for range attempts {
		began := monotonic()
		up := boot()
		now := monotonic()
		ahead = up - time.Duration(now)
		if now.Sub(began) < maxReadTime {
			break
		}
	}
	return ahead
}

// suspended returns how long the machine was suspended since the last check. CLOCK_BOOTTIME counts
// that time, and the timers' clock does not.
func (t *timers) suspended(now vrrp.Instant) time.Duration {
	if now.Sub(t.checkedAt) < suspendCheckInterval {
		return 0
	}
	slept := t.asleep()
	before, first := t.slept, t.checkedAt == 0
	t.slept, t.checkedAt = slept, now
	if first || slept-before < minDownInterval {
		return 0
	}
	return slept - before
}

var _ speaker.Timers = (*timers)(nil)

// sinceBoot returns the time since boot, including suspends. It uses a raw system call, so as not
// to wake the runtime's monitor thread.
func sinceBoot() time.Duration {
	var ts unix.Timespec
	// Cannot fail: the clock exists on every kernel that Go supports.
	_, _, _ = unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0)
	return time.Duration(ts.Nano())
}

// loopTimers adds the timers of the BFD sessions to the process's own.
type loopTimers struct {
	*timers
	bfd     *sessions
	at      vrrp.Instant // the last deadline of timers, if hasNext is set
	hasNext bool
}

// Deadline implements speaker.Timers.
func (c *loopTimers) Deadline() (vrrp.Instant, bool) {
	at, hasNext := c.timers.Deadline()
	c.at, c.hasNext = at, hasNext
	if b, ok := c.bfd.deadline(); ok && (!hasNext || b < at) {
		return b, true
	}
	return at, hasNext
}

// Due implements speaker.Timers.
func (c *loopTimers) Due(now vrrp.Instant) {
	if c.hasNext && now >= c.at {
		c.timers.Due(now)
	}
	c.bfd.due(now)
}
