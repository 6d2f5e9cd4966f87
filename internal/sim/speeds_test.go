package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// atSpeeds is a configuration with an instance for each failover_speed, and an address for each.
func atSpeeds(speeds ...string) string {
	var b strings.Builder
	for n, speed := range speeds {
		b.WriteString(strings.NewReplacer("VI_1", fmt.Sprint("VI_", n+1), "51", fmt.Sprint(51+n), ".100", fmt.Sprint(".", 100+n),
			"advert_int 1", "advert_int 1\n    failover_speed "+speed).Replace(one))
	}
	return b.String()
}

// withSpeeds returns a cluster in which lb1 holds. Each node has its entry of confs, or the last
// one.
func withSpeeds(t *testing.T, pace time.Duration, confs ...string) *Cluster {
	t.Helper()
	var list []Node
	for n := range 3 {
		list = append(list, nodes(t, 3, "quorum", confs[min(n, len(confs)-1)])[n])
		list[n].LeaseDuration = pace
	}
	s, err := New(list, Options{Seed: 5})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	pass(t, s, 20*time.Second)
	return s
}

// outages injects a fault and returns, for each address, how soon the holder was replaced: "quick",
// "paced" for a stall history of 700 ms, "vrrp", or "stays" if the address was never silent.
func outages(t *testing.T, s *Cluster, fault string) string {
	t.Helper()
	since := s.Now()
	suffer(t, s, fault)
	pass(t, s, 5*time.Second)
	if len(s.Forbidden()) > 0 {
		t.Errorf("%s: %v", fault, s.Forbidden()[0])
	}
	var out []string
	for _, a := range s.Addresses() {
		word := "stays"
		for _, x := range s.Shifts(since) {
			switch took := x.To - since; {
			case x.Address != a || word != "stays":
			case took < 600*time.Millisecond:
				word = "quick"
			case took < time.Second:
				word = "paced"
			case took > 2*time.Second:
				word = "vrrp"
			default:
				word = took.String()
			}
		}
		out = append(out, word)
	}
	return strings.Join(out, " ")
}

// Each instance fails over at its own speed, whatever other instances its holder has. If nodes
// differ, the slowest setting applies, to that instance only.
func TestEachInstanceHasItsOwnSpeed(t *testing.T) {
	const paced = 700 * time.Millisecond
	quick, mixed := atSpeeds("quick", "quick"), atSpeeds("quick", "vrrp")
	grouped := "vrrp_sync_group G {\n group {\n VI_1\n VI_2\n }\n}\n"
	for _, c := range []struct {
		name        string
		pace        time.Duration
		confs       []string
		fault, want string
	}{
		{"beside vrrp", 0, []string{mixed}, "lb1 dies", "quick vrrp"},
		{"beside a new auto", 0, []string{atSpeeds("quick", "auto")}, "lb1 dies", "quick vrrp"},
		{"beside an auto with a stall history", paced, []string{atSpeeds("quick", "auto")}, "lb1 dies", "quick paced"},
		{"auto beside vrrp", paced, []string{atSpeeds("auto", "vrrp")}, "lb1 dies", "paced vrrp"},
		{"of three speeds the two slower ones are merged", paced, []string{atSpeeds("quick", "auto", "vrrp")}, "lb1 dies", "quick vrrp vrrp"},
		{"the slow one survives a stall", 0, []string{mixed}, "lb1 freezes for 1500ms", "quick stays"},
		{"both survive a restart of the voters", 0, []string{mixed}, "lb2,lb3 stops for 1s", "stays stays"},
		{"a voter is off", 0, []string{mixed}, "lb3 dies", "stays stays"},
		{"another node has vrrp", 0, []string{quick, quick, mixed}, "lb1 dies", "quick vrrp"},
		{"another node has auto", 0, []string{quick, quick, atSpeeds("auto", "quick")}, "lb1 dies", "vrrp quick"},
		{"another node has auto, and the holder a stall history", paced, []string{quick, atSpeeds("auto", "quick")}, "lb1 dies", "paced quick"},
		{"the holder has vrrp", 0, []string{mixed, quick}, "lb1 dies", "quick vrrp"},
		{"in a group quick wins over auto", 0, []string{grouped + atSpeeds("quick", "auto")}, "lb1 dies", "quick quick"},
		{"in a group vrrp wins over quick", 0, []string{grouped + mixed}, "lb1 dies", "vrrp vrrp"},
	} {
		if got := outages(t, withSpeeds(t, c.pace, c.confs...), c.fault); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

// A reload changes the speed of held instances, and a voter that has forgotten which addresses are
// urgent is told again. Neither silences an address.
func TestSpeedsChangeUnderAHolder(t *testing.T) {
	s := withSpeeds(t, 0, atSpeeds("quick", "quick"))
	since := s.Now()
	for _, speeds := range [][]string{{"quick", "vrrp"}, {"vrrp", "vrrp"}, {"quick", "vrrp"}, {"vrrp", "quick"}} {
		if err := s.Reload("lb1", nodes(t, 1, "quorum", atSpeeds(speeds...))[0].VRRP); err != nil {
			t.Fatal(err)
		}
		pass(t, s, 4*time.Second)
	}
	for _, fault := range []string{"lb2 loses its vrrp process", "lb3 loses its vrrp process"} {
		suffer(t, s, fault)
		pass(t, s, 8*time.Second)
	}
	if shifts := s.Shifts(since); len(shifts) > 0 || !slices.Equal(s.Holders(s.Addresses()[0]), []string{"lb1"}) {
		t.Errorf("something has moved: %v", shifts)
	}
	if got := outages(t, s, "lb1 dies"); got != "vrrp quick" {
		t.Errorf("%s, want vrrp quick", got)
	}
}

// The holder's switch port dies, and the mesh uses another path. Only quick instances move early.
func TestDeadPortMovesOnlyQuickInstancesEarly(t *testing.T) {
	s := withSpeeds(t, 0, atSpeeds("quick", "vrrp"))
	for k := range s.nodes[1:] {
		s.routes.lan[0][k+1]++
		s.routes.lan[k+1][0]++
	}
	pass(t, s, time.Second)
	if quick, slow := s.Holders(s.Addresses()[0]), s.Holders(s.Addresses()[1]); fmt.Sprint(quick, slow) != "[lb2] [lb1]" {
		t.Errorf("after a second they are held by %v and %v", quick, slow)
	}
}

// Three of four nodes vote. The fourth takes over as soon as a voter would, and does not claim a
// live holder's addresses.
func TestAnHeirWithoutAVoteIsQuick(t *testing.T) {
	for fault, want := range map[string]string{"lb1 dies": "quick vrrp", "lb1 cut off": "quick vrrp", "w1 dies": "stays stays", "lb2 cut from the mesh for 2s": "stays stays"} {
		list := append(nodes(t, 2, "quorum", atSpeeds("quick", "vrrp")), Node{Name: "w1", Mesh: true, Witness: true}, Node{Name: "w2", Mesh: true, Witness: true})
		list[1].Observer = true
		s, err := New(list, Options{Seed: 5})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		pass(t, s, 20*time.Second)
		if got := outages(t, s, fault); got != want {
			t.Errorf("%s: %s, want %s", fault, got, want)
		}
	}
}

// An heir without a vote comes before a voter of lower priority, whenever the holder dies.
func TestAnHeirWithoutAVoteComesFirst(t *testing.T) {
	for seed := range uint64(10) {
		list := nodes(t, 4, "quick", one)
		list[1].Observer = true
		var first string
		s, err := New(list, Options{Seed: seed, Log: func(at time.Duration, text string) {
			if at > 20*time.Second && first == "" && strings.Contains(text, "-> MASTER") {
				first = text
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		pass(t, s, 20*time.Second+time.Duration(seed)*7*time.Millisecond)
		if got := outages(t, s, "lb1 dies"); got != "quick" || !strings.HasPrefix(first, "lb2:") {
			t.Errorf("seed %d: %s, %s", seed, got, first)
		}
	}
}

// With two nodes and a witness, the heir is alone on the LAN, however many addresses the holder had
// there.
func TestTheHoldersOtherAddressesAreNoNeighbours(t *testing.T) {
	s, err := New(append(nodes(t, 2, "quorum", atSpeeds("quick", "quick")), Node{Name: "w", Mesh: true, Witness: true}), Options{Seed: 5})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	pass(t, s, 20*time.Second)
	if got := outages(t, s, "lb1 dies"); got != "quick quick" {
		t.Errorf("%s, want quick quick", got)
	}
}

// The voters' promises to a dead holder can end between the claims of two backups. The higher
// priority still gets the address first, whenever the holder dies.
func TestBestBackupComesFirstUnderQuorum(t *testing.T) {
	t.Parallel()
	conf := strings.Replace(one, "advert_int 1", "version 3\n advert_int 0.4", 1)
	for moment := range 40 {
		var first string
		s, err := New(nodes(t, 3, "quorum", conf), Options{Seed: 1, Log: func(at time.Duration, text string) {
			if at > 15*time.Second && first == "" && strings.Contains(text, "-> MASTER") {
				first = text
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		pass(t, s, 15*time.Second+time.Duration(moment)*50*time.Millisecond)
		suffer(t, s, "lb1 dies")
		if pass(t, s, 3*time.Second); !strings.HasPrefix(first, "lb2:") {
			t.Errorf("moment %d: the first takeover is %q, want one by lb2", moment, first)
		}
	}
}

// A holder that was replaced during a stall waits before it preempts, whether it first notices its
// expired lease or the adverts of its successor.
func TestStalledHolderRecoversBeforeItPreempts(t *testing.T) {
	t.Parallel()
	for _, cutOff := range []string{"", "lb1 cut off for 6100ms"} {
		s := started(t, "quick", Options{Seed: 1})
		vip := s.Addresses()[0]
		suffer(t, s, "lb1 freezes for 6s")
		if cutOff != "" { // no advert waits in its socket
			suffer(t, s, cutOff)
		}
		if pass(t, s, 10500*time.Millisecond); !slices.Equal(s.Holders(vip), []string{"lb2"}) {
			t.Errorf("%q: %v hold 4.5 s after the stall, want lb2", cutOff, s.Holders(vip))
		}
		if pass(t, s, 5*time.Second); !slices.Equal(s.Holders(vip), []string{"lb1"}) {
			t.Errorf("%q: %v hold in the end, want lb1", cutOff, s.Holders(vip))
		}
	}
}

// The voters of new nodes begin to vote one after the other, so the worse node may have the first vote
// when the better one claims. It yields, and the better one must not give up too. Nor may the
// better one lose its rank because the other was down when it last pinged.
func TestBestNodeWinsTheFirstLease(t *testing.T) {
	t.Parallel()
	conf := withLines(one, "nopreempt")
	for step := range 80 {
		list := nodes(t, 2, []string{"quick", "quorum"}[step/40], conf)
		list[1].Off = true
		s, err := New(list, Options{Seed: uint64(step)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		pass(t, s, time.Duration(step%40+3)*50*time.Millisecond)
		suffer(t, s, "lb2 starts")
		s.nodes[0].lag = time.Millisecond
		pass(t, s, 10*time.Second)
		if got := s.Holders(s.Addresses()[0]); !slices.Equal(got, []string{"lb1"}) {
			t.Errorf("step %d: got the holders %v, want lb1", step, got)
		}
	}
}
