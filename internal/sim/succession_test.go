package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing"
)

// An outsider has been the holder before, and has a higher priority than the best member. It takes
// over after its Skew_Time, and no member holds the address in between.
func TestOutsiderIsNotOvertaken(t *testing.T) {
	list := nodes(t, 3, "availability", one) // priorities 200, 170, 140
	list[1] = nodes(t, 2, "", one)[1]
	s, err := New(list, Options{Seed: 3})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	pass(t, s, 10*time.Second)
	vip := s.Addresses()[0]
	for _, fault := range []string{"lb1 dies", "lb1 starts", "lb1 stops"} {
		since := s.Now()
		suffer(t, s, fault)
		pass(t, s, 15*time.Second)
		want := "lb2"
		if strings.HasSuffix(fault, "starts") {
			want = "lb1"
		}
		if got := s.Holders(vip); !slices.Equal(got, []string{want}) {
			t.Errorf("%s: held by %v, want %s", fault, got, want)
		}
		for _, x := range s.Tenures() {
			if x.Node == "lb3" && x.From >= since {
				t.Errorf("%s: lb3 held from %v to %v", fault, x.From, x.To)
			}
		}
	}
}

// A holder stops and leaves the mesh, and then its successor does. The last node takes over without
// waiting for either.
func TestSuccessionDoesNotWaitForDepartedNodes(t *testing.T) {
	s := started(t, "availability", Options{Seed: 3})
	suffer(t, s, "lb1 stops")
	pass(t, s, 5*time.Second)
	for _, n := range s.nodes[1:] {
		n.do(func(p *process) {
			p.wire.Peers = slices.DeleteFunc(slices.Clone(p.wire.Peers), func(x fencing.Member) bool { return x.Name == "lb1" })
			if err := p.speaker.SetPeerLink(p.wire); err != nil {
				t.Error(err)
			}
		})
	}
	pass(t, s, time.Second)
	since := s.Now()
	suffer(t, s, "lb2 stops")
	pass(t, s, 5*time.Second)
	if got := s.Holders(s.Addresses()[0]); !slices.Equal(got, []string{"lb3"}) {
		t.Errorf("held by %v", got)
	}
	for _, x := range s.Shifts(since) {
		if x.To-x.From > 10*time.Millisecond {
			t.Errorf("the takeover was delayed: %v", x)
		}
	}
}
