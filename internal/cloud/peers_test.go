package cloud

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

// A holder that is stopped soon after startup waits for the other nodes' instances.
func TestGiveWaitsForAStartingMember(t *testing.T) {
	virtual.Test(t, testGiveWaitsForAStartingMember)
}

func testGiveWaitsForAStartingMember(t *testing.T) {
	n, s := begin(t)
	all := n.members
	n.change(func() { n.members = []mesh.Node{{Name: "lb2", Status: mesh.Alive}} })
	n.hold("MASTER", 0)
	n.eventually(t, "the new holder has both", n.both("eni-1"))
	time.AfterFunc(200*time.Millisecond, func() { n.change(func() { n.members = all }) })
	if err := s.Give(t.Context(), []string{"in"}, ""); err != nil {
		t.Error(err)
	}
}

// A holder that is stopped soon after its takeover waits until another node is a backup.
func TestAnHeirIsWaitedFor(t *testing.T) {
	virtual.Test(t, testAnHeirIsWaitedFor)
}

func testAnHeirIsWaitedFor(t *testing.T) {
	n, s := begin(t)
	state := func(state string, rank int) {
		n.change(func() {
			all := slices.Clone(n.members)
			all[0].Digest.Instances = slices.Clone(all[0].Digest.Instances)
			for k := range all[0].Digest.Instances {
				all[0].Digest.Instances[k].State, all[0].Digest.Instances[k].Effective = state, rank
			}
			n.members = all
		})
	}
	state("FAULT", 1)
	n.hold("MASTER", 0)
	n.eventually(t, "the new holder has both", n.both("eni-1"))
	time.AfterFunc(200*time.Millisecond, func() { state("BACKUP", 100) })
	if err := s.Give(t.Context(), []string{"in"}, ""); err != nil {
		t.Error(err)
	}
	n.eventually(t, "the successor has both", n.both("eni-2"))
}

// An unreachable member cannot take over, whatever gossip says.
func TestADeadMemberIsNoHeir(t *testing.T) {
	virtual.Test(t, testADeadMemberIsNoHeir)
}

func testADeadMemberIsNoHeir(t *testing.T) {
	n, s := begin(t)
	n.hold("MASTER", 0)
	n.eventually(t, "the new holder has both", n.both("eni-1"))
	n.change(func() { n.dead = []string{"lb2"} })
	if err := s.Give(t.Context(), []string{"in"}, ""); err == nil || !strings.Contains(err.Error(), "the provider cannot move G to any other node") {
		t.Errorf("with a dead successor: %v", err)
	}
}

// A member that stops still replies while it hands on its vote. It is not worth waiting for.
func TestAStoppingMemberIsNoHeir(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, s := begin(t)
		n.hold("MASTER", 0)
		n.eventually(t, "the new holder has both", n.both("eni-1"))
		n.change(func() { n.stops = true })
		began := time.Now()
		err := s.Give(t.Context(), []string{"in"}, "")
		if err == nil || !strings.Contains(err.Error(), "to any other node") {
			t.Errorf("with a stopping successor: %v", err)
		}
		if took := time.Since(began); took >= lateTime && !virtual.Real() {
			t.Errorf("the move gave up after %s", took)
		}
	})
}

// An unreachable member does not get addresses by preemption or as a named target either. The same
// applies to a member whose vrrp process is stalled.
func TestNothingIsGivenToADeadMember(t *testing.T) {
	for _, silent := range []bool{false, true} {
		virtual.Run(t, fmt.Sprint("silent ", silent), func(t *testing.T) {
			n, s := begin(t)
			n.hold("MASTER", 0)
			n.eventually(t, "the new holder has both", n.both("eni-1"))
			n.change(func() {
				n.silent = silent
				if !silent {
					n.dead = []string{"lb2"}
				}
				for k := range n.snap.Instances {
					n.snap.Instances[k].Effective = 50
				}
			})
			if err := s.Give(t.Context(), []string{"in"}, "lb2"); err == nil || !strings.Contains(err.Error(), "lb2 is unreachable") {
				t.Errorf("Give returned %v", err)
			}
			time.Sleep(steady + 2*lateTime)
			n.mu.Lock()
			defer n.mu.Unlock()
			if !n.both("eni-1")() || len(n.resigns) > 0 {
				t.Errorf("the provider has %v, and the node has resigned %v", n.at, n.resigns)
			}
		})
	}
}

// A member that is only busy for a moment does get the addresses.
func TestLateReplyDoesNotFailPlannedMove(t *testing.T) {
	virtual.Test(t, testLateReplyDoesNotFailPlannedMove)
}

func testLateReplyDoesNotFailPlannedMove(t *testing.T) {
	n, s := begin(t)
	n.hold("MASTER", 0)
	n.eventually(t, "the new holder has both", n.both("eni-1"))
	n.change(func() { n.dead = []string{"lb2"} })
	time.AfterFunc(200*time.Millisecond, func() { n.change(func() { n.dead = nil }) })
	if err := s.Give(t.Context(), []string{"in"}, ""); err != nil {
		t.Error(err)
	}
}

// A dead member does not keep this node from querying another one.
func TestDeadMemberDoesNotBlockQueries(t *testing.T) {
	virtual.Test(t, testDeadMemberDoesNotBlockQueries)
}

func testDeadMemberDoesNotBlockQueries(t *testing.T) {
	n, s := begin(t)
	_, other := begin(t)
	named(t, other, 1)
	n.change(func() {
		dead := n.members[0]
		dead.Name = "lb0"
		n.members = append(slices.Clone(n.members), dead)
		n.other, n.dead, n.hangs = other, []string{"lb0"}, true
	})
	s.turn()
	if places, err := s.readElsewhere(s.units[0]); err != nil || len(places) != 2 {
		t.Errorf("got %v, %v", places, err)
	}
}

// A node that does not know its own provider ID must not mistake itself for a foreign host.
func TestLocationIsUnknownWithoutOwnID(t *testing.T) {
	virtual.Test(t, testLocationIsUnknownWithoutOwnID)
}

func testLocationIsUnknownWithoutOwnID(t *testing.T) {
	n, _ := begin(t)
	s := New(n, Settings{Last: n.last, Arrives: n.arrives, Open: func(*Instance) (provider.Provider, error) { return &called{n, ""}, nil }})
	t.Cleanup(s.Close)
	s.Apply("lb1", []Instance{{Instance: "out", Provider: "aws", Interface: "eth0", Addresses: []netip.Addr{addr("10.0.1.100")}}})
	places, err := s.readHere(s.units[0])
	for end := time.Now().Add(20 * time.Second); err != nil && time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		places, err = s.readHere(s.units[0])
	}
	if err != nil || len(places) != 1 || places[0].Known {
		t.Errorf("got %+v, %v", places, err)
	}
}

// Until this node is known to reach the provider, a node that does reach it takes over first.
func TestANodeThatWaitsForTheProviderTakesOverLast(t *testing.T) {
	virtual.Test(t, testANodeThatWaitsForTheProviderTakesOverLast)
}

func testANodeThatWaitsForTheProviderTakesOverLast(t *testing.T) {
	n, _ := begin(t)
	s := New(n, Settings{Last: n.last, Arrives: n.arrives, Open: func(*Instance) (provider.Provider, error) { return late{n}, nil }})
	t.Cleanup(s.Close)
	s.Apply("lb1", []Instance{{Instance: "out", Provider: "aws", Interface: "eth0", Addresses: []netip.Addr{addr("10.0.1.100")}}})
	var gotOverride host.Override
	for end := time.Now().Add(20 * time.Second); !gotOverride.Leaves() && time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		gotOverride = s.Overrides()(&ipc.InstanceStatus{Name: "out", State: "BACKUP"})
	}
	if gotOverride.Cause != "provider: no response yet" {
		t.Errorf("the override is %+v", gotOverride)
	}
}

// Only this node learns that a move failed after the provider had accepted it.
func TestLateMoveFailureIsReported(t *testing.T) {
	virtual.Test(t, testLateMoveFailureIsReported)
}

func testLateMoveFailureIsReported(t *testing.T) {
	n, s := begin(t)
	_, other := begin(t)
	n.hold("MASTER", 0)
	n.eventually(t, "the new holder has both", n.both("eni-1"))
	n.change(func() {
		n.other, n.blind = other, &provider.Error{Kind: provider.Refused, Undone: true, Words: "it is being rebuilt"}
	})
	for end := time.Now().Add(20 * time.Second); s.Report("out").Trouble != "it is being rebuilt"; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("the report is %+v", s.Report("out"))
		}
	}
}

// A login that works again is detected automatically. A granted permission needs a reload.
func TestFixedProviderErrorsAreCleared(t *testing.T) {
	virtual.Test(t, testFixedProviderErrorsAreCleared)
}

func testFixedProviderErrorsAreCleared(t *testing.T) {
	_, s := begin(t)
	named(t, s, 1)
	for kind, noticed := range map[provider.Kind]bool{provider.Expired: true, provider.Denied: false} {
		s.mu.Lock()
		u := s.units[0]
		u.denied, u.deniedUntil = &provider.Error{Kind: kind}, time.Now().Add(time.Hour)
		s.reached(u.parts[0].backend)
		if now := u.unable() == nil; now != noticed {
			t.Errorf("%s: cleared is %t", kind, now)
		}
		s.mu.Unlock()
		s.Apply("lb1", []Instance{u.parts[0].Instance, u.parts[1].Instance})
		s.mu.Lock()
		if err := s.units[0].unable(); err != nil {
			t.Errorf("after a reload: %v", err)
		}
		s.mu.Unlock()
	}
}

// A request that was cancelled because this node stopped holding says nothing about its permissions.
func TestCancelledMoveIsNotAFault(t *testing.T) {
	virtual.Test(t, testCancelledMoveIsNotAFault)
}

func testCancelledMoveIsNotAFault(t *testing.T) {
	n, s := begin(t)
	named(t, s, 1)
	stuck := make(chan struct{})
	n.change(func() { n.stuck, n.refuse = stuck, &provider.Error{Kind: provider.Unreached, Words: "canceled"} })
	n.hold("MASTER", 0)
	n.eventually(t, "the provider is asked", func() bool { return !n.until.IsZero() })
	n.hold("BACKUP", 0)
	s.turn()
	close(stuck)
	for end := time.Now().Add(20 * time.Second); s.Report("in").Failures == 0 && time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
	}
	if gotOverride := s.Overrides()(&ipc.InstanceStatus{Name: "in", State: "BACKUP"}); gotOverride.Leaves() || s.Report("in").Failures != 1 {
		t.Errorf("the override is %+v", gotOverride)
	}
}

// A new holder resigns if the provider refuses to move the addresses to it and another node confirms
// that they are elsewhere. The other nodes learn that this node takes over last.
func TestRefusedHolderResigns(t *testing.T) {
	virtual.Test(t, testRefusedHolderResigns)
}

func testRefusedHolderResigns(t *testing.T) {
	n, s := begin(t)
	_, other := begin(t)
	named(t, s, 1)
	n.change(func() {
		n.refuse, n.blind = &provider.Error{Kind: provider.Denied, Words: "no"}, &provider.Error{Kind: provider.Unreached, Words: "no way"}
		n.other = other
	})
	n.hold("MASTER", 0)
	n.eventually(t, "it resigns", func() bool { return len(n.resigns) > 0 })
	node := mesh.Node{Digest: mesh.Digest{Wire: mesh.Wire{Cloud: s.Ends()}}}
	if end := endOf(&node, "aws", &mesh.Instance{Name: "in", Interface: "eth0"}); end == nil || end.Ready {
		t.Errorf("gossip has %+v", end)
	}
	if gotOverride := s.Overrides()(&ipc.InstanceStatus{Name: "in", State: "BACKUP"}); !gotOverride.Leaves() {
		t.Errorf("the override is %+v", gotOverride)
	}
}
