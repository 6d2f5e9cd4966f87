package cloud

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

// faultyProvider is a provider with faults that the in-memory one lacks.
type faultyProvider struct {
	*node
	unfit, down atomic.Bool
	failsOnce   atomic.Bool // the next Ready gets a 502
	rejects     provider.Target
}

func (p *faultyProvider) Check(context.Context, []netip.Addr) error {
	if p.unfit.Load() {
		return &provider.Error{Kind: provider.Refused, Words: "wrong subnet"}
	}
	return nil
}

func (p *faultyProvider) Ready(context.Context) error {
	if p.failsOnce.Swap(false) {
		return &provider.Error{Kind: provider.Unreached, IsServerError: true}
	}
	if p.down.Load() {
		return &provider.Error{Kind: provider.Unreached, Words: "no route"}
	}
	return nil
}

func (p *faultyProvider) Move(ctx context.Context, addresses []netip.Addr, to provider.Target) error {
	if to == p.rejects {
		return &provider.Error{Kind: provider.Refused, Words: "not there"}
	}
	return p.node.Move(ctx, addresses, to)
}

var outVIP = addr("10.0.1.100")

// single runs one instance with the backups lb2 and lb3.
func single(t *testing.T, p *faultyProvider, change func(*Instance)) (*node, *Service) {
	n := &node{news: make(chan struct{}), alarms: map[string]string{}, at: map[netip.Addr]provider.Target{}}
	n.hold("BACKUP", 0)
	for k, id := range []string{"2", "3"} {
		n.members = append(n.members, mesh.Node{Name: "lb" + id, Status: mesh.Alive, Digest: mesh.Digest{
			Instances: []mesh.Instance{{Name: "out", Interface: "eth0", State: "BACKUP", Effective: 100 - k}},
			Wire:      mesh.Wire{Cloud: []mesh.CloudEnd{{Provider: "aws", Interface: "eth0", Target: "eni-" + id, Ready: true}}},
		}})
	}
	p.node = n
	s := New(n, Settings{Last: n.last, Arrives: n.arrives, Open: func(*Instance) (provider.Provider, error) { return p, nil }})
	t.Cleanup(s.Close)
	i := Instance{Instance: "out", Provider: "aws", Interface: "eth0", Addresses: []netip.Addr{outVIP}}
	change(&i)
	s.Apply("lb1", []Instance{i})
	return n, s
}

func pollOften(i *Instance) { i.PollInterval = 20 * time.Millisecond }

func (n *node) alarmHas(text string) func() bool {
	return func() bool { return strings.Contains(n.alarms[`cloud "out"`], text) }
}

func TestAnUnfitNodeHasAnAlarmAsLongAsTheCause(t *testing.T) {
	virtual.Test(t, testAnUnfitNodeHasAnAlarmAsLongAsTheCause)
}

func testAnUnfitNodeHasAnAlarmAsLongAsTheCause(t *testing.T) {
	p := &faultyProvider{}
	p.unfit.Store(true)
	n, s := single(t, p, pollOften)
	n.eventually(t, "the alarm", n.alarmHas("wrong subnet"))
	named(t, s, 2)
	end := endOf(&mesh.Node{Digest: mesh.Digest{Wire: mesh.Wire{Cloud: s.Ends()}}}, "aws", &mesh.Instance{Name: "out", Interface: "eth0"})
	if override := s.Overrides()(&ipc.InstanceStatus{Name: "out", State: "BACKUP"}); end.Ready || !override.Leaves() || s.Report("out").Unfit == "" {
		t.Errorf("gossip has %+v, the override is %+v, and the report %+v", end, override, s.Report("out"))
	}
	p.unfit.Store(false)
	n.eventually(t, "the end of the alarm", func() bool { return len(n.alarms) == 0 })
}

func TestADeniedHolderHasAnAlarmUntilACallSucceeds(t *testing.T) {
	virtual.Test(t, testADeniedHolderHasAnAlarmUntilACallSucceeds)
}

func testADeniedHolderHasAnAlarmUntilACallSucceeds(t *testing.T) {
	n, s := single(t, &faultyProvider{}, pollOften)
	n.change(func() { n.at[outVIP], n.refuse = "eni-1", &provider.Error{Kind: provider.Denied, Right: "ec2:Assign"} })
	n.hold("MASTER", 0)
	n.eventually(t, "the alarm", n.alarmHas("ec2:Assign is missing"))
	s.mu.Lock()
	if s.units[0].deniedUntil = time.Now(); s.units[0].unable() == nil {
		t.Error("a missing permission expires")
	}
	s.mu.Unlock()
	n.change(func() { n.refuse = nil })
	n.eventually(t, "the end of the alarm", func() bool { return len(n.alarms) == 0 })
}

func TestARefusedPlannedMoveTriesTheNextNode(t *testing.T) {
	virtual.Test(t, testARefusedPlannedMoveTriesTheNextNode)
}

func testARefusedPlannedMoveTriesTheNextNode(t *testing.T) {
	p := &faultyProvider{rejects: "eni-2"}
	n, s := single(t, p, func(*Instance) {})
	n.hold("MASTER", 0)
	n.eventually(t, "the takeover", func() bool { return n.at[outVIP] == "eni-1" })
	if err := s.Give(t.Context(), []string{"out"}, "lb2"); !Refused(err) {
		t.Errorf("to a named node: %v", err)
	}
	p.down.Store(true)
	if err := s.Give(t.Context(), []string{"out"}, ""); err == nil || !strings.Contains(err.Error(), "unreachable from this node (no route)") {
		t.Errorf("without the API: %v", err)
	}
	p.down.Store(false)
	if err := s.Give(t.Context(), []string{"out"}, ""); err != nil {
		t.Error(err)
	}
	n.eventually(t, "the move to lb3", func() bool { return n.at[outVIP] == "eni-3" })
}

func TestConfiguredTimingApplies(t *testing.T) {
	virtual.Test(t, testConfiguredTimingApplies)
}

func testConfiguredTimingApplies(t *testing.T) {
	n, s := single(t, &faultyProvider{}, func(i *Instance) {
		i.PollInterval, i.ReadTimeout, i.MoveTimeout = time.Hour, time.Minute, 10*time.Minute
	})
	n.hold("MASTER", 0)
	n.eventually(t, "a move with the long timeout", func() bool { return time.Until(n.until) > 5*time.Minute })
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.backends[0]; w.timing().Interval != time.Hour || w.readTimeout() != time.Minute {
		t.Errorf("%+v, %s", w.timing(), w.readTimeout())
	}
}

func TestAProgramRunsAsLongAsTheLeaseIsRenewed(t *testing.T) {
	virtual.Test(t, testAProgramRunsAsLongAsTheLeaseIsRenewed)
}

func testAProgramRunsAsLongAsTheLeaseIsRenewed(t *testing.T) {
	n, s := single(t, &faultyProvider{}, func(i *Instance) { i.Quorum, i.Command = true, &script.Command{} })
	n.hold("MASTER", 4500)
	ctx, cancel := s.whileLeased(t.Context(), s.units[0], time.Now().Add(3*time.Second))
	defer cancel()
	select {
	case <-ctx.Done():
		t.Fatal("the context ended although the lease was renewed")
	case <-time.After(4 * time.Second):
	}
	n.change(func() { n.mute = true })
	n.eventually(t, "the context ends", func() bool { return ctx.Err() != nil })
}

func TestEachInterfaceHasItsOwnID(t *testing.T) {
	virtual.Test(t, testEachInterfaceHasItsOwnID)
}

func testEachInterfaceHasItsOwnID(t *testing.T) {
	n := &node{news: make(chan struct{}), alarms: map[string]string{}, at: map[netip.Addr]provider.Target{}}
	n.hold("BACKUP", 0)
	s := New(n, Settings{Last: n.last, Arrives: n.arrives, Open: func(i *Instance) (provider.Provider, error) { return &called{n, provider.Target("eni-" + i.Dev)}, nil }})
	t.Cleanup(s.Close)
	s.Apply("lb1", []Instance{
		{Instance: "out", Provider: "aws", Interface: "eth0", Addresses: []netip.Addr{outVIP}},
		{Instance: "out", Provider: "aws", Interface: "eth0", Dev: "eth1", Addresses: []netip.Addr{addr("10.0.2.100")}},
	})
	named(t, s, 2)
	peer := mesh.Node{Name: "lb2", Status: mesh.Alive, Digest: mesh.Digest{Instances: []mesh.Instance{{Name: "out", Interface: "eth0"}}, Wire: mesh.Wire{Cloud: s.Ends()}}}
	s.mu.Lock()
	s.units[0].learn([]mesh.Node{peer})
	if got := s.units[0].members["lb2"].targets; len(s.units) != 1 || !slices.Equal(got, []provider.Target{"eni-", "eni-eth1"}) {
		t.Errorf("%d units, and the peer's IDs are %q", len(s.units), got)
	}
	s.mu.Unlock()
	n.hold("MASTER", 0)
	n.eventually(t, "both moves", func() bool { return n.at[outVIP] == "eni-" && n.at[addr("10.0.2.100")] == "eni-eth1" })
}
