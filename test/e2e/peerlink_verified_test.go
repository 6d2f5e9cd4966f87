package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

const fleetVIP6 = "fd07::100"

// six converts the fleet's instance to IPv6.
func six(_ int, text string) string {
	if !strings.Contains(text, "vrrp_version 3") {
		text = "global_defs {\n    vrrp_version 3\n}\n" + text
	}
	return strings.Replace(text, fleetVIP+"/24", "fe80::100/64\n        "+fleetVIP6+"/64", 1)
}

// After a takeover, another node verifies the new holder with its own ARP or neighbour discovery.
// Status shows which node did so, and when.
func TestTakeoverIsVerifiedByAnotherNode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		vip string
		opt fleetOptions
	}{
		"IPv4": {fleetVIP, fleetOptions{advert: fast}},
		"IPv6": {fleetVIP6, fleetOptions{advert: fast, conf: six}},
		"VMAC": {fleetVIP, fleetOptions{advert: fast, conf: func(_ int, text string) string {
			return strings.Replace(text, "    state BACKUP", "    state BACKUP\n    use_vmac", 1)
		}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, c.opt)
			for _, m := range f.nodes {
				f.start(m)
			}
			f.holds(c.vip, "n1")
			f.joined()
			var before time.Time
			f.cluster(f.node(2), "know who has verified n1", func(s *statusOf) bool {
				v := found(s).Verified
				if v == nil || v.By != "n2" && v.By != "n3" {
					return false
				}
				before = v.At
				return true
			})
			f.powerOff(f.node(1))
			f.holds(c.vip, "n2")
			f.cluster(f.node(3), "report that it has reached n2", func(s *statusOf) bool {
				i := found(s)
				return i.Owner == "n2" && i.Verified != nil && i.Verified.By == "n3" && i.Verified.At.After(before)
			})
			f.happened(f.node(2), `verified VI_1 n3 has confirmed that \S+ arrives here`)
			// The line comes from the report of n2, which a command omits if it is late.
			f.prints(f.node(3), "by n3", "status")
			f.prints(f.node(3), "Verified: n3 reached n2", "explain", fleetName)
		})
	}
}

// If no node reaches the new holder's address, an alarm is raised after a while and the address is
// announced again. A later successful probe clears the alarm.
func TestTakeoverThatDoesNotArriveIsAnnouncedAgain(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	port, err := f.node(1).Port("eth0")
	if err != nil {
		t.Fatal(err)
	}
	f.run(f.Switch(), "nft", fmt.Sprintf("table bridge lost { chain c { type filter hook forward priority 0; iifname %q arp saddr ip %s counter drop; }; }", port, fleetVIP))
	f.startAll()
	f.happened(f.node(1), `ALARM VI_1 the takeover is not visible after 5s: n[23] gets no reply from 10\.7\.0\.100 on its LAN. Sending gratuitous ARP again.`)
	i := f.reports(f.node(2).Host, fleetName, "to be doubted", func(i *instanceOf) bool { return i.Verified != nil && i.Verified.Doubt != "" })
	if i.Verified.By != "" || i.Owner != "n1" {
		t.Errorf("%+v held by %q", i.Verified, i.Owner)
	}
	// Five at once, five after five seconds, and more because the verification failed.
	f.reports(f.node(1).Host, fleetName, "to be announced again", func(i *instanceOf) bool { return i.Stats.Garp > 10 })
	f.run(f.Switch(), "nft", "delete table bridge lost")
	f.reports(f.node(2).Host, fleetName, "to be verified", func(i *instanceOf) bool { return i.Verified != nil && i.Verified.By != "" && i.Verified.Doubt == "" })
}

// IPv6 uses the same LAN evidence as IPv4. With VRRP blocked, a working holder answers neighbour
// discovery, and one that only appears to hold the address does not.
func TestPeerLinkUsesLANProbesForIPv6(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, apart: true, conf: six})
	for _, m := range f.nodes {
		f.start(m)
	}
	f.holds(fleetVIP6, "n1")
	f.joined()
	from := lab.Now()
	block := f.drop(lab.ProtoVRRP)
	for _, m := range f.nodes[1:] {
		f.reports(m.Host, fleetName, "to be vetoed because the address answers", func(i *instanceOf) bool {
			return i.Fencing.Verdict == "vetoed" && strings.Contains(i.Fencing.Text, "the address answers on the LAN")
		})
	}
	f.heal(block)
	f.verdict(f.node(2), "")
	f.alone6(from, "n1")
	// Drop its advertisements of the virtual addresses, while its LAN otherwise works.
	port, err := f.node(1).Port("eth0")
	if err != nil {
		t.Fatal(err)
	}
	f.run(f.Switch(), "nft", "table bridge silence { chain c { type filter hook forward priority 0; "+
		"iifname \""+port+"\" ip6 nexthdr 112 drop; iifname \""+port+"\" icmpv6 type nd-neighbor-advert @nh,384,128 0xfd070000000000000000000000000100 drop; "+
		"iifname \""+port+"\" icmpv6 type nd-neighbor-advert @nh,384,128 0xfe800000000000000000000000000100 drop; }; }")
	f.holds(fleetVIP6, "n2")
	i := f.inState(f.node(1).Host, fleetName, "FAULT")
	if !strings.Contains(i.Reason, "a majority of the healthy nodes cannot reach this node's address") {
		t.Errorf("the previous holder's reason is %q", i.Reason)
	}
	f.run(f.Switch(), "nft", "delete table bridge silence")
	f.holds(fleetVIP6, "n1")
}

// alone6 checks that only host has advertised since the given time.
func (f *fleet) alone6(since time.Duration, host string) {
	f.t.Helper()
	for _, a := range f.between(since, 0, "", fleetVRID) {
		if a.Host != host {
			f.t.Errorf("%s advertised priority %d", a.Host, a.Priority)
			return
		}
	}
	f.still(fleetVIP6, host)
}
