package pair

import (
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/internal/fencing/timing"
)

func TestWhichUnitsPoll(t *testing.T) {
	for setup, want := range map[Setup]timing.Brake{
		{timing.SpeedQuick, 1, true}:  "",
		{timing.SpeedQuick, 2, true}:  timing.BrakeNoPair,
		{timing.SpeedQuick, 0, true}:  timing.BrakePeer,
		{timing.SpeedAuto, 1, true}:   timing.BrakePeer,
		{timing.SpeedQuick, 1, false}: timing.BrakeNoReply,
	} {
		if got := setup.Brake(); got != want {
			t.Errorf("%+v: got %q, want %q", setup, got, want)
		}
	}
}

func TestWhenAUnitTakesOver(t *testing.T) {
	backup := Backup{FollowsPeer: true}
	for name, x := range map[string]struct {
		unit  []Backup
		ports []Finding
		want  bool
	}{
		"the gateway replies":             {[]Backup{backup}, []Finding{Gone}, true},
		"a LAN without a gateway":         {[]Backup{backup}, []Finding{GoneLocally}, true},
		"another port has no third host":  {[]Backup{backup, backup}, []Finding{Isolated, Gone, Unknown}, true},
		"no probes":                       {[]Backup{backup}, nil, false},
		"nothing replies":                 {[]Backup{backup}, []Finding{Isolated}, false},
		"the address replies on one port": {[]Backup{backup, backup}, []Finding{Gone, Alive}, false},
		"one port has lost its gateway":   {[]Backup{backup, backup}, []Finding{GoneLocally, GatewayLost}, false},
		"beside keepalived":               {[]Backup{backup, {FollowsPeer: true, HasOutsider: true}}, []Finding{Gone}, false},
		"a member follows another router": {[]Backup{backup, {}}, []Finding{Gone}, false},
	} {
		if got := TakesOver(x.unit, x.ports); got != x.want {
			t.Errorf("%s: got %t, want %t", name, got, x.want)
		}
	}
}

func TestALANWithAGatewayIsProbedFirst(t *testing.T) {
	want := []Prospect{{"", true}, {timing.BrakeNoNeighbour, true}, {"", false}, {timing.BrakeNoNeighbour, false}, {timing.BrakeNoProbes, false}}
	got := slices.Clone(want)
	slices.Reverse(got)
	slices.SortFunc(got, CompareProspects)
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestForecast(t *testing.T) {
	lossy := answered(Agreed)
	for range 100 {
		lossy.Poll(start)
		lossy.Replied(start, lossy.Poll(start)|Agreed)
	}
	for name, x := range map[string]struct {
		watch *Watch
		brake timing.Brake
		ports []Prospect
		want  timing.Brake
	}{
		"one good port":    {answered(Agreed), "", []Prospect{{timing.BrakeNoNeighbour, false}, {}}, ""},
		"no port":          {answered(Agreed), "", nil, timing.BrakeNoProbes},
		"a lost gateway":   {answered(Agreed), "", []Prospect{{}, {timing.BrakeNoNeighbour, true}}, timing.BrakeNoNeighbour},
		"packet loss":      {lossy, "", []Prospect{{}}, timing.BrakeLoss},
		"the unit's brake": {answered(Agreed), timing.BrakeKeepalived, []Prospect{{}}, timing.BrakeKeepalived},
	} {
		timeout, got := Forecast(x.watch, x.brake, x.ports)
		if got != x.want || (timeout == quick) != (got == "") {
			t.Errorf("%s: got %v and %q, want %q", name, timeout, got, x.want)
		}
	}
}
