package vrrp_test

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

func TestReflectedAdvertIsNotASecondRouter(t *testing.T) {
	for delay, want := range map[time.Duration]bool{time.Millisecond: false, 400 * time.Millisecond: true} {
		s := newSingle(t, nil).run(down100).run(delay)
		own := s.n.view("VI")
		actions := s.n.router.Step(s.lan.now, &vrrp.Advert{Wire: vrrp.LAN, Source: own.Source, Priority: own.Effective, Interval: time.Second})
		noted := slices.ContainsFunc(actions, func(a vrrp.Action) bool {
			note, ok := a.(*vrrp.Note)
			return ok && note.Kind == vrrp.SameAddress
		})
		if own.State != vrrp.Active || noted != want {
			t.Errorf("%s after its own advert: %s, reported %t", delay, own.State, noted)
		}
	}
}
