package reassign

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
)

// rules are the guarantees, each checked in one scenario. An error says which one was violated.
var rules = map[string]func(injectBug func(*Machine)) error{
	"an API outage of an hour causes no downtime in a planned move": func(injectBug func(*Machine)) error {
		w := begun(injectBug)
		w.cloud.down = true
		w.nodes[1].priority = 200
		w.until(w.now + time.Hour)
		if w.dark > 0 || !w.on[0].holds {
			return fmt.Errorf("the address was down for %s", w.dark)
		}
		w.cloud.down = false
		w.until(w.now + 2*time.Hour) // the backoff has grown
		if !w.on[1].holds || w.dark > 2*time.Second {
			return fmt.Errorf("the better node holds: %v; the address was down for %s", w.on[1].holds, w.dark)
		}
		return w.settled()
	},
	"a failover completes after an API outage of an hour": func(injectBug func(*Machine)) error {
		w := begun(injectBug)
		w.cloud.down = true
		w.die(w.nodes[0])
		w.until(w.now + time.Hour)
		if !w.on[1].holds {
			return fmt.Errorf("no node holds the address")
		}
		w.cloud.down = false
		w.until(w.now + 20*time.Second)
		return w.settled()
	},
	"a planned move of a minute causes no downtime": func(injectBug func(*Machine)) error {
		w := begun(injectBug)
		w.cloud.switches = time.Minute
		w.nodes[1].priority = 200
		w.until(w.now + 5*time.Minute)
		if !w.on[1].holds || w.dark > 2*time.Second {
			return fmt.Errorf("the better node holds: %v; the address was down for %s", w.on[1].holds, w.dark)
		}
		return w.settled()
	},
	"stale reads cause no downtime in a planned move whose completion is reported": func(injectBug func(*Machine)) error {
		w := begun(injectBug)
		w.cloud.stale, w.cloud.switches, w.cloud.reportsCompletion = 15*time.Second, 5*time.Second, true
		w.nodes[1].priority = 200
		if w.until(w.now + 5*time.Minute); !w.on[1].holds || w.dark > 2*time.Second {
			return fmt.Errorf("the better node holds: %v; the address was down for %s", w.on[1].holds, w.dark)
		}
		return w.settled()
	},
	"each instance is handed over when its own address has moved": func(injectBug func(*Machine)) error {
		w := newWorld(1, 2, 3)
		w.injectBug = injectBug
		w.until(time.Minute)
		quick, hung, refused := w.all[0], w.all[1], w.all[2]
		quick.dark, hung.dark, refused.dark = 0, 0, 0
		hung.hangs, refused.stays = w.now+time.Minute, true
		w.order(w.nodes[0], w.nodes[1])
		w.until(w.now + 10*time.Second)
		if !quick.on[1].holds || !hung.on[0].holds || !refused.on[0].holds {
			return fmt.Errorf("%v, %v, %v", quick.on[1].holds, hung.on[0].holds, refused.on[0].holds)
		}
		w.until(w.now + 5*time.Minute)
		if refused.stays = false; !hung.on[1].holds || !refused.on[0].holds {
			return fmt.Errorf("later %v, %v", hung.on[1].holds, refused.on[0].holds)
		}
		w.until(w.now + 2*time.Hour)
		if quick.dark > 2*time.Second || hung.dark > 2*time.Second || refused.dark > 2*time.Second || !refused.on[1].holds {
			return fmt.Errorf("the addresses were down for %s, %s, %s", quick.dark, hung.dark, refused.dark)
		}
		return w.settled()
	},
	"a failover with a move of a minute costs only that minute": func(injectBug func(*Machine)) error {
		w := begun(injectBug)
		w.cloud.switches = time.Minute
		w.die(w.nodes[0])
		w.until(w.now + 5*time.Minute)
		if w.dark > 65*time.Second {
			return fmt.Errorf("the address was down for %s", w.dark)
		}
		return w.settled()
	},
	"a move that fails after it was accepted is retried": func(injectBug func(*Machine)) error {
		w := begun(injectBug)
		w.breaks = 1
		w.die(w.nodes[0])
		w.until(w.now + 5*time.Minute)
		if w.dark > 20*time.Second {
			return fmt.Errorf("the address was down for %s", w.dark)
		}
		return w.settled()
	},
	"an address that another node took briefly is reclaimed at once": func(injectBug func(*Machine)) error {
		w := begun(injectBug)
		w.until(w.now + time.Minute)
		w.dark = 0
		w.assign(w.instance, target(1))
		w.on[0].machine.Recheck(w.now)
		w.until(w.now + time.Minute)
		if w.dark > 5*time.Second {
			return fmt.Errorf("the address was down for %s", w.dark)
		}
		return w.settled()
	},
	"an accepted move without effect is retried": func(injectBug func(*Machine)) error {
		w := begun(injectBug)
		w.die(w.nodes[0])
		w.until(w.now + 10*time.Second)
		w.assign(w.instance, target(0))
		w.on[1].machine.seen = false
		w.until(w.now + 3*time.Minute)
		return w.settled()
	},
	"after a simultaneous start the holder is a node that can move the address": func(injectBug func(*Machine)) error {
		for _, missing := range []string{"a way", "a right"} {
			w := newWorld(1, 3, 1)
			w.injectBug = injectBug
			w.cloud.deaf[0], w.cloud.barred[0] = missing == "a way", true
			if w.until(15 * time.Second); !w.on[1].holds {
				return fmt.Errorf("without %s the best node still holds", missing)
			}
			if err := w.settled(); err != nil {
				return err
			}
		}
		return nil
	},
	"a holder whose moves get no response resigns": func(injectBug func(*Machine)) error {
		w := newWorld(1, 3, 1)
		w.injectBug, w.cloud.mute[0] = injectBug, true
		if w.until(2 * time.Minute); w.dark > 105*time.Second {
			return fmt.Errorf("the address was down for %s", w.dark)
		}
		return w.settled()
	},
	"a new holder that cannot move the address stays if it already has it": func(injectBug func(*Machine)) error {
		for _, missing := range []string{"a way", "a right"} {
			w := newWorld(1, 2, 1)
			w.injectBug, w.at = injectBug, target(0)
			w.cloud.deaf[0], w.cloud.barred[0] = missing == "a way", true
			if w.until(time.Hour); w.changes > 0 || !w.on[0].holds {
				return fmt.Errorf("without %s it moved %d times", missing, w.changes)
			}
		}
		return nil
	},
	"the holder stays if no node can move the address": func(injectBug func(*Machine)) error {
		w := newWorld(1, 3, 1)
		w.injectBug = injectBug
		w.cloud.barred[0], w.cloud.barred[1], w.cloud.barred[2] = true, true, true
		if w.until(time.Hour); !w.on[0].holds {
			return fmt.Errorf("the holder resigned")
		}
		return nil
	},
	"without evidence a partition moves the address once": func(injectBug func(*Machine)) error {
		w := begun(injectBug)
		w.cut[[2]int{0, 1}] = true
		before := w.changes
		w.until(w.now + time.Hour)
		if n := w.changes - before; n != 1 {
			return fmt.Errorf("it moved %d times in an hour", n)
		}
		w.cut[[2]int{0, 1}] = false
		w.until(w.now + time.Minute)
		return w.settled()
	},
	"a foreign host keeps the address after three times in ten minutes": func(injectBug func(*Machine)) error {
		w := begun(injectBug)
		before := w.writes
		for end := w.now + time.Hour; w.now < end; {
			if w.step(); w.at == target(0) {
				w.assign(w.instance, foreignHost)
			}
		}
		if n := w.writes - before; n != foreignTries {
			return fmt.Errorf("it was taken back %d times", n)
		}
		if !w.on[0].machine.View().Left {
			return fmt.Errorf("the view does not show that the address was given up")
		}
		w.on[0].machine.Pause(true)
		w.on[0].machine.Pause(false)
		w.until(w.now + time.Minute)
		return w.settled()
	},
	"a node in maintenance reclaims nothing": func(injectBug func(*Machine)) error {
		w := begun(injectBug)
		w.on[0].machine.Pause(true)
		w.assign(w.instance, target(1))
		before := w.writes
		w.until(w.now + 10*time.Minute)
		if w.writes != before {
			return fmt.Errorf("it was taken back")
		}
		w.on[0].machine.Pause(false)
		w.until(w.now + time.Minute)
		return w.settled()
	},
	"stale reads cause no moves": func(injectBug func(*Machine)) error {
		w := begun(injectBug)
		w.cloud.stale = 8 * time.Second
		w.assign(w.instance, foreignHost)
		before := w.writes
		w.until(w.now + 5*time.Minute)
		if n := w.writes - before; n != 1 {
			return fmt.Errorf("it took %d writes to reclaim the address", n)
		}
		return w.settled()
	},
	"a control process that died on the MASTER moves the address after its restart": func(injectBug func(*Machine)) error {
		w := begun(injectBug)
		w.nodes[1].control = false
		w.die(w.nodes[0])
		w.until(w.now + 10*time.Second)
		w.start(w.nodes[1])
		w.until(w.now + 10*time.Second)
		return w.settled()
	},
}

// begun returns a pair whose first node has been the holder for a while.
func begun(injectBug func(*Machine)) *world {
	w := newWorld(1, 2, 1)
	w.injectBug = injectBug
	w.until(time.Minute)
	w.dark = 0
	return w
}

func TestRules(t *testing.T) {
	for name, rule := range rules {
		t.Run(name, func(t *testing.T) {
			if err := rule(nil); err != nil {
				t.Error(err)
			}
		})
	}
}

// Addresses that a failed planned move has already moved are moved back at once.
func TestFailedPlannedMoveIsRolledBack(t *testing.T) {
	all := []netip.Addr{netip.MustParseAddr("10.0.0.100"), netip.MustParseAddr("2001:db8::100")}
	for name, c := range map[string]struct {
		dies bool // the successor dies before the provider responds
		err  error
	}{
		"refused for some addresses": {false, &provider.Error{Kind: provider.Denied, Partly: true}},
		"to a node that has died":    {true, nil},
	} {
		m := New(Config{Addresses: all, Pace: time.Minute, Steady: time.Second, Switch: time.Minute})
		m.Self("here")
		m.Members([]Member{{Name: "lb2", Target: "there", Rank: 200, Heard: true, Ready: true, Able: true}})
		m.Hold(time.Second, true, false)
		if err := m.Give(time.Second, &m.members[0]); err != nil {
			t.Fatal(err)
		}
		moves := func() (out []*Move) {
			for _, a := range m.Flush(time.Second) {
				if w, ok := a.(*Move); ok {
					out = append(out, w)
				}
			}
			return out
		}
		gift := moves()
		if len(gift) != 1 || gift[0].To != "there" {
			t.Fatalf("%s: the first moves are %+v", name, gift)
		}
		if c.dies {
			m.Members([]Member{{Name: "lb2", Target: "there", Rank: 200}})
			if early := moves(); len(early) != 0 {
				t.Errorf("%s: two writes at a time: %+v", name, early)
			}
		}
		m.Moved(time.Second, gift[0].ID, c.err)
		if back := moves(); len(back) != 1 || back[0].To != "here" || len(back[0].Addresses) != len(all) {
			t.Errorf("%s: the next moves are %+v", name, back)
		}
	}
}

// The address is down from the end of a planned move until the holder learns of it, so an older read
// must not delay that.
func TestHungReadDelaysNothing(t *testing.T) {
	m := New(Config{Addresses: []netip.Addr{netip.MustParseAddr("10.0.0.100")}, Pace: time.Minute, Steady: time.Second, Switch: time.Minute})
	m.Self("here")
	m.Members([]Member{{Name: "lb2", Target: "there", Rank: 200, Heard: true, Ready: true, Able: true}})
	m.Hold(time.Second, true, false)
	m.Flush(time.Second)
	hangs := m.reading
	if err := m.Give(time.Second, &m.members[0]); err != nil || hangs == 0 {
		t.Fatal(hangs, err)
	}
	m.Flush(time.Second)
	m.Moved(time.Second, m.write.ID, nil)
	if m.Flush(time.Second); m.reading == 0 || m.reading == hangs {
		t.Errorf("still waiting for read %d", m.reading)
	}
}

// The reason why a move to one member failed does not apply to another member.
func TestFailureReasonIsPerMember(t *testing.T) {
	a := netip.MustParseAddr("10.0.0.100")
	m := New(Config{Addresses: []netip.Addr{a}, Pace: time.Minute, Steady: time.Second, Switch: time.Minute})
	m.Self("here")
	m.Hold(time.Second, true, false)
	better := func(name string) {
		m.Members([]Member{{Name: name, Target: "there", Rank: 200, Heard: true, Ready: true, Able: true, Better: true}})
		m.Flush(time.Second)
	}
	better("lb2")
	if err := m.Give(time.Second, &m.members[0]); err != nil {
		t.Fatal(err)
	}
	m.Flush(time.Second)
	m.Moved(time.Second, m.write.ID, &provider.Error{Kind: provider.Denied})
	for _, name := range []string{"lb2", "lb3", "lb2"} {
		better(name)
		if v := m.View(); v.Better != name || (v.Kept != nil) != (name == "lb2") {
			t.Errorf("the address does not move to %s because of %v", v.Better, v.Kept)
		}
	}
}

// A read without results does not change the decision to leave an address to a foreign host.
func TestEmptyReadDoesNotReclaimFromForeignHost(t *testing.T) {
	w := begun(nil)
	for n := 0; n <= foreignTries; n++ {
		w.assign(w.instance, foreignHost)
		w.until(w.now + time.Minute)
	}
	m := w.on[0].machine
	if !m.View().Left {
		t.Fatal("the foreign host does not keep the address")
	}
	m.judge(w.now, nil)
	before := w.writes
	w.until(w.now + time.Hour)
	if w.writes != before {
		t.Error("the address was taken from the foreign host again")
	}
}

// A holder waits before it takes an address from an unreachable node, and reports that it is away.
func TestAddressOnUnreachableNodeIsReportedAway(t *testing.T) {
	a := netip.MustParseAddr("10.0.0.100")
	m := New(Config{Addresses: []netip.Addr{a}, Pace: time.Minute, Steady: time.Second, Switch: time.Minute})
	m.Self("here")
	m.Members([]Member{{Name: "lb2", Target: "there", Rank: 200, SilentSince: time.Second}})
	m.Hold(time.Second, true, false)
	m.Flush(time.Second)
	m.Found(time.Second, m.reading, []provider.Place{{Address: a, At: "here", Known: true}}, nil)
	if away := m.View().Away; away != 0 {
		t.Errorf("a local address is away since %s", away)
	}
	m.Flush(time.Minute)
	m.Found(time.Minute, m.reading, []provider.Place{{Address: a, At: "there", Known: true}}, nil)
	for _, x := range m.Flush(time.Minute) {
		if w, ok := x.(*Move); ok {
			t.Errorf("it does not wait: %+v", w)
		}
	}
	if away := m.View().Away; away != time.Minute {
		t.Errorf("it is away since %s", away)
	}
}

// Each injected bug violates at least one of the rules.
func TestInjectedBugsAreFound(t *testing.T) {
	for name, injectBug := range map[string]func(*Machine){
		"an unreachable member counts as having released the address": func(m *Machine) {
			for n := range m.members {
				m.members[n].SilentSince, m.members[n].Holds = 0, false
			}
		},
		"reclaims are forgotten": func(m *Machine) { m.losses = nil },
		"a holder resigns before the provider has switched": func(m *Machine) {
			if m.handover != nil && m.handover.sent && !m.handover.done {
				m.switched(m.handover.until - m.cfg.Switch)
			}
		},
		"a read right after a write is trusted": func(m *Machine) { m.quiet = 0 },
		"a failed write is not retried": func(m *Machine) {
			if m.misses > 0 {
				m.want(never, taken)
			}
		},
		"a holder that cannot move the address stays": func(m *Machine) { m.unable = 0 },
		"a holder that cannot move the address ignores its location": func(m *Machine) {
			for n := range m.addresses {
				if s := &m.addresses[n]; s.place.At == m.self && m.unable > 0 {
					s.place.At, s.due = "", 0
					m.misses = 1
				}
			}
		},
		"maintenance is ignored": func(m *Machine) { m.paused = false },
		"a holder never polls the location": func(m *Machine) {
			if m.had {
				m.pollAt = never
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var found []string
			for name, rule := range rules {
				if err := rule(injectBug); err != nil {
					found = append(found, name+": "+err.Error())
				}
			}
			if len(found) == 0 {
				t.Error("no rule detects the bug")
			}
			t.Log(found)
		})
	}
}
