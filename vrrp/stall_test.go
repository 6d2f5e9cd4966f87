package vrrp_test

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// A backup that was stalled while its master resigned reads the LAN first. It then reads the copies
// of the same adverts on the peer link, including the older ones.
func TestStalledBackupTakesOverAfterTheSkewTime(t *testing.T) {
	for name, copies := range map[string][]uint8{
		"all copies come":                     {150, 150, 0},
		"the copy of the resignation is lost": {150, 150},
		"none came late":                      {0},
	} {
		s := newSingle(t, nil)
		s.run(time.Second).hear(150, topAddress)
		s.lan.now = s.lan.now.Add(3 * time.Second)
		s.hear(150, topAddress).hear(150, topAddress).hear(0, topAddress)
		for _, priority := range copies {
			s.lan.now = s.lan.now.Add(time.Millisecond)
			s.n.step(&vrrp.Advert{Wire: vrrp.Mesh, Source: topAddress, Priority: priority, Interval: time.Second})
		}
		if s.run(skew100 - 10*time.Millisecond); s.n.view("VI").State != vrrp.Backup {
			t.Errorf("%s: it did not wait for its Skew_Time", name)
		}
		if s.run(10 * time.Millisecond); s.n.view("VI").State != vrrp.Active {
			t.Errorf("%s: it is %s when its Skew_Time has passed", name, s.n.view("VI").State)
		}
	}
}

// A master that resigned and returns is heard on the LAN first. Its copies then count again.
func TestCopiesCountAgainWhenTheMasterIsBack(t *testing.T) {
	s := newSingle(t, nil)
	s.run(time.Second).hear(150, topAddress).hear(0, topAddress).hear(150, topAddress)
	s.run(down100 - time.Second)
	s.n.step(&vrrp.Advert{Wire: vrrp.Mesh, Source: topAddress, Priority: 150, Interval: time.Second})
	if s.run(2 * time.Second); s.n.view("VI").State != vrrp.Backup {
		t.Error("a copy does not keep it in Backup")
	}
}

// A holder whose adverts no longer reach the LAN is replaced, and resigns on the peer link. By the
// time a third router reads that, the successor has replied on the LAN, so the third must not take
// over.
func TestResignationOfAReplacedHolderCausesNoTakeover(t *testing.T) {
	resigns := &vrrp.Advert{Wire: vrrp.Mesh, Source: topAddress, Priority: 0, Interval: time.Second}
	s := newSingle(t, nil).hear(250, topAddress)
	s.run(2*time.Second).hear(200, lowAddress)
	s.n.step(resigns)
	s.downAt(down100)
	// A router with a lower priority than this one does not count as a successor.
	s = newSingle(t, nil).hear(250, topAddress)
	s.run(2*time.Second).hear(50, lowAddress)
	s.n.step(resigns)
	s.downAt(skew100)
	// Nor does one that has fallen silent.
	s = newSingle(t, nil).hear(200, lowAddress).run(1100 * time.Millisecond)
	s.n.step(resigns)
	s.downAt(skew100)
}

// A holder without a source address resigns only on the LAN, and takes the address back at once.
func TestAdvertAfterAResignationIsNoCopy(t *testing.T) {
	s := newSingle(t, nil).run(time.Second).hear(150, topAddress)
	s.n.step(&vrrp.Advert{Wire: vrrp.Mesh, Source: topAddress, Priority: 150, Interval: time.Second})
	s.run(50*time.Millisecond).hear(0, topAddress)
	s.run(15*time.Millisecond).hear(150, topAddress)
	s.downAt(down100)
}
