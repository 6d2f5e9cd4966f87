package standalone

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/cluster/standalone/waiver"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
)

const floating, memberAddress = "10.0.0.100", "10.0.0.2"

var otherMAC = netif.MAC{2, 0, 0, 0, 0, 2}

// network is what a node can see.
type network struct {
	hasMajority bool
	advertises  bool      // another router does
	answers     bool      // otherMAC replies for the floating address
	memberIsUp  bool      // otherMAC replies for a member's address
	cloud       ipc.Cloud // the provider's report
}

// node is a Service with everything around it.
type node struct {
	*Service
	store configstore.FenceStore
	mu    sync.Mutex
	sees  network
}

// startNode starts a node that has lost its majority, with a suspended waiver unless that is nil.
func startNode(t *testing.T, sees network, suspended *configstore.WaiverDetails) *node {
	n := &node{store: configstore.FenceStore{MeshFile: t.TempDir() + "/mesh.conf", RunDir: t.TempDir()}, sees: sees}
	n.Service = New(t.Context(), n, Settings{Log: slog.New(slog.DiscardHandler), Node: func() string { return "lb1" }, Cluster: n, LAN: n, ReportLAN: n.report, Cloud: n.cloud})
	if suspended != nil {
		if _, err := n.RecordWaiver("", cluster.UntilMajority, *suspended); err != nil {
			t.Fatal(err)
		}
	}
	n.load()
	go n.watch()
	return n
}

func (n *node) mesh() *config.Mesh { return n.active.Load().mesh }

func (n *node) network() network {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.sees
}

// modeAfter changes the network, lets time pass, and returns on, suspended or off.
func (n *node) modeAfter(sees network, wait time.Duration) string {
	n.mu.Lock()
	n.sees = sees
	n.mu.Unlock()
	time.Sleep(wait)
	synctest.Wait()
	switch {
	case n.mesh().Standalone:
		return "on"
	case n.active.Load().recorded() != nil:
		return "suspended"
	}
	return "off"
}

func (n *node) load() {
	f := n.store.Read()
	mesh := &config.Mesh{DataDir: n.store.RunDir, Standalone: f != nil && f.WaivedUntilMajority && !f.Waiver.IsSuspended}
	hooks := []settings.Hooks{{Kind: "INSTANCE", Name: "VI", Leased: true}}
	n.apply(&host.Offer{Config: settings.Control{Mesh: mesh, MeshFile: n.store.MeshFile, RunDir: n.store.RunDir, Hooks: hooks}})
}

func (n *node) Reload(context.Context) (host.Reloaded, error) {
	n.load()
	return host.Reloaded{}, nil
}

func (n *node) LastSnapshot() ipc.Snapshot {
	i := ipc.InstanceStatus{Name: "VI", Interface: "test9", State: "BACKUP", Policy: config.PolicyQuorum, VIPs: []string{floating + "/24"}, DownMS: 3000}
	if n.mesh().Standalone {
		i.State, i.Policy = "MASTER", config.PolicyAvailability
	}
	if n.network().advertises {
		i.Heard = []ipc.Heard{{Source: memberAddress, Priority: 100}}
	}
	voters := []ipc.VoterState{{State: ipc.VoterVoting}, {State: ipc.VoterUnreachable}}
	if n.network().hasMajority {
		voters[1].State = ipc.VoterVoting
	}
	return ipc.Snapshot{Instances: []ipc.InstanceStatus{i}, VoterStates: voters, Links: []ipc.LinkStatus{{Name: "test9", Up: true, Addrs: []string{"10.0.0.1/24"}}}}
}

func (n *node) Probe(_ context.Context, r lan.Request) (lan.Record, error) {
	if replies := map[string]bool{floating: n.network().answers, memberAddress: n.network().memberIsUp}; replies[r.Addr.String()] {
		return lan.Record{MACs: map[netif.MAC]int{otherMAC: 1}}, nil
	}
	return lan.Record{}, nil
}

func (n *node) report(to *status.Node) {
	if n.network().answers {
		to.Strangers = []status.Stranger{{Instance: "VI", MAC: otherMAC.String(), Last: time.Now()}}
	}
}

func (n *node) cloud(string) *ipc.Cloud {
	c := n.network().cloud
	c.Read = time.Now()
	return &c
}

func (n *node) RecordWaiver(_ string, w cluster.Waiver, details configstore.WaiverDetails) (bool, error) {
	return true, n.store.Write(configstore.Fence{WaivedUntilMajority: w == cluster.UntilMajority, Waiver: details})
}

func (n *node) Snapshot(context.Context) (ipc.Snapshot, error) { return n.LastSnapshot(), nil }
func (*node) Event(reasoncode.Code, string, string)            {}
func (*node) Alarm(string, *status.Alarm)                      {}
func (*node) IsDamaged() bool                                  { return false }
func (*node) Support(lan.LAN) lan.Support                      { return lan.Works }
func (*node) ServerAddresses() []netip.Addr                    { return []netip.Addr{netip.MustParseAddr(memberAddress)} }

func (n *node) mustBegin(t *testing.T, force bool) {
	t.Helper()
	if _, err := n.begin(t.Context(), true, force); err != nil {
		t.Fatal(err)
	}
}

func TestCommandRefusesBesideAHolderUnlessForced(t *testing.T) {
	for _, sees := range []network{{advertises: true}, {answers: true, memberIsUp: true}} {
		synctest.Test(t, func(t *testing.T) {
			n := startNode(t, sees, nil)
			synctest.Wait()
			if _, err := n.begin(t.Context(), true, false); err == nil || !strings.Contains(err.Error(), "--force") {
				t.Fatalf("%+v: got %v, want a refusal", sees, err)
			}
			n.mustBegin(t, true)
			got := []string{n.modeAfter(sees, time.Minute), n.modeAfter(network{}, time.Second), n.modeAfter(sees, 3*time.Second)}
			if strings.Join(got, " ") != "on on off" {
				t.Errorf("%+v: beside that holder, without it, and after its return, the mode is %v", sees, got)
			}
		})
	}
}

func TestWhatEndsTheMode(t *testing.T) {
	away := []ipc.CloudPlace{{At: "lb2"}}
	for name, c := range map[string]struct {
		sees network
		wait time.Duration
		want string
	}{
		"a new majority":       {network{hasMajority: true}, waiver.SteadyTime - time.Second, "on"},
		"a steady majority":    {network{hasMajority: true}, waiver.SteadyTime + time.Second, "off"},
		"adverts":              {network{advertises: true}, 2 * time.Second, "off"},
		"a member's reply":     {network{answers: true, memberIsUp: true}, time.Second, "off"},
		"a lost cloud address": {network{cloud: ipc.Cloud{Places: away}}, time.Minute, "off"},
		"a stale location":     {network{cloud: ipc.Cloud{Places: away}}, awayTime / 2, "on"},
		"a slow move":          {network{cloud: ipc.Cloud{Places: away, Moving: "lb1"}}, time.Minute, "on"},
		"a failing provider":   {network{cloud: ipc.Cloud{Places: away, Trouble: "timeout"}}, time.Minute, "on"},
		"a duplicate IP":       {network{answers: true}, time.Minute, "on"},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := startNode(t, network{}, nil)
			n.mustBegin(t, false)
			if got := n.modeAfter(c.sees, c.wait); got != c.want {
				t.Errorf("%s: the mode is %s, want %s", name, got, c.want)
			}
		})
	}
}

func TestRemovalEndsTheMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, network{}, nil)
		n.mustBegin(t, false)
		if err := os.WriteFile(n.mesh().DataDir+"/removed", []byte("{}"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := n.modeAfter(network{}, time.Second); got != "off" {
			t.Errorf("the mode is %s", got)
		}
	})
}

func TestModeResumesAfterASearch(t *testing.T) {
	for name, c := range map[string]struct {
		boot string
		sees network
		want string
	}{
		"a restart":                 {clock.Now().Boot, network{}, "on"},
		"a restart beside a holder": {clock.Now().Boot, network{answers: true}, "off"},
		"a reboot":                  {"earlier", network{memberIsUp: true}, "on"},
		"a reboot with a dead port": {"earlier", network{}, "suspended"},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := startNode(t, c.sees, &configstore.WaiverDetails{IsSuspended: true, Boot: c.boot})
			if got := n.modeAfter(c.sees, 5*time.Second); got != c.want {
				t.Errorf("%s: the mode is %s, want %s", name, got, c.want)
			}
		})
	}
}
