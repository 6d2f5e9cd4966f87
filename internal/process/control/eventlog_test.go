package control

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/service/snapshot"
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

func TestTransitionThatIsNoticedLateKeepsItsCause(t *testing.T) {
	p := &process{ctx: t.Context(), log: slog.New(slog.DiscardHandler), eventLog: events.NewLog(), snapshots: snapshot.NewCache(), cluster: cluster.NewCurrent()}
	p.nodeName.Store(new("n1"))
	offer := &host.Offer{}
	offer.Config.RunDir = t.TempDir()
	service := newMoves(p)
	service.Apply(offer)
	defer service.Stop()
	released := time.Now().Add(-time.Second)
	p.snapshots.Add(&ipc.Snapshot{At: time.Now(), Instances: []ipc.InstanceStatus{
		{Name: "VI_1", State: "BACKUP", Since: released, Reason: "maintenance by root", Cause: ipc.Cause{Code: reasoncode.Handover}},
	}})
	late := ipc.State{Kind: ipc.Instance, Name: "VI_1", From: ipc.Master, To: ipc.Backup, At: time.Now(), Cause: ipc.Cause{Code: reasoncode.NoticedLate}}
	(&eventLogService{p: p}).recordState(&late)
	if got := p.moves.Record(t.Context()).Halves; len(got) != 1 || got[0].Text != "maintenance by root" || !got[0].At.Equal(released) {
		t.Errorf("got %+v", got)
	}
}
