package cluster

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// removalText returns why the mesh is off if the node was removed, and otherwise "".
func (x *peer) removalText() string {
	if _, reason := x.mgr.Off(); strings.Contains(reason, "was removed") {
		return reason
	}
	return ""
}

// Two of three voters are lost, and a connection or node fails at each step of the recovery. The
// command that the error or the status names must complete it, leaving one cluster with all values.
func TestRecoveryThatFailsHalfWay(t *testing.T) {
	t.Parallel()
	const here, anew = "/v1/cluster/recover/here", "/v1/cluster/recover/anew"
	broken := errors.New("the connection broke")
	loseRequest := func(*peer, func() error) error { return broken }
	loseReply := func(_ *peer, send func() error) error { return cmp.Or(send(), broken) }
	die := func(x *peer, _ func() error) error {
		x.die()
		runtime.Goexit() // a dead node does not continue
		return nil
	}
	for name, c := range map[string]struct {
		path  string // of the request that the fault hits
		fault func(coordinator *peer, send func() error) error
	}{
		"the request to continue is lost":              {here, loseRequest},
		"the reply to the request to continue is lost": {here, loseReply},
		"the request to restart is lost":               {anew, loseRequest},
		"the reply to the request to restart is lost":  {anew, loseReply},
		"the coordinator dies":                         {anew, die},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			w := newWorld(t, "voter", "voter", "voter", "observer", "observer")
			if _, err := w.nodes[0].mgr.Member().raft.Put(t.Context(), "k", []byte("v")); err != nil {
				t.Fatal(err)
			}
			w.eventually("all have the value", func() bool { return w.have("k") })
			w.nodes[0].die()
			w.nodes[1].die()
			w.nodes = w.nodes[2:]
			w.eventually("the survivors know of the loss", func() bool {
				return !slices.ContainsFunc(w.nodes, func(x *peer) bool { return x.mgr.Member().raft.Status().Quorum })
			})
			// Run the command on another node than the most up-to-date one.
			asked := w.nodes[2]
			if x, _ := asked.mgr.Member().survey(t.Context()); x.Find(x.Best).Node == asked.name {
				asked = w.nodes[1]
			}
			m := asked.mgr.Member()
			transport := m.port.HTTPTransport()
			ended := make(chan error, 1)
			var isReached atomic.Bool
			go func() {
				_, err := m.recoverWith(t.Context(), func(ctx context.Context, addr, path string, q any) error {
					send := func() error { return host.Do(ctx, transport, addr, path, q, nil) }
					if path != c.path {
						return send()
					}
					isReached.Store(true)
					return c.fault(asked, send)
				})
				ended <- err
			}()
			var err error
			select {
			case err = <-ended:
			case <-asked.gone:
				asked.start()
			}
			t.Logf("first attempt: %v", err)
			if !isReached.Load() {
				t.Fatal("the recovery did not reach the fault")
			}
			if name != "the coordinator dies" && !errors.Is(err, broken) {
				t.Errorf("the recovery returned %v, want the injected error", err)
			}
			for tries := 0; err != nil; tries++ {
				where := asked
				for _, x := range w.nodes {
					if x.isNamed(err) {
						where = x
					}
				}
				// On a busy machine, the node may be asked to retry until it learns that it was removed.
				err = where.runs(err.Error())
				t.Logf("the suggested command on %s: %v", where.name, err)
				if err != nil && tries == 5 {
					t.Fatal("the suggested commands do not finish the recovery")
				}
			}
			w.eventually("they are one cluster", func() bool {
				for _, x := range w.nodes {
					if reason := x.removalText(); reason != "" {
						if err := x.runs(reason); err != nil {
							t.Errorf("%s: %v", x.name, err)
						}
					}
				}
				return w.agree(1, 3) && w.have("k")
			})
		})
	}
}

// have reports whether all nodes have a key.
func (w *world) have(key string) bool {
	return !slices.ContainsFunc(w.nodes, func(x *peer) bool {
		m := x.mgr.Member()
		if m == nil {
			return true
		}
		_, ok := m.raft.Get(key)
		return !ok
	})
}

// isNamed reports whether an error asks for a command on this node.
func (x *peer) isNamed(err error) bool { return strings.HasPrefix(err.Error(), x.name+" has to") }

// A lost voter's machine was reinstalled and has its own cluster. That must not be taken for an
// earlier recovery, and the survivor keeps its values.
func TestRecoveryBesideAnotherClusterAtALostNodesAddress(t *testing.T) {
	virtual.Test(t, testRecoveryBesideAnotherClusterAtALostNodesAddress)
}

func testRecoveryBesideAnotherClusterAtALostNodesAddress(t *testing.T) {
	// The other cluster is formed first, because a node that finds a cluster forms none of its own.
	other := newWorld(t, "voter")
	anew := other.nodes[0]
	anew.die()
	w := newWorldAt(t, other.net, "voter", "voter", "voter")
	if _, err := w.nodes[0].mgr.Member().raft.Put(t.Context(), "k", []byte("v")); err != nil {
		t.Fatal(err)
	}
	w.eventually("all have the value", func() bool { return w.have("k") })
	survivor := w.nodes[2]
	w.nodes[0].die()
	w.nodes[1].die()
	anew.start()
	w.eventually("the reinstalled node has a cluster", func() bool { return anew.mgr.Member() != nil && anew.mgr.Member().raft.Status().Quorum })
	m := survivor.mgr.Member()
	w.eventually("the survivor knows of the loss", func() bool { return !m.raft.Status().Quorum })
	if x, err := m.recover(t.Context()); err != nil || x.Best != m.id.UUID() {
		t.Errorf("the recovery continues from %v, %v", x.Find(x.Best), err)
	}
	if _, ok := survivor.mgr.Member().raft.Get("k"); !ok {
		t.Error("the value is lost")
	}
}
