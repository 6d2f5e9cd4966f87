package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// shop is a TCP service on the client that tests open and close.
type shop struct {
	addr     string
	host     *lab.Host
	listener net.Listener
}

func (s *shop) open(t *testing.T) {
	t.Helper()
	l, err := s.host.Listen("tcp", s.addr)
	if err != nil {
		t.Fatal(err)
	}
	s.listener = l
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			c.Close()
		}
	}()
	t.Cleanup(func() { l.Close() })
}

// weightedTracking is the line that the instance of shops has.
const weightedTracking = "track_checks weight -20"

// shops returns a fleet whose nodes balance over count services, with extra keywords in global_defs
// and in the virtual server.
func shops(t *testing.T, count int, global, words string) (*fleet, []*shop) {
	t.Helper()
	return shopsWith(t, count, global, words, fleetOptions{})
}

// shopsWith is shops with further options.
func shopsWith(t *testing.T, count int, global, words string, opt fleetOptions) (*fleet, []*shop) {
	t.Helper()
	var b strings.Builder
	fmt.Fprintf(&b, "global_defs {\n    %s\n}\n", global)
	fmt.Fprintf(&b, "virtual_server %s 80 {\n    delay_loop 1\n    retry 1\n    delay_before_retry 1\n    warmup 0\n    lvs_sched rr\n    lvs_method NAT\n    protocol TCP\n    %s\n", fleetVIP, words)
	list := make([]*shop, count)
	for n := range list {
		list[n] = &shop{addr: fmt.Sprintf("10.7.0.200:%d", 8001+n)}
		fmt.Fprintf(&b, "    real_server 10.7.0.200 %d {\n        TCP_CHECK {\n            connect_timeout 1\n        }\n    }\n", 8001+n)
	}
	b.WriteString("}\n")
	edit := opt.conf
	opt.conf = func(n int, text string) string {
		text = strings.Replace(text, "    virtual_ipaddress", "    "+weightedTracking+"\n    virtual_ipaddress", 1) + b.String()
		if edit != nil {
			return edit(n, text)
		}
		return text
	}
	f := newFleet(t, opt)
	for _, s := range list {
		s.host = f.hostNamed("client")
		s.open(t)
	}
	return f, list
}

// balancing waits until the real servers in a node's own table satisfy ok.
func (f *fleet) balancing(m *member, what string, ok func([]status.RealServer) bool) {
	f.t.Helper()
	var last string
	f.eventually(m.Name()+" to "+what, func() bool {
		code, text := f.cli(m, "lvs", "--local", "--json")
		var l status.LVS
		last = text
		return code == 0 && json.Unmarshal([]byte(text), &l) == nil && len(l.VirtualServers) == 1 && ok(l.VirtualServers[0].RealServers)
	}, func() string { return last })
}

// If one node cannot reach a server, no node removes it, not even that one, which lowers its own
// priority if so configured. If two nodes cannot reach it, all remove it.
func TestAgreementOnChecksNeedsKNodes(t *testing.T) {
	t.Parallel()
	f, list := shops(t, 2, "health_agreement k_of_n 2", "")
	f.startAll()
	everywhere := func(what string, ok func([]status.RealServer) bool) {
		t.Helper()
		for _, m := range f.nodes {
			f.balancing(m, what, ok)
		}
	}
	everywhere("know that three nodes reach both servers", func(rs []status.RealServer) bool {
		c := rs[0].Checks[0].Shared
		return rs[0].Alive && rs[1].Alive && c != nil && c.Nodes == 3 && c.Down == 0
	})

	lonely := f.node(3)
	f.run(lonely.Host, "nft", "add table inet cut; add chain inet cut out { type filter hook output priority 0; }; add rule inet cut out ip daddr 10.7.0.200 tcp dport 8001 drop")
	f.balancing(lonely, "be alone with a failed check, and keep the server", func(rs []status.RealServer) bool {
		c := rs[0].Checks[0]
		return c.State == "down" && strings.HasPrefix(c.Reason, "timed out") && rs[0].Alive && c.Shared.State == "up" && c.Shared.Down == 1
	})
	f.reports(lonely.Host, fleetName, "to have a lower priority", func(i *status.Instance) bool {
		return i.EffectivePriority == int(fleetPriority(3))-20
	})
	f.happened(lonely, "1 check fails on this node alone")
	if code, text := f.cli(lonely, "explain", fleetVIP+":80"); code != 0 || !strings.Contains(text, "counts as up (agreed): down for 1 of 3 nodes, 2 needed") {
		t.Errorf("explain prints, with code %d:\n%s", code, text)
	}

	// Once another node agrees, the verdict is the same on every node, even those that reach the
	// server.
	list[0].listener.Close()
	everywhere("take the server out", func(rs []status.RealServer) bool {
		return !rs[0].Alive && rs[1].Alive && rs[0].Checks[0].Shared.State == "down"
	})
	f.reports(lonely.Host, fleetName, "to have its priority again", func(i *status.Instance) bool {
		return i.EffectivePriority == int(fleetPriority(3))
	})
	list[0].open(t)
	everywhere("put the server back", func(rs []status.RealServer) bool { return rs[0].Alive })

	// Without a quorum the local result applies again.
	f.run(lonely.Host, "nft", "add rule inet cut out ip daddr { 10.7.0.1, 10.7.0.2 } drop")
	f.balancing(lonely, "use its own result without a quorum", func(rs []status.RealServer) bool { return !rs[0].Alive && rs[1].Alive })
	f.balancing(f.node(1), "keep the server", func(rs []status.RealServer) bool { return rs[0].Alive })
}

// With check_sharding, a check runs on as many nodes as must agree, and moves to another node when
// one of them dies.
func TestShardedChecksAreRunByAFewAndSurviveANode(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, global, words string
		runners             int
	}{
		{"by one", "check_sharding on", "", 1},
		{"by two", "health_agreement k_of_n 1", "check_sharding on\n    health_agreement k_of_n 2", 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f, list := shops(t, 6, c.global, c.words)
			f.startAll()
			f.sharded(c.runners, len(list))

			// A server is removed from every table, although only those nodes saw it fail.
			list[2].listener.Close()
			for _, m := range f.nodes {
				f.balancing(m, "take the third server out", func(rs []status.RealServer) bool { return !rs[2].Alive && rs[1].Alive })
			}
			list[2].open(t)
			f.sharded(c.runners, len(list))

			f.powerOff(f.node(3))
			f.sharded(c.runners, len(list))
			list[4].listener.Close()
			for _, m := range f.nodes[:2] {
				f.balancing(m, "take the fifth server out", func(rs []status.RealServer) bool { return !rs[4].Alive && rs[1].Alive })
			}
		})
	}
}

// sharded waits until each check runs on the given number of nodes, and every running node sees it
// as up.
func (f *fleet) sharded(runners, checks int) {
	f.t.Helper()
	var by []int
	f.eventually(fmt.Sprintf("each check to be run by %d nodes", runners), func() bool {
		by = make([]int, checks)
		for _, m := range f.nodes {
			if !m.running() {
				continue
			}
			code, text := f.cli(m, "lvs", "--json")
			var l status.LVS
			if code != 0 || json.Unmarshal([]byte(text), &l) != nil || len(l.VirtualServers) != 1 {
				return false
			}
			for n, r := range l.VirtualServers[0].RealServers {
				c := r.Checks[0]
				if c.Shared == nil || c.Shared.Nodes != runners || c.Shared.State != "up" || !r.Alive {
					return false
				}
				if c.Shared.Here {
					by[n]++
				}
			}
		}
		return !slices.ContainsFunc(by, func(n int) bool { return n != runners })
	}, func() string { return fmt.Sprint(by) })
}

// With --drain, a node that is also a real server gets no new connections during maintenance.
func TestMaintenanceDrainsTheServersOfTheNode(t *testing.T) {
	t.Parallel()
	f, _ := shops(t, 1, "", "real_server 10.7.0.1 8001 {\n        weight 3\n    }")
	f.startAll()
	everywhere := func(what string, weight int) {
		t.Helper()
		for _, m := range f.nodes {
			f.balancing(m, what, func(rs []status.RealServer) bool {
				return rs[0].Address == "10.7.0.1:8001" && rs[0].EffectiveWeight == weight && (rs[0].Drain != nil) == (weight == 0) && rs[1].Drain == nil
			})
		}
	}
	everywhere("balance to n1", 3)
	if code, text := f.cli(f.node(2), "maintenance", "on", "n1", "--drain"); code != 0 {
		t.Fatalf("it exits with %d: %s", code, text)
	}
	everywhere("drain the server on n1", 0)
	if code, text := f.cli(f.node(3), "maintenance", "off", "n1"); code != 0 {
		t.Fatalf("maintenance off exits with %d: %s", code, text)
	}
	everywhere("balance to n1 again", 3)
}

// One command drains a server on every node, and another node undoes that. The drain also applies
// to a node that was down, and works right after Raft's leader has stopped.
func TestDrainAppliesToEveryNode(t *testing.T) {
	t.Parallel()
	f, _ := shops(t, 2, "", "")
	f.startAll()
	everywhere := func(what string, drained bool) {
		t.Helper()
		for _, m := range f.nodes {
			f.balancing(m, what, func(rs []status.RealServer) bool {
				return rs[0].Alive && rs[1].Alive && (rs[0].Drain != nil) == drained && (rs[0].EffectiveWeight == 0) == drained && rs[1].Drain == nil
			})
		}
	}
	leader := f.leader()
	f.stop(leader.proc)
	if code, text := f.cli(f.other(leader), "lvs", "drain", "10.7.0.200:8001"); code != 0 || strings.Contains(text, "!") {
		t.Fatalf("drain prints, with code %d: %s", code, text)
	}
	f.start(leader)
	everywhere("drain the first server", true)
	if code, text := f.cli(f.node(2), "lvs", "undrain", "10.7.0.200:8001"); code != 0 || strings.Contains(text, "!") {
		t.Fatalf("undrain prints, with code %d: %s", code, text)
	}
	everywhere("give it its weight again", false)

	f.stop(f.node(2).proc)
	f.stop(f.node(3).proc)
	f.eventually("a drain without a quorum to say so", func() bool {
		_, text := f.cli(f.node(1), "lvs", "drain", "10.7.0.200:8002")
		return strings.Contains(text, "on this node only")
	}, func() string { return "" })
	f.start(f.node(2))
	f.start(f.node(3))
	for _, m := range f.nodes { // the drain propagates automatically
		f.balancing(m, "drain the second server", func(rs []status.RealServer) bool { return rs[0].Drain == nil && rs[1].Drain != nil })
	}
}
