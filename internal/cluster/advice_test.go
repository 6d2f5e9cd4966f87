package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/lab/otheruser"
	"github.com/keepmesh/keepmesh/mesh"
)

// Root runs check for a daemon that runs as an ordinary user, who owns its files.
func TestCheckJudgesModesButNotOwners(t *testing.T) {
	cfg := &config.Mesh{DataDir: t.TempDir()}
	tokens := filepath.Join(cfg.DataDir, "api_tokens")
	if err := os.WriteFile(tokens, []byte("read 0123456789abcdef wall\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	otheruser.Own(t, tokens)
	otheruser.Own(t, cfg.DataDir)
	if got := CheckHere(cfg); len(got) > 0 {
		t.Errorf("check reports %v", got)
	}
	if got := listenerExposures(cfg, safepath.ThisUser); len(got) != 1 {
		t.Errorf("a daemon of another user reports %v", got)
	}
	if os.Chmod(tokens, 0o644) != nil || os.Chmod(cfg.DataDir, 0o777) != nil {
		t.Fatal("cannot change the modes")
	}
	if got := CheckHere(cfg); len(got) != 2 {
		t.Errorf("with open modes, check reports %v", got)
	}
}

func TestAdviceAboutAGoneSeedLetsTheClusterForm(t *testing.T) {
	now := time.Now()
	for _, hasFormed := range []bool{false, true} {
		view := mesh.View{
			Self:  "aa",
			Nodes: []mesh.Node{{UUID: "aa", Status: mesh.Alive}, {UUID: "bb", Status: mesh.Alive, Consensus: mesh.Consensus{Bootstrapped: hasFormed}}},
			Seeds: []mesh.SeedStatus{{Seed: "10.0.0.9", Err: "i/o timeout", Unreachable: true, Since: now.Add(-time.Minute)}},
		}
		text := SeedAlarms(view, now)[0].Text
		if strings.Contains(text, "bootstrap_expect") == hasFormed || !strings.Contains(text, "keepmesh reload") {
			t.Errorf("formed: %t: %s", hasFormed, text)
		}
	}
}
