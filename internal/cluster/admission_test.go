package cluster

import (
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/cluster/clonecheck"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// openTestAdmission opens an admission on a loopback address.
func openTestAdmission(t *testing.T, dir, key, addr string, join ...string) *admission {
	t.Helper()
	cfg := &config.Mesh{ClusterName: "edge", NodeName: "lb" + addr[len(addr)-1:], Bind: []netip.Addr{netip.MustParseAddr(addr)}, Port: 7946, Join: join, DataDir: dir, EncryptKeyFile: key}
	e, err := openAdmission(t.Context(), cfg, nil, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(e.close)
	return e
}

// Two nodes move to other machines together. Each is admitted once the other has not heard its
// previous machine for long enough, and that machine is rejected from then on.
func TestNodesThatMovedTogetherVouchForEachOther(t *testing.T) {
	virtual.Test(t, testNodesThatMovedTogetherVouchForEachOther)
}

func testNodesThatMovedTogetherVouchForEachOther(t *testing.T) {
	key := t.TempDir() + "/key"
	if err := link.WriteKeyFile(key, make([]byte, 32)); err != nil {
		t.Fatal(err)
	}
	const first, second = "127.31.7.1", "127.31.7.2"
	nodes := []*admission{openTestAdmission(t, t.TempDir(), key, first, second), openTestAdmission(t, t.TempDir(), key, second, first)}
	elsewhere := clonecheck.Machine{Boot: "another", Cards: []string{"02:00:00:00:00:99"}}
	for _, e := range nodes {
		e.fresh = false
		err := e.tenure.update(func(r *tenureRecord) {
			r.Machine, r.Voters = &elsewhere, []savedVoter{{UUID: nodes[0].id.UUID(), Addr: first + ":7946"}, {UUID: nodes[1].id.UUID(), Addr: second + ":7946"}}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	waits := new(notAdmittedError)
	if err := nodes[0].try(); !errors.As(err, &waits) || !strings.Contains(waits.text, "bring back 1 more of the other voters") {
		t.Fatalf("while no voter replies: %v", err)
	}
	if err := nodes[1].try(); !errors.As(err, &waits) || !strings.Contains(waits.text, "have only just started listening") {
		t.Fatalf("while the other node has just started: %v", err)
	}
	for _, e := range nodes {
		e.began = time.Now().Add(-2 * clonecheck.Silence)
	}
	if err := nodes[0].try(); err != nil {
		t.Fatalf("after the previous machine was silent: %v", err)
	}
	if term := nodes[0].id.Term(); term != 2 {
		t.Errorf("the node starts with term %d", term)
	}
	if uuid := nodes[0].id.UUID(); !nodes[1].tenure.superseded(uuid, 1) || nodes[1].tenure.superseded(uuid, 2) {
		t.Error("the other node does not accept only the new machine")
	}
	if r := openTenureFile(nodes[0].cfg.DataDir, nodes[0].id.UUID()).read(); r.Term != 2 || r.Machine == nil || r.Machine.Boot == "another" {
		t.Errorf("the tenure file has %+v", r)
	}
}

// Copies of two voters reach the third one while it boots. Their originals may have a majority
// elsewhere, so the copies must not confirm each other.
func TestCopiesBesideABootingVoterWait(t *testing.T) {
	virtual.Test(t, testCopiesBesideABootingVoterWait)
}

func testCopiesBesideABootingVoterWait(t *testing.T) {
	key := t.TempDir() + "/key"
	if err := link.WriteKeyFile(key, make([]byte, 32)); err != nil {
		t.Fatal(err)
	}
	var nodes []*admission
	var voters []savedVoter
	for _, addr := range []string{"127.31.8.1", "127.31.8.2", "127.31.8.3"} {
		node := openTestAdmission(t, t.TempDir(), key, addr)
		node.fresh = false
		node.machine = clonecheck.Machine{Boot: "second", Cards: []string{addr}}
		nodes = append(nodes, node)
		voters = append(voters, savedVoter{UUID: node.id.UUID(), Addr: addr + ":7946"})
	}
	copies, booting := nodes[:2], nodes[2]
	for _, node := range nodes {
		err := node.tenure.update(func(r *tenureRecord) {
			r.Voters = voters
			r.Machine = &clonecheck.Machine{Boot: "first"}
			if node == booting {
				r.Machine = nil // on a machine that it knows, it would be admitted at once
				r.Others.Met = []string{voters[0].UUID, voters[1].UUID}
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := node.try(); !errors.As(err, new(*notAdmittedError)) {
			t.Fatalf("%s does not wait while the others have just started: %v", node.cfg.NodeName, err)
		}
	}
	time.Sleep(clonecheck.Silence)
	for _, node := range copies {
		if err := node.try(); err == nil || !strings.Contains(err.Error(), "moved as well") {
			t.Fatalf("the copy %s does not wait for an operator: %v", node.cfg.NodeName, err)
		}
	}
	if err := booting.try(); err != nil {
		t.Errorf("the voter that has stayed is not admitted: %v", err)
	}
}
