package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// others returns the nodes of another cluster on the same LAN, with the same VRIDs as the first
// cluster but other addresses.
func others(t testing.TB, count int, conf string) []Node {
	t.Helper()
	list := nodes(t, count, "", strings.NewReplacer("10.0.0.1", "10.0.0.2", "PRIORITYR", "PRIORITY", "PRIORITY", "PRIORITYR").Replace(conf))
	for n := range list {
		list[n].Name = fmt.Sprintf("x%d", n+1)
	}
	return list
}

// beside says whether another cluster on the LAN uses the same VRIDs.
type beside int

const (
	alone          beside = iota
	apart                 // the clusters share no address
	hiddenInCommon        // they share an address that adverts do not list
)

var hidden = netip.MustParseAddr("10.0.0.50")

// own adds the hidden address to a configuration, if the clusters share it.
func (b beside) own(text string) string {
	if b != hiddenInCommon {
		return text
	}
	at := strings.Index(text, "    virtual_ipaddress {") // of the first instance
	return text[:at] + "    virtual_ipaddress_excluded {\n        " + hidden.String() + "/24\n    }\n" + text[at:]
}

func (b beside) join(t testing.TB, list []Node, text string) []Node {
	if b == alone {
		return list
	}
	return append(list, others(t, 2, b.own(text))...)
}

// wrong returns the shifts that are failures. If two clusters share an address, one of them is
// silent for all its addresses, so only the shared address counts.
func (b beside) wrong(late []Shift) []Shift {
	if b != hiddenInCommon {
		return late
	}
	return slices.DeleteFunc(late, func(x Shift) bool { return x.Address != hidden })
}

// Two clusters use the same virtual_router_id. Both serve their addresses, whichever has the higher
// priority, and also after losing a holder.
func TestAnotherClusterUsesTheSameVRID(t *testing.T) {
	for _, policy := range []string{"", "availability", "quorum"} {
		t.Run("policy "+policy, func(t *testing.T) {
			s, err := New(append(nodes(t, 3, policy, one), others(t, 3, one)...), Options{Seed: 3})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(s.Close)
			serve := func(ours, theirs string) {
				t.Helper()
				pass(t, s, 10*time.Second)
				before := s.Changes()
				pass(t, s, 20*time.Second)
				for vip, want := range map[string]string{"10.0.0.100": ours, "10.0.0.200": theirs} {
					if got := s.Holders(netip.MustParseAddr(vip)); !slices.Equal(got, []string{want}) {
						t.Errorf("%s is held by %v, want %s", vip, got, want)
					}
				}
				if s.Changes() != before {
					t.Error("the addresses keep moving")
				}
			}
			serve("lb1", "x3")
			suffer(t, s, "lb1 dies")
			suffer(t, s, "x3 dies")
			serve("lb2", "x2")
			suffer(t, s, "all starts")
			serve("lb1", "x3")
		})
	}
}

// The advertised address differs between nodes but an excluded address is shared, as when a
// configuration is changed node by node. The adverts of the shared address's holder are obeyed.
func TestHiddenAddressInCommonIsHeldOnce(t *testing.T) {
	text := hiddenInCommon.own(one)
	for seed := range uint64(20) {
		// x2 has the highest priority and x1 the lowest, with lb1 in between.
		s, err := New(append(nodes(t, 1, "", strings.Replace(text, "PRIORITY", "100", 1)), others(t, 2, text)...), Options{Seed: seed})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		held := func(want string) {
			t.Helper()
			since := s.Now()
			pass(t, s, 20*time.Second)
			if got := s.Holders(hidden); !slices.Equal(got, []string{want}) {
				t.Errorf("seed %d: %v is held by %v, want %s", seed, hidden, got, want)
			}
			for _, x := range s.Shifts(since) {
				if x.Address == hidden && len(x.Nodes) > 1 && x.To-x.From > 200*time.Millisecond {
					t.Errorf("seed %d: %v", seed, x)
				}
			}
		}
		pass(t, s, 10*time.Second)
		held("x2")
		suffer(t, s, "x2 dies")
		held("lb1")
		suffer(t, s, "x2 starts")
		held("x2")
		suffer(t, s, "x2 stops")
		held("lb1")
	}
}
