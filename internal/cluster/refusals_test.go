package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestExpiredInvitationIsRefused(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		member := newWorld(t, "voter").nodes[0]
		const lifetime = time.Second
		invited, err := member.Invite(t.Context(), client.Invite{Uses: 1, For: lifetime, Role: "voter"})
		if err != nil {
			t.Fatal(err)
		}
		expired, err := parseToken(invited.Token)
		if err != nil {
			t.Fatal(err)
		}
		valid := member.invite(1)
		time.Sleep(lifetime + time.Millisecond)
		if err := member.request(expired, "lb2", ""); !errors.Is(err, errUnknownInvitation) {
			t.Errorf("the expired invitation: got %v, want a refusal", err)
		}
		if err := member.request(valid, "lb3", ""); err != nil {
			t.Errorf("the valid invitation: %v", err)
		}
	})
}

func TestRemovalThatBreaksTheQuorumIsRefused(t *testing.T) {
	if virtual.Real() {
		t.Skip("a late reply would count as a dead voter, so it runs only in virtual time")
	}
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, "voter", "voter", "voter")
		at := slices.IndexFunc(w.nodes, func(x *peer) bool { return x.mgr.Member().raft.Leads() })
		leader := w.nodes[at]
		alive := w.nodes[(at+1)%3]
		dead := w.nodes[(at+2)%3]
		dead.die()
		if _, err := leader.Remove(t.Context(), alive.name, false); err == nil || !strings.Contains(err.Error(), "live voters are no majority") {
			t.Errorf("removing the live voter: got %v, want a refusal", err)
		}
		if removed := leader.mgr.Member().raft.State().Removed; len(removed) > 0 {
			t.Errorf("the store has the removals %v", removed)
		}
	})
}
