package veto

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// newHolder is lb3 as MASTER since start, with lb1 and lb2 as Backups.
func newHolder(t *testing.T, change ...func(*Config)) *rig {
	t.Helper()
	r := newRig(t, change...)
	r.now, r.slow = start, true
	r.step(&AdvertSent{})
	r.step(&Self{State: vrrp.Active, Priority: 100, Source: addr3})
	r.taken = start
	r.log = nil
	return r
}

func TestHolderTestsItsLANOnAComplaintAndDeclines(t *testing.T) {
	r := newHolder(t)
	test := wantOnly[*TestLAN](t, r.step(&Unheard{From: lb1, Nonce: 5}))
	r.now = r.now.Add(10 * time.Millisecond)
	got := wantOnly[*SendDecline](t, r.step(&LANTested{Round: test.Round, Outcome: TestPassed}))
	if got.To != lb1 || got.Nonce != 5 {
		t.Errorf("got the decline %v", got)
	}
	// A repeated complaint is answered from the test that has just passed.
	r.now = r.now.Add(10 * time.Millisecond)
	wantOnly[*SendDecline](t, r.step(&Unheard{From: lb1, Nonce: 5}))
}

// In a cloud, the other nodes may find the address silent while a neighbour replies, for as long as
// the provider takes to move it. An older member sends that complaint even to a holder that does
// not probe.
func TestComplaintsDoNotCountWithoutALANProbe(t *testing.T) {
	r := newHolder(t, func(c *Config) { c.Probe = ProbeOff })
	for nonce := uint64(5); nonce < 70; nonce += 2 {
		for n, from := range []NodeID{lb1, lb2} {
			if got := wantOnly[*SendDecline](t, r.step(&Unheard{From: from, Nonce: nonce + uint64(n)})); got.To != from {
				t.Fatalf("got the decline %v", got)
			}
		}
		r.now = r.now.Add(interv)
		r.step(&AdvertSent{})
	}
}

func TestHolderWhoseLANTestFailsShutsAndYields(t *testing.T) {
	r := newHolder(t)
	test := wantOnly[*TestLAN](t, r.step(&Unheard{From: lb1, Nonce: 5}))
	out := r.step(&LANTested{Round: test.Round, Outcome: TestFailed})
	wantOnly[*Shut](t, out)
	yield, ok := out[1].(*SendYield)
	if !ok || yield.To != lb1 || yield.Nonce != 5 {
		t.Errorf("after Shut: %+v", out[1])
	}
	r.wantAlarm("lb3 released the address and entered FAULT, because lb1 cannot reach it on the LAN")
	wantOnly[*SendYield](t, r.step(&Unheard{From: lb2, Nonce: 6}))
}

func TestHolderShutsWhenAMajorityOfFitMembersRepeatsAComplaint(t *testing.T) {
	r := newHolder(t)
	r.complain(lb1, 5, TestPassed)
	r.complain(lb2, 6, TestPassed)
	r.now = r.now.Add(interv)
	r.complain(lb1, 7, TestPassed)
	out := r.step(&Unheard{From: lb2, Nonce: 8})
	wantOnly[*Shut](t, out)
	var to []NodeID
	for _, a := range out {
		if y, ok := a.(*SendYield); ok {
			to = append(to, y.To)
		}
	}
	if len(to) != 2 {
		t.Errorf("yielded to %v, want both", to)
	}
}

// complain delivers one complaint, answers the LAN test if one is requested, and expects one
// decline.
func (r *rig) complain(from NodeID, nonce uint64, o TestOutcome) {
	r.t.Helper()
	declines := 0
	count := func(out []Action) {
		for _, a := range out {
			if _, ok := a.(*SendDecline); ok {
				declines++
			}
		}
	}
	out := r.step(&Unheard{From: from, Nonce: nonce})
	count(out)
	for _, a := range out {
		if test, ok := a.(*TestLAN); ok {
			count(r.step(&LANTested{Round: test.Round, Outcome: o}))
		}
	}
	if declines != 1 {
		r.t.Fatalf("declined %d times to %s", declines, nodeName(from))
	}
}

// When a paused holder resumes, all the complaints from its pause arrive at once.
func TestComplaintsOfAPauseAreNotCounted(t *testing.T) {
	r := newHolder(t)
	test := wantOnly[*TestLAN](t, r.step(&Unheard{From: lb1, Nonce: 5}))
	for nonce := range uint64(3) {
		r.step(&Unheard{From: lb1, Nonce: 6 + nonce})
		r.step(&Unheard{From: lb2, Nonce: 16 + nonce})
	}
	r.step(&LANTested{Round: test.Round, Outcome: TestPassed})
	if n, s := len(all[*SendDecline](r)), len(all[*Shut](r)); n != 2 || s != 0 {
		t.Errorf("declined %d times, shut %d times, want to decline to both", n, s)
	}
	// Repetitions of the refuted complaints do not count either.
	r.step(&Unheard{From: lb1, Nonce: 8})
	r.step(&Unheard{From: lb2, Nonce: 18})
	if s := len(all[*Shut](r)); s != 0 {
		t.Error("shut by repetitions")
	}
}

// Two of four nodes complain. The fourth counts against them only if it could take over itself.
func TestOnlyFitMembersAreCounted(t *testing.T) {
	lb4 := NodeID{4}
	for name, c := range map[string]struct {
		says *Answer // nil: it is dead
		stay bool
	}{
		"a backup":           {&Answer{Kind: NotHolding, Candidate: true}, true},
		"an isolated backup": {&Answer{Kind: NotHolding}, false},
		"in FAULT":           {&Answer{Kind: UnfitKind}, false},
		"no such instance":   {&Answer{Kind: UnknownKind}, false},
		"dead":               {nil, false},
	} {
		r := newHolder(t, func(c *Config) { c.Members = append(c.Members, lb4) })
		if c.says != nil {
			r.answers[lb4] = *c.says
		}
		r.complain(lb1, 1, TestPassed)
		r.complain(lb2, 1, TestPassed)
		r.now = r.now.Add(interv)
		r.complain(lb1, 2, TestPassed)
		r.step(&Unheard{From: lb2, Nonce: 2})
		if stays := len(all[*Shut](r)) == 0; stays != c.stay {
			t.Errorf("%s: it stays: %v", name, stays)
		}
	}
}

func TestOfTwoNodesTheLANTestDecides(t *testing.T) {
	r := newHolder(t, func(c *Config) { c.Members = []NodeID{lb1} })
	test := wantOnly[*TestLAN](t, r.step(&Unheard{From: lb1, Nonce: 5}))
	wantOnly[*SendDecline](t, r.step(&LANTested{Round: test.Round, Outcome: TestPassed}))
}

func TestOldComplaintsAreNotCounted(t *testing.T) {
	r := newHolder(t)
	for nonce := range uint64(2) {
		r.complain(lb1, nonce, TestPassed)
	}
	r.now = r.now.Add(3*interv + 1)
	for nonce := range uint64(2) {
		r.complain(lb2, nonce, TestPassed)
	}
}

func TestTestWithoutAResultDeclines(t *testing.T) {
	r := newHolder(t)
	r.step(&Unheard{From: lb1, Nonce: 5})
	r.run(r.now.Add(interv + resultTimeout))
	if n := len(all[*SendDecline](r)); n != 1 {
		t.Errorf("declined %d times, want once", n)
	}
}

func TestANodeThatDoesNotHoldYields(t *testing.T) {
	r := newRig(t)
	wantOnly[*SendYield](t, r.step(&Unheard{From: lb1, Nonce: 5}))
}

// A holder whose port was dead becomes a backup with the first reply on its LAN. As in VRRP, it
// takes its address back from a member of lower priority at once.
func TestDeadHolderReturnsWithTheFirstAnswer(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(*Config)
		priority uint8 // of the current holder; 0: there is none
		after    time.Duration
	}{
		"a lower priority holds":  {nil, 90, 0},
		"a higher priority holds": {nil, 150, -1},
		"without preemption":      {func(c *Config) { c.NoPreempt = true }, 90, -1},
		"nobody holds":            {nil, 0, 0},
	} {
		r := newHolder(t, func(cfg *Config) {
			if c.change != nil {
				c.change(cfg)
			}
		})
		test := wantOnly[*TestLAN](t, r.step(&Unheard{From: lb1, Nonce: 5}))
		r.step(&LANTested{Round: test.Round, Outcome: TestFailed})
		r.step(&Self{State: vrrp.Fault, Priority: 100, Source: addr3})
		heal := r.now.Add(30 * sec)
		opened := r.untilReopen(heal)
		if opened < heal || opened > heal.Add(interv/2) {
			t.Errorf("%s: a backup again %v after the LAN healed", name, opened.Sub(heal))
		}
		if c.priority != 0 {
			r.step(&Advert{Wire: vrrp.Mesh, From: lb2, Source: addr2, Priority: c.priority})
		}
		r.log = nil
		r.step(&Self{State: vrrp.Backup, Priority: 100, Source: addr3})
		for range 5 {
			if at, ok := r.m.Deadline(); ok && at <= r.now {
				r.step(&Tick{})
			}
		}
		took := all[*Takeover](r)
		if (len(took) == 1) != (c.after >= 0) {
			t.Errorf("%s: %d takeovers", name, len(took))
		}
	}
}

// The LAN works again before anybody has taken over, and then another node does.
func TestSuccessorCancelsTheReturnOfADeadHolder(t *testing.T) {
	r := newHolder(t, func(c *Config) { c.NoPreempt = true })
	test := wantOnly[*TestLAN](t, r.step(&Unheard{From: lb1, Nonce: 5}))
	r.step(&LANTested{Round: test.Round, Outcome: TestFailed})
	r.step(&Self{State: vrrp.Fault, Priority: 100, Source: addr3})
	r.untilReopen(r.now.Add(2 * interv))
	r.step(&Self{State: vrrp.Backup, Priority: 100, Source: addr3})
	planned := r.m.holder.returnAt
	if planned <= r.now {
		t.Fatal("no later return is planned")
	}
	r.advert(vrrp.Mesh, lb2, 90)
	r.now = planned
	r.step(&Tick{})
	if took := all[*Takeover](r); len(took) > 0 {
		t.Errorf("got %+v despite nopreempt", took[0])
	}
}

// A holder whose LAN works, but which the members still do not hear, becomes a backup after an
// Active_Down_Interval. It does not preempt before the hold-off has expired.
func TestHoldOffForbidsOnlyPreemption(t *testing.T) {
	r := newHolder(t, func(c *Config) { c.HoldOff = 20 * sec })
	outvoted := func() vrrp.Instant {
		for nonce := range uint64(2) {
			r.complain(lb1, 10+nonce, TestPassed)
			if nonce == 0 {
				r.complain(lb2, 20+nonce, TestPassed)
			}
			r.now = r.now.Add(interv)
		}
		wantOnly[*Shut](t, r.step(&Unheard{From: lb2, Nonce: 30}))
		at := r.now
		r.step(&Self{State: vrrp.Fault, Priority: 100, Source: addr3})
		if opened := r.untilReopen(at); opened != at.Add(down100) {
			t.Errorf("a backup again after %v", opened.Sub(at))
		}
		r.step(&Self{State: vrrp.Backup, Priority: 100, Source: addr3})
		return at
	}
	for _, off := range []time.Duration{20 * sec, 40 * sec} { // a quick repeat doubles the hold-off
		at := outvoted()
		r.now = at.Add(off - 1)
		r.advert(vrrp.LAN, lb1, 50)
		if a := wantOnly[*Refuse](t, r.step(&WantHold{Preempt: true})); a.Retry != 1 {
			t.Errorf("it may ask again after %v", a.Retry)
		}
		if _, d := r.m.Verdict(); d.Blocked != HoldOffRuns {
			t.Errorf("blocked as %q", d.Blocked)
		}
		// If no node holds, it takes over.
		r.now = at.Add(off - 1)
		r.advert(vrrp.LAN, lb1, 0)
		wantOnly[*Permit](t, r.step(&WantHold{}))
		r.now = at.Add(off)
		r.step(&Self{State: vrrp.Active, Priority: 100, Source: addr3})
	}
}

// untilReopen answers LAN tests, failing before heal, until Reopen.
func (r *rig) untilReopen(heal vrrp.Instant) vrrp.Instant {
	r.t.Helper()
	for range 500 {
		d, ok := r.m.Deadline()
		if !ok {
			r.t.Fatal("shut without a deadline")
		}
		r.now = max(r.now, d)
		for _, a := range r.step(&Tick{}) {
			switch a := a.(type) {
			case *TestLAN:
				o := TestPassed
				if r.now < heal {
					o = TestFailed
				}
				for _, a := range r.step(&LANTested{Round: a.Round, Outcome: o}) {
					if _, ok := a.(*Reopen); ok {
						return r.now
					}
				}
			}
		}
	}
	r.t.Fatal("never reopened")
	return 0
}

// The mesh forms while the node is Active: its last advert is not known yet.
func TestMachineCreatedForAnActiveRouterIsNotStalled(t *testing.T) {
	m := New(Config{Self: lb3, Members: []NodeID{lb1}, Interval: interv})
	m.Step(start, &Self{State: vrrp.Active, Priority: 100, Source: addr3})
	a := wantOnly[*SendAnswer](t, m.Step(start.Add(interv), &Query{From: lb1, Nonce: 1}))
	if a.Kind != Holding || a.AdvertAge != interv {
		t.Errorf("answer %+v", a)
	}
}

func TestAgesAreNeverNegative(t *testing.T) {
	r := newHolder(t)
	r.now = start.Add(1)
	r.step(&AdvertSent{})
	r.now = start
	if a := wantOnly[*SendAnswer](t, r.step(&Query{From: lb1, Nonce: 1})); a.AdvertAge != 0 {
		t.Errorf("age %v", a.AdvertAge)
	}
}

func TestStalledHolderReportsItsAdvertAge(t *testing.T) {
	m := New(Config{Self: lb3, Members: []NodeID{lb1}, Interval: interv})
	m.Step(start, &AdvertSent{})
	m.Step(start, &Self{State: vrrp.Active, Priority: 100, Source: addr3})
	now := start.Add(3 * interv)
	if out := m.Step(now, &Query{From: lb1, Nonce: 1}); len(out) != 0 {
		t.Fatalf("its overdue advert is not waited for: %v", out)
	}
	now, _ = m.Deadline()
	if waited := now.Sub(start.Add(3 * interv)); waited != interv/8 {
		t.Errorf("waits %v", waited)
	}
	a := wantOnly[*SendAnswer](t, m.Step(now, &Tick{}))
	if a.Kind != Holding || a.AdvertAge != now.Sub(start) {
		t.Errorf("answer %+v", a)
	}
}

// wedge makes the kernel of the holder refuse its adverts for a while.
func (r *rig) wedge(intervals int) {
	for range intervals {
		r.now = r.now.Add(interv)
		r.step(&AdvertRefused{})
	}
}

func (r *rig) rival() []Action {
	return r.step(&Advert{Wire: vrrp.Mesh, From: lb2, Source: addr2, Priority: 90})
}

func TestHolderWhoseAdvertsAreRefusedYieldsToAMemberThatHolds(t *testing.T) {
	r := newHolder(t)
	r.wedge(4)
	if out := r.step(&Advert{Wire: vrrp.LAN, Source: addr2, Priority: 90}); len(all[*Shut](r)) > 0 {
		t.Errorf("an advert on the LAN, which anybody can send, shuts it: %+v", out)
	}
	out := r.rival()
	if len(all[*Shut](r)) != 1 {
		t.Fatalf("it stays: %+v", out)
	}
	r.wantAlarm("lb3 releases the addresses: its kernel refuses its adverts, and lb2 is MASTER. Check the output firewall and the interface's transmit queue.")
	// It soon becomes a backup again, and does not preempt while its kernel refuses its adverts.
	r.step(&Self{State: vrrp.Fault, Priority: 100, Source: addr3})
	if at := r.now; r.untilReopen(at) != at.Add(down100) {
		t.Errorf("a backup again after %v", r.now.Sub(at))
	}
	r.step(&Self{State: vrrp.Backup, Priority: 100, Source: addr3})
	r.now, r.slow, r.send = r.now.Add(60*sec), false, TestFailed
	r.step(&Advert{Wire: vrrp.Mesh, From: lb2, Source: addr2, Priority: 90})
	wantOnly[*Refuse](t, r.step(&WantHold{Preempt: true}))
	if v, d := r.m.Verdict(); v != Waiting || d.Blocked != CannotSend {
		t.Errorf("verdict %q, blocked as %q", v, d.Blocked)
	}
}

func TestHolderWithARivalStaysWhileItsAdvertsLeaveOrNobodyElseHolds(t *testing.T) {
	for name, run := range map[string]func(r *rig){
		"adverts leave": func(r *rig) {
			for range 5 {
				r.now = r.now.Add(interv)
				r.step(&AdvertSent{})
			}
			r.rival()
		},
		"one was refused": func(r *rig) {
			r.wedge(1)
			r.rival()
		},
		"it was paused": func(r *rig) {
			r.now = r.now.Add(10 * interv)
			r.rival()
		},
		"nobody else holds": func(r *rig) { r.wedge(20) },
		"a member resigns": func(r *rig) {
			r.wedge(4)
			r.step(&Advert{Wire: vrrp.Mesh, From: lb2, Source: addr2})
		},
	} {
		r := newHolder(t)
		run(r)
		if len(all[*Shut](r)) > 0 {
			t.Errorf("%s: it releases the addresses", name)
		}
	}
}
