package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// One node admits a host, and another rotates the key before that host has joined.
func TestJoinDuringKeyRotation(t *testing.T) { virtual.Test(t, testJoinDuringKeyRotation) }

func testJoinDuringKeyRotation(t *testing.T) {
	w := newWorld(t, "voter", "voter")
	first, second := w.nodes[0], w.nodes[1]
	i, err := first.Invite(t.Context(), client.Invite{Uses: 1, For: time.Hour, Role: "voter"})
	if err != nil {
		t.Fatal(err)
	}
	k, err := parseToken(i.Token)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(joinRequest{ID: k.ID, Secret: k.Secret, Name: "lb3", HostProof: k.hostProof()})
	if err != nil {
		t.Fatal(err)
	}
	answer, err := first.mgr.Member().handleJoin(t.Context(), text)
	if err != nil {
		t.Fatal(err)
	}
	changed := make(chan error, 1)
	go func() { _, err := second.Rotate(t.Context(), false); changed <- err }()
	previous := answer.(joinResponse).Keys
	w.eventually("the rotation has started", func() bool {
		_, others, err := link.ReadKeyFile(filepath.Join(first.dir, "key"))
		return err == nil && len(others) > 0
	})
	time.Sleep(200 * time.Millisecond) // long enough for the next step
	x := w.peer(2, "voter", 2)
	if err := link.WriteKeyFile(filepath.Join(x.dir, "key"), previous[0], previous[1:]...); err != nil {
		t.Fatal(err)
	}
	x.start()
	err = <-changed
	w.eventually("the host is a member", func() bool { return w.agree(3, 3) })
	if err != nil { // it missed the first step, but is not locked out
		if !strings.Contains(err.Error(), "run `keepmesh cluster keys rotate` again") {
			t.Errorf("the rotation returned %v", err)
		}
		if _, err = second.Rotate(t.Context(), false); err != nil {
			t.Errorf("the second rotation returned %v", err)
		}
	}
	for _, x := range w.nodes {
		if key, others, err := link.ReadKeyFile(filepath.Join(x.dir, "key")); err != nil || len(others) > 0 || bytes.Equal(key, previous[0]) {
			t.Errorf("%s has %d more keys, %v", x.name, len(others), err)
		}
	}
}

// keyed is a node in a key rotation. Its state survives a restart.
type keyed struct {
	change keyChange
	keys   [][]byte // the primary one first
	off    bool
}

func (n *keyed) take(q keyStep) error {
	if err := n.change.admit(&q, time.Now()); err != nil {
		return err
	}
	n.keys = q.apply(n.keys)
	return nil
}

// A disk, node or connection fails at each step on each node. All nodes must still accept each
// other's keys, and the command in the error completes the rotation.
func TestKeyRotationThatFailsHalfWay(t *testing.T) {
	const count = 3
	faults := map[string]func(n *keyed, q keyStep) error{
		"its disk is full": func(*keyed, keyStep) error { return errors.New("no space left on device") },
		"it dies":          func(n *keyed, _ keyStep) error { n.off = true; return errors.New("connection refused") },
		"its reply is lost": func(n *keyed, q keyStep) error {
			return errors.Join(n.take(q), context.DeadlineExceeded)
		},
		"it died since the last step": nil,
	}
	for what, fail := range faults {
		for _, step := range []string{"accept", "use", "drop"} {
			for at := range count {
				t.Run(fmt.Sprintf("%s, %s, node %d", what, step, at), func(t *testing.T) {
					nodes := make([]keyed, count)
					for n := range nodes {
						nodes[n].keys = [][]byte{[]byte("old")}
					}
					failed := false
					r := rotation{from: "lb0", afterStep: func() {}, begin: func(context.Context) error { return nil }}
					r.members = func() (out []consensus.Peer) {
						for n := range nodes {
							out = append(out, consensus.Peer{UUID: fmt.Sprint(n), Name: fmt.Sprint("lb", n), Alive: !nodes[n].off})
						}
						return out
					}
					r.send = func(_ context.Context, h *consensus.Peer, q keyStep) error {
						n := &nodes[slices.IndexFunc(r.members(), func(x consensus.Peer) bool { return x.UUID == h.UUID })]
						if !failed && q.Step == step && h.UUID == fmt.Sprint(at) && fail != nil {
							failed = true
							return fail(n, q)
						}
						return n.take(q)
					}
					if fail == nil {
						steps := 0
						r.afterStep = func() {
							if steps++; !failed && steps == slices.Index([]string{"accept", "use", "drop"}, step) {
								failed, nodes[at].off = true, true
							}
						}
						nodes[at].off = step == "accept"
					}
					_, err := r.run(t.Context())
					if err == nil || !strings.Contains(err.Error(), "run `keepmesh cluster keys rotate` again") {
						t.Fatalf("the first run returned %v", err)
					}
					for a := range nodes {
						for b := range nodes {
							if !slices.ContainsFunc(nodes[b].keys, func(k []byte) bool { return bytes.Equal(k, nodes[a].keys[0]) }) {
								t.Fatalf("after %v lb%d accepts %q, but lb%d uses %q", err, b, nodes[b].keys, a, nodes[a].keys[0])
							}
						}
						nodes[a].off = false
					}
					failed = true
					if _, err := r.run(t.Context()); err != nil {
						t.Fatalf("the second run returned %v", err)
					}
					for n := range nodes {
						if len(nodes[n].keys) != 1 || !bytes.Equal(nodes[n].keys[0], nodes[0].keys[0]) {
							t.Errorf("lb%d has %q in the end", n, nodes[n].keys)
						}
					}
				})
			}
		}
	}
}

// A host joins after the first step, and comes last in the view.
func TestLateMemberAcceptsTheKeyBeforeAnyUsesIt(t *testing.T) {
	members := []consensus.Peer{{UUID: "lb1", Alive: true}, {UUID: "lb2", Alive: true}}
	present := 1
	var steps []string
	r := rotation{
		begin: func(context.Context) error { return nil }, afterStep: func() { present = len(members) },
		members: func() []consensus.Peer { return members[:present] },
		send: func(_ context.Context, n *consensus.Peer, q keyStep) error {
			steps = append(steps, n.UUID+" "+q.Step)
			return nil
		},
	}
	want := []string{"lb1 accept", "lb2 accept", "lb1 use", "lb2 use", "lb1 drop", "lb2 drop"}
	if _, err := r.run(t.Context()); err != nil || !slices.Equal(steps, want) {
		t.Errorf("got %q and %v, want %q", steps, err, want)
	}
}
