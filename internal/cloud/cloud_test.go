package cloud

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud/program"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/cloud/reassign"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/lab/testnet"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

func TestAGroupMovesInOneCallAndIsGivenAsAWhole(t *testing.T) {
	virtual.Test(t, testAGroupMovesInOneCallAndIsGivenAsAWhole)
}

func testAGroupMovesInOneCallAndIsGivenAsAWhole(t *testing.T) {
	n, s := begin(t)
	n.hold("MASTER", 0)
	n.eventually(t, "the new holder has both", n.both("eni-1"))
	if n.calls != 1 {
		t.Errorf("it took %d calls", n.calls)
	}
	n.change(func() { n.refuse = &provider.Error{Kind: provider.Denied, Right: "ec2:Assign", Words: "no"} })
	if err := s.Give(t.Context(), []string{"in"}, ""); err == nil || !strings.Contains(err.Error(), "the permission ec2:Assign is missing") {
		t.Errorf("a refused move returned %v", err)
	}
	n.eventually(t, "this node keeps both", n.both("eni-1"))
	n.change(func() { n.refuse = nil })
	if err := s.Give(t.Context(), []string{"in"}, "lb2"); err != nil {
		t.Error(err)
	}
	n.eventually(t, "the successor has both", n.both("eni-2"))
	if len(n.resigns) != 1 {
		t.Errorf("resigned %q", n.resigns)
	}
}

// The client that requested a move may be gone by the time the provider has switched.
func TestMoveCompletesAfterCallerTimesOut(t *testing.T) {
	virtual.Test(t, testMoveCompletesAfterCallerTimesOut)
}

func testMoveCompletesAfterCallerTimesOut(t *testing.T) {
	n, s := begin(t)
	n.hold("MASTER", 0)
	n.eventually(t, "the new holder has both", n.both("eni-1"))
	stuck := make(chan struct{})
	n.change(func() { n.stuck = stuck })
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := s.Give(ctx, []string{"out"}, "lb2"); err == nil || !strings.Contains(err.Error(), "in time") {
		t.Errorf("a move that takes too long returned %v", err)
	}
	close(stuck)
	n.eventually(t, "this node resigns", func() bool { return len(n.resigns) > 0 })
	n.eventually(t, "the successor has both", n.both("eni-2"))
}

// If a reload changes an instance during its handover, the address is moved back to this node.
func TestAReloadEndsAPlannedMove(t *testing.T) {
	virtual.Test(t, testAReloadEndsAPlannedMove)
}

func testAReloadEndsAPlannedMove(t *testing.T) {
	n, s := begin(t)
	n.hold("MASTER", 0)
	n.eventually(t, "the new holder has both", n.both("eni-1"))
	stuck := make(chan struct{})
	defer close(stuck)
	n.change(func() {
		n.stuck, n.until = stuck, time.Time{}
		for k := range n.snap.Instances {
			n.snap.Instances[k].Since = time.Now().Add(-time.Hour)
		}
	})
	ended := make(chan error, 1)
	go func() { ended <- s.Give(t.Context(), []string{"out"}, "lb2") }()
	n.eventually(t, "the provider is called", func() bool { return !n.until.IsZero() })
	before := 0
	n.change(func() { before, n.stuck = n.calls, nil })
	s.mu.Lock()
	previous := s.units[0]
	s.mu.Unlock()
	s.Apply("lb1", []Instance{{Instance: "out", Group: "G", Provider: "aws", Interface: "eth0", Addresses: []netip.Addr{addr("10.0.1.100")}}})
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "its configuration has changed") {
		t.Errorf("Give returned %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := s.give(ctx, previous, request{to: "lb2"}); !errors.Is(err, errReplaced) {
		t.Errorf("a request that was still waiting for a successor returned %v", err)
	}
	n.eventually(t, "the address is moved back", func() bool { return n.calls > before })
}

func TestAChangeOfThePolicyKeepsAPlannedMove(t *testing.T) {
	for name, wasLeased := range map[string]bool{"the fence begins": false, "the fence ends": true} {
		t.Run(name, func(t *testing.T) { virtual.Test(t, func(t *testing.T) { testPolicyChangeDuringAMove(t, wasLeased) }) })
	}
}

func testPolicyChangeDuringAMove(t *testing.T, wasLeased bool) {
	n, s := beginWith(t, wasLeased)
	n.hold("MASTER", 5000)
	n.eventually(t, "the new holder has both", n.both("eni-1"))
	stuck := make(chan struct{})
	n.change(func() { n.stuck, n.until = stuck, time.Time{} })
	ended := make(chan error, 1)
	go func() { ended <- s.Give(t.Context(), []string{"out"}, "lb2") }()
	n.eventually(t, "the provider is called", func() bool { return !n.until.IsZero() })
	s.Apply("lb1", groupInstances(!wasLeased))
	close(stuck)
	if err := <-ended; err != nil {
		t.Errorf("Give returned %v", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.units[0].isLeased() == wasLeased {
		t.Error("the policy has not changed")
	}
}

// A holder raises an alarm if its provider cannot be opened.
func TestAHolderWithoutAProviderRaisesAnAlarm(t *testing.T) {
	virtual.Test(t, testAHolderWithoutAProviderRaisesAnAlarm)
}

func testAHolderWithoutAProviderRaisesAnAlarm(t *testing.T) {
	n := &node{news: make(chan struct{}), alarms: map[string]string{}}
	n.hold("MASTER", 0)
	s := New(n, Settings{Last: n.last, Arrives: n.arrives, Open: func(*Instance) (provider.Provider, error) { return nil, errors.New("no metadata") }})
	t.Cleanup(s.Close)
	s.Apply("lb1", []Instance{{Instance: "out", Provider: "aws", Interface: "eth0", Addresses: []netip.Addr{addr("10.0.1.100")}}})
	n.eventually(t, "status says so", func() bool { return strings.Contains(n.alarms[`cloud "out"`], "no metadata") })
}

// Each instance is handed over as soon as its own address has moved.
func TestStuckMoveDoesNotBlockOtherInstances(t *testing.T) {
	virtual.Test(t, testStuckMoveDoesNotBlockOtherInstances)
}

func testStuckMoveDoesNotBlockOtherInstances(t *testing.T) {
	n, s := begin(t)
	s.Apply("lb1", []Instance{
		{Instance: "out", Provider: "aws", Interface: "eth0", Addresses: []netip.Addr{addr("10.0.1.100")}},
		{Instance: "in", Provider: "aws", Interface: "eth0", Addresses: []netip.Addr{addr("10.0.2.100")}},
	})
	n.apart = true
	n.hold("MASTER", 0)
	n.eventually(t, "the new holder has both", n.both("eni-1"))
	hang := make(chan struct{})
	n.change(func() { n.slowly, n.stuck = addr("10.0.2.100"), hang })
	ended := make(chan error, 1)
	go func() { ended <- s.Give(t.Context(), []string{"in", "out"}, "lb2") }()
	n.eventually(t, "one instance is handed over", func() bool { return slices.Equal(n.resigns, []string{"out"}) })
	n.change(func() { n.stays = addr("10.0.2.100") })
	close(hang)
	if err := <-ended; err == nil || !strings.HasPrefix(err.Error(), "in stays here") {
		t.Errorf("Give returned %v", err)
	}
	n.eventually(t, "the other one stays", func() bool { return n.at[addr("10.0.1.100")] == "eni-2" && n.at[addr("10.0.2.100")] == "eni-1" })
}

// Reclaiming an address after the takeover requires the vrrp process to confirm that it still holds
// it.
func TestStalledNodeReclaimsNothing(t *testing.T) {
	virtual.Test(t, testStalledNodeReclaimsNothing)
}

func testStalledNodeReclaimsNothing(t *testing.T) {
	n, s := begin(t)
	all := []netip.Addr{addr("10.0.1.100"), addr("10.0.2.100")}
	try := func(sure bool, want string) {
		t.Helper()
		named(t, s, 1)
		s.mu.Lock()
		u := s.units[0]
		s.mu.Unlock()
		err := s.write(t.Context(), u, &reassign.Move{Addresses: all, To: here, Sure: sure})
		if err == nil && want != "" || err != nil && (want == "" || !strings.Contains(err.Error(), want)) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	try(false, "no longer holds it")
	n.change(func() { n.mute = true })
	try(false, "does not confirm that")
	try(true, "")
	// The time that the second reply takes counts against the lease of the first.
	n, s = beginWith(t, true)
	n.change(func() {
		n.slow = 350 * time.Millisecond
		for k := range n.snap.Instances {
			n.snap.Instances[k].State, n.snap.Instances[k].LeaseMS = "MASTER", 900
		}
	})
	try(true, "the lease expires too soon")
}

// A state change from the vrrp process takes effect before the next snapshot.
func TestStateChangeAppliesImmediately(t *testing.T) {
	virtual.Test(t, testStateChangeAppliesImmediately)
}

func testStateChangeAppliesImmediately(t *testing.T) {
	n, s := begin(t)
	named(t, s, 1)
	s.Changed(&ipc.State{Kind: ipc.Instance, Name: "out", From: "BACKUP", To: "MASTER", At: time.Now()})
	n.eventually(t, "the new holder has both", n.both("eni-1"))
}

// The holder moves the addresses to a better node and then resigns. If the provider refuses, an
// alarm says why they stay.
func TestHolderYieldsToBetterNode(t *testing.T) {
	for _, refuses := range []bool{false, true} {
		virtual.Run(t, fmt.Sprint(refuses), func(t *testing.T) { givesWay(t, refuses) })
	}
}

func givesWay(t *testing.T, refuses bool) {
	n, s := begin(t)
	n.hold("MASTER", 0)
	n.eventually(t, "the new holder has both", n.both("eni-1"))
	n.change(func() {
		if refuses {
			n.refuse = &provider.Error{Kind: provider.Denied, Right: "ec2:Assign", Words: "no"}
		}
		better := slices.Clone(n.members) // the service still reads the previous slice
		better[0].Digest.Instances = slices.Clone(better[0].Digest.Instances)
		for k := range better[0].Digest.Instances {
			better[0].Digest.Instances[k].Effective = 250
		}
		equal := better[0] // except for its lower address
		equal.Name, equal.Digest.Instances = "lb0", slices.Clone(equal.Digest.Instances)
		equal.Digest.Wire.Cloud = []mesh.CloudEnd{{Provider: "aws", Interface: "ens5", Target: "eni-0", Ready: true}}
		for k := range equal.Digest.Instances {
			better[0].Digest.Instances[k].Source, equal.Digest.Instances[k].Source = addr("10.0.0.12"), addr("10.0.0.10")
		}
		n.members = append(better, equal)
	})
	if refuses {
		n.eventually(t, "status says why", func() bool {
			return strings.HasPrefix(n.alarms[`cloud "G"`], "G should move to lb2, but stays here for now: the permission ec2:Assign is missing")
		})
		wrong, open := s.Probe(t.Context())
		for end := time.Now().Add(20 * time.Second); len(wrong) > 0 && time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
			wrong, open = s.Probe(t.Context()) // needs one more read from the provider
		}
		if len(wrong) > 0 || !strings.Contains(fmt.Sprint(open), "G could not be moved the last time: the permission ec2:Assign is missing") {
			t.Errorf("preflight finds %q, %q", wrong, open)
		}
		return
	}
	n.eventually(t, "this node resigns", func() bool { return len(n.resigns) > 0 })
	n.eventually(t, "the better node has both", n.both("eni-2"))
}

func TestUnderQuorumNothingIsWrittenWithoutALease(t *testing.T) {
	virtual.Test(t, testUnderQuorumNothingIsWrittenWithoutALease)
}

func testUnderQuorumNothingIsWrittenWithoutALease(t *testing.T) {
	n, _ := beginWith(t, true)
	n.hold("MASTER", 300)
	time.Sleep(2 * voterTime) // longer than a move waits for the lease to be extended
	n.mu.Lock()
	if n.calls != 0 {
		t.Error("it called the provider under a lease that is about to expire")
	}
	n.mu.Unlock()
	n.hold("MASTER", 2500)
	n.eventually(t, "the new holder has both", n.both("eni-1"))
	if late := n.until.Sub(n.asked); late > 2500*time.Millisecond {
		t.Errorf("it may write for %s under a lease of 2.5 s", late)
	}
}

// A program is killed at its deadline, and its child processes end with it.
func TestAProgramEndsAtItsDeadline(t *testing.T) {
	path := filepath.Join(t.TempDir(), "move")
	if err := os.WriteFile(path, []byte("#!/bin/sh\necho waiting\ntrap '' TERM\nsleep 1000 &\necho $! >$0.late\nwait\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	exec, err := script.New(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	cmd, err := script.Command{Line: path, Args: []string{path}, User: testnet.UserName(t)}.Resolve(script.Defaults{})
	if err != nil {
		testnet.Missing(t, "this user cannot run a script", err)
	}
	s := New(&node{}, Settings{Scripts: exec})
	defer s.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan program.Ended, 1)
	go func() { ended <- s.runner(&cmd)(ctx, "move", "4711", "10.0.1.100") }()
	awaitProcess(t, path+".late", true)
	cancel()
	awaitProcess(t, path+".late", false)
	if e := <-ended; !e.Late || !strings.Contains(e.Text, "waiting") {
		t.Errorf("result: %+v", e)
	}
	if err := os.WriteFile(path, []byte("#!/bin/sh\nsleep 1000 &\necho $! >$0.left\necho vm-1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	if e := s.runner(&cmd)(t.Context(), "self"); e.Late || e.Text != "vm-1\n" {
		t.Errorf("result: %+v", e)
	}
	failing := cmd
	failing.Path, failing.Args = "/bin/sh", []string{"sh", "-c", `echo "$0"; echo "$0" >&2; exit 1`, "hunter2"}
	if e := s.runner(&failing)(t.Context(), "self"); e.Text != "******\n" || e.Stderr != "******\n" {
		t.Errorf("a failed program reveals its arguments: %+v", e)
	}
	awaitProcess(t, path+".left", false)
}

// awaitProcess waits until a file has the ID of a process that is running, or of one that has exited.
func awaitProcess(t *testing.T, pidFile string, wantRunning bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		text, _ := os.ReadFile(pidFile)
		pid, isComplete := strings.CutSuffix(string(text), "\n")
		stat, err := os.ReadFile("/proc/" + pid + "/stat")
		isRunning := err == nil && !bytes.Contains(stat, []byte(") Z "))
		if isComplete && isRunning == wantRunning {
			return
		}
	}
	t.Fatalf("timed out waiting for the process in %s; want it running: %t", pidFile, wantRunning)
}

// called is a provider that reports name as this node's ID, as an instance's program would.
type called struct {
	*node
	name provider.Target
}

func (n *called) Self(context.Context) (provider.Target, error) { return n.name, nil }

// Programs on one interface may use different IDs for a node, and the other nodes know which ID
// belongs to which instance, even with many programs.
func TestEachProgramHasItsOwnNodeID(t *testing.T) {
	virtual.Test(t, testEachProgramHasItsOwnNodeID)
}

func testEachProgramHasItsOwnNodeID(t *testing.T) {
	n := &node{news: make(chan struct{}), alarms: map[string]string{}, at: map[netip.Addr]provider.Target{}}
	n.hold("BACKUP", 0)
	s := New(n, Settings{Last: n.last, Arrives: n.arrives, Open: func(i *Instance) (provider.Provider, error) {
		return &called{n, provider.Target("vm-" + i.Options[0])}, nil
	}})
	t.Cleanup(s.Close)
	var all []Instance
	for k := range 20 {
		all = append(all, Instance{
			Instance: fmt.Sprint("VI_", k), Provider: "exec", Interface: "eth0", Options: []string{fmt.Sprint(k)}, Addresses: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 1, byte(k)})}})
	}
	s.Apply("lb1", all)
	named(t, s, len(all))
	other := mesh.Node{Digest: mesh.Digest{Wire: mesh.Wire{Cloud: s.Ends()}}}
	for k := range all {
		end := endOf(&other, "exec", &mesh.Instance{Name: all[k].Instance, Interface: "eth0"})
		if want := fmt.Sprint("vm-", k); end == nil || end.Target != want {
			t.Errorf("for %s, gossip has %+v, want %s", all[k].Instance, end, want)
		}
	}
}

// Two nodes with the same ID are indistinguishable: an address on the other node would look local.
func TestDuplicateNodeIDRaisesAnAlarm(t *testing.T) {
	virtual.Test(t, testDuplicateNodeIDRaisesAnAlarm)
}

func testDuplicateNodeIDRaisesAnAlarm(t *testing.T) {
	n, s := begin(t)
	named(t, s, 1)
	n.change(func() {
		twin := slices.Clone(n.members)
		twin[0].Digest.Wire.Cloud = []mesh.CloudEnd{{Provider: "aws", Interface: "ens5", Target: "eni-1", Ready: true}}
		n.members = twin
	})
	n.eventually(t, "status says so", func() bool { return strings.Contains(n.alarms[`cloud "G"`], "lb2 and this node both have") })
}

// late is a provider that never replies.
type late struct{ *node }

func (late) Self(ctx context.Context) (provider.Target, error) {
	<-ctx.Done()
	return "", ctx.Err()
}

// After a restart, the provider has to be queried again. Missing data is not a fault until then.
func TestAHolderHasTimeToAskTheProviderAfterARestart(t *testing.T) {
	virtual.Test(t, testAHolderHasTimeToAskTheProviderAfterARestart)
}

func testAHolderHasTimeToAskTheProviderAfterARestart(t *testing.T) {
	n := &node{news: make(chan struct{}), alarms: map[string]string{}}
	n.hold("MASTER", 0)
	n.change(func() { n.snap.Instances[0].Since = time.Now().Add(-time.Hour) })
	s := New(n, Settings{Last: n.last, Arrives: n.arrives, Open: func(*Instance) (provider.Provider, error) { return late{n}, nil }})
	t.Cleanup(s.Close)
	s.Apply("lb1", []Instance{{Instance: "out", Provider: "aws", Interface: "eth0", Addresses: []netip.Addr{addr("10.0.1.100")}}})
	s.turn()
	s.mu.Lock()
	defer s.mu.Unlock()
	if text := s.units[0].alarmed; text != "" {
		t.Errorf("immediate alarm: %s", text)
	}
	if s.updateAlarm(s.units[0], s.now()+time.Minute); !strings.Contains(s.units[0].alarmed, "does not confirm that it is assigned here") {
		t.Errorf("after a minute the alarm is %q", s.units[0].alarmed)
	}
}
