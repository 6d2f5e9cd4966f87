package track

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/checks/grace"
	"github.com/keepmesh/keepmesh/internal/settings"
)

// A deferred failure stays decisive, so the first result after the grace takes the check down.
func TestDeferredFailureCountsAfterItsGrace(t *testing.T) {
	inGrace := true
	defers := func(_ string, r grace.Result, _ string) bool { return r.Decisive && inGrace }
	tracker, s := &Tracker{defers: defers}, &tracked{machine: NewScript(1, 2, false)}
	processes, proc := &Processes{defers: defers}, newProcess(settings.Process{Args: []string{"x"}, Max: 1})
	tracker.countLocked(s, outcome{ok: true})
	processes.stepLocked(proc, time.Now(), 1)
	for range 5 {
		if tr := tracker.countLocked(s, outcome{}); tr != None {
			t.Fatalf("the script has the transition %d during its grace", tr)
		}
		if processes.stepLocked(proc, time.Now(), 0) || !proc.up {
			t.Fatal("the process is lost during its grace")
		}
	}
	inGrace = false
	if tr := tracker.countLocked(s, outcome{}); tr != Down {
		t.Errorf("the script has the transition %d after its grace", tr)
	}
	if !processes.stepLocked(proc, time.Now(), 0) || proc.up {
		t.Error("the process is not lost after its grace")
	}
}

func TestProbeRunsAScriptOutOfTurn(t *testing.T) {
	f := newFixture(t)
	once := "/bin/mkdir " + t.TempDir() + "/once"
	f.Apply([]ScriptConfig{{ID: "chk", Command: command(t, once), Interval: time.Hour}})
	f.want(t, "chk up=true exit 0, first run")
	f.Probe("chk")
	f.want(t, "chk up=false exit 1")
}
