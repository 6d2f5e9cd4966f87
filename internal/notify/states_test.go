package notify

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// observed implements Observer.
type observed struct {
	mu      sync.Mutex
	problem string
}

func (o *observed) Demoted(Change, string) {}

func (o *observed) ScriptProblem(_ Object, text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.problem = text
}

func (o *observed) current() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.problem
}

// deliver passes a change on as the control process does when nothing is late.
func deliver(t *testing.T, n *Notifier, c Change) {
	t.Helper()
	if n.table == nil {
		table, file, err := ipc.NewStateTable()
		if err != nil {
			t.Fatal(err)
		}
		file.Close()
		n.Attach(table)
	}
	if slices.Contains([]string{MasterRxLowerPri, MasterPriority, BackupPriority}, c.State) {
		n.Notify(c)
		return
	}
	n.Transition(Transition{Change: c, At: time.Now()})
}

// database is an instance whose script logs "start STATE", waits until the file hold-STATE is gone,
// and logs "end STATE". The test plays the vrrp process.
type database struct {
	t     *testing.T
	dir   string
	table *ipc.StateTable
	file  *os.File
	n     *Notifier
	last  Transition
}

const slot = 1

func newDatabase(t *testing.T) *database {
	t.Helper()
	d := &database{t: t, dir: t.TempDir()}
	var err error
	if d.table, d.file, err = ipc.NewStateTable(); err != nil {
		t.Fatal(err)
	}
	text := "#!/bin/sh\ncd " + d.dir + "\necho start $3 >>log\nwhile [ -e hold-$3 ]; do sleep 0.01; done\necho end $3 >>log\n[ ! -e fail ]\n"
	if err := os.WriteFile(filepath.Join(d.dir, "db"), []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	d.restartControl()
	d.attach()
	return d
}

// restartControl replaces the Notifier with one that has no table yet.
func (d *database) restartControl() {
	d.t.Helper()
	if d.n != nil {
		d.n.Close(d.t.Context())
		d.n.exec.Close(d.t.Context())
	}
	d.n, _ = newNotifier(d.t)
	hooks := Hooks{Any: resolve(d.t, filepath.Join(d.dir, "db")), Leased: true}
	if err := d.n.Apply(Config{Hooks: map[Object]Hooks{{ipc.Instance, "db"}: hooks}}); err != nil {
		d.t.Fatal(err)
	}
}

// addFIFO adds a FIFO to the configuration. The function that it returns closes the Notifier, and
// checks the states that the FIFO has got.
func (d *database) addFIFO() (heard func(states ...string)) {
	d.t.Helper()
	path := filepath.Join(d.dir, "fifo")
	if err := d.n.Apply(Config{Hooks: d.n.hooks, FIFOs: []FIFOConfig{{Path: path}}}); err != nil {
		d.t.Fatal(err)
	}
	read := readAll(d.t, path)
	return func(states ...string) {
		d.t.Helper()
		d.n.Close(d.t.Context())
		var want strings.Builder
		for _, state := range states {
			want.WriteString(Change{ipc.Instance, "db", state, 100}.Line())
		}
		if got := read(); got != want.String() {
			d.t.Errorf("the FIFO got %q, want %q", got, want.String())
		}
	}
}

func (d *database) attach() {
	d.t.Helper()
	table, err := ipc.OpenStateTable(d.file)
	if err != nil {
		d.t.Fatal(err)
	}
	d.n.Attach(table)
}

// change makes a transition and returns its message, which has not been delivered.
func (d *database) change(state string) Transition {
	d.last = Transition{Change: Change{ipc.Instance, "db", state, 100}, Mark: d.table.Advance(slot), At: time.Now()}
	return d.last
}

func (d *database) enter(state string) { d.n.Transition(d.change(state)) }

func (d *database) set(name string, exists bool) {
	d.t.Helper()
	path := filepath.Join(d.dir, name)
	err := os.WriteFile(path, nil, 0o600)
	if !exists {
		err = os.Remove(path)
	}
	if err != nil {
		d.t.Fatal(err)
	}
}

// logs waits until the script has logged exactly these lines, and clears the log.
func (d *database) logs(lines ...string) {
	d.t.Helper()
	path, want := filepath.Join(d.dir, "log"), strings.Join(lines, "\n")
	awaitText(d.t, path, want)
	got, err := os.ReadFile(path)
	if err != nil || strings.TrimSpace(string(got)) != want {
		d.t.Fatalf("the script logged %q (%v), want %q", got, err, want)
	}
	d.set("log", true)
}

// ran is like logs, but first waits until all scripts have exited.
func (d *database) ran(lines ...string) {
	d.t.Helper()
	awaitText(d.t, filepath.Join(d.dir, "log"), strings.Join(lines, "\n"))
	flush(d.t, d.n)
	d.logs(lines...)
}

func TestCurrentStateRunsAgainAfterASlowerPredecessor(t *testing.T) {
	for _, states := range [][2]string{{Master, Backup}, {Backup, Master}, {Master, Stop}} {
		older, newer := states[0], states[1]
		d := newDatabase(t)
		d.use(Hooks{Any: resolve(t, filepath.Join(d.dir, "db")), Leased: newer != Stop}) // see stop_test.go
		d.set("hold-"+older, true)
		d.enter(older)
		d.logs("start " + older)
		d.enter(newer)
		d.logs("start "+newer, "end "+newer)
		d.set("hold-"+older, false)
		d.ran("end "+older, "start "+newer, "end "+newer)
		if !d.table.Started(d.last.Mark) || !d.table.Finished(d.last.Mark) {
			t.Errorf("%s after %s is not recorded as started and finished", newer, older)
		}
	}
}

func TestPromoteRunsTheScriptsOfAMasterAgain(t *testing.T) {
	d := newDatabase(t)
	d.enter(Master)
	d.ran("start MASTER", "end MASTER")
	master := d.last.Change
	d.set("hold-MASTER", true)
	d.n.Promote(master)
	d.logs("start MASTER")
	d.n.Promote(master) // waits for the run that is under way
	d.set("hold-MASTER", false)
	d.ran("end MASTER", "start MASTER", "end MASTER")
	d.enter(Backup)
	d.n.Promote(master)
	d.ran("start BACKUP", "end BACKUP")
}

// Another node may be primary by now. The vrrp process has stalled, so no transition says that.
func TestPromoteDoesNothingAfterTheLeaseHasEnded(t *testing.T) {
	d := newDatabase(t)
	fifo := d.addFIFO()
	d.enter(Master)
	d.ran("start MASTER", "end MASTER")
	d.table.SetLeaseEnd(slot, speaker.Now())
	d.n.Promote(d.last.Change)
	d.ran()
	d.enter(Backup)
	d.ran("start BACKUP", "end BACKUP")
	fifo(Master, Backup)
}

// systemd's SIGTERM to all processes of the unit can hit a STOP script that has just started.
func TestInterruptedStopScriptGetsASecondAttempt(t *testing.T) {
	d := newDatabase(t)
	text := "#!/bin/sh\necho start $3 >>" + d.dir + "/log\nkill -TERM $$\n"
	if err := os.WriteFile(filepath.Join(d.dir, "db"), []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	d.enter(Backup)
	d.ran("start BACKUP")
	d.enter(Stop)
	d.ran("start STOP", "start STOP")
}

func TestStalledControlProcessDropsSupersededStates(t *testing.T) {
	d := newDatabase(t)
	d.enter(Master)
	d.ran("start MASTER", "end MASTER")
	backlog := []Transition{d.change(Backup), d.change(Master), d.change(Fault), d.change(Backup)}
	for n, tr := range backlog {
		tr.At = tr.At.Add(-time.Minute)
		if ran, want := d.n.Transition(tr), n == 0 || n == 3; ran != want {
			t.Errorf("transition %d to %s ran: %t", n, tr.State, ran)
		}
		flush(t, d.n)
	}
	d.ran("start BACKUP", "end BACKUP", "start BACKUP", "end BACKUP")
}

// The vrrp process gives back the tail of a long lease without a message, and then stalls.
func TestShortenedLeaseDemotes(t *testing.T) {
	d := newDatabase(t)
	d.table.SetLeaseEnd(slot, speaker.Now().Add(time.Hour))
	d.enter(Master)
	d.ran("start MASTER", "end MASTER")
	d.table.SetLeaseEnd(slot, speaker.Now().Add(300*time.Millisecond))
	d.ran("start BACKUP", "end BACKUP")
}

func TestExpiredLeaseDemotesWithoutTheVRRPProcess(t *testing.T) {
	d := newDatabase(t)
	d.table.SetLeaseEnd(slot, speaker.Now().Add(time.Hour))
	d.enter(Master)
	d.ran("start MASTER", "end MASTER")
	d.table.SetLeaseEnd(slot, speaker.Now().Add(50*time.Millisecond))
	d.n.Reconcile([]Transition{d.last})
	d.ran("start BACKUP", "end BACKUP")

	// The lease was renewed just too late for the control process.
	d.table.SetLeaseEnd(slot, speaker.Now().Add(time.Hour))
	d.n.Reconcile([]Transition{d.last})
	d.ran("start MASTER", "end MASTER")

	d.n.VRRPEnded()
	d.ran("start BACKUP", "end BACKUP")
	d.attach()
	d.enter(Backup) // the first state of the next vrrp process
	d.ran()
}

func TestNextControlProcessRepeatsOnlyUnfinishedScripts(t *testing.T) {
	d := newDatabase(t)
	d.enter(Master)
	d.ran("start MASTER", "end MASTER")
	d.restartControl()
	d.attach()
	d.n.Reconcile([]Transition{d.last})
	d.ran()

	d.set("hold-BACKUP", true)
	d.enter(Backup)
	d.logs("start BACKUP")
	d.restartControl()
	d.set("hold-BACKUP", false)
	d.attach()
	d.n.Reconcile([]Transition{d.last})
	d.ran("start BACKUP", "end BACKUP")

	// A promotion that was queued while there was no control process waits for the table.
	d.restartControl()
	d.enter(Master)
	d.ran()
	d.attach()
	d.n.Reconcile([]Transition{d.last})
	d.ran("start MASTER", "end MASTER")
}

func TestFailedScriptIsReportedUntilTheNextTransition(t *testing.T) {
	d := newDatabase(t)
	seen := d.n.observer.(*observed)
	d.set("fail", true)
	d.enter(Master)
	d.ran("start MASTER", "end MASTER")
	if got := seen.current(); !strings.Contains(got, "MASTER script") || !strings.Contains(got, "exit 1") {
		t.Errorf("the problem is %q", got)
	}
	d.set("fail", false)
	d.enter(Backup)
	d.ran("start BACKUP", "end BACKUP")
	if got := seen.current(); got != "" {
		t.Errorf("the problem %q remains", got)
	}
}

func TestRemovedObjectIsDemotedAndForgotten(t *testing.T) {
	d := newDatabase(t)
	db := filepath.Join(d.dir, "db")
	apply := func(hooks map[Object]Hooks) {
		if err := d.n.Apply(Config{Hooks: hooks}); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		leased bool
		want   []string
	}{{true, []string{"start BACKUP", "end BACKUP"}}, {false, nil}} {
		apply(map[Object]Hooks{{ipc.Instance, "db"}: {Backup: resolve(t, db+" x x BACKUP"), Leased: c.leased}})
		d.enter(Master)
		apply(nil)
		d.enter(Deleted)
		d.ran(c.want...)
		d.n.Reconcile(nil)
		if len(d.n.hooks) > 0 {
			t.Errorf("the hooks of a removed object are kept: %v", d.n.hooks)
		}
	}
}

// A fault may clear before its script has started, and BACKUP may have no script.
func TestLaterStateDoesNotCountAsTheStartOfADemotion(t *testing.T) {
	d := newDatabase(t)
	db := Object{ipc.Instance, "db"}
	if err := d.n.Apply(Config{Hooks: map[Object]Hooks{db: {Leased: true}}}); err != nil {
		t.Fatal(err)
	}
	s := d.n.sequenceOf(db)
	demotion := &run{state: Fault}
	s.runs = append(s.runs, demotion)
	d.enter(Backup)
	if d.table.Started(d.last.Mark) {
		t.Error("the lease may be returned although the FAULT script has not started")
	}
	demotion.started = true
	d.n.progressed(s)
	if !d.table.Started(d.last.Mark) {
		t.Error("the start of the FAULT script was not recorded")
	}
}
