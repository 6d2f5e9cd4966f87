package stall

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster/clonecheck"
	"github.com/keepmesh/keepmesh/internal/stall/stallhistory"
)

// start returns the Recorder of a process that stalled for ms milliseconds before it opened its
// file.
func start(dir, node string, ms int64) (*Recorder, *bytes.Buffer) {
	var log bytes.Buffer
	s := NewRecorder(slog.New(slog.NewTextHandler(&log, nil)), func() {})
	if ms > 0 {
		s.Add(&ipc.Stall{At: time.Now(), For: time.Duration(ms) * time.Millisecond})
	}
	s.Open(dir, stallhistory.Owner{Node: node, Machine: clonecheck.Machine{Boot: "one"}})
	return s, &log
}

func TestARestartDoesNotForgetAStall(t *testing.T) {
	dir := t.TempDir()
	s, _ := start(dir, "aa", 700)
	s.Add(&ipc.Stall{At: time.Now(), For: 1200 * time.Millisecond})
	s.Close()
	for _, c := range []struct {
		node      string
		saw, want int64
	}{{"aa", 0, 1200}, {"aa", 300, 1200}, {"aa", 1500, 1500}, {"bb", 0, 0}} {
		s, log := start(dir, c.node, c.saw)
		if got := s.ms(); got != c.want || strings.Contains(log.String(), "WARN") {
			t.Errorf("%+v: %d\n%s", c, got, log)
		}
		s.Close()
	}
}

// A reset gives the node a new identity.
func TestAResetForgetsStalls(t *testing.T) {
	dir := t.TempDir()
	s, _ := start(dir, "aa", 700)
	s.Open(dir, stallhistory.Owner{Node: "aa", Machine: clonecheck.Machine{Boot: "one"}})
	if got := s.ms(); got != 700 {
		t.Errorf("%d after the mesh was off for a while", got)
	}
	s.Open(dir, stallhistory.Owner{Node: "bb", Machine: clonecheck.Machine{Boot: "one"}})
	if got := s.ms(); got != 0 {
		t.Errorf("%d as another node", got)
	}
	s.Close()
}

func TestADamagedFileIsReplacedAndLogged(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, fileName), []byte(`{"node":"aa"`), 0o600); err != nil {
		t.Fatal(err)
	}
	s, log := start(dir, "aa", 700)
	s.Close()
	if !strings.Contains(log.String(), "starting a new one") || !strings.Contains(log.String(), fileName) {
		t.Errorf("the log is\n%s", log)
	}
	if s, log = start(dir, "aa", 0); s.ms() != 700 || log.Len() > 0 {
		t.Errorf("%d after a restart\n%s", s.ms(), log)
	}
	s.Close()
}

// After eight days, the failover time is set at startup and whenever the history changes it.
func TestTheHistorySetsTheFailoverTime(t *testing.T) {
	owner := stallhistory.Owner{Node: "aa", Machine: clonecheck.Machine{Boot: "one"}}
	for _, c := range []struct {
		days int
		want time.Duration
	}{{7, 0}, {9, 360 * time.Millisecond}} {
		var old stallhistory.History
		old.Elapse(time.Duration(c.days) * 24 * time.Hour)
		text, err := old.Encode(owner)
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, fileName), text, 0o600); err != nil {
			t.Fatal(err)
		}
		notified := 0
		s := NewRecorder(slog.New(slog.DiscardHandler), func() { notified++ })
		s.Open(dir, owner)
		if got := s.FailoverTime(); got != c.want || (notified > 0) != (c.want > 0) {
			t.Errorf("after %d days: %s, notified %d times", c.days, got, notified)
		}
		s.Add(&ipc.Stall{At: time.Now(), For: 800 * time.Millisecond})
		if got := s.FailoverTime(); c.want > 0 && (got != 1600*time.Millisecond || notified != 2) || c.want == 0 && got != 0 {
			t.Errorf("after %d days and a stall of 0.8 s: %s, notified %d times", c.days, got, notified)
		}
		s.Close()
	}
}

func (r *Recorder) ms() int64 {
	var n status.Node
	if r.Report(&n); n.Standstill != nil {
		return n.Standstill.MS
	}
	return 0
}
