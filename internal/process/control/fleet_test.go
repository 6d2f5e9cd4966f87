package control

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// shape describes a cluster.
type shape struct {
	nodes      int
	expect     int  // bootstrap_expect; 0 for permanent machines
	hasWitness bool // one of the nodes is a witness
	isLeased   bool // the address is under fencing_policy quorum
}

// machine is a host of a fleet. Its testNode is that of its latest start.
type machine struct {
	testNode
	name      string
	instances []ipc.InstanceStatus
	isUp      bool
	plugIn    func() // reconnects it after a crash; nil otherwise

	hasUnreportedLease bool // see startNodeWith
}

// fleet is a cluster of whole control processes whose machines stop, crash and are replaced.
type fleet struct {
	shape
	t        *testing.T
	machines []*machine // those that have not been given up, oldest first
	launched int
	written  []string // the keys whose writes were acknowledged
	attempts int      // of writes
}

// runFleet runs a test in virtual time, on a fleet without machines.
func runFleet(t *testing.T, name string, s shape, test func(*fleet)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		if virtual.Real() {
			t.Skip("only the virtual network can be partitioned")
		}
		virtual.TestProcesses(t, func(t *testing.T) { test(&fleet{shape: s, t: t}) })
	})
}

func (f *fleet) logf(format string, args ...any) {
	f.t.Helper()
	f.t.Logf("%s: %s", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// form launches the machines of the shape, and waits until they are a healthy cluster.
func (f *fleet) form() {
	f.t.Helper()
	for n := range f.nodes {
		role := config.Voter
		if f.hasWitness && n == 1 {
			role = config.Witness
		}
		f.launch(role)
	}
	if f.expect == 0 {
		f.await("cluster init", func() error { return f.machines[0].client.Init(f.t.Context()) })
	}
	f.awaitHealth()
}

// launch starts a new machine, whose seeds are the other machines.
func (f *fleet) launch(role config.Role) *machine {
	m := f.prepare(role, "")
	f.boot(m)
	return m
}

// prepare adds a machine that has not started yet. lines are added to its mesh.conf.
func (f *fleet) prepare(role config.Role, lines string) *machine {
	f.launched++
	m := &machine{name: fmt.Sprint("m", f.launched)}
	addr := fmt.Sprint("127.1.0.", f.launched)
	seeds := xslices.Map(f.machines, func(x *machine) string { return x.addr().String() })
	lines += fmt.Sprintf("node_name %s\nrole %s\nbind %s\nhttp_listen %[3]s:7980\njoin { %[3]s %s }\n", m.name, role, addr, strings.Join(seeds, " "))
	if f.expect > 0 {
		lines += fmt.Sprintf("bootstrap_expect %d\n", f.expect)
	}
	m.mesh = loadMesh(f.t, lines)
	if role != config.Witness {
		m.instances = quickInstance(f.isLeased)
	}
	f.machines = append(f.machines, m)
	return m
}

// quickInstance returns an instance with failover_speed quick.
func quickInstance(isLeased bool) []ipc.InstanceStatus {
	i := ipc.InstanceStatus{Name: "VI_1", VRID: 51, State: string(ipc.Backup), Priority: 100, Effective: 100, Speed: "quick"}
	i.Policy = config.PolicyAvailability
	if isLeased {
		i.Policy = config.PolicyQuorum
	}
	return []ipc.InstanceStatus{i}
}

func (m *machine) addr() netip.Addr { return m.mesh.Bind[0] }

func (m *machine) String() string { return m.name }

// raft returns the machine's view of the cluster, which is empty while it has no session.
func (m *machine) raft() consensus.Status {
	if member := m.p.cluster.Member(); member != nil {
		return member.Raft().Status()
	}
	return consensus.Status{}
}

// uuid returns the machine's identity, or "" while it has no session.
func (m *machine) uuid() string {
	if member := m.p.cluster.Member(); member != nil {
		return member.UUID()
	}
	return ""
}

func (f *fleet) boot(m *machine) {
	f.t.Helper()
	f.logf("%s boots", m)
	if m.plugIn != nil {
		m.plugIn()
		m.plugIn = nil
	}
	m.testNode = startNodeWith(f.t, m.mesh, m.instances, m.hasUnreportedLease)
	m.isUp = true
}

// crash stops a machine behind a partition, and discards what it writes while it stops.
func (f *fleet) crash(m *machine) {
	f.logf("%s crashes", m)
	m.plugIn = virtual.Cut(m.addr())
	rollBack := f.snapshot(m)
	m.stop()
	rollBack()
	m.isUp = false
}

// snapshot returns a function that reverts a machine's disk to its current content.
func (f *fleet) snapshot(m *machine) (revert func()) {
	synctest.Wait()
	return saveFiles(f.t, m.mesh.DataDir)
}

// shutDown stops machines together as their guardians would. It returns the longest wait for a handover.
func (f *fleet) shutDown(machines ...*machine) time.Duration {
	f.logf("%s shut down", machines)
	began := time.Now()
	return slices.Max(host.Parallel(machines, func(m *machine) time.Duration {
		m.isUp = false
		defer m.stop()
		err := m.guardian.Send(&ipc.Message{Stopping: &ipc.Stopping{}}, nil)
		for reply := new(ipc.Message); err == nil && reply.VoteHandedOn == nil; {
			reply, _, err = m.guardian.Receive()
		}
		if err != nil {
			f.t.Error(err)
		}
		return time.Since(began)
	}))
}

// cut separates machines from all others.
func (f *fleet) cut(machines ...*machine) (heal func()) {
	f.logf("%s are cut off", machines)
	return virtual.Cut(xslices.Map(machines, (*machine).addr)...)
}

// giveUp records that machines will never start again.
func (f *fleet) giveUp(machines ...*machine) { f.machines = without(f.machines, machines...) }

func without(all []*machine, some ...*machine) []*machine {
	return slices.DeleteFunc(slices.Clone(all), func(m *machine) bool { return slices.Contains(some, m) })
}

func (f *fleet) running() []*machine {
	return slices.DeleteFunc(slices.Clone(f.machines), func(m *machine) bool { return !m.isUp })
}

// await polls until check succeeds.
func (f *fleet) await(what string, check func() error) {
	f.t.Helper()
	for end := time.Now().Add(3 * time.Minute); ; time.Sleep(500 * time.Millisecond) {
		err := check()
		if err == nil {
			virtual.Settle()
			return
		}
		if time.Now().After(end) {
			f.t.Fatalf("timed out waiting for %s: %v", what, err)
		}
	}
}

// write writes a new key through a machine.
func (f *fleet) write(m *machine) error {
	ctx, cancel := context.WithTimeout(f.t.Context(), accessTimeout)
	defer cancel()
	f.attempts++
	key := fmt.Sprint("key", f.attempts)
	_, err := m.client.Put(ctx, key, []byte(m.name))
	if err == nil {
		f.written = append(f.written, key)
	}
	return err
}

// awaitService waits until a write succeeds through the first machine, and the machines have a majority
// of the lease voters.
func (f *fleet) awaitService(machines []*machine) {
	f.t.Helper()
	f.await(fmt.Sprint("service from ", machines), func() error {
		if err := f.write(machines[0]); err != nil {
			return err
		}
		all := leaseVoters(machines[0])
		present := slices.DeleteFunc(slices.Clone(machines), func(m *machine) bool { return !slices.Contains(all, host.PlainID(m.uuid())) })
		if len(present) <= len(all)/2 {
			return fmt.Errorf("%s are no majority of the %d lease voters", present, len(all))
		}
		return nil
	})
}

// leaseVoters returns the nodes that grant leases, as a machine knows them.
func leaseVoters(m *machine) []string {
	var set struct{ Voters []string }
	if member := m.p.cluster.Member(); member != nil {
		_ = json.Unmarshal(member.Raft().State().KV["fencing/voters"].Value, &set) // there may be no set yet
	}
	return set.Voters
}

// awaitReady waits until machines can stand in for others, as `status --wait` does.
func (f *fleet) awaitReady(machines ...*machine) {
	f.t.Helper()
	for _, m := range machines {
		f.await(m.name+" to be ready", func() error {
			member, s := m.p.cluster.Member(), m.raft()
			if member == nil || !s.Quorum || len(leaseVoters(m)) != s.Voters {
				return fmt.Errorf("it has the lease voters %s, and %+v", leaseVoters(m), s)
			}
			if reason := member.Settling(); reason != "" {
				return fmt.Errorf("it says that %s", reason)
			}
			return nil
		})
	}
}

// awaitHealth waits until the machines are exactly the members of one cluster, and then checks that no
// acknowledged write is lost.
func (f *fleet) awaitHealth() {
	f.t.Helper()
	for _, m := range f.machines {
		f.await(m.name+" to see all machines and no others", func() error {
			s := m.raft()
			isDown := func(x consensus.Server) bool { return !x.Alive }
			if !s.Quorum || len(s.Servers) != len(f.machines) || slices.ContainsFunc(s.Servers, isDown) {
				return fmt.Errorf("%+v", s)
			}
			return nil
		})
	}
	f.awaitReady(f.machines...)
	f.awaitService(f.machines)
	for _, m := range f.machines {
		f.await(m.name+" to have every acknowledged write", func() error { return f.checkWrites(m) })
	}
}

func (f *fleet) checkWrites(m *machine) error {
	for _, key := range f.written {
		if _, err := m.client.Get(f.t.Context(), key, false); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return nil
}

// verifyListed checks that a machine's status names other machines in its alarms.
func (f *fleet) verifyListed(on *machine, missing ...*machine) {
	f.t.Helper()
	s := on.Status(f.t.Context())
	alarms := fmt.Sprint(s.Warnings)
	for _, m := range missing {
		isMember := slices.ContainsFunc(on.raft().Servers, func(x consensus.Server) bool { return x.Name == m.name })
		if !isMember || !strings.Contains(alarms, m.name+" ") {
			f.t.Fatalf("%s does not show that %s is missing: %s, %+v", on, m, alarms, on.raft())
		}
	}
}

// verifyNoRecovery waits for much longer than a succession takes, and checks that a machine has neither
// a quorum nor a new cluster.
func (f *fleet) verifyNoRecovery(m *machine) {
	f.t.Helper()
	recoveries := func() int { return strings.Count(m.logs.String(), "cluster recovered") }
	before := recoveries()
	time.Sleep(25 * time.Second)
	if m.raft().Quorum || recoveries() > before {
		f.t.Fatalf("%s has recovered the cluster alone", m)
	}
}

// remove removes a machine as an operator would.
func (f *fleet) remove(m *machine) {
	f.t.Helper()
	f.logf("%s is removed", m)
	f.giveUp(m)
	f.await("the removal of "+m.name, func() error {
		_, err := f.machines[0].client.Remove(f.t.Context(), m.name, false)
		if err != nil && !slices.ContainsFunc(f.machines[0].raft().Servers, func(x consensus.Server) bool { return x.Name == m.name }) {
			return nil // an attempt that timed out has succeeded
		}
		return err
	})
}
