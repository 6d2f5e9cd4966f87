package guardian

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// readingGC is this process's GOGC. It only reads configurations, which creates garbage in rare
// bursts, and collecting during a burst costs more than the work. With a lower target the runtime
// would also return the memory to the system in between.
const readingGC = 400

// tidyDelay postpones the collection until the children have applied a configuration and a booting
// host is past its peak load. The collector busy-waits for a processor.
const tidyDelay = 8 * time.Second

// tidyLater schedules the release of the garbage from reading, which is two thirds of this
// process's memory.
func (g *Guardian) tidyLater() {
	if g.tidier != nil {
		g.tidier.Stop()
	}
	g.tidier = time.AfterFunc(tidyDelay, debug.FreeOSMemory)
}

// canReload is false while a control process that is starting after a restart must first apply the
// inherited version.
func (g *Guardian) canReload() bool { return g.ready || g.control.isSettled() }

// reload reads and applies the configuration, and reports the outcome to the requesters.
func (g *Guardian) reload() {
	requests := g.requests
	g.requests = nil
	err := g.follow(g.opt.Load)
	g.outcome = &ipc.Reloaded{IDs: requests, Mistakes: g.version.Mistakes, Summary: g.version.Summary, Problems: g.version.Problems}
	if err != nil {
		g.outcome.Err = err.Error()
		if e, ok := errors.AsType[*FileError](err); ok {
			g.outcome.ErrFile = e.File
		}
	}
	g.tellOutcome()
	g.outcome.IDs = nil
}

// tellOutcome sends the outcome of the last reload to the control process, which replies to the
// requesters and shows the errors in status.
func (g *Guardian) tellOutcome() {
	if g.outcome == nil && len(g.version.Mistakes) > 0 {
		g.outcome = &ipc.Reloaded{Mistakes: g.version.Mistakes, Summary: g.version.Summary}
	}
	if g.outcome != nil && g.control.ready {
		g.control.send(&ipc.Message{Reloaded: g.outcome}, nil)
	}
}

// follow reads the configuration and applies it in two phases. On any failure the running
// configuration stays, and the log says why.
func (g *Guardian) follow(read func(running *Version) (*Version, error)) error {
	g.log.Info("Reloading ...")
	_ = g.opt.Manager.Reloading()
	defer g.tellReady()
	defer g.adopt()

	next, err := g.load(read)
	g.tidyLater()
	if err != nil {
		g.keep(err)
		return err
	}
	previous, previousGen := g.version, g.gen
	g.lastGen++
	g.version, g.gen, g.early, g.leaving = next, g.lastGen, nil, previous
	err = g.agree(previous)
	g.leaving = nil
	if err != nil {
		g.version, g.gen = previous, previousGen
	}
	g.catchUp()
	if err != nil {
		g.keep(err)
		return err
	}
	g.writeRecord()
	g.log.Info("Reload complete: configuration reloaded", "config", g.version.Summary)
	g.control.send(&ipc.Message{Notice: &ipc.Notice{Level: "info", Code: reasoncode.Reloaded, Text: "configuration reloaded: " + g.version.Summary}}, nil)
	for _, m := range g.version.Mistakes {
		g.log.Error("reload refused in part", "err", m.Text)
		g.control.send(&ipc.Message{Notice: &ipc.Notice{Level: "error", Code: reasoncode.ReloadPartlyRefused, Text: "reload refused in part: " + m.Text}}, nil)
	}
	return nil
}

// catchUp offers the active configuration to children that restarted during the reload, whose
// replies were discarded. While no vrrp process runs, it also updates the gate for that
// configuration.
func (g *Guardian) catchUp() {
	for _, c := range []*child{g.control, g.vrrp} {
		if c.running() && !c.ready {
			g.configure(c)
		}
	}
	if !g.vrrp.running() {
		g.purge("after a reload", true, nothing)
	}
}

// adopt applies the guardian's own settings, which are its process name, reload_time_file and the
// interfaces to watch.
func (g *Guardian) adopt() {
	if err := g.name.Set(g.version.ProcessName); err != nil {
		g.log.Warn("process_name has no effect", "err", err)
	}
	if g.planned != nil {
		g.planned.close()
	}
	g.planned = scheduleReload(g.version.Reload.TimeFile, g.version.Reload.Repeat, g.log)
	g.subnets.watch(g.version.CheckSubnets, subnetPoll)
	if g.version.CheckSubnets == nil {
		g.setSubnetWarnings(nil)
	}
}

func (g *Guardian) keep(err error) {
	g.log.Error("reload refused, the running configuration stays active", "err", err)
	g.control.send(&ipc.Message{Notice: &ipc.Notice{Level: "error", Code: reasoncode.ReloadRefused, Text: "reload refused, the running configuration stays active: " + err.Error()}}, nil)
}

// agree hands the new generation to the children. The control process prepares it first. The vrrp
// process comes last and commits by itself, so that nothing delays the announcement of a new
// address; if it rejects the generation, no process applies it.
//
// A child that is down gets the new generation when it restarts. If only the source text is new to
// the control process, it cannot reject it and gets it afterwards.
func (g *Guardian) agree(active *Version) error {
	var changes *os.File
	var wrong, err error
	var written sync.WaitGroup
	written.Go(func() { changes, wrong = g.memfile(g.vrrp, active) })
	textOnly := g.version.Control.SameButText(&active.Control)
	if !textOnly {
		err = g.prepareControl()
	}
	written.Wait()
	if wrong == nil {
		defer changes.Close()
	}
	if err = errors.Join(err, wrong); err != nil {
		return err
	}
	g.giveAway(active)
	if err := g.enforce(changes); err != nil {
		return err
	}
	g.committed(g.vrrp) // wait, so that the next steps do not delay its announcements
	if textOnly {
		if err := g.prepareControl(); err != nil {
			g.log.Error("status still shows the text of the previous configuration", "err", err)
		}
	}
	// The vrrp process may already have notified the control process.
	g.control.send(&ipc.Message{Commit: &ipc.Commit{Gen: g.gen}}, nil)
	g.committed(g.control)
	return nil
}

// committed waits until a child has applied the generation. Both have accepted it and one may have
// started, so there is no rollback; a slow process commits when it can.
func (g *Guardian) committed(c *child) {
	if !c.ready {
		return // it has restarted and has not received Commit
	}
	if _, err := g.await(c, func(m *ipc.Message) bool { return m.Committed != nil && m.Committed.Gen == g.gen }); err != nil {
		g.log.Warn("process is slow to commit the configuration", "process", c.role, "err", err)
	}
}

func (g *Guardian) prepareControl() error {
	if err := g.offer(g.control); err != nil {
		return err
	}
	answer, err := g.prepared(g.control)
	if err == nil && answer.Err != "" {
		err = refusal(g.control, answer)
	}
	return err
}

func refusal(c *child, answer ipc.Prepared) error {
	return fmt.Errorf("the %s process: %s", c.role, answer.Err)
}

// enforce makes the vrrp process apply the generation, from the changes or in full if it lacks the
// base. A delayed process may find that its deadline has passed. One that is merely slow is asked
// again with more time.
func (g *Guardian) enforce(changes *os.File) error {
	for wait := prepareTime; ; {
		g.vrrp.send(&ipc.Message{Prepare: &ipc.Prepare{Gen: g.gen, CommitUntil: int64(speaker.Now().Add(wait * 4 / 5))}}, changes)
		answer, err := g.prepared(g.vrrp)
		switch {
		case err == nil && answer.Late && wait < busyTime:
			g.log.Warn("the machine is busy, offering the configuration to the vrrp process again")
			wait *= 4
			continue
		case err != nil || answer.Err == "":
			return err
		case !answer.Whole:
			return refusal(g.vrrp, answer)
		}
		if changes, err = g.memfile(g.vrrp, nil); err != nil {
			return err
		}
		defer changes.Close()
	}
}

// prepared waits for the reply to Prepare. It returns an empty reply for a child that is down.
func (g *Guardian) prepared(c *child) (ipc.Prepared, error) {
	answer, err := g.await(c, func(m *ipc.Message) bool { return m.Prepared != nil && m.Prepared.Gen == g.gen })
	if err != nil || answer == nil {
		return ipc.Prepared{}, err
	}
	return *answer.Prepared, nil
}

// await processes messages until the child sends one that want accepts. Exits and other messages
// are handled as usual. It returns nil and no error if the child is not running.
func (g *Guardian) await(c *child, want func(*ipc.Message) bool) (*ipc.Message, error) {
	if i := g.takeEarly(c, want); i != nil {
		return i, nil
	}
	life := c.life
	began, did := time.Now(), work(c.pid())
	look := time.Tick(prepareTime)
	for c.running() && c.life == life {
		select {
		case <-g.told:
			return nil, errTold
		case m := <-g.messages:
			if m.child == c && m.life == life && m.msg != nil && want(m.msg) {
				return m.msg, nil
			}
			if m.msg != nil && (m.msg.Prepared != nil || m.msg.Committed != nil) {
				g.early = append(g.early, m)
				continue
			}
			if g.postponed(m) {
				continue
			}
			if err := g.handle(m); err != nil {
				g.fatal = err
				return nil, err
			}
		case <-look:
			before, waited := did, time.Since(began).Round(time.Second)
			if did = work(c.pid()); did == before || waited >= busyTime {
				return nil, fmt.Errorf("the %s process (pid %d) did not respond within %s; check whether it is stopped", c.role, c.pid(), waited)
			}
		}
	}
	return nil, nil
}

var errTold = errors.New("the daemon is stopping")

// work returns how long a process's threads have run or waited for a processor, in nanoseconds. It
// does not advance while the process is stopped.
func work(pid int) (sum uint64) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid)) // a longer pattern would list each thread's directory
	for _, dir := range threads {
		var ran, waited uint64
		if text, err := os.ReadFile(dir + "/schedstat"); err == nil {
			_, _ = fmt.Sscan(string(text), &ran, &waited)
		}
		sum += ran + waited
	}
	return sum
}

// takeEarly returns a reply that arrived while waiting for the other child.
func (g *Guardian) takeEarly(c *child, want func(*ipc.Message) bool) *ipc.Message {
	for i, m := range g.early {
		if m.child == c && m.life == c.life && want(m.msg) {
			g.early = append(g.early[:i], g.early[i+1:]...)
			return m.msg
		}
	}
	return nil
}
