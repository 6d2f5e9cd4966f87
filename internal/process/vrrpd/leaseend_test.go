package vrrpd

import (
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// udpNetwork is a simulated clock and network. A node's number is also its port and its socket.
type udpNetwork struct {
	now     vrrp.Instant
	inboxes map[int][]speaker.Packet
}

// udpMachine is one simulated machine, whose loop runs as a coroutine.
type udpMachine struct {
	*udpNetwork

	node  int
	loop  *speaker.Loop
	yield func(struct{}) bool // pauses the loop until the next step; false after the test
}

// busyTimers leaves out the work for idle time, which needs a kernel.
type busyTimers struct{ dueTimers }

// dueTimers is speaker.Timers without Spare.
type dueTimers interface {
	Deadline() (vrrp.Instant, bool)
	Precise() bool
	Due(now vrrp.Instant)
}

func (busyTimers) Spare() {}

// start returns a function that runs the loop until it waits.
func (m *udpMachine) start(t *testing.T, due dueTimers) (step func()) {
	next, stop := iter.Pull(func(yield func(struct{}) bool) {
		m.yield = yield
		m.loop.Run(busyTimers{due})
	})
	t.Cleanup(stop)
	return func() { next() }
}

func (m *udpMachine) Wait(until vrrp.Instant, packets bool) {
	for until == 0 || m.now < until {
		if packets && len(m.inboxes[m.node]) > 0 {
			return
		}
		if !m.yield(struct{}{}) {
			m.loop.Stop()
			return
		}
	}
}

func (m *udpMachine) Ready(sockets []int) int {
	sockets[0] = m.node
	return min(len(m.inboxes[m.node]), 1)
}

func (m *udpMachine) Close(int)                                {}
func (m *udpMachine) Send(int, speaker.Packet) error           { return errors.ErrUnsupported }
func (m *udpMachine) Now() vrrp.Instant                        { return m.now }
func (m *udpMachine) Wall() time.Time                          { return time.Unix(1_700_000_000, int64(m.now)) }
func (m *udpMachine) OpenLAN(string, uint8) (int, error)       { return 0, errors.ErrUnsupported }
func (m *udpMachine) OpenUDP(bind netip.AddrPort) (int, error) { return int(bind.Port()), nil }

func (m *udpMachine) SendUDP(_ int, datagram []byte, to netip.AddrPort) error {
	fd := int(to.Port())
	m.inboxes[fd] = append(m.inboxes[fd], speaker.Packet{Bytes: slices.Clone(datagram)})
	return nil
}

func (m *udpMachine) Receive(fd int) (speaker.Packet, bool) {
	inbox := m.inboxes[fd]
	if len(inbox) == 0 {
		return speaker.Packet{}, false
	}
	m.inboxes[fd] = inbox[1:]
	return inbox[0], true
}

// leaseCluster runs the timers of a holder's process beside two witnesses. It hosts all three speakers.
type leaseCluster struct {
	fencing.Host // the methods that are not needed here panic

	network  udpNetwork
	holder   *process
	steps    []func()      // of the nodes that run, beginning with the holder
	slept    time.Duration // the total time of the holder's suspends
	releases int           // how often the Router has released the address
}

func (c *leaseCluster) Release([]vrrp.InstanceID)                    { c.releases++ }
func (*leaseCluster) Hold([]vrrp.InstanceID, func(vrrp.HoldFailed))  {}
func (*leaseCluster) Gateways(string) []netip.Addr                   { return nil }
func (*leaseCluster) Neighbours(string) []netip.Addr                 { return nil }
func (*leaseCluster) Announce([]vrrp.Announce)                       {}
func (*leaseCluster) Advertised(vrrp.Instant, []*vrrp.SendAdvert)    {}
func (*leaseCluster) Boost() func()                                  { return func() {} }
func (*leaseCluster) Report(vrrp.Action)                             {}
func (*leaseCluster) Event(reasoncode.Code, vrrp.InstanceID, string) {}
func (*leaseCluster) Leased(vrrp.InstanceID, vrrp.Instant, bool)     {}
func (*leaseCluster) Renewed(func(vrrp.InstanceID) vrrp.Instant)     {}

// newLeaseCluster returns a cluster whose holder has a short lease and a whole gate.
func newLeaseCluster(t *testing.T) *leaseCluster {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	p := &process{log: log, virtuals: newVirtuals(nil), debounce: newDebounce(log), linkbeat: newLinkbeat(nil)}
	c := &leaseCluster{holder: p, network: udpNetwork{now: vrrp.Instant(time.Hour), inboxes: map[int][]speaker.Packet{}}}

	router := vrrp.InstanceConfig{
		Name: "VI_1", Key: vrrp.Key{Family: 4, VRID: 1, Interface: "eth0"}, Version: 3, Priority: 100,
		AdvertInterval: time.Second, DownTimerAdverts: 3, Source: netip.MustParseAddr("10.0.0.1"), AskPermit: true,
	}
	leased := &fencing.Settings{Leased: []netip.Addr{netip.MustParseAddr("10.0.0.100")}, Speed: timing.SpeedQuick}
	leased.VIPs = leased.Leased
	leased.Group = netip.MustParseAddr("224.0.0.18")
	voter, machine := c.newVoter(t, 1, vrrp.Config{Instances: []vrrp.InstanceConfig{router}}, leased)
	p.votes = voter
	p.speaker = voter.speaker
	p.timers = &timers{p: p, asleep: func() time.Duration { return c.slept }}
	p.stalls.send = p.send
	p.scheduling.given = true
	p.gates.whole = true
	c.steps = append(c.steps, machine.start(t, p.timers))
	for _, node := range []byte{2, 3} {
		witness, machine := c.newVoter(t, node, vrrp.Config{})
		c.steps = append(c.steps, machine.start(t, witness.speaker))
	}

	c.run(15 * time.Second)
	view, _ := p.speaker.Instance(0)
	if duration, brake := p.speaker.Quorum.LeaseDuration(0); view.State != vrrp.Active || duration > time.Second {
		t.Fatalf("the instance is %s, with a lease of %s (%s)", view.State, duration, brake)
	}
	c.releases = 0
	return c
}

// newVoter creates the speaker of node 1, 2 or 3.
func (c *leaseCluster) newVoter(t *testing.T, node byte, cfg vrrp.Config, instances ...*fencing.Settings) (votes, *udpMachine) {
	t.Helper()
	machine := &udpMachine{udpNetwork: &c.network, node: int(node)}
	machine.loop = speaker.NewLoopOn(machine)
	s := fencing.New(machine.loop, c, c.holder.log)
	plan, err := s.Prepare(cfg, instances)
	if err != nil {
		t.Fatal(err)
	}
	s.Commit(plan)
	s.Inject(&vrrp.Start{})

	voters := lease.Set{Version: 1, Voters: []lease.NodeID{{1}, {2}, {3}}}
	link := fencing.PeerLinkConfig{Self: [16]byte{node}, Boot: 1}
	for _, id := range voters.Voters {
		addrs := []netip.AddrPort{netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(id[0]))}
		if id[0] == node {
			link.Binds = addrs
		} else {
			link.Peers = append(link.Peers, fencing.Member{
				Node: id, Name: fmt.Sprint("lb", id[0]), Addrs: addrs, Key: make([]byte, 32), Witness: id[0] != 1,
				MACs: []string{fmt.Sprint("02:00:00:00:00:0", id[0])},
			})
		}
	}
	if err := s.SetPeerLink(link); err != nil {
		t.Fatal(err)
	}
	memory := make(lease.Memory, lease.MemoryWords)
	s.Quorum.EnableLeases(memory, 1)
	s.Quorum.SetPolicy(fencing.Policy{Voters: voters})
	return votes{speaker: s, memory: memory}, machine
}

// run serves the timers and the datagrams for at least the given simulated time.
func (c *leaseCluster) run(duration time.Duration) {
	const tick = 5 * time.Millisecond
	for range duration/tick + 1 {
		c.network.now = c.network.now.Add(tick)
		for _, step := range c.steps {
			step()
		}
	}
}

func TestHolderWithoutAGateReleasesWhenItsLeaseEnds(t *testing.T) {
	for _, gate := range []struct {
		name     string
		isWhole  bool
		faults   []string
		releases int
	}{
		{"a whole gate", true, nil, 0}, // it silences the address, so the Router may wait for a renewal
		{"no gate", false, nil, 1},
		{"a damaged gate", true, []string{"another program has removed it"}, 1},
	} {
		c := newLeaseCluster(t)
		c.steps = c.steps[:1] // the witnesses stop
		c.holder.gates.whole = gate.isWhole
		c.holder.gates.faults = gate.faults
		c.run(10 * time.Millisecond) // the last votes arrive
		c.run(c.holder.speaker.Quorum.LeaseEnd(0).Sub(c.network.now))
		if c.releases != gate.releases {
			t.Errorf("with %s, the address was released %d times, want %d", gate.name, c.releases, gate.releases)
		}
	}
}

func TestSuspendEndsAllLeases(t *testing.T) {
	c := newLeaseCluster(t)
	for _, step := range []struct {
		suspend  time.Duration
		releases int // so far
	}{{0, 0}, {time.Minute, 1}, {0, 1}} {
		c.slept += step.suspend
		c.run(10 * time.Second)
		if c.releases != step.releases {
			t.Errorf("after a suspend of %s there are %d releases, want %d", step.suspend, c.releases, step.releases)
		}
	}
}

func TestOnlyAFencedHolderYieldsAndOnlyToAMember(t *testing.T) {
	c := newLeaseCluster(t)
	announce := func(what string, host byte, releases int) {
		c.holder.speaker.Quorum.HandleAnnouncement(0, [6]byte{2, 5: host})
		if c.releases != releases {
			t.Errorf("after %s there are %d releases, want %d", what, c.releases, releases)
		}
	}
	announce("a member's announcement during the lease", 2, 0)
	c.steps = c.steps[:1] // the voters stop
	c.run(time.Second)
	announce("another host's announcement", 66, 0)
	announce("a member's announcement", 2, 1)
}
