package vrrpd

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// A host that claims an address again after a quiet period is reported again.
func TestRepeatedConflictIsReportedAgain(t *testing.T) {
	i := &instance{}
	now := vrrp.Instant(time.Hour)
	for pause, news := range map[time.Duration]bool{claimQuietTime / 2: false, 2 * claimQuietTime: true} {
		i.noteConflict(now)
		i.claimedBy = netif.MAC{2}
		now = now.Add(pause)
		if i.noteConflict(now); (i.claimedBy == netif.MAC{}) != news {
			t.Errorf("after %s it counts as already reported: %v", pause, !news)
		}
	}
}

// A host that keeps claiming an address is answered quickly at first, then with a growing
// backoff.
func TestAnswersToClaimsBackOff(t *testing.T) {
	i := &instance{}
	var all time.Duration
	for i.answered = 0; all < time.Hour; i.answered++ {
		all += i.answerGap()
	}
	if i.answered > 200 || i.answered < 20 {
		t.Errorf("%d answers within an hour", i.answered)
	}
	i.answered = claimsBeforeBackoff
	if i.answerGap() != claimGap {
		t.Errorf("the first answers are %s apart", i.answerGap())
	}
}

// The successor's announcement can overtake its advert or a push. A node that releases the address
// meanwhile must neither answer nor report anything, for which this process has no sockets.
func TestClaimOfASuccessorIsNotAnswered(t *testing.T) {
	claim := netif.Claim{VIP: netip.MustParseAddr("10.0.0.100"), MAC: netif.MAC{2, 5: 2}}
	for name, release := range map[string]func(*instance){
		"a preemption": func(i *instance) { i.holding = false },
		"a push":       func(i *instance) { i.vips = nil },
	} {
		p := newLeaseCluster(t).holder
		i := &instance{holding: true, settings: &settings.Instance{}, vips: []netip.Addr{claim.VIP}}
		p.instances, p.planner = []*instance{i}, plan.New()
		p.backlog.messages = nil
		before := speaker.Now()
		p.handleConflict("eth0", claim)
		at := p.defences.deadline()
		if at < before.Add(claimBurst) || at > speaker.Now().Add(100*time.Millisecond) {
			t.Fatalf("%s: the answer is due after %s", name, at.Sub(before))
		}
		release(i)
		p.defendAddresses(at)
		p.followConflict(i, at)
		if i.answered != 0 || i.acceptsLocalOn != "" || i.conflict != nil || len(p.backlog.messages) > 0 {
			t.Errorf("%s counts as a conflict: %+v", name, i)
		}
	}
}

// A member claims two addresses, and a reload removes the second one before the first is answered.
func TestClaimIsReportedAfterItsConflictWasForgotten(t *testing.T) {
	kept := netif.Claim{VIP: netip.MustParseAddr("10.0.0.100"), MAC: netif.MAC{2, 5: 2}}
	removed := netif.Claim{VIP: kept.VIP.Next(), MAC: kept.MAC}
	p := newLeaseCluster(t).holder
	i := &instance{holding: true, settings: &settings.Instance{}, vips: []netip.Addr{kept.VIP, removed.VIP}}
	p.instances, p.planner = []*instance{i}, plan.New()
	p.backlog.messages = nil
	p.handleConflict("eth0", kept)
	p.handleConflict("eth0", removed)
	i.vips = i.vips[:1]
	p.followConflict(i, speaker.Now())
	p.reportConflict(i, "eth0", kept)
	if len(p.backlog.messages) != 1 {
		t.Errorf("got %d events, want 1", len(p.backlog.messages))
	}
}

// Until the previous holder has applied the push too, its kernel uses the address in ARP packets.
func TestPreviousHolderIsNotReportedDuringAPush(t *testing.T) {
	vip := netip.MustParseAddr("10.0.0.100")
	member, foreign := netif.MAC{2, 5: 2}, netif.MAC{2, 5: 9}
	for name, c := range map[string]struct {
		mac        netif.MAC
		gainedAgo  time.Duration
		isReported bool
	}{
		"a member during the push":       {member, -time.Minute, false}, // the test may be slow
		"a member after the push":        {member, claimGap, true},
		"a foreign host during the push": {foreign, -time.Minute, true},
	} {
		p := newLeaseCluster(t).holder
		i := &instance{holding: true, settings: &settings.Instance{}, vips: []netip.Addr{vip}}
		p.instances, p.planner = []*instance{i}, plan.New()
		i.expectPreviousHolder(speaker.Now().Add(-c.gainedAgo), addressesByDev{{"eth0", i.vips}})
		p.handleConflict("eth0", netif.Claim{VIP: vip, MAC: c.mac})
		if len(p.defences) != 1 || p.defences[0].isFirst != c.isReported {
			t.Errorf("%s: got %+v", name, p.defences)
		}
	}
}

// A preempted holder has the address until it has read the advert.
func TestPreviousHolderIsNotReportedAtATakeover(t *testing.T) {
	p := newLeaseCluster(t).holder
	i := &instance{continues: true, settings: &settings.Instance{}} // so that the kernel is left alone
	p.instances, p.planner = []*instance{i}, plan.New()
	began := speaker.Now()
	p.hold([]vrrp.InstanceID{0}, nil)
	if !p.isPreviousHolder(began, i, netif.Claim{MAC: netif.MAC{2, 5: 2}}) {
		t.Error("a member's claim counts as a conflict")
	}
}

// exchangeClaims lets two masters defend an address, until the previous holder releases it after the
// given time. The successor also gains a second address, from another host that is just as late. It
// returns how long the last announcement of the previous holder stays unanswered.
func exchangeClaims(late time.Duration) time.Duration {
	previous, successor := &instance{}, &instance{}
	began := vrrp.Instant(time.Hour)
	claim := netif.Claim{VIP: netip.MustParseAddr("10.0.0.100")}
	answer := func(i *instance, claimed vrrp.Instant) vrrp.Instant {
		i.noteConflict(claimed)
		d := i.planDefence(claimed, "eth0", claim)
		i.noteDefence(d.at, &d)
		return d.at
	}
	successor.expectPreviousHolder(began, addressesByDev{{"eth0", []netip.Addr{claim.VIP, claim.VIP.Next()}}})
	var unanswered time.Duration
	for claimed := answer(previous, began); claimed.Sub(began) < late; {
		answered := answer(successor, claimed)
		successor.answered++ // for the second address
		unanswered = answered.Sub(claimed)
		claimed = answer(previous, answered)
	}
	return unanswered
}

func TestSuccessorAnswersLastAfterALateReload(t *testing.T) {
	for late := 100 * time.Millisecond; late < 30*time.Second; late += 100 * time.Millisecond {
		if wait := exchangeClaims(late); wait == 0 || wait > claimGap {
			t.Fatalf("if the previous holder is %s late, the successor answers after %s", late, wait)
		}
	}
}
