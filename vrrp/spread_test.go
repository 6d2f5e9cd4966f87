package vrrp_test

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

func TestHolderInAPoolAdvertisesAHigherPriorityAtOnce(t *testing.T) {
	r := crowd(t, 1)
	now := epoch.Add(time.Millisecond)
	adverts := func(ev *vrrp.Adjusted) (priorities []uint8) {
		for _, a := range r.Step(now, ev) {
			if advert, ok := a.(*vrrp.SendAdvert); ok {
				priorities = append(priorities, advert.Priority)
			}
		}
		return priorities
	}
	if sent := adverts(&vrrp.Adjusted{Amount: 10, Tracker: vrrp.SpreadTracker}); sent != nil {
		t.Errorf("a backup sent adverts: %v", sent)
	}
	now = now.Add(10 * time.Second)
	r.Step(now, &vrrp.Tick{})
	due, _ := r.Deadline()

	now = now.Add(time.Millisecond)
	sent := adverts(&vrrp.Adjusted{Amount: 30, Tracker: vrrp.SpreadTracker})
	if v, _ := r.Instance(0); len(sent) != 1 || sent[0] != v.Effective {
		t.Errorf("in state %s with priority %d, the adverts are %v", v.State, v.Effective, sent)
	}
	if next, _ := r.Deadline(); next != due {
		t.Errorf("the next advert has moved by %s", next.Sub(due))
	}
	if sent := adverts(&vrrp.Adjusted{Amount: 20, Tracker: vrrp.SpreadTracker}); sent != nil {
		t.Errorf("a lower priority was advertised out of turn: %v", sent)
	}
	if sent := adverts(&vrrp.Adjusted{Amount: 40}); sent != nil {
		t.Errorf("an operator's override was advertised out of turn: %v", sent)
	}
}
