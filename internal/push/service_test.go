package push

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
)

// packed returns a configuration in the form that the CLI sends.
func packed(t *testing.T, text string) []byte {
	t.Helper()
	b, err := versions.Pack(&config.Bundle{Name: "keepalived.conf", Files: []config.BundleFile{{Path: "keepalived.conf", Text: text}}})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// pushes starts a push of text from the node.
func (n *node) pushes(text string, o versions.Options) (client.ConfigAnswer, error) {
	var out client.ConfigAnswer
	err := n.ask("POST", "/v1/config/push", &client.ConfigPush{Packed: packed(n.w.t, text), Who: "ann", Options: o}, &out)
	return out, err
}

// block makes every write of the node's journal fail.
func (n *node) block() {
	previous := filepath.Join(n.dir, "config/journal.former.json")
	done := errors.New("nothing is to be written")
	err := n.disk().Update(func(*configstore.Journal) error { // nobody else writes meanwhile
		return cmp.Or(errors.Join(os.RemoveAll(previous), os.MkdirAll(filepath.Join(previous, "x"), 0o700)), done)
	})
	if !errors.Is(err, done) {
		n.w.t.Fatal(err)
	}
}

// end waits until the running push has ended, and returns the version's history entry.
func (n *node) end(version uint64) versions.Entry {
	n.w.t.Helper()
	for range 600 {
		h, _, err := versionlog.Read(store{n})
		if err != nil {
			n.w.t.Fatal(err)
		}
		if e, ok := h.Entry(version); ok && h.Push == nil {
			time.Sleep(6 * time.Second) // lets all nodes catch up
			return e
		}
		time.Sleep(time.Second)
	}
	n.w.t.Fatalf("the push of version %d never ends", version)
	return versions.Entry{}
}

// run checks that all nodes that are up run the given version.
func (w *world) run(version uint64) {
	w.t.Helper()
	for _, n := range w.nodes {
		if got := n.ActiveConfig(); !n.isOff() && (got.Version != version || got.Trial != "") {
			w.t.Errorf("%s runs %+v, not version %d", n.name, got, version)
		}
	}
}

// inForce pushes text, waits until it is active on all nodes, and returns its version.
func (w *world) inForce(text string) uint64 {
	w.t.Helper()
	a, err := w.nodes[0].pushes(text, versions.Options{AllowLoss: true, Now: true})
	if err != nil || a.ID == "" {
		w.t.Fatalf("%+v, %v", a, err)
	}
	if e := w.nodes[0].end(a.Version); e.Outcome != versions.Kept {
		w.t.Fatalf("the push was rolled back: %s", e.Why)
	}
	w.run(a.Version)
	return a.Version
}

func TestPushReachesAllNodes(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.inForce(withMore())
		a, err := w.nodes[1].pushes(withMore("10.0.0.101/24"), versions.Options{Watch: 30 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		if len(a.Steps) != 3 || a.Steps[2][0] != "lb1" {
			t.Errorf("the holder is not the last step: %v", a.Steps)
		}
		if e := w.nodes[2].end(a.Version); e.Outcome != versions.Kept {
			t.Errorf("the push was rolled back: %s", e.Why)
		}
		w.run(2)
	})
}

func TestHarmfulPushIsRolledBack(t *testing.T) {
	// The leader polls the node while its order is pending, and either reply may arrive first.
	const refused = "lb2(: | rolled back by itself: this node could not apply it: )"
	for name, c := range map[string]struct {
		harm func(*node)
		text string
		want string // a regular expression
	}{
		"an instance in FAULT":        {func(*node) {}, withMore() + "# bad on lb2\n", "VI_1 is in FAULT on lb2"},
		"the reload is refused":       {func(n *node) { n.refuses = "eth7 is not there" }, withMore(), refused + "eth7 is not there"},
		"a part of it is refused":     {func(n *node) { n.mistakes = []string{"VI_2 stays"} }, withMore(), refused + "VI_2 stays"},
		"the journal is not writable": {func(n *node) { n.block() }, withMore(), "there is no space"},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, func(t *testing.T, w *world) {
				w.inForce(withMore("10.0.0.101/24"))
				w.mu.Lock()
				c.harm(w.nodes[1])
				w.mu.Unlock()
				a, err := w.nodes[0].pushes(c.text, versions.Options{AllowLoss: true, Watch: 3 * time.Second})
				if err != nil {
					t.Fatal(err)
				}
				if e := w.nodes[0].end(a.Version); e.Outcome != versions.Undone || !regexp.MustCompile(c.want).MatchString(e.Why) {
					t.Errorf("the outcome is %s: %s", e.Outcome, e.Why)
				}
				w.run(1)
			})
		})
	}
}
