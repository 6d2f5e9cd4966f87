package turn

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// network is a cluster of Services. A node's port is its index.
type network struct {
	nodes []*testNode
	// running counts the requests that are being carried out, and overlapped is set if two ever were.
	running    atomic.Int32
	overlapped atomic.Bool
	isRemoving atomic.Bool
}

type testNode struct {
	*Service
	peers, operators  http.Handler
	isSilent, isOlder atomic.Bool
	refuses           atomic.Bool // it has removed the other nodes
}

// workTime is how long each request takes, unless its header Work says otherwise.
const workTime = 2 * time.Second

func newNetwork(size int) *network {
	w := new(network)
	var members []mesh.Node
	for at := range size {
		// Each node lists itself too, as while gossip has its previous identity.
		members = append(members, mesh.Node{Addr: netip.AddrPortFrom(netip.IPv6Loopback(), uint16(at))})
		n := &testNode{Service: New(Settings{
			Node:       func() string { return fmt.Sprint("lb", at) },
			Members:    func() ([]mesh.Node, http.RoundTripper) { return members, w },
			IsRemoving: w.isRemoving.Load,
		})}
		peers, operators := http.NewServeMux(), http.NewServeMux()
		n.peerRoutes(peers)
		n.routes(operators)
		operators.HandleFunc("/", w.work)
		n.peers, n.operators = peers, n.Wrap(operators)
		w.nodes = append(w.nodes, n)
	}
	return w
}

func (w *network) RoundTrip(r *http.Request) (*http.Response, error) {
	n, reply := w.nodes[netip.MustParseAddrPort(r.URL.Host).Port()], httptest.NewRecorder()
	switch {
	case n.isSilent.Load():
		<-r.Context().Done()
		return nil, r.Context().Err()
	case n.isOlder.Load():
		http.NotFound(reply, r)
	case n.refuses.Load():
		host.Refuse(reply, http.StatusForbidden, errors.New("this node was removed"))
	default:
		n.peers.ServeHTTP(reply, r)
	}
	return reply.Result(), nil
}

func (w *network) work(reply http.ResponseWriter, r *http.Request) {
	if w.running.Add(1) > 1 {
		w.overlapped.Store(true)
	}
	defer w.running.Add(-1)
	host.NotifyWait(r.Context(), "working")
	duration, err := time.ParseDuration(r.Header.Get("Work"))
	if err != nil {
		duration = workTime
	}
	time.Sleep(duration)
	_, _ = io.Copy(reply, r.Body)
}

// post sends an operator's request, with pairs of a header's name and value.
func (n *testNode) post(ctx context.Context, target, body string, headers ...string) (reply *httptest.ResponseRecorder, took time.Duration) {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, target, strings.NewReader(body))
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	began := time.Now()
	reply = httptest.NewRecorder()
	n.operators.ServeHTTP(reply, r)
	return reply, time.Since(began)
}

// occupy runs a removal for a duration in the background.
func (n *testNode) occupy(t *testing.T, duration string) {
	t.Helper()
	var done sync.WaitGroup
	done.Go(func() { n.post(t.Context(), "/v1/cluster/remove", "", "Work", duration) })
	t.Cleanup(done.Wait)
	synctest.Wait()
}

// reserve requests a reservation. next returns the next line of its stream.
func (n *testNode) reserve(t *testing.T) (next func() client.TurnLine, disconnect func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	from, to := io.Pipe()
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/turn", strings.NewReader(`{"command":"cluster leave"}`))
	go n.operators.ServeHTTP(pipeWriter{httptest.NewRecorder(), to}, r)
	lines := json.NewDecoder(from)
	return func() (line client.TurnLine) {
			if err := lines.Decode(&line); err != nil {
				t.Error(err)
			}
			return line
		}, func() {
			cancel()
			from.Close()
			synctest.Wait()
		}
}

type pipeWriter struct {
	http.ResponseWriter
	to io.Writer
}

func (w pipeWriter) Write(b []byte) (int, error) { return w.to.Write(b) }

func TestCommandsOfAllNodesRunOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(3)
		var all sync.WaitGroup
		for _, n := range w.nodes {
			for target, body := range map[string]string{"/v1/maintenance": `{"on":true}`, "/v1/cluster/remove": "", "/v1/cluster/reset": ""} {
				all.Go(func() {
					if reply, _ := n.post(t.Context(), target, body); reply.Code != http.StatusOK || reply.Body.String() != body {
						t.Errorf("%s: got %d %s", target, reply.Code, reply.Body)
					}
				})
			}
		}
		all.Wait()
		if w.overlapped.Load() {
			t.Error("two commands ran together")
		}
	})
}

func TestWaitForAnotherCommand(t *testing.T) {
	const slack = 2 * minPoll
	for _, c := range []struct {
		target, body string
		code         int
		takes        time.Duration
	}{
		{"/v1/maintenance", `{"on":true}`, http.StatusConflict, client.MaxTurnWait},
		{"/v1/cluster/remove", "", http.StatusConflict, client.MaxTurnWait},
		{"/v1/cluster/reset", "", http.StatusConflict, client.MaxTurnWait},
		{"/v1/maintenance", `{"on":true,"force":true}`, http.StatusOK, client.MaxForcedTurnWait + workTime},
		{"/v1/cluster/remove?force=1", "", http.StatusOK, client.MaxForcedTurnWait + workTime},
		{"/v1/cluster/reset?force=1", "", http.StatusOK, client.MaxForcedTurnWait + workTime},
		{"/v1/maintenance", `{"on":false}`, http.StatusOK, workTime},
		{"/v1/maintenance", `{`, http.StatusOK, workTime},
		{"/v1/node/maintenance", `{"on":true}`, http.StatusOK, workTime},
		{"/v1/failover", "", http.StatusOK, workTime},
		{"/v1/cluster/recover", "", http.StatusOK, workTime},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newNetwork(2)
			w.nodes[0].occupy(t, "1m")
			reply, took := w.nodes[1].post(t.Context(), c.target, c.body)
			if reply.Code != c.code || took < c.takes || took > c.takes+slack {
				t.Errorf("%s %s: got %d after %s, want %d after %s", c.target, c.body, reply.Code, took, c.code, c.takes)
			}
			if c.code == http.StatusConflict && !strings.Contains(reply.Body.String(), "`keepmesh cluster remove` on lb0") {
				t.Errorf("the refusal does not name the other command: %s", reply.Body)
			}
			if flags := w.nodes[1].raisedFlags(); len(flags) > 0 {
				t.Errorf("%s has left %v", c.target, flags)
			}
		})
	}
}

func TestForcedCommandDelaysLaterOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(3)
		w.nodes[0].occupy(t, "6s")
		time.Sleep(time.Millisecond)
		go w.nodes[1].post(t.Context(), "/v1/cluster/reset?force=1", "", "Work", "10s")
		time.Sleep(7 * time.Second)
		if _, took := w.nodes[2].post(t.Context(), "/v1/cluster/reset", "", "Work", "0s"); took < 8*time.Second {
			t.Errorf("the third command ran after %s", took)
		}
	})
}

func TestSilentAndOlderNodesAreIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(3)
		w.nodes[2].isOlder.Store(true)
		w.nodes[0].occupy(t, "1m")
		w.nodes[0].isSilent.Store(true)
		if reply, took := w.nodes[1].post(t.Context(), "/v1/cluster/reset", ""); reply.Code != http.StatusOK || took != replyTimeout+workTime {
			t.Errorf("got %d after %s", reply.Code, took)
		}
	})
}

func TestWaitForARemovalWithoutAFlag(t *testing.T) {
	for _, lasts := range []time.Duration{time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			w := newNetwork(2)
			for name, sign := range map[string]*atomic.Bool{"Raft": &w.isRemoving, "a refusal": &w.nodes[0].refuses} {
				sign.Store(true)
				ends := time.AfterFunc(lasts, func() { sign.Store(false) })
				want := min(lasts, maxHiddenRemoval) + workTime
				if reply, took := w.nodes[1].post(t.Context(), "/v1/cluster/remove", ""); reply.Code != http.StatusOK || took < want || took > want+minPoll {
					t.Errorf("%s for %s: got %d after %s", name, lasts, reply.Code, took)
				}
				ends.Stop()
				sign.Store(false)
			}
		})
	}
}

// The last member's leave ends the cluster, which a node that has just been removed still has to ask.
func TestLeaveLetsARemovedNodeConfirmItsRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(2)
		w.nodes[0].occupy(t, "3s")
		began := time.Now()
		release, err := w.nodes[1].take(t.Context(), client.TurnRequest{Command: client.TurnOfLeave}, func(string) {})
		if err != nil {
			t.Fatal(err)
		}
		release()
		if took := time.Since(began); took < 3*time.Second+confirmationTime-2*minPoll {
			t.Errorf("it got the turn after %s", took)
		}
	})
}

func TestCanceledCommandDoesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(2)
		w.nodes[0].isSilent.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), replyTimeout/2)
		defer cancel()
		if reply, _ := w.nodes[1].post(ctx, "/v1/cluster/reset", ""); reply.Code == http.StatusOK || len(w.nodes[1].raisedFlags()) > 0 {
			t.Errorf("got %d and the flags %v", reply.Code, w.nodes[1].raisedFlags())
		}
	})
}

func TestRequestTakesOverAReservation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(2)
		n := w.nodes[1]
		w.nodes[0].occupy(t, "3s")
		next, disconnect := n.reserve(t)
		if got := next().Notice; got != "waiting for `keepmesh cluster remove` on lb0" {
			t.Errorf("got the notice %q", got)
		}
		token := next().Token
		go n.post(t.Context(), "/v1/cluster/remove", "", "Prefer", "turn="+token, "Work", "40s")
		if got := next().Notice; got != "working" {
			t.Errorf("got the notice %q", got)
		}
		// Neither the end of the client nor the expiry ends the turn now, and the token is used up.
		disconnect()
		if reply, _ := n.post(t.Context(), "/v1/cluster/reset", "", "Prefer", "turn="+token); reply.Code != http.StatusOK || w.overlapped.Load() {
			t.Errorf("got %d, overlapped: %t", reply.Code, w.overlapped.Load())
		}
	})
}

func TestUnusedReservationEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(2)
		next, disconnect := w.nodes[0].reserve(t)
		next()
		disconnect()
		if _, took := w.nodes[1].post(t.Context(), "/v1/cluster/reset", ""); took != workTime {
			t.Errorf("after a disconnection, a command took %s", took)
		}
		next, disconnect = w.nodes[0].reserve(t)
		defer disconnect()
		next()
		if reply, took := w.nodes[1].post(t.Context(), "/v1/cluster/reset", ""); reply.Code != http.StatusOK || took < maxReservation {
			t.Errorf("beside a client that hangs: got %d after %s", reply.Code, took)
		}
	})
}

func TestReservationOfAnUnknownCommand(t *testing.T) {
	if reply, _ := newNetwork(1).nodes[0].post(t.Context(), "/v1/turn", `{"command":"\u001b[2J"}`); reply.Code != http.StatusBadRequest {
		t.Errorf("got %d %s", reply.Code, reply.Body)
	}
}
