package fencing

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// court is a set of nodes that all vote, in virtual time. The last one has no instance. The others'
// adverts on the LAN reach no node.
type court struct {
	*network
	t         *testing.T
	nodes     []*Speaker
	recorders []*recorder
}

func newCourt(t *testing.T, instances int, vips ...netip.Addr) *court {
	t.Helper()
	c := &court{t: t, network: newNetwork()}
	ports := []uint16{7001, 7002, 7003}
	local := netip.MustParseAddr("127.0.0.1")
	set := lease.Set{Version: 1}
	for n := range ports {
		k := &recorder{}
		c.recorders = append(c.recorders, k)
		count := instances
		if n == len(ports)-1 {
			count = 0
		}
		s := startOn(t, speaker.NewLoopOn(c.network), k, uint8(200-50*n), count, func(cfg *vrrp.InstanceConfig, i *Settings) {
			cfg.AskPermit, cfg.Version, cfg.AdvertInterval = true, 3, 20*time.Millisecond
			cfg.Source = netip.AddrFrom4([4]byte{10, 0, 0, byte(n + 1)})
			at := int(cfg.Key.VRID - 1)
			i.VIPs = vips[at : at+1]
			i.Leased = i.VIPs
		})
		memory := make(lease.Memory, lease.MemoryWords)
		lease.NewVoter(memory, 7, 1) // long ago
		s.Quorum.EnableLeases(memory, 7)
		wire := PeerLinkConfig{Self: [16]byte{byte(n + 1)}, Boot: 1, Binds: []netip.AddrPort{netip.AddrPortFrom(local, ports[n])}}
		for in, port := range ports {
			if in != n {
				wire.Peers = append(wire.Peers, Member{
					Node: [16]byte{byte(in + 1)}, Name: string(rune('a' + in)), Addrs: []netip.AddrPort{netip.AddrPortFrom(local, port)},
					Key: make([]byte, 32), Witness: in == len(ports)-1,
				})
			}
		}
		if err := s.SetPeerLink(wire); err != nil {
			t.Fatal(err)
		}
		set.Voters = append(set.Voters, [16]byte{byte(n + 1)})
		c.nodes = append(c.nodes, s)
	}
	for _, s := range c.nodes {
		s.Quorum.SetPolicy(Policy{Voters: set})
	}
	return c
}

// until runs the given nodes until ok returns true.
func (c *court) until(kind string, ok func() bool, running ...int) {
	c.t.Helper()
	for limit := c.now.Add(10 * time.Second); !ok(); {
		c.now = c.now.Add(200 * time.Microsecond)
		if c.now > limit {
			c.t.Fatalf("timed out waiting for %s; %v", kind, c.states())
		}
		for _, n := range running {
			s := c.nodes[n]
			s.link.Receive()
			s.Settle(c.now)
			if at, ok := s.Deadline(); ok && at <= c.now {
				s.Due(c.now)
			}
		}
	}
}

func (c *court) states() (out []string) {
	for _, s := range c.nodes[:2] {
		word, _, text := s.Vetoes.Verdict(0)
		out = append(out, stateOf(s).String()+" "+word+" "+text)
	}
	return out
}

func (c *court) is(n int, state vrrp.State) func() bool {
	return func() bool { return stateOf(c.nodes[n]) == state }
}

// lasts checks that ok stays true for a while.
func (c *court) lasts(kind string, ok func() bool, running ...int) {
	c.t.Helper()
	end := c.now.Add(300 * time.Millisecond)
	c.until(kind, func() bool {
		if !ok() {
			c.t.Fatalf("no longer true: %s; %v", kind, c.states())
		}
		return c.now > end
	}, running...)
}

func TestOnlyOneNodeHasTheLease(t *testing.T) {
	c := newCourt(t, 1, vip)
	c.until("a holder", func() bool { return c.is(0, vrrp.Active)() || c.is(1, vrrp.Active)() }, 0, 1, 2)
	holder, backup := 0, 1
	if c.is(1, vrrp.Active)() {
		holder, backup = 1, 0
	}
	c.until("a refusal", func() bool {
		word, _, _ := c.nodes[backup].Vetoes.Verdict(0)
		return word == verdictLeased || word == "vetoed"
	}, 0, 1, 2)
	c.lasts("one holder", func() bool { return c.is(holder, vrrp.Active)() && c.is(backup, vrrp.Backup)() }, 0, 1, 2)
	l, ok := c.nodes[holder].Quorum.Lease(c.now, 0)
	if !ok || l.Left <= 0 || l.Left > timing.MinLongDuration || l.Epoch == 0 {
		t.Errorf("the lease is %+v", l)
	}

	// A stalled holder loses the lease without being involved.
	c.until("a successor", c.is(backup, vrrp.Active), backup, 2)
	next, _ := c.nodes[backup].Quorum.Lease(c.now, 0)
	if next.Epoch <= l.Epoch {
		t.Errorf("epoch %d after %d", next.Epoch, l.Epoch)
	}
	c.until("the old holder to see it", c.is(holder, vrrp.Backup), holder, backup, 2)
	if log := c.recorders[holder].log; !slices.Contains(log, "release A") {
		t.Errorf("it did %v", log)
	}
}

// A call to a cloud provider under a lease needs more time than a short lease gives, even if the
// holder would continue without a majority.
func TestLeaseIsProlongedOnRequest(t *testing.T) {
	for _, keep := range []bool{false, true} {
		c := newCourt(t, 1, vip)
		c.until("a holder", func() bool { return c.is(0, vrrp.Active)() || c.is(1, vrrp.Active)() }, 0, 1, 2)
		s := c.nodes[0]
		if c.is(1, vrrp.Active)() {
			s = c.nodes[1]
		}
		if keep {
			s.Quorum.SetPolicy(Policy{Voters: lease.Set{Version: 1, Voters: []lease.NodeID{{1}, {2}, {3}}}, HoldOnMeshLoss: true})
		}
		promised := func() time.Duration {
			l, _ := s.Quorum.Lease(c.now, 0)
			return l.Promised
		}
		c.lasts("a short lease", func() bool { return promised() > 0 && promised() <= timing.MinLongDuration }, 0, 1, 2)
		s.Quorum.Prolong(0)
		c.until("a long lease", func() bool { return promised() > lease.MaxDuration-time.Second }, 0, 1, 2)
	}
}

func TestNodeWithoutAMeshReportsNoQuorum(t *testing.T) {
	c := &court{t: t, network: newNetwork()}
	s := startOn(t, speaker.NewLoopOn(c.network), &recorder{}, 100, 1, func(cfg *vrrp.InstanceConfig, i *Settings) {
		cfg.AskPermit, cfg.Version, cfg.AdvertInterval = true, 3, 20*time.Millisecond
		i.VIPs = []netip.Addr{vip}
		i.Leased = i.VIPs
	})
	s.Quorum.EnableLeases(make(lease.Memory, lease.MemoryWords), 7)
	c.nodes = []*Speaker{s, s}
	c.until("a refusal", func() bool { word, _, _ := s.Vetoes.Verdict(0); return word != "" }, 0)
	if word, _, text := s.Vetoes.Verdict(0); word != verdictNoQuorum || text != "no quorum: the voters are not known yet" {
		t.Errorf("got %q: %s", word, text)
	}
}

func TestHolderWithoutAMajorityReleases(t *testing.T) {
	c := newCourt(t, 1, vip)
	c.until("a holder", c.is(0, vrrp.Active), 0, 2)
	c.until("the release", c.is(0, vrrp.Backup), 0)
	v, _ := c.nodes[0].Instance(0)
	if !strings.Contains(v.Reason, "no majority") {
		t.Errorf("the reason is %q", v.Reason)
	}
	c.until("a refusal", func() bool { word, _, _ := c.nodes[0].Vetoes.Verdict(0); return word == verdictNoQuorum }, 0)
	c.until("its return", c.is(0, vrrp.Active), 0, 2)
}

func TestSuspendedHolderReleasesAtOnce(t *testing.T) {
	c := newCourt(t, 1, vip)
	c.until("a holder", c.is(0, vrrp.Active), 0, 2)
	c.nodes[0].Quorum.HandleSuspend()
	if !c.is(0, vrrp.Backup)() {
		t.Error("it still holds")
	}
}

func TestAddedAddressIsHeldWhenItIsLeased(t *testing.T) {
	second := netip.MustParseAddr("10.0.0.101")
	c := newCourt(t, 1, vip)
	c.until("a holder", c.is(0, vrrp.Active), 0, 2)
	reload := func(leased ...netip.Addr) {
		c.reload(func(_ *vrrp.Config, all []*Settings) { all[0].VIPs, all[0].Leased = leased, leased })
	}
	before := len(c.recorders[0].log)
	grown := func() bool { return slices.Contains(c.recorders[0].log[before:], "leased A") }
	reload(vip, second)
	if grown() {
		t.Fatal("the lease grew before any voter was asked")
	}
	c.until("the second address", grown, 0, 2)
	if !c.is(0, vrrp.Active)() || slices.Contains(c.recorders[0].log[before:], "release A") {
		t.Errorf("it did %v", c.recorders[0].log[before:])
	}
	// Without the policy, no voter has to agree.
	reload()
	c.lasts("the holder", c.is(0, vrrp.Active), 0)
	if _, ok := c.nodes[0].Quorum.Lease(c.now, 0); ok {
		t.Error("it has a lease still")
	}
	// With the policy again, a majority has to agree.
	reload(vip)
	c.until("the release", c.is(0, vrrp.Backup), 0)
}

func TestNodeWithoutThePolicyRespectsALease(t *testing.T) {
	c := newCourt(t, 1, vip)
	c.until("a holder", c.is(0, vrrp.Active), 0, 2)
	s := c.nodes[1]
	in := s.instances.lookup(0)
	inst := *in.settings
	inst.Leased = nil
	plan, err := s.Prepare(vrrp.Config{Instances: []vrrp.InstanceConfig{in.Config}}, []*Settings{&inst})
	if err != nil {
		t.Fatal(err)
	}
	s.Commit(plan)
	c.until("an alarm", func() bool { return slices.Contains(c.recorders[1].log, "ALARM") }, 0, 1, 2)
	c.lasts("one holder", func() bool { return c.is(0, vrrp.Active)() && c.is(1, vrrp.Backup)() }, 0, 1, 2)
}

// reload gives the first node another configuration.
func (c *court) reload(change func(*vrrp.Config, []*Settings)) {
	c.t.Helper()
	s := c.nodes[0]
	var cfg vrrp.Config
	var all []*Settings
	for _, in := range s.instances.all {
		inst := *in.settings
		cfg.Instances, all = append(cfg.Instances, in.Config), append(all, &inst)
	}
	change(&cfg, all)
	plan, err := s.Prepare(cfg, all)
	if err != nil {
		c.t.Fatal(err)
	}
	s.Commit(plan)
}

// The members of a sync group hold together. A member without leased addresses must not let the
// others hold addresses that they have no lease for.
func TestSyncGroupNeedsALeaseForOneMember(t *testing.T) {
	c := newCourt(t, 2, vip, netip.MustParseAddr("10.0.0.101"))
	c.reload(func(cfg *vrrp.Config, all []*Settings) {
		cfg.Groups = []vrrp.GroupConfig{{Name: "G", Members: []string{cfg.Instances[0].Name, cfg.Instances[1].Name}}}
		all[0].Leased = nil
	})
	c.lasts("a backup without a majority", c.is(0, vrrp.Backup), 0)
	c.until("a holder", c.is(0, vrrp.Active), 0, 2)
}

func TestAddressMovesBetweenHeldInstances(t *testing.T) {
	second := netip.MustParseAddr("10.0.0.101")
	c := newCourt(t, 2, vip, second)
	both := func() bool {
		v, _ := c.nodes[0].Instance(1)
		return c.is(0, vrrp.Active)() && v.State == vrrp.Active
	}
	c.until("a holder", both, 0, 2)
	before := len(c.recorders[0].log)
	c.reload(func(_ *vrrp.Config, all []*Settings) {
		all[0].Leased = []netip.Addr{vip, second}
		all[1].Leased = []netip.Addr{netip.MustParseAddr("10.0.0.102")}
	})
	c.until("the address", func() bool { return slices.Contains(c.recorders[0].log[before:], "leased A") }, 0, 2)
	if logged := c.recorders[0].log[before:]; slices.Contains(logged, "release A") || slices.Contains(logged, "release B") {
		t.Errorf("it did %v", logged)
	}
}

// A reload puts held instances into a sync group, and takes them out again.
func TestHeldInstancesStayInANewGroup(t *testing.T) {
	c := newCourt(t, 2, vip, netip.MustParseAddr("10.0.0.101"))
	both := func() bool {
		v, _ := c.nodes[0].Instance(1)
		return c.is(0, vrrp.Active)() && v.State == vrrp.Active
	}
	c.until("a holder", both, 0, 2)
	before := len(c.recorders[0].log)
	for _, groups := range [][]vrrp.GroupConfig{{{Name: "G", Members: []string{"A", "B"}}}, nil} {
		c.reload(func(cfg *vrrp.Config, _ []*Settings) { cfg.Groups = groups })
		for end := c.now.Add(2 * timing.MinLongDuration); c.now < end; {
			c.lasts("the holder", both, 0, 2)
		}
	}
	if logged := c.recorders[0].log[before:]; slices.Contains(logged, "release A") || slices.Contains(logged, "release B") {
		t.Errorf("it did %v", logged)
	}
}

// A reload gives a holder an address that another node still has. The holder waits for that address
// and keeps the rest.
func TestHolderKeepsItsAddressesWhileItWaitsForMore(t *testing.T) {
	second := netip.MustParseAddr("10.0.0.101")
	c := newCourt(t, 2, vip, second)
	of := func(n int, id vrrp.InstanceID) vrrp.State {
		v, _ := c.nodes[n].Instance(id)
		return v.State
	}
	c.until("both on the lower node", func() bool { return of(1, 0) == vrrp.Active && of(1, 1) == vrrp.Active }, 1, 2)
	c.nodes[1].Inject(&vrrp.Revoke{Instance: 0, Reason: "the first one moves"})
	c.until("one on each", func() bool { return of(0, 0) == vrrp.Active && of(1, 1) == vrrp.Active }, 0, 2)
	before := len(c.recorders[0].log)
	c.reload(func(cfg *vrrp.Config, all []*Settings) {
		all[0].VIPs, all[0].Leased = []netip.Addr{vip, second}, []netip.Addr{vip, second}
		all[1].VIPs, all[1].Leased = []netip.Addr{netip.MustParseAddr("10.0.0.102")}, nil
	})
	added := func() bool { return slices.Contains(c.recorders[0].log[before:], "leased A") }
	for end := c.now.Add(2 * timing.MinLongDuration); c.now < end; {
		c.lasts("its previous addresses", func() bool { return of(0, 0) == vrrp.Active && of(1, 1) == vrrp.Active && !added() }, 0, 1, 2)
	}
	c.nodes[1].Inject(&vrrp.Revoke{Instance: 1, Reason: "the second one moves"})
	c.until("the added address", added, 0, 1, 2)
	if logged := c.recorders[0].log[before:]; slices.Contains(logged, "release A") {
		t.Errorf("it did %v", logged)
	}
}

// The process stalls between winning a lease and taking over, until the lease has expired.
func TestExpiredLeaseAllowsNoTakeover(t *testing.T) {
	s := newCourt(t, 1, vip).nodes[0]
	s.instances.lookup(0).leaseGroup.until = s.loop.Now()
	s.Inject(&vrrp.Takeover{})
	if got := stateOf(s); got != vrrp.Backup {
		t.Errorf("the state is %v", got)
	}
}

// A voter that has lost its memory may have forgotten a newer set than the one on its disk.
func TestSavedVotersLetANodeClaimButNotVote(t *testing.T) {
	s := start(t, &recorder{}, 100, 0, func(*vrrp.InstanceConfig, *Settings) {})
	s.Quorum.EnableLeases(make(lease.Memory, lease.MemoryWords), 7)
	set := lease.Set{Version: 3, Voters: []lease.NodeID{{1}, {2}}}
	s.Quorum.SetPolicy(Policy{Voters: set, VotersMayBeOld: true})
	if claims, votes := s.Quorum.holder.Set(), s.Quorum.VotersVersion(); claims != 3 || votes != 0 {
		t.Errorf("it claims with set %d and votes with set %d, want 3 and none", claims, votes)
	}
	if got := s.HandOver().Leases.Set; got != 0 {
		t.Errorf("its successor would vote with set %d", got)
	}
}

// When both routers restart, the first one needs the second one's vote on its return.
func TestLastRouterAwaitsOneThatMayRestart(t *testing.T) {
	c := newCourt(t, 1, vip)
	c.until("a holder", func() bool { return c.is(0, vrrp.Active)() || c.is(1, vrrp.Active)() }, 0, 1, 2)
	first, second := c.nodes[0], c.nodes[1]
	for _, s := range c.nodes {
		s.Quorum.ping(c.now)
	}
	c.lasts("the pings", func() bool { return true }, 0, 1, 2)
	first.Inject(&vrrp.Stop{})
	first.Close()
	c.until("the first stop to be known", second.Quorum.AwaitsVoters, 1, 2)

	second.Inject(&vrrp.Stop{})
	if !second.Quorum.AwaitsVoters() {
		t.Error("the last router does not wait once it has resigned")
	}
}
