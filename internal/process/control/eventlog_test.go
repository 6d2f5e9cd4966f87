package control

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// A node that joins while it runs reads its events from data_dir at the next startup.
func TestEventsSurviveRestartAfterJoin(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	p := &process{log: slog.New(slog.DiscardHandler), eventLog: events.NewLog()}
	p.nodeName.Store(new("n1"))
	service, offer := &eventLogService{p: p}, &host.Offer{}
	offer.Config.RunDir = t.TempDir()
	service.apply(offer)
	defer p.eventLog.Close()
	p.event(reasoncode.MaintenanceStarted, "", "in maintenance")
	offer.Config.Mesh = &config.Mesh{DataDir: data}
	service.apply(offer)
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if _, err := os.Stat(filepath.Join(data, "events.jsonl")); err == nil {
			return
		}
	}
	t.Error("the events were not written to data_dir")
}
