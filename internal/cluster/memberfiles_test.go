package cluster

import (
	"io"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

func TestVotersAreNamedAfterARestart(t *testing.T) {
	servers := []consensus.Server{{UUID: "a", Name: "a"}, {UUID: "b", Name: "b", Addr: "10.0.0.2:7946"}}
	if nameServers(servers, map[string]string{"a": "lb1"}); servers[0].Name != "lb1" || servers[1].Name != "10.0.0.2:7946" {
		t.Errorf("got %v", servers)
	}
}

// After a reset, the new session reads the file while the previous one may still be writing it. An
// empty file would leave it without members.
func TestMemberAddressesAreReplacedAtomically(t *testing.T) {
	m := &Member{cfg: &host.SessionConfig{DataDir: t.TempDir()}, log: slog.New(slog.DiscardHandler)}
	write := func(addr string) {
		m.saveAddresses(&mesh.View{Nodes: []mesh.Node{{UUID: "b", Status: mesh.Alive, Addr: netip.MustParseAddrPort(addr)}}})
	}
	write("10.0.0.1:7946")
	f, err := os.Open(filepath.Join(m.cfg.DataDir, addressesFile))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	write("10.0.0.2:7946")
	if text, err := io.ReadAll(f); err != nil || string(text) != "10.0.0.1:7946\n" {
		t.Errorf("an open reader gets %q, %v", text, err)
	}
	if now := readAddresses(m.cfg.DataDir); len(now) != 1 || now[0].String() != "10.0.0.2:7946" {
		t.Errorf("a new reader gets %v", now)
	}
}

// A reset empties data_dir after the session has ended, while watch may still handle a view.
func TestEndedSessionSavesNoView(t *testing.T) { virtual.Test(t, testEndedSessionSavesNoView) }

func testEndedSessionSavesNoView(t *testing.T) {
	x := newWorld(t, "voter", "observer").nodes[0]
	m := x.mgr.Member()
	x.stop()
	path := filepath.Join(m.cfg.DataDir, namesFile)
	if err := os.RemoveAll(path); err != nil {
		t.Fatal(err)
	}
	m.names.Store(&map[string]string{})
	view := m.mesh.View()
	m.saveView(&view)
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("got %v for %s, want that it does not exist", err, namesFile)
	}
}
