package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh/link"
)

func (x *peer) invite(uses int) *token {
	x.w.t.Helper()
	i, err := x.Invite(x.w.t.Context(), client.Invite{Uses: uses, For: time.Hour, Role: "voter"})
	if err != nil {
		x.w.t.Fatal(err)
	}
	k, err := parseToken(i.Token)
	if err != nil || k.ID != i.ID {
		x.w.t.Fatalf("%+v: %v", i, err)
	}
	return k
}

// inviteAsBefore stores an invitation as release 4c10602d did.
func (x *peer) inviteAsBefore(id string) *token {
	x.w.t.Helper()
	k := x.invite(1)
	k.ID = id
	hash := sha256.Sum256(k.Secret)
	text, _ := json.Marshal(map[string]any{"hash": hash[:], "until": time.Now().Add(time.Hour), "uses": 5, "role": "voter"})
	if _, err := x.mgr.Member().raft.Put(x.w.t.Context(), invitesKeyPrefix+id, text); err != nil {
		x.w.t.Fatal(err)
	}
	return k
}

// request passes a join request to a member, without the joining host's check of the CA.
func (x *peer) request(k *token, name, replaces string) error {
	text, _ := json.Marshal(joinRequest{ID: k.ID, Secret: k.Secret, Name: name, Replaces: replaces, HostProof: k.hostProof()})
	_, err := x.mgr.Member().handleJoin(x.w.t.Context(), text)
	return err
}

func TestRemovedNodeOnlyLearnsOfItsRemoval(t *testing.T) {
	virtual.Test(t, testRemovedNodeOnlyLearnsOfItsRemoval)
}

func testRemovedNodeOnlyLearnsOfItsRemoval(t *testing.T) {
	w := newWorld(t, "voter", "observer")
	first, gone := w.nodes[0], w.nodes[1]
	m := first.mgr.Member()
	w.eventually("the store lists both", func() bool { return len(m.raft.State().Nodes) == 2 })
	cfg, addr := gone.mgr.Member().LatestConfig(), m.port.Addrs()[0].String()
	gone.stop()

	// The test takes the place of the stopped node, and keeps its connections open.
	id, _, err := openIdentity(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	port, err := link.Listen(link.Config{Bind: cfg.Bind, Identity: id, Logger: m.log})
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	transport := port.HTTPTransport()
	defer transport.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	write := func(key string) {
		conn, err := port.Dial(ctx, link.Forward, addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		text, _ := json.Marshal(consensus.Command{Version: 1, Op: consensus.OpPut, Key: key, Value: []byte("v")})
		link.WriteMessage(conn, text)
		link.ReadMessage(conn, 1<<20)
	}
	write("before")
	req, _ := host.NewRequest(ctx, addr, "/v1/stream", nil)
	stream, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Body.Close()
	if err := host.Do(ctx, transport, addr, "/v1/node", nil, nil); err != nil {
		t.Fatal(err)
	}

	if _, err := first.Remove(ctx, "lb2", true); err != nil {
		t.Fatal(err)
	}
	for path, body := range map[string]any{"/v1/node": nil, "/v1/cluster/last": nil, keyPath: keyStep{Step: "accept", Key: make([]byte, 32)}} {
		if err := host.Do(ctx, transport, addr, path, body, nil); err == nil {
			t.Errorf("%s is still served", path)
		}
	}
	if reply, err := host.Get[claimReply](ctx, transport, addr, claimPath); err != nil || !reflect.DeepEqual(reply, claimReply{Removed: true}) {
		t.Errorf("the reply to its claim is %+v, %v", reply, err)
	}
	if _, err := io.ReadAll(stream.Body); err != nil {
		t.Errorf("its stream was not ended: %v", err)
	}
	write("after")
	for key, want := range map[string]error{"before": nil, "after": consensus.ErrNotFound} {
		if _, err := m.raft.GetLinearizable(ctx, key); !errors.Is(err, want) {
			t.Errorf("reading the value %q: %v, want %v", key, err, want)
		}
	}

	gone.start()
	w.eventually("lb2 knows that it was removed", func() bool { return WasRemoved(cfg.DataDir) })
	// It still has the key, which admits it under a new identity.
	if err := gone.Reset(ctx, false); err != nil {
		t.Fatal(err)
	}
	w.eventually("lb2 is a new member", func() bool { return w.agree(1, 2) })
}

func TestInvitationsAreListedAndRevoked(t *testing.T) {
	virtual.Test(t, testInvitationsAreListedAndRevoked)
}

func testInvitationsAreListedAndRevoked(t *testing.T) {
	x := newWorld(t, "voter").nodes[0]
	for _, q := range []client.Invite{
		{Uses: 1, For: MaxInviteLifetime + time.Second, Role: "voter"}, {Uses: MaxInviteUses + 1, For: time.Hour, Role: "voter"},
		{Uses: 1, Role: "voter"}, {For: time.Hour, Role: "voter"}, {Uses: 1, For: time.Hour, Role: "boss"},
	} {
		if _, err := x.Invite(t.Context(), q); err == nil {
			t.Errorf("%+v is accepted", q)
		}
	}
	k := x.invite(3)
	if _, _, err := k.redeem(t.Context(), joinRequest{Name: "lb2"}); err != nil {
		t.Fatal(err)
	}
	list, err := x.Invitations(t.Context())
	if err != nil || len(list) != 1 || list[0].ID != k.ID || list[0].Uses != 2 || !reflect.DeepEqual(list[0].UsedBy, []string{"lb2"}) {
		t.Fatalf("listed %+v, %v", list, err)
	}

	// Only a host with the secret learns anything about the members.
	wrong := *k
	wrong.Secret = []byte("wrong")
	for _, c := range [][2]string{{"lb1", ""}, {"lb7", "lb9"}, {"lb7", "lb1"}} {
		if err := x.request(&wrong, c[0], c[1]); !errors.Is(err, errUnknownInvitation) {
			t.Errorf("%q with a wrong secret: %v", c, err)
		}
		if err := x.request(k, c[0], c[1]); err == nil || !strings.Contains(err.Error(), "lb1") {
			t.Errorf("%q with the secret: %v", c, err)
		}
	}
	if n := strings.Count(x.logs.String(), "invalid invitation"); n < 1 || n > 2 {
		t.Errorf("three rejections were logged in %d lines", n)
	}

	if err := x.RevokeInvitation(t.Context(), k.ID); err != nil {
		t.Fatal(err)
	}
	if err := x.RevokeInvitation(t.Context(), k.ID); err == nil || !strings.Contains(err.Error(), "--list") {
		t.Errorf("revoking it again: %v", err)
	}
	for _, name := range []string{"lb2", "lb3"} {
		if _, _, err := k.redeem(t.Context(), joinRequest{Name: name}); !errors.Is(err, link.ErrNotInvited) {
			t.Errorf("%s uses a revoked invitation: %v", name, err)
		}
	}
	if list, err := x.Invitations(t.Context()); err != nil || len(list) != 0 {
		t.Errorf("listed %+v, %v", list, err)
	}
}

func TestRotationRevokesInvitations(t *testing.T) { virtual.Test(t, testRotationRevokesInvitations) }

func testRotationRevokesInvitations(t *testing.T) {
	w := newWorld(t, "voter", "observer")
	first, second := w.nodes[0], w.nodes[1]
	k, previous := first.invite(5), first.inviteAsBefore("0123456789ab")

	// A node joins and is removed on another member. The rotation must not wait for it.
	if err := second.request(previous, "lb3", ""); err != nil {
		t.Fatalf("the invitation of an earlier release: %v", err)
	}
	third := w.peer(2, "observer", 1)
	third.start()
	w.eventually("lb3 has joined", func() bool {
		_, joining := second.mgr.Member().keys.joining.Load("lb3")
		return !joining && len(first.mgr.Member().raft.State().Nodes) == 3
	})
	third.stop()
	if _, err := first.Remove(t.Context(), "lb3", true); err != nil {
		t.Fatal(err)
	}
	if _, err := first.Rotate(t.Context(), false); err != nil {
		t.Fatal(err)
	}

	for _, k := range []*token{k, previous} {
		if err := second.request(k, "lb3", ""); !errors.Is(err, errUnknownInvitation) {
			t.Errorf("a member accepts an invitation from before the rotation: %v", err)
		}
		if _, _, err := k.redeem(t.Context(), joinRequest{Name: "lb3"}); err == nil || !strings.Contains(err.Error(), "key rotation") || strings.Contains(err.Error(), "port") {
			t.Errorf("joining fails with %v", err)
		}
	}

	// The same goes for a key that the operator replaces.
	k = first.invite(5)
	m := first.mgr.Member()
	keys, _ := readKeys(m.cfg.EncryptKeyFile)
	if err := link.WriteKeyFile(filepath.Join(first.dir, "key"), make([]byte, 32), keys...); err != nil {
		t.Fatal(err)
	}
	if _, err := m.keys.reread(); err != nil {
		t.Fatal(err)
	}
	if err := first.request(k, "lb4", ""); !errors.Is(err, errUnknownInvitation) {
		t.Errorf("an invitation outlives its key: %v", err)
	}
}
