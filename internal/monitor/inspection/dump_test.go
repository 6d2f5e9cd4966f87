package inspection

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/track"
)

// fakeProcess runs the jobs of the loop at once. Its vrrp process needs replyTime for a snapshot.
type fakeProcess struct {
	Process // other methods panic

	model     *config.Config
	replyTime time.Duration
	snapshot  ipc.Snapshot
}

func (p *fakeProcess) Enqueue(_ context.Context, job func()) { job() }
func (p *fakeProcess) LastSnapshot() ipc.Snapshot            { return p.snapshot }
func (p *fakeProcess) Settings() *settings.Control           { return new(settings.Control) }
func (p *fakeProcess) Model() *config.Config                 { return p.model }
func (p *fakeProcess) FileStates() []track.FileState         { return nil }
func (p *fakeProcess) ProcessStates() []track.ProcessState   { return nil }

func (p *fakeProcess) NodeStatusWithin(_ context.Context, timeout time.Duration) status.Node {
	return status.Node{VRRPSilent: timeout < p.replyTime}
}

// dumpStatistics requests a dump, and returns what was logged.
func dumpStatistics(t *testing.T, p *fakeProcess) string {
	t.Helper()
	var logs strings.Builder
	services := New(t.Context(), p, Settings{Log: slog.New(slog.NewTextHandler(&logs, nil)), Trackers: p})
	services.Dumps.write(&ipc.Dump{Kind: ipc.DumpStats})
	return logs.String()
}

func TestDumpWaitsForABusyVRRPProcess(t *testing.T) {
	model := &config.Config{Instances: []*config.Instance{{Name: "VI_1"}}}
	model.Global.StatsDumpFile = filepath.Join(t.TempDir(), "stats")
	logs := dumpStatistics(t, &fakeProcess{model: model, replyTime: 500 * time.Millisecond})
	if strings.Contains(logs, "does not reply") {
		t.Errorf("the dump has an old snapshot: %s", logs)
	}
	if _, err := os.Stat(model.Global.StatsDumpFile); err != nil {
		t.Errorf("%v; the log is %q", err, logs)
	}
}

func TestDumpWithoutAConfigurationIsAnError(t *testing.T) {
	if logs := dumpStatistics(t, new(fakeProcess)); !strings.Contains(logs, "cannot write a dump") {
		t.Errorf("got the log %q", logs)
	}
}
