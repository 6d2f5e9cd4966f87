package push

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

// An impossible command is rejected with the reason and, if there is one, the fix.
func TestRefusals(t *testing.T) {
	push := func(o versions.Options) func(*node) error {
		return func(n *node) error {
			_, err := n.pushes(withMore("10.0.0.102/24"), o)
			return err
		}
	}
	say := func(method, path string) func(*node) error {
		return func(n *node) error { return n.ask(method, path, struct{}{}, nil) }
	}
	none := func(*world) {}
	inForce := func(w *world) { w.inForce(withMore()) }
	trying := func(w *world) {
		w.inForce(withMore())
		if _, err := w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Now: true, Confirm: time.Hour}); err != nil {
			w.t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
	}
	alone := func(w *world) {
		inForce(w)
		w.nodes[1].power(false)
		w.nodes[2].power(false)
	}
	type refusal struct {
		name string
		do   func(*node) error
		want string
	}
	for name, c := range map[string]struct {
		given func(*world)
		all   []refusal
	}{
		"a push is running": {trying, []refusal{
			{"a concurrent push", push(versions.Options{}), "follow it with `keepmesh config pending`"},
			{"detach during a push", say("POST", "/v1/config/detach?for=0s"), "end that first with `keepmesh config abort`"},
			{"release during a push", say("POST", "/v1/config/release?all=true"), "end it first with `keepmesh config abort`"},
		}},
		"the others are off": {alone, []refusal{
			{"a push without a quorum", push(versions.Options{}), "`keepmesh config detach` lets this node run its own file"},
			{"abort without a quorum", say("POST", "/v1/config/abort"), "the push cannot be aborted"},
			{"confirm without a quorum", say("POST", "/v1/config/confirm"), "the push cannot be confirmed"},
			{"release without a quorum", say("POST", "/v1/config/release?all=true"), "the version of the cluster cannot be released"},
		}},
		"the others were never there": {func(w *world) { w.nodes[1].power(false); w.nodes[2].power(false) }, []refusal{
			{"a first push without a quorum", push(versions.Options{}), "each node keeps running its own file"},
		}},
		"nothing was pushed": {none, []refusal{
			{"an unknown node", push(versions.Options{Skip: []string{"lb9"}}), "`keepmesh cluster members` lists them"},
			{"all nodes skipped", push(versions.Options{Skip: []string{"lb1", "lb2", "lb3"}}), "no node is left"},
			{"no configuration", func(n *node) error {
				return n.ask("POST", "/v1/config/push", &client.ConfigPush{Packed: []byte("x")}, nil)
			}, "unpacking"},
			{"no JSON", func(n *node) error { return n.ask("POST", "/v1/config/push", 7, nil) }, "expected an object, got a number"},
			{"a plan that is not a JSON object", func(n *node) error { return n.ask("POST", "/v1/config/plan", 7, nil) }, "expected an object, got a number"},
			{"a host's own address for all", func(n *node) error {
				_, err := n.pushes(withMore("10.0.0.2/24"), versions.Options{})
				return err
			}, "virtual address 10.0.0.2 of VI_1 is the host address of lb2"},
			{"detach without a version", say("POST", "/v1/config/detach?for=0s"), "already runs its own file"},
			{"detach with an invalid duration", say("POST", "/v1/config/detach?for=x"), "for=x is invalid"},
			{"release without a version", say("POST", "/v1/config/release?all=true"), "every node already runs its own file"},
		}},
		"a version is active": {inForce, []refusal{
			{"a stale base version", func(n *node) error {
				base := uint64(7)
				return n.ask("POST", "/v1/config/push", &client.ConfigPush{Packed: packed(n.w.t, withMore("10.0.0.9/24")), Base: &base}, nil)
			}, "`keepmesh config diff 7 1`"},
			{"nothing to confirm", say("POST", "/v1/config/confirm"), "no push is running"},
			{"nothing to abort", say("POST", "/v1/config/abort"), "no push is running"},
			{"an unknown version", say("GET", "/v1/config/text?version=9"), "`keepmesh config history` lists them"},
			{"an invalid version", say("GET", "/v1/config/text?version=x"), "version=x is invalid"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, func(t *testing.T, w *world) {
				c.given(w)
				for _, x := range c.all {
					if err := x.do(w.nodes[0]); err == nil || !strings.Contains(err.Error(), x.want) {
						t.Errorf("%s: got %v", x.name, err)
					}
				}
			})
		})
	}
}

func TestPushThatWaitsForConfirmation(t *testing.T) {
	for name, c := range map[string]struct {
		word   string
		kept   bool
		reason string
	}{
		"confirmed": {"confirm", true, ""}, "aborted": {"abort", false, "aborted by bob"}, "timed out": {"", false, "it was not confirmed within 1 min"},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, func(t *testing.T, w *world) {
				w.inForce(withMore())
				a, err := w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Now: true, Confirm: time.Minute})
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(20 * time.Second)
				var now client.Configs
				if err := w.nodes[1].ask("GET", "/v1/config", nil, &now); err != nil || now.Push == nil {
					t.Fatalf("no push is under way: %v", err)
				}
				if left := now.ConfirmLeft(); left < 30*time.Second || left > 45*time.Second {
					t.Errorf("%s are left", left)
				}
				if text := w.nodes[2].alarmed("config confirm"); !strings.Contains(text, "unless it is confirmed") {
					t.Errorf("the alarm on lb3 is %q", text)
				}
				if c.word != "" {
					if err := w.nodes[1].ask("POST", "/v1/config/"+c.word+"?who=bob", struct{}{}, nil); err != nil {
						t.Fatal(err)
					}
				}
				if e := w.nodes[1].end(a.Version); (e.Outcome == versions.Kept) != c.kept || e.Why != c.reason {
					t.Errorf("the outcome is %s: %s", e.Outcome, e.Why)
				}
				if c.kept {
					w.run(2)
				} else {
					w.run(1)
				}
			})
		})
	}
}

func TestDetachedNodeRunsItsOwnFile(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.inForce(withMore("10.0.0.101/24"))
		n := w.nodes[2]
		if err := n.ask("POST", "/v1/config/detach?for=1h", struct{}{}, nil); err != nil {
			t.Fatal(err)
		}
		if got := n.ActiveConfig().Version; got != 0 {
			t.Errorf("the node runs version %d", got)
		}
		if text := n.alarmed("config detached"); !strings.Contains(text, "runs its own file until") {
			t.Errorf("the alarm is %q", text)
		}
		a, err := w.nodes[0].pushes(withMore("10.0.0.101/24", "10.0.0.102/24"), versions.Options{Now: true, Force: true})
		if err != nil || !slices.Contains(a.Away, "lb3 (detached)") {
			t.Fatalf("%v, %v", a.Away, err)
		}
		if e := w.nodes[0].end(a.Version); e.Outcome != versions.Kept || n.ActiveConfig().Version != 0 {
			t.Errorf("the outcome is %s, lb3 runs %+v", e.Outcome, n.ActiveConfig())
		}
		if err := n.ask("POST", "/v1/config/release", struct{}{}, nil); err != nil {
			t.Fatal(err)
		}
		w.run(2)
		if err := n.ask("POST", "/v1/config/release", struct{}{}, nil); err == nil || !strings.Contains(err.Error(), "is not detached") {
			t.Errorf("a release without all, on an attached node: %v", err)
		}
		if err := n.ask("POST", "/v1/config/release?all=true", struct{}{}, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		w.run(0)
	})
}

// A node whose own file has an error goes straight back to the cluster's version.
func TestNodeWithABadFileIsNotDetached(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.inForce(withMore())
		n := w.nodes[2]
		w.mu.Lock()
		n.mistakes = []string{"VI_2 stays"}
		w.mu.Unlock()
		if err := n.ask("POST", "/v1/config/detach?for=1h", struct{}{}, nil); err == nil || !strings.Contains(err.Error(), "VI_2 stays") {
			t.Errorf("got %v", err)
		}
		if got := n.ActiveConfig().Version; got != 1 {
			t.Errorf("the node runs version %d", got)
		}
	})
}

// A push may end before the operator's confirm or abort arrives, with the opposite outcome.
func TestLateConfirmOrAbort(t *testing.T) {
	for _, outcome := range []versions.Outcome{versions.Kept, versions.Undone} {
		h := versions.Head{History: []versions.Entry{{Version: 2, Outcome: outcome}}}
		confirmed, ended := versions.Push{ID: "a", Version: 2, State: versions.Confirming, Confirmed: "ann"}, versions.Push{ID: "a", Version: 2, State: versions.Undoing}
		if hasDecision(&h, &confirmed) != (outcome == versions.Kept) || hasDecision(&h, &ended) != (outcome == versions.Undone) {
			t.Errorf("wrong result for a push that was %s", outcome)
		}
	}
}

// Nodes that ran a pushed version form a new cluster and start at once, since no version can be
// newer.
func TestNodesOfANewClusterTrustWhatTheyRun(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.inForce(withMore())
		for _, n := range w.nodes {
			n.power(false)
			n.at = 0
			err := n.disk().Settle(func(j *configstore.Journal) error {
				j.Cluster = "former"
				j.StartAlone("nobody answers", time.Now())
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		w.log = nil
		for _, n := range w.nodes {
			n.power(true)
		}
		time.Sleep(time.Minute)
		for _, n := range w.nodes {
			if got := n.ActiveConfig(); got.Version != 1 || got.Alone != "" {
				t.Errorf("%s runs %+v", n.name, got)
			}
		}
	})
}

// The nodes' own files can be compared, including that of a node that has since gone down.
func TestFilesOfTheNodes(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		if err := os.WriteFile(w.nodes[2].ownFile(), []byte(withMore("10.0.0.103/24")), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := w.nodes[2].Reload(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // they learn of each other
		var differ client.ConfigDifferences
		for range 2 { // the second reply is cached
			if err := w.nodes[0].ask("GET", "/v1/config/differences", nil, &differ); err != nil {
				t.Fatal(err)
			}
		}
		changes := map[string]int{}
		for _, d := range differ.Others {
			changes[d.Node] = len(d.Changes)
		}
		if changes["lb2"] != 0 || changes["lb3"] == 0 {
			t.Errorf("differences are %v", changes)
		}
		w.nodes[2].power(false)
		var files []client.ConfigFile
		if err := w.nodes[0].ask("GET", "/v1/config/files?away=1", nil, &files); err != nil {
			t.Fatal(err)
		}
		if len(files) != 3 || files[2].Node != "lb3" || !files[2].Away || len(files[2].Packed) == 0 {
			t.Errorf("the files are %+v", files)
		}
		if err := w.nodes[0].ask("GET", "/v1/config/files", nil, &files); err != nil || len(files) != 2 {
			t.Errorf("%d files of reachable nodes, %v", len(files), err)
		}
		w.nodes[2].power(true)
		w.inForce(withMore())
		if err := w.nodes[2].ask("POST", "/v1/config/detach?for=1h&force=1", struct{}{}, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)                                  // the cached reply has expired by then
		for n, want := range []string{"lb3", "lb3", "lb1 lb2"} { // lb3 runs its own file, with another address
			if err := w.nodes[n].ask("GET", "/v1/config/differences", nil, &differ); err != nil {
				t.Fatal(err)
			}
			var names []string
			for _, d := range differ.Others {
				if len(d.Changes) > 0 {
					names = append(names, d.Node)
				}
			}
			if got := strings.Join(names, " "); got != want {
				t.Errorf("%s finds differences on %q, want %q", w.nodes[n].name, got, want)
			}
		}
	})
}

// The leader is lost before it replies. The operation happens only once. If its outcome stays
// unknown, the error names the command that shows it.
func TestLeaderReplyIsLost(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		loses := func(n *node, count int) {
			w.mu.Lock()
			defer w.mu.Unlock()
			n.lost = count
		}
		w.inForce(withMore())
		n := w.nodes[1]
		loses(n, 1)
		a, err := n.pushes(withMore("10.0.0.101/24"), versions.Options{Confirm: time.Minute, Now: true})
		if err != nil || a.Version != 2 {
			t.Fatalf("%+v, %v", a, err)
		}
		time.Sleep(10 * time.Second)
		loses(n, 1)
		if err := n.ask("POST", "/v1/config/confirm?who=ann", struct{}{}, nil); err != nil {
			t.Error(err)
		}
		if e := n.end(2); e.Outcome != versions.Kept {
			t.Errorf("the outcome is %s: %s", e.Outcome, e.Why)
		}
		w.run(2)
		loses(n, 2)
		if _, err := n.pushes(withMore(), versions.Options{AllowLoss: true, Now: true}); err == nil || !strings.Contains(err.Error(), "`keepmesh config history` shows") {
			t.Errorf("without a leader: %v", err)
		}
	})
}

// A node that is released while it is partitioned does not know which version has replaced its own.
func TestReleaseWhilePartitioned(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.inForce(withMore())
		n := w.nodes[2]
		if err := n.ask("POST", "/v1/config/detach?for=0s", struct{}{}, nil); err != nil {
			t.Fatal(err)
		}
		cut := func(is bool) {
			w.mu.Lock()
			defer w.mu.Unlock()
			n.cut = is
		}
		cut(true)
		a, err := w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Now: true, Force: true})
		if err != nil {
			t.Fatal(err)
		}
		if e := w.nodes[0].end(a.Version); e.Outcome != versions.Kept {
			t.Fatalf("the push was rolled back: %s", e.Why)
		}
		if err := n.ask("POST", "/v1/config/release", struct{}{}, nil); err != nil {
			t.Fatal(err)
		}
		if got := n.ActiveConfig(); got.Version != 1 || got.Alone == "" {
			t.Errorf("while partitioned, the node runs %+v", got)
		}
		cut(false)
		time.Sleep(10 * time.Second)
		if got := n.ActiveConfig(); got.Version != 2 || got.Alone != "" {
			t.Errorf("after the partition, the node runs %+v", got)
		}
	})
}
