package cluster

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/lab/otheruser"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestInvalidInvitationWritesNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, "voter", "voter")
		invited, err := w.nodes[0].Invite(t.Context(), client.Invite{Uses: 1, For: time.Hour, Role: "voter"})
		if err != nil {
			t.Fatal(err)
		}
		usedUp, _ := parseToken(invited.Token)
		if err := w.nodes[1].request(usedUp, "lb3", ""); err != nil {
			t.Fatalf("another member refuses a new invitation: %v", err)
		}
		unknown, wrongSecret := *usedUp, *usedUp
		unknown.ID, wrongSecret.Secret = "0123456789ab", []byte("guess")
		time.Sleep(5 * time.Second) // the cluster's own writes end
		for _, x := range w.nodes {
			before := x.mgr.Member().raft.Status().LastIndex
			for _, k := range []*token{usedUp, &unknown, &wrongSecret} {
				if err := x.request(k, "lb4", ""); !errors.Is(err, errUnknownInvitation) {
					t.Errorf("%s: got %v, want a refusal", x.name, err)
				}
			}
			if added := x.mgr.Member().raft.Status().LastIndex - before; added > 0 {
				t.Errorf("refusals by %s add %d entries to the log", x.name, added)
			}
		}
	})
}

func TestWritableDataDirIsAnExposure(t *testing.T) {
	cfg := &config.Mesh{DataDir: t.TempDir()}
	expect := func(mode os.FileMode, want int) {
		t.Helper()
		if err := os.Chmod(cfg.DataDir, mode); err != nil {
			t.Fatal(err)
		}
		if got := dataDirExposures(cfg, safepath.ThisUser); len(got) != want {
			t.Errorf("got %v, want %d", got, want)
		}
	}
	expect(0o755, 0)
	expect(0o777, 1)
	otheruser.Own(t, cfg.DataDir)
	expect(0o700, 1)
	cfg.Role = config.Witness
	expect(0o700, 0)
	expect(0o770, 1)
}
