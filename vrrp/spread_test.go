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

func TestAdvertsOfAPoolLeaveTogether(t *testing.T) {
	for tracker, want := range map[vrrp.TrackerID]int{vrrp.SpreadTracker: 1, vrrp.OperatorTracker: 3} {
		r := crowd(t, 3)
		for n := range 3 { // the priorities make them take over at different times
			r.Step(epoch, &vrrp.Adjusted{Instance: vrrp.InstanceID(n), Amount: 10 + 40*n, Tracker: tracker})
			r.Step(epoch, &vrrp.Advert{Instance: vrrp.InstanceID(n), Source: ownAddress.Next(), Priority: 250, Interval: time.Second})
		}
		wakeUps, lastSent := 0, map[vrrp.InstanceID]vrrp.Instant{}
		for now, _ := r.Deadline(); now.Sub(epoch) < 10*time.Second; now, _ = r.Deadline() {
			for _, a := range r.Step(now, &vrrp.Tick{}) {
				if advert, ok := a.(*vrrp.SendAdvert); ok {
					if last, ok := lastSent[advert.Instance]; ok && now.Sub(last) > time.Second {
						t.Errorf("%s: %v between two adverts", tracker, now.Sub(last))
					}
					lastSent[advert.Instance] = now
				}
			}
			if now.Sub(epoch) >= 9*time.Second {
				wakeUps++
			}
		}
		if wakeUps != want || len(lastSent) != 3 {
			t.Errorf("%s: %d instances woke the router %d times in a second, want %d", tracker, len(lastSent), wakeUps, want)
		}
	}
}
