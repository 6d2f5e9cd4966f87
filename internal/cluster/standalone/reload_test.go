package standalone

import (
	"context"
	"log/slog"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// leavingNode commits a reload without mesh.conf while a poll waits for its snapshot.
type leavingNode struct{ *node }

func (n leavingNode) Snapshot(context.Context) (ipc.Snapshot, error) {
	n.apply(&host.Offer{})
	return ipc.Snapshot{}, nil
}

func TestPollSurvivesTheEndOfTheCluster(t *testing.T) {
	n := &node{store: configstore.FenceStore{MeshFile: t.TempDir() + "/mesh.conf", RunDir: t.TempDir()}}
	n.Service = New(t.Context(), leavingNode{n}, Settings{Log: slog.New(slog.DiscardHandler), Cluster: n, LAN: n, ReportLAN: n.report, Cloud: n.cloud})
	if _, err := n.RecordWaiver("", cluster.UntilMajority, configstore.WaiverDetails{}); err != nil {
		t.Fatal(err)
	}
	n.load()
	if _, err := n.poll(t.Context()); err != nil {
		t.Fatal(err)
	}
	if isOver, err := n.poll(t.Context()); !isOver || err != nil {
		t.Errorf("the next poll returns %t, %v; want the end of the mode", isOver, err)
	}
}
