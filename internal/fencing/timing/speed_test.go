package timing

import "testing"

func TestExplicitSpeedWinsInASyncGroup(t *testing.T) {
	for _, c := range [][3]Speed{
		{SpeedAuto, SpeedQuick, SpeedQuick},
		{SpeedAuto, SpeedVRRP, SpeedVRRP},
		{SpeedQuick, SpeedVRRP, SpeedVRRP},
	} {
		if a, b := c[0].Combine(c[1]), c[1].Combine(c[0]); a != c[2] || b != c[2] {
			t.Errorf("%s and %s give %s and %s, want %s", c[0], c[1], a, b, c[2])
		}
	}
}

func TestSlowestNodeWins(t *testing.T) {
	r := Router{VRID: 51}
	got := Slowest([]PeerSpeed{{r, SpeedQuick, "a"}, {r, SpeedVRRP, "b"}, {r, SpeedAuto, "c"}})
	if got[r].Node != "b" {
		t.Errorf("got %+v", got)
	}
}
