package e2e

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/vrids"
	"github.com/keepmesh/keepmesh/lab"
)

// more returns an additional instance for a node's configuration.
func more(name string, vrid int, vip string) string {
	return fmt.Sprintf(`vrrp_instance %s {
    state BACKUP
    interface eth0
    virtual_router_id %d
    priority 120
    advert_int 1
    virtual_ipaddress {
        %s/24
    }
}
`, name, vrid, vip)
}

// listed runs keepmesh vrids on a host and returns its rows by VRID and sender.
func (f *fleet) listed(m *member, args ...string) map[string]vrids.Row {
	f.t.Helper()
	code, text := f.cli(m, append([]string{"vrids", "--for", "3s", "--json"}, args...)...)
	var rows []vrids.Row
	if err := json.Unmarshal([]byte(text), &rows); err != nil || code != 0 {
		f.t.Fatalf("keepmesh vrids: code %d, %v\n%s", code, err, text)
	}
	out := map[string]vrids.Row{}
	for _, r := range rows {
		out[fmt.Sprintf("%d %s", r.VRID, r.Sender)] = r
	}
	return out
}

// An unknown router raises an alarm. An instance that only one member has, or had a moment ago, does
// not. keepmesh vrids tells them apart.
func TestUnknownRoutersAreNamed(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{conf: func(n int, text string) string {
		if n == 3 {
			text += more("VI_third", 60, "10.7.0.160")
		}
		return text
	}})
	f.startAll()
	f.inState(f.node(3).Host, "VI_third", "MASTER")
	f.reload(f.node(3).Host, f.node(3).proc, f.node(3).conf+more("VI_brief", 61, "10.7.0.161"))
	f.inState(f.node(3).Host, "VI_brief", "MASTER")
	f.pass(2 * time.Second) // the others hear it while gossip has it
	f.reload(f.node(3).Host, f.node(3).proc, f.node(3).conf)
	outsider := f.host("outsider", "eth0", "10.7.0.50/24")
	f.keepmesh(outsider, more("VI_other", 77, "10.7.0.177"))
	for _, m := range f.nodes {
		f.happened(m, `ALARM  virtual_router_id 77 is in use on eth0 by 10\.7\.0\.50 \(IPv4, priority 120, version 2\), which is not known to any member of the cluster`)
	}
	if contains(f.history(f.node(2)), "virtual_router_id 6") {
		t.Errorf("an instance of n3 is unknown to n2: %q", f.history(f.node(2)))
	}
	rows := f.listed(f.node(2))
	for want, ok := range map[string]func(vrids.Row) bool{
		"51 10.7.0.1": func(r vrids.Row) bool {
			return r.Node == "n1" && r.Instance == fleetName && !r.Unknown && r.Priority == 250
		},
		"60 10.7.0.3": func(r vrids.Row) bool { return r.Node == "n3" && r.Instance == "VI_third" && !r.Unknown },
		"77 10.7.0.50": func(r vrids.Row) bool {
			return r.Unknown && r.Interface == "eth0" && r.Addresses[0] == netip.MustParseAddr("10.7.0.177")
		},
	} {
		if r, there := rows[want]; !there || !ok(r) {
			t.Errorf("%s reads %+v in %+v", want, r, rows)
		}
	}
	if own := f.listed(f.node(1), "--interface", "eth0")["51 10.7.0.1"]; !own.Own || own.Unknown {
		t.Errorf("the holder lists itself as %+v", own)
	}
	if _, text := f.cli(f.node(2), "vrids", "--for", "2s"); !strings.Contains(text, "unknown") || !strings.Contains(text, "n1 (VI_1)") {
		t.Errorf("the text output is:\n%s", text)
	}
}

// Without a daemon every sender is listed, and the output says why none is known.
func TestVRIDsAreListedWithoutADaemon(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{plain: true})
	f.start(f.node(1))
	f.holds(fleetVIP, "n1")
	code, text := f.cli(f.node(2), "vrids", "--for", "2s")
	if code != 0 || !strings.Contains(text, "10.7.0.1") || !strings.Contains(text, "no daemon answers") {
		t.Errorf("code %d\n%s", code, text)
	}
	if code, text := f.cli(f.node(2), "vrids", "--interface", "nope0"); code != 1 || !strings.Contains(text, "nope0") {
		t.Errorf("code %d\n%s", code, text)
	}
}

// crossed returns two unicast instances with the same VRID and interface, which differ in their
// sources and peers. Each host is preferred for a different one.
func crossed(self int) string {
	text := ""
	for k, vip := range []string{"10.9.0.100", "10.9.0.101"} {
		priority := 100
		if self == k+1 {
			priority = 200
		}
		text += fmt.Sprintf(`vrrp_instance VI_%d {
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority %d
    version 3
    advert_int 0.1
    unicast_src_ip 10.9.0.%d
    unicast_peer {
        10.9.0.%d
    }
    virtual_ipaddress {
        %s/24
    }
}
`, k+1, priority, 10*k+self, 10*k+3-self, vip)
	}
	return text
}

// Two unicast instances share a virtual_router_id on one interface, with keepalived or keepmesh as
// the peer. Each accepts adverts only from its own peer.
func TestUnicastInstancesShareAVRID(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*world, *lab.Host, string, ...string) *lab.Proc{
		"beside keepalived": (*world).keepalived, "beside keepmesh": (*world).keepmesh,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			var hosts []*lab.Host
			for self := 1; self <= 2; self++ {
				hosts = append(hosts, w.hostWith(fmt.Sprintf("n%d", self), lab.HostOptions{Interfaces: []lab.Iface{{
					Name: "eth0", Addr: netip.MustParsePrefix(fmt.Sprintf("10.9.0.%d/24", self)),
					More: []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("10.9.0.%d/24", 10+self))},
				}}}))
			}
			p := w.keepmesh(hosts[0], crossed(1))
			q := start(w, hosts[1], crossed(2))
			w.holds("10.9.0.100", "n1")
			w.holds("10.9.0.101", "n2")
			w.inState(hosts[0], "VI_2", "BACKUP")
			w.quiet(p, q)
			w.stop(q)
			w.holds("10.9.0.101", "n1")
			w.stop(p)
		})
	}
}

// unicast_ttl 0 is sent as it is given, as keepalived does.
func TestUnicastTTLZeroIsSent(t *testing.T) {
	t.Parallel()
	beside(t, func(t *testing.T, w *world, first, _ starter) {
		a := w.dual(1)
		w.dual(2)
		c := w.capture()
		first(w, a, v3{self: 1, priority: 100, interval: "0.1", unicast: true, extra: "unicast_ttl 0"}.String())
		w.holds(pairVIP, "n1")
		w.from(t, 0, "n1", 51, 100)
		got, err := c.Stop(deadline(t, time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range got.VRRP() {
			if x.TTL != 0 {
				t.Errorf("%s sent TTL %d", x.Host, x.TTL)
			}
		}
	})
}

// log_unknown_vrids logs each sender once. Without it nothing is logged, but the event is recorded
// either way.
func TestUnknownVRIDsAreLoggedIfConfigured(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{plain: true, advert: fast, conf: func(n int, text string) string {
		if n == 2 {
			return edit(t, text, "global_defs {", "global_defs {\n    log_unknown_vrids")
		}
		return text
	}})
	f.start(f.node(1))
	f.start(f.node(2))
	f.holds(fleetVIP, "n1")
	outsider := f.host("outsider", "eth0", "10.7.0.50/24")
	f.keepmesh(outsider, more("VI_other", 77, "10.7.0.177"))
	f.says(f.node(2).proc, `ignoring adverts of an unknown VRID iface=eth0 vrid=77 family=4 from=10\.7\.0\.50`)
	for _, m := range f.nodes[:2] {
		f.happened(m, `VRRP  virtual_router_id 77 is in use on eth0 by 10\.7\.0\.50 .*, which is not known to any instance of this node`)
	}
	if n := strings.Count(f.node(2).proc.Output(), "unknown VRID"); n != 1 {
		t.Errorf("logged %d times", n)
	}
	if strings.Contains(f.node(1).proc.Output(), "unknown VRID") {
		t.Error("logged without log_unknown_vrids")
	}
}
