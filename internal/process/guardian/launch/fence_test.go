package launch

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
)

// fencedNode has the files of a node that has run once under the policy quorum.
type fencedNode struct {
	t        *testing.T
	dir      string
	meshText string
}

const testKey = "AAAAAAAAAAAAAAAAAAAAAA==\n"

func newFencedNode(t *testing.T, fencing string) *fencedNode {
	n := &fencedNode{t: t, dir: t.TempDir()}
	n.meshText = fmt.Sprintf("mesh {\n cluster_name c\n node_name lb1\n bind 127.0.0.1\n encrypt_key_file %s/key\n data_dir %[1]s/data\n fencing {\n%s\n}\n}\n", n.dir, fencing)
	n.write("mesh.conf", n.meshText)
	n.write("key", testKey)
	n.write("keepalived.conf", "vrrp_instance A {\n interface eth7\n virtual_router_id 5\n@lb1 priority 150\n virtual_ipaddress {\n 192.0.2.1\n }\n}\n")
	if !n.start().Control.Fenced {
		t.Fatal("the undamaged node needs no lease")
	}
	return n
}

func (n *fencedNode) write(name, text string) {
	if err := os.WriteFile(filepath.Join(n.dir, name), []byte(text), 0o600); err != nil {
		n.t.Fatal(err)
	}
}

func (n *fencedNode) remove(name string) {
	if err := os.Remove(filepath.Join(n.dir, name)); err != nil {
		n.t.Fatal(err)
	}
}

// loader has an empty run directory, as after a reboot.
func (n *fencedNode) loader() *loader {
	opt := Options{ConfigFile: n.dir + "/keepalived.conf", MeshFile: n.dir + "/mesh.conf", MeshLater: true, RunDir: n.t.TempDir()}
	return &loader{opt: opt, log: slog.New(slog.DiscardHandler), again: wakeup.New()}
}

func (n *fencedNode) start() *guardian.Version {
	l := n.loader()
	v, err := l.load(nil)
	if err != nil {
		n.t.Fatal(err)
	}
	if l.stopWaiting != nil {
		close(l.stopWaiting)
	}
	return v
}

var damages = map[string]func(*fencedNode){
	"empty mesh.conf":   func(n *fencedNode) { n.write("mesh.conf", "") },
	"deleted mesh.conf": func(n *fencedNode) { n.remove("mesh.conf") },
	"misspelled policy": func(n *fencedNode) {
		n.write("mesh.conf", strings.Replace(n.meshText, "policy quorum", "policy quorom", 1))
	},
	"deleted key": func(n *fencedNode) { n.remove("key") },
}

func TestDamageKeepsQuorumUntilWaived(t *testing.T) {
	for name, damage := range damages {
		n := newFencedNode(t, "policy quorum")
		damage(n)
		if v := n.start(); !v.VRRP.Instances[0].Leases() || v.VRRP.Router.Instances[0].Priority != 150 {
			t.Errorf("%s: the node lost its policy or its name", name)
		}
		store := n.loader().fences()
		f := store.Read()
		f.Waived = true
		if err := store.Write(*f); err != nil {
			t.Fatal(err)
		}
		if n.start().Control.Fenced {
			t.Errorf("%s: standalone has no effect", name)
		}
		n.write("mesh.conf", n.meshText)
		n.write("key", testKey)
		repaired := n.start().Control.Fenced
		damage(n)
		if !repaired || !n.start().Control.Fenced {
			t.Errorf("%s: standalone outlasts the repair", name)
		}
	}
}

func TestHoldOnMeshLossLiftsQuorumAfterDamage(t *testing.T) {
	for name, damage := range damages {
		n := newFencedNode(t, "policy quorum\non_mesh_loss hold")
		damage(n)
		if n.start().Control.Fenced {
			t.Errorf("%s: the node still needs a lease", name)
		}
	}
}

func TestValidMeshFileAndQuorum(t *testing.T) {
	n := newFencedNode(t, "policy quorum")
	relaxed := strings.Replace(n.meshText, "policy quorum", "policy availability", 1)
	n.write("mesh.conf", strings.Replace(relaxed, "/data\n", "/other\n", 1))
	for start := range 2 {
		if !n.start().Control.Fenced {
			t.Errorf("another data_dir has lifted the policy at start %d", start+1)
		}
	}
	n.write("mesh.conf", relaxed)
	n.start()
	n.write("mesh.conf", strings.Replace(relaxed, "127.0.0.1", "127.0.0.1.1", 1))
	if n.start().Control.Fenced {
		t.Error("the policy quorum came back after it was changed")
	}
}

// agree records the cluster's policy, as the control process does.
func (n *fencedNode) agree(policy string) {
	err := configstore.In(n.dir + "/data").Update(func(j *configstore.Journal) error {
		j.Policy = policy
		return nil
	})
	if err != nil {
		n.t.Fatal(err)
	}
}

func TestLostDataKeepsTheDefaultFence(t *testing.T) {
	n := newFencedNode(t, "policy quorum")
	n.write("mesh.conf", strings.Replace(n.meshText, "policy quorum", "", 1))
	n.agree(config.PolicyQuorum)
	n.start()
	if err := os.RemoveAll(n.dir + "/data"); err != nil {
		t.Fatal(err)
	}
	for start := range 2 {
		if !n.start().Control.Fenced {
			t.Errorf("the fence has ended at start %d", start+1)
		}
	}
	n.agree(config.PolicyAvailability)
	if n.start().Control.Fenced {
		t.Error("the fence outlasts the cluster's decision")
	}
}

func TestErrorsKeepTheirDirectoryWhenThePolicyChanges(t *testing.T) {
	n := newFencedNode(t, "policy quorum")
	n.write("keepalived.conf", "include /etc/absent.conf\n"+strings.Replace(instance, "%s", "", 1))
	running, l := n.start(), n.loader()
	defer l.awaitNothing()
	n.agree(config.PolicyAvailability)
	next, err := l.load(running)
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(next.Mistakes, next.Control.Defects); next.Control.Fenced || !strings.Contains(got, n.dir+"/keepalived.conf:1") {
		t.Errorf("fenced %t, with the errors %s", next.Control.Fenced, got)
	}
}

func TestRemovedNodeMayDeleteMeshFile(t *testing.T) {
	n := newFencedNode(t, "policy quorum")
	if err := os.MkdirAll(n.dir+"/data", 0o700); err != nil {
		t.Fatal(err)
	}
	n.write("data/removed", "{}")
	n.remove("mesh.conf")
	if n.start().Control.Mesh != nil {
		t.Error("the node still expects a mesh")
	}
}

// waiveUntilMajority changes the record as the control process does.
func (n *fencedNode) waiveUntilMajority(store configstore.FenceStore, on bool) {
	f := store.Read()
	f.WaivedUntilMajority, f.Waiver = on, configstore.WaiverDetails{Boot: "b"}
	if err := store.Write(*f); err != nil {
		n.t.Fatal(err)
	}
}

func TestStandaloneWithUsableFilesSurvivesReboots(t *testing.T) {
	n := newFencedNode(t, "policy quorum")
	// With the keyword alone, a standalone node has nothing else that needs the record.
	n.write("mesh.conf", strings.Replace(n.meshText, "policy quorum", "", 1))
	n.write("keepalived.conf", "vrrp_instance A {\n interface eth7\n virtual_router_id 5\n fencing_policy quorum\n virtual_ipaddress {\n 192.0.2.1\n }\n}\n")
	n.waiveUntilMajority(n.loader().fences(), true)
	for boot := range 2 {
		started, l := n.start(), n.loader()
		if f := l.fences().Read(); !f.WaivedUntilMajority || f.Waiver != (configstore.WaiverDetails{IsSuspended: true}) {
			t.Fatalf("boot %d: the record is %+v", boot, f)
		}
		if v, err := l.load(started); err != nil || !started.Control.Fenced || !v.Control.Fenced {
			t.Fatalf("boot %d: the fence is lifted before a search, or the reload fails with %v", boot, err)
		}
		n.waiveUntilMajority(l.fences(), true)
		v, err := l.load(started)
		if err != nil || v.Control.Fenced || !v.VRRP.Standalone || v.Control.Mesh.Fault != "" {
			t.Fatalf("boot %d: the node is not a standalone member (%v)", boot, err)
		}
		if !v.Control.Hooks[0].Leased {
			t.Error("a stop would not demote the scripts")
		}
		l.awaitNothing()
	}
	n.waiveUntilMajority(n.loader().fences(), false)
	if !n.start().Control.Fenced {
		t.Error("the policy does not apply again")
	}
}

func TestStandaloneAppliesNoEditOfTheOwnFile(t *testing.T) {
	n := newFencedNode(t, "policy quorum")
	running, l := n.start(), n.loader()
	n.write("keepalived.conf", "vrrp_instance B {\n interface eth7\n virtual_router_id 6\n virtual_ipaddress {\n 192.0.2.2\n }\n}\n")
	for _, on := range []bool{true, false} {
		n.waiveUntilMajority(l.fences(), on)
		next, err := l.load(running)
		if err != nil {
			t.Fatal(err)
		}
		if next.Control.Fenced == on || next.VRRP.Router.Instances[0].Name != "A" {
			t.Errorf("standalone %v: runs %s, fenced %v", on, next.VRRP.Router.Instances[0].Name, next.Control.Fenced)
		}
		running = next
	}
	l.awaitNothing()
}
