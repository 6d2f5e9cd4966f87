package alerting

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/monitor/incident"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// cluster runs Services in simulated time. Its status has only the alarms that a test sets.
type cluster struct {
	t *testing.T

	mu        sync.Mutex
	nodes     map[string]*node // those that run
	dirs      map[string]string
	alarms    []status.Alarm
	activity  uint32
	polls     int
	isSlow    bool     // a status takes until its deadline
	isSplit   bool     // no node reaches another
	broken    []string // the nodes on which the program fails
	delivered []string
}

type node struct {
	host.Host
	*Service
	c       *cluster
	name    string
	view    *status.Status // replaces the cluster's status, unless it is nil
	gossip  map[string][]byte
	verdict string // the last one that it has shown
	mux     *http.ServeMux
	journal bytes.Buffer
}

func simulate(t *testing.T, names []string, run func(c *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, nodes: map[string]*node{}, dirs: map[string]string{}}
		for _, name := range names {
			c.dirs[name] = t.TempDir()
			c.start(name)
		}
		defer func() {
			for _, name := range names {
				c.kill(name)
			}
		}()
		time.Sleep(time.Minute)
		run(c)
	})
}

func (c *cluster) with(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

func (c *cluster) start(name string) {
	n := &node{c: c, name: name, gossip: map[string][]byte{}, mux: http.NewServeMux()}
	show := func(text string) { c.with(func() { n.verdict = text }) }
	n.Service = New(n, Settings{ShowVerdict: show, Log: slog.New(slog.NewTextHandler(n, nil)), Node: func() string { return name }, MeshActivity: func() uint32 { return 0 }, Activity: func() (count uint32) {
		c.with(func() { count = c.activity })
		return count
	}})
	n.peerRoutes(n.mux)
	c.with(func() { c.nodes[name] = n })
	n.Apply(Config{Dirs: []string{c.dirs[name]}, Senders: map[incident.Channels]Sender{incident.Program: n.program}})
}

func (c *cluster) kill(name string) {
	synctest.Wait()
	c.with(func() {
		if n := c.nodes[name]; n != nil {
			n.cancel()
			delete(c.nodes, name)
		}
	})
	synctest.Wait()
}

// raise replaces the alarms by warnings of the given kinds.
func (c *cluster) raise(kinds ...string) {
	c.with(func() {
		c.alarms = nil
		c.activity++
		for _, kind := range kinds {
			c.alarms = append(c.alarms, status.Alarm{Severity: status.Warning, Kind: kind, Text: "it is\nbroken"})
		}
	})
}

// expect waits for a minute, and checks the messages that were delivered since its last call.
func (c *cluster) expect(want ...string) {
	c.t.Helper()
	time.Sleep(time.Minute)
	c.mu.Lock()
	defer c.mu.Unlock()
	if diff := cmp.Diff(want, c.delivered); diff != "" {
		c.t.Fatalf("messages (-want +got):\n%s", diff)
	}
	c.delivered = nil
}

func (n *node) Write(p []byte) (int, error) {
	n.c.with(func() { n.journal.Write(p) })
	return len(p), nil
}

func (n *node) program(_ context.Context, notice *Notice) (_ []string, err error) {
	n.c.with(func() {
		if slices.Contains(n.c.broken, n.name) {
			err = errors.New("exit 7")
		} else {
			n.c.delivered = append(n.c.delivered, fmt.Sprint(notice.State, " ", notice.Reason))
		}
	})
	return nil, err
}

func (n *node) Status(ctx context.Context) (s status.Status) {
	isSlow := false
	n.c.with(func() { isSlow = n.c.isSlow })
	if isSlow {
		<-ctx.Done()
	}
	n.c.with(func() {
		n.c.polls++
		s.Alarms, s.Service.State = n.c.alarms, status.Redundant
		if n.view != nil {
			s = *n.view
		}
	})
	return s
}

func (n *node) Publish(key string, value []byte) error {
	n.c.with(func() { n.gossip[key] = value })
	return nil
}

func (n *node) PeerValues(key string) map[string][]byte {
	values := map[string][]byte{}
	n.c.with(func() {
		for name, peer := range n.c.nodes {
			if name != n.name && peer.gossip[key] != nil && !n.c.isSplit {
				values[name] = peer.gossip[key]
			}
		}
	})
	return values
}

func (n *node) Call(ctx context.Context, name, path string, request, response any) error {
	var peer *node
	n.c.with(func() {
		if !n.c.isSplit {
			peer = n.c.nodes[name]
		}
	})
	req, err := host.NewRequest(ctx, name, path, request)
	if peer == nil || err != nil {
		return errors.New(name + " is unreachable")
	}
	w := httptest.NewRecorder()
	peer.mux.ServeHTTP(w, req)
	if err := ctx.Err(); err != nil {
		return err
	}
	return host.ReadJSON(w.Body, response)
}

var pair = []string{"lb1", "lb2"}

func TestEveryNodeLogsAndOneDelivers(t *testing.T) {
	simulate(t, pair, func(c *cluster) {
		c.raise("node")
		c.expect("firing node")
		c.raise()
		c.expect("resolved node")
		for name, n := range c.nodes {
			log := n.journal.String()
			if strings.Count(log, "\n") != 2 || !strings.Contains(log, `level=WARN msg="alarm firing: it is\\nbroken"`) || !strings.Contains(log, `level=INFO msg="alarm resolved`) {
				t.Errorf("the journal of %s:\n%s", name, log)
			}
		}
	})
}

func TestANewNodeLogsNoEarlierAlarms(t *testing.T) {
	simulate(t, pair, func(c *cluster) {
		c.raise("node")
		c.expect("firing node")
		c.dirs["lb3"] = t.TempDir()
		c.start("lb3")
		defer c.kill("lb3")
		c.expect()
		c.raise()
		c.expect("resolved node")
		c.with(func() {
			if log := c.nodes["lb3"].journal.String(); strings.Contains(log, "firing") || !strings.Contains(log, "resolved") {
				t.Errorf("the journal of lb3:\n%s", log)
			}
		})
	})
}

func TestIdleClusterIsRarelyPolled(t *testing.T) {
	simulate(t, pair, func(c *cluster) {
		c.with(func() { c.polls = 0 })
		time.Sleep(time.Hour)
		c.with(func() {
			if c.polls > 91 {
				t.Errorf("%d polls in an hour", c.polls)
			}
		})
	})
}

func TestRestartOfAllNodesRepeatsNothing(t *testing.T) {
	simulate(t, pair, func(c *cluster) {
		c.raise("node")
		c.expect("firing node")
		c.kill("lb1")
		c.kill("lb2")
		c.start("lb2")
		c.expect()
		c.raise()
		c.expect("resolved node")
		c.start("lb1") // its disk still has the incident
		c.expect()
	})
}

func TestBothSidesOfAPartitionReport(t *testing.T) {
	simulate(t, pair, func(c *cluster) {
		c.with(func() { c.isSplit = true })
		c.raise("node")
		c.expect("firing node", "firing node")
		c.with(func() { c.isSplit = false })
		c.raise()
		c.expect("resolved node")
	})
}

func TestFailedDeliveryIsShownAndRetried(t *testing.T) {
	simulate(t, pair, func(c *cluster) {
		shown := func(name string) []status.Alarm {
			var n status.Node
			c.nodes[name].report(&n)
			return n.Alarms
		}
		c.with(func() { c.broken = []string{"lb1"} })
		c.raise("node")
		c.expect("firing node")

		c.with(func() { c.broken = pair })
		c.raise()
		c.expect()
		for _, name := range pair {
			if got := shown(name); len(got) != 1 || got[0].Kind != status.OfAlarmProgram || !strings.Contains(got[0].Text, "exit 7") {
				t.Errorf("%s shows %v", name, got)
			}
		}
		c.kill("lb1")
		c.raise("node")
		c.expect()
		c.with(func() { c.broken = nil })
		c.expect("resolved node", "firing node")
		if got := shown("lb2"); len(got) > 0 {
			t.Errorf("lb2 still shows %v", got)
		}
	})
}

// One node after another dies at a random moment, and returns with or without its disk.
func TestMessagesSurviveChangesOfTheReporter(t *testing.T) {
	names := []string{"lb1", "lb2", "lb3"}
	for seed := range uint64(10) {
		simulate(t, names, func(c *cluster) {
			r := rand.New(rand.NewPCG(seed, 0))
			churn := func() {
				victim := names[r.IntN(len(names))]
				time.Sleep(time.Duration(r.IntN(25_000)) * time.Millisecond)
				c.kill(victim)
				time.Sleep(time.Duration(r.IntN(25_000)) * time.Millisecond)
				if r.IntN(2) == 0 {
					c.dirs[victim] = c.t.TempDir()
				}
				c.start(victim)
			}
			for n := range 4 {
				kind := fmt.Sprint("seed", seed, "-", n)
				c.raise(kind)
				churn()
				c.expect("firing " + kind)
				c.raise()
				churn()
				c.expect("resolved " + kind)
			}
		})
	}
}

func TestEveryNodeShowsTheVerdictOfTheReporter(t *testing.T) {
	simulate(t, []string{"lb1", "lb2", "lb3"}, func(c *cluster) {
		expect := func(want string) {
			time.Sleep(30 * time.Second)
			c.with(func() {
				for name, n := range c.nodes {
					if n.verdict != want {
						t.Errorf("%s shows %q, want %q", name, n.verdict, want)
					}
				}
			})
		}
		expect("Served and redundant")
		c.kill("lb1")
		c.raise(status.OfNode)
		expect("Served and redundant, with 1 alarm")
	})
}

func TestPollThatTimesOutIsLogged(t *testing.T) {
	simulate(t, []string{"lb1"}, func(c *cluster) {
		c.with(func() { c.isSlow = true })
		c.raise(status.OfGate)
		c.expect()
		c.with(func() {
			if got := c.nodes["lb1"].journal.String(); !strings.Contains(got, "poll for alarms has timed out") {
				t.Errorf("got the journal %q", got)
			}
		})
	})
}
