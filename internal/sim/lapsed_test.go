package sim

import (
	"slices"
	"testing"
	"time"
)

// A holder whose lease has expired stays silent after a reload, because another node may have the
// lease.
func TestReloadKeepsHolderWithExpiredLeaseSilent(t *testing.T) {
	s, err := New(nodes(t, 3, "quick", one), Options{Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	pass(t, s, 20*time.Second)
	suffer(t, s, "lb1 cut off")
	pass(t, s, 400*time.Millisecond)
	p := s.nodes[0].process
	sent := p.speaker.Stats(p.ids[0]).AdvertsSent
	if err := s.Reload("lb1", p.VRRP); err != nil {
		t.Fatal(err)
	}
	pass(t, s, 1500*time.Millisecond)
	if now := p.speaker.Stats(p.ids[0]).AdvertsSent; now != sent {
		t.Errorf("the holder sent %d adverts without a lease", now-sent)
	}
}

// A backup reloads just after the holder has died.
func TestAReloadDoesNotForgetASilentHolder(t *testing.T) {
	for _, after := range []time.Duration{50, 150, 250, 350} {
		list := append(nodes(t, 2, "quick", one), Node{Name: "w", Mesh: true, Witness: true})
		s, err := New(list, Options{Seed: 1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		pass(t, s, 20*time.Second)
		suffer(t, s, "lb1 dies")
		pass(t, s, after*time.Millisecond)
		if err := s.Reload("lb2", s.nodes[1].process.VRRP); err != nil {
			t.Fatal(err)
		}
		pass(t, s, (500-after)*time.Millisecond)
		if got := s.Holders(s.Addresses()[0]); !slices.Equal(got, []string{"lb2"}) {
			t.Errorf("reload after %d ms: half a second after the death it is held by %v", after, got)
		}
	}
}
