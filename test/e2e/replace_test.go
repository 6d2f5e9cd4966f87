package e2e

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// reinstall boots a host with an empty data_dir, like a reinstalled or replaced machine.
func (f *fleet) reinstall(m *member) {
	f.t.Helper()
	f.boot(m)
	f.wipe(m)
	f.start(m)
}

func (f *fleet) wipe(m *member) {
	f.t.Helper()
	dir, err := m.Outside("/var/lib/keepmesh")
	if err == nil {
		err = os.RemoveAll(dir)
	}
	if err != nil {
		f.t.Fatal(err)
	}
}

// Two of three nodes are reinstalled in turn under the policy quorum. Each replaces its old
// identity, and the cluster still survives the loss of one node.
func TestReinstalledNodesKeepTheQuorum(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, mesh: func(_ int, text string) string {
		return edit(t, text, "    data_dir", "    fencing {\n        policy quorum\n    }\n    data_dir")
	}})
	f.startAll()
	for _, n := range []int{3, 2} {
		m := f.node(n)
		f.powerOff(m)
		f.reinstall(m)
		f.cluster(m, "have its vote back", func(s *statusOf) bool { return s.Quorum.Voters == 3 && s.Quorum.Alive == 3 })
		for _, other := range f.nodes {
			f.cluster(other, "have three voters, one to spare", func(s *statusOf) bool {
				return s.Quorum.Have && s.Quorum.Voters == 3 && s.Quorum.Alive == 3 && s.Quorum.FailureTolerance == 1
			})
		}
		f.holds(fleetVIP, "n1")
	}
	f.powerOff(f.node(1))
	f.holds(fleetVIP, "n2")
}

// `cluster remove` prints the effect on the failure tolerance, refuses to break the quorum, and
// removes the node.
func TestRemoveNode(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	if code, text := f.cli(f.node(1), "cluster", "put", "fencing/voters", "x"); code == 0 || !strings.Contains(text, "reserved for the cluster") {
		t.Errorf("a put over the set of voters exits with %d: %s", code, text)
	}
	if code, text := f.cli(f.node(1), "cluster", "remove", "n7"); code == 0 || !strings.Contains(text, `no node "n7" is in the cluster; its nodes are n1, n2, n3`) {
		t.Errorf("removing an unknown node exits with %d: %s", code, text)
	}
	f.powerOff(f.node(3))
	f.cluster(f.node(1), "have no node to spare", func(s *statusOf) bool { return s.Quorum.FailureTolerance == 0 && s.Quorum.Alive == 2 })
	if code, text := f.cli(f.node(1), "cluster", "remove", "--yes", "n2"); code == 0 || !strings.Contains(text, "no majority") {
		t.Errorf("removing the last spare exits with %d: %s", code, text)
	}
	code, text := f.cli(f.node(1), "cluster", "remove", "--yes", "n3")
	if want := "before: the cluster cannot tolerate a failure\nn3 is removed\nafter:  the cluster cannot tolerate a failure\n"; code != 0 || !strings.Contains(text, want) || !strings.Contains(text, "keepmesh cluster keys rotate") {
		t.Errorf("remove exits with %d: %s", code, text)
	}
	f.cluster(f.node(2), "have two voters", func(s *statusOf) bool { return s.Quorum.Have && s.Quorum.Voters == 2 })

	// The node returns, learns of its removal, and runs as a plain router until it is reset.
	f.powerOn(f.node(3))
	f.cluster(f.node(3), "know that it was removed", func(s *statusOf) bool {
		return strings.Contains(s.Quorum.State, "this node was removed from the cluster edge") && strings.Contains(s.Quorum.State, "keepmesh cluster reset")
	})
	f.inState(f.node(3).Host, fleetName, "BACKUP")
	if s := f.cluster(f.node(2), "answer", func(*statusOf) bool { return true }); s.Quorum.Voters != 2 || len(s.Members) != 2 {
		t.Errorf("the removed node is back: %s", brief(&s))
	}
	if code, text := f.cli(f.node(3), "cluster", "reset"); code != 0 {
		t.Errorf("reset exits with %d: %s", code, text)
	}
	f.joined()
	f.holds(fleetVIP, "n1")
}

// Two of three nodes are lost for good. One command turns the last one into a cluster with all
// values. A lost node that returns anyway stays out until it is reset.
func TestRecoverFromALostMajority(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, mesh: func(_ int, text string) string {
		return edit(t, text, "    data_dir", "    fencing {\n        policy quorum\n    }\n    data_dir")
	}})
	f.startAll()
	if code, text := f.cli(f.node(1), "cluster", "put", "k", "v"); code != 0 {
		t.Fatal(text)
	}
	f.reads(f.node(3), "k", "v")
	if code, text := f.cli(f.node(3), "cluster", "recover", "--yes"); code == 0 || !strings.Contains(text, "has a quorum") {
		t.Errorf("recover with a quorum exits with %d: %s", code, text)
	}
	f.powerOff(f.node(1))
	f.powerOff(f.node(2))
	f.cluster(f.node(3), "have no quorum", func(s *statusOf) bool { return !s.Quorum.Have && s.Quorum.Alive == 1 })
	f.holds(fleetVIP)
	const advice = "run `keepmesh cluster recover` on n3. Risk:"
	f.cluster(f.node(3), "suggest a recovery", func(s *statusOf) bool { return contains(s.Warnings, advice) })
	if _, text := f.cli(f.node(3), "explain", fleetName); !strings.Contains(flat(text), advice) || strings.Contains(flat(text), "may still hold") {
		t.Errorf("explain prints\n%s", text)
	}
	code, text := f.typed(f.node(3), "3m", "keepmesh cluster recover --yes", "")
	if code != 0 || !strings.Contains(text, "edge continues with the state of n3") {
		t.Fatalf("recover exits with %d: %s", code, text)
	}
	if s, err := f.ask(f.node(3)); err != nil || s.Code() != 0 || s.Quorum.Voters != 1 || found(&s).Owner != "n3" {
		t.Errorf("right after recover: %v, %s, %q", err, brief(&s), s.Warnings)
	}
	f.holds(fleetVIP, "n3")
	f.reads(f.node(3), "k", "v")

	f.powerOn(f.node(1))
	f.cluster(f.node(1), "know that it was removed", func(s *statusOf) bool { return strings.Contains(s.Quorum.State, "this node was removed") })
	f.still(fleetVIP, "n3")
	f.reinstall(f.node(2))
	if code, text := f.cli(f.node(1), "cluster", "reset"); code != 0 {
		t.Errorf("reset exits with %d: %s", code, text)
	}
	f.joined()
	f.reads(f.node(1), "k", "v")
}

// After a reset, a removed node with only the previous key reports that it cannot find its cluster,
// and joins once the suggested fix is applied.
func TestResetNodeWithAnOutdatedKeyRejoins(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	m := f.node(3)
	f.mustCLI(f.node(1), "cluster", "remove", "--yes", "n3")
	f.cluster(m, "know that it was removed", func(s *statusOf) bool { return strings.Contains(s.Quorum.State, "removed") })
	f.mustCLI(f.node(1), "cluster", "keys", "rotate")
	code, text := f.cli(m, "cluster", "reset")
	if code != 0 || !strings.Contains(text, "has not found") || !strings.Contains(text, "! n3: no member of the cluster at 10.7.0.1") || !strings.Contains(text, "copy the same encrypt_key_file") {
		t.Fatalf("reset exits with %d: %s", code, text)
	}
	f.write(m.Host, gossipKey, 0o600, f.text(f.node(1).Host, gossipKey, "."))
	f.signal(m.proc, syscall.SIGHUP)
	f.joined()
}

// The key is rotated while the address is held, and a node with only the previous key is locked
// out.
func TestKeysRotate(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, mesh: func(_ int, text string) string {
		return edit(t, text, "    data_dir", "    fencing {\n        policy quorum\n    }\n    data_dir")
	}})
	f.startAll()
	from := lab.Now()
	code, text := f.cli(f.node(2), "cluster", "keys", "rotate")
	if code != 0 || !strings.Contains(text, "active on n1, n2, n3") {
		t.Fatalf("rotate exits with %d: %s", code, text)
	}
	for _, m := range f.nodes {
		if key := f.text(m.Host, gossipKey, `^\S{44}\n$`); key == keyText {
			t.Errorf("%s has the previous key", m.Name())
		}
	}
	f.alone(from, "n1", 3*f.down(3))
	f.joined()
	if code, text := f.cli(f.node(3), "cluster", "put", "k", "v"); code != 0 {
		t.Errorf("a write afterwards exits with %d: %s", code, text)
	}
	// A restart reads the new key, and the previous one is refused.
	m := f.node(3)
	f.stop(m.proc)
	f.start(m)
	f.joined()
	f.stop(m.proc)
	f.write(m.Host, gossipKey, 0o600, keyText)
	p := f.start(m)
	f.says(p, `(?m)^.*WARN.*encrypt_key_file`)
}
