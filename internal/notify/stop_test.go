package notify

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/lab/slow"
)

// use replaces the hooks of the database.
func (d *database) use(hooks Hooks) {
	d.t.Helper()
	if err := d.n.Apply(Config{Hooks: map[Object]Hooks{{ipc.Instance, "db"}: hooks}}); err != nil {
		d.t.Fatal(err)
	}
}

// own returns a script for one state, which logs the given word as its state.
func (d *database) own(word string) *script.Command {
	return resolve(d.t, filepath.Join(d.dir, "db")+" x x "+word)
}

// stopped waits for the end of a stop, and checks what the scripts have logged.
func (d *database) stopped(lines ...string) {
	d.t.Helper()
	d.n.AwaitStops()
	d.ran(lines...)
}

func TestStopUnderALeaseDemotesFirst(t *testing.T) {
	d := newDatabase(t)
	fifo := d.addFIFO()
	d.enter(Master)
	d.ran("start MASTER", "end MASTER")
	d.enter(Stop)
	d.n.Reconcile([]Transition{d.last})
	d.stopped("start BACKUP", "end BACKUP", "start STOP", "end STOP")
	fifo(Master, Backup, Stop)
}

func TestWhichScriptsAStopRuns(t *testing.T) {
	for name, c := range map[string]struct {
		hooks func(d *database) Hooks
		from  string
		want  []string
	}{
		"notify_backup": {
			func(d *database) Hooks { return Hooks{Backup: d.own("b"), Fault: d.own("f"), Leased: true} },
			Master, []string{"start b", "end b"},
		},
		"only notify_fault": {
			func(d *database) Hooks { return Hooks{Fault: d.own("f"), Stop: d.own("s"), Leased: true} },
			Master, []string{"start f", "end f", "start s", "end s"},
		},
		"only notify_stop": {
			func(d *database) Hooks { return Hooks{Stop: d.own("s"), Leased: true} },
			Master, []string{"start s", "end s"},
		},
		"no lease": {
			func(d *database) Hooks { return Hooks{Backup: d.own("b"), Stop: d.own("s")} },
			Master, []string{"start s", "end s"},
		},
		"not the holder": {
			func(d *database) Hooks { return Hooks{Backup: d.own("b"), Stop: d.own("s"), Leased: true} },
			Fault, []string{"start s", "end s"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDatabase(t)
			d.use(c.hooks(d))
			d.enter(c.from)
			d.enter(Stop)
			d.stopped(c.want...)
		})
	}
}

// stopHasWaited lets the pending STOP continue as if that time had passed, and reports whether it still waits.
func (d *database) stopHasWaited(waited time.Duration) bool {
	d.n.mu.Lock()
	defer d.n.mu.Unlock()
	d.n.demotionLimit = time.Hour
	s := d.n.sequenceOf(Object{ipc.Instance, "db"})
	s.stop.since = time.Now().Add(-waited)
	d.n.continueStop(s)
	return s.stop != nil
}

func TestStopStartsWhenTheDemotionHasEndedOrWasKilled(t *testing.T) {
	for waited, want := range map[time.Duration][]string{
		time.Minute: {"end BACKUP", "start STOP", "end STOP"},
		time.Hour:   {"start STOP", "end STOP"},
	} {
		d := newDatabase(t)
		d.enter(Master)
		d.ran("start MASTER", "end MASTER")
		d.set("hold-BACKUP", true)
		d.enter(Stop)
		d.logs("start BACKUP")
		if waits := d.stopHasWaited(waited); waits != (waited < time.Hour) {
			t.Fatalf("after %v, STOP waits: %t", waited, waits)
		}
		d.set("hold-BACKUP", false)
		d.stopped(want...)
	}
}

// leaseAtAStop returns the transition for which the vrrp process keeps its lease, as the demotion reports it.
func (d *database) leaseAtAStop(hooks Hooks) ipc.Mark {
	d.use(hooks)
	d.n.mu.Lock()
	defer d.n.mu.Unlock()
	s := d.n.sequenceOf(Object{ipc.Instance, "db"})
	stop := d.change(Stop)
	d.n.demoteAndStop(s, &stop)
	return s.mark
}

func TestLeaseWaitsForNotifyStopIfThatIsTheDemotion(t *testing.T) {
	d := newDatabase(t)
	if mark := d.leaseAtAStop(Hooks{Backup: d.own("b"), Stop: d.own("s"), Leased: true}); mark != d.last.Mark {
		t.Error("the start of notify_backup does not return the lease")
	}
	d.stopped("start b", "end b", "start s", "end s")

	if mark := d.leaseAtAStop(Hooks{Any: resolve(t, "/bin/true"), Stop: d.own("s"), Leased: true}); mark == d.last.Mark {
		t.Error("the start of `notify` returns the lease, although notify_stop has not started")
	}
	d.stopped("start s", "end s")
	if !d.table.Finished(d.last.Mark) {
		t.Error("STOP is not recorded as finished")
	}
}

// A promotion that ends after the demotion may have undone it.
func TestDemotionAtAStopIsRepeatedAfterASlowPromotion(t *testing.T) {
	slow.Test(t) // the promotion has to end within a second
	d := newDatabase(t)
	d.set("hold-MASTER", true)
	d.enter(Master)
	d.logs("start MASTER")
	d.enter(Stop)
	d.logs("start BACKUP", "end BACKUP")
	d.set("hold-MASTER", false)
	d.stopped("end MASTER", "start BACKUP", "end BACKUP", "start STOP", "end STOP")
}

func TestInterruptedDemotionAtAStopGetsASecondAttempt(t *testing.T) {
	d := newDatabase(t)
	text := "#!/bin/sh\necho start $3 >>" + d.dir + "/log\nkill -TERM $$\n"
	if err := os.WriteFile(filepath.Join(d.dir, "db"), []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	d.enter(Master)
	d.ran("start MASTER")
	d.enter(Stop)
	d.stopped("start BACKUP", "start BACKUP", "start STOP", "start STOP")
}
