package preflight

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

// A switch port that passes a node's own address but not the virtual address is reported once, with
// the nodes that miss the packets. If nothing passes, a different filter is reported.
func TestFloatingAddressThatIsFiltered(t *testing.T) {
	now, vip := time.Now(), From(netip.MustParseAddr("10.0.0.100"))
	node := func(name, source string) Report {
		return Report{Node: name, Clock: now, Sent: []Sent{{Interface: "eth0", Source: source, Kind: Unicast}, {Interface: "eth0", Source: source, Kind: vip}}}
	}
	a, b, c := node("a", "10.0.0.1"), node("b", "10.0.0.2"), node("c", "10.0.0.3")
	hears := func(r *Report, from *Report, kinds ...Kind) {
		for _, k := range kinds {
			r.Heard = append(r.Heard, Heard{From: from.Node, Source: from.Sent[0].Source, Kind: k, Interface: "eth0"})
		}
	}
	hears(&a, &b, Unicast, vip)
	hears(&a, &c, Unicast, vip)
	hears(&b, &a, Unicast)
	hears(&c, &a, Unicast)
	hears(&b, &c, Unicast, vip)
	v := Judge([]Report{a, b, c}, nil, now)
	var got []string
	for _, f := range v.Findings {
		got = append(got, f.What+" "+f.From+">"+f.To)
	}
	for _, r := range []*Report{&a, &c} {
		r.Lacks = []string{"it has no gate"}
	}
	if notes := Judge([]Report{a, b, c}, nil, now).Notes; len(notes) != 1 || notes[0] != "a, c: it has no gate" {
		t.Errorf("the notes are %q", notes)
	}
	a.Reached = []Reached{{Node: "d", TCP: "no", ARP: "no", Gossip: "no"}}
	if v := Judge([]Report{a}, map[string]string{"d": "it does not answer"}, now); len(v.Findings) != 0 || v.Silent["d"] != gone {
		t.Errorf("for a node that is down: %+v and %+v", v.Silent, v.Findings)
	}
	if v := Judge([]Report{{Node: "a"}}, map[string]string{"b": "nothing came from it"}, now); len(v.Findings) != 0 {
		t.Errorf("for a node that has not reported its time: %+v", v.Findings)
	}
	b.Reached = []Reached{{Node: "d", TCP: "no", Gossip: "no"}}
	if v := Judge([]Report{a, b}, map[string]string{"d": "it does not answer"}, now); len(v.Findings) < 4 || v.Silent["d"] == gone {
		t.Errorf("for a node that replies to ARP: %+v and %+v", v.Silent, v.Findings)
	}
	if text := strings.Join(got, ", "); text != "source a>b c, vrrp unicast b>c" {
		t.Errorf("found %s", text)
	}
}
