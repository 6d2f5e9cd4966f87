package control

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/control/operator"
	"github.com/keepmesh/keepmesh/daemon/control/snapshot"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// A node that joins while it runs reads its events from data_dir at the next startup.
func TestEventsSurviveRestartAfterJoin(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	p := &process{log: slog.New(slog.DiscardHandler), eventLog: events.NewLog(), overrides: newOverrides()}
	p.nodeName.Store(new("n1"))
	p.operator = operator.New(hostAdapter{p}, operator.Settings{Last: snapshot.NewCache().Last})
	defer p.operator.Close()
	p.cfg.RunDir = t.TempDir()
	p.openLocalState(nil)
	defer p.eventLog.Close()
	p.event(reasoncode.MaintenanceStarted, "", "in maintenance")
	p.cfg.Mesh = &config.Mesh{DataDir: data}
	p.openLocalState(nil)
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if _, err := os.Stat(filepath.Join(data, "events.jsonl")); err == nil {
			return
		}
	}
	t.Error("the events were not written to data_dir")
}
