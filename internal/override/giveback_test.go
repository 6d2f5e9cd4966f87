package override

import (
	"testing"
	"time"
)

func always(string) bool { return true }

func TestWhichInstancesAreGivenBack(t *testing.T) {
	leave := Leave(100, "cause")
	for name, c := range map[string]struct {
		held     Held
		noBackup bool
		want     bool
	}{
		"a last resort":            {held: Held{For: GiveBackInterval, Requests: Requests{Grace: leave}}, want: true},
		"a recent last resort":     {held: Held{For: GiveBackInterval - 1, Requests: Requests{Grace: leave}}},
		"an unfit instance":        {held: Held{Requests: Requests{Unfit: leave}}, want: true},
		"an unfit one on trial":    {held: Held{Requests: Requests{Trial: leave, Unfit: leave}}, want: true},
		"an unfit one that's kept": {held: Held{For: time.Hour, Requests: Requests{Operator: {Amount: 7}, Unfit: leave}}},
		"no override":              {held: Held{For: time.Hour}},
		"an address owner":         {held: Held{For: time.Hour, Requests: Requests{Grace: Leave(255, "cause")}}},
		"a cloud address":          {held: Held{For: time.Hour, IsRouted: true, Requests: Requests{Grace: leave}}},
		"no backup":                {held: Held{For: time.Hour, Requests: Requests{Grace: leave}}, noBackup: true},
	} {
		resign, _ := new(GiveBack).Step(0, []Held{c.held}, func(string) bool { return !c.noBackup })
		if got := len(resign) > 0; got != c.want {
			t.Errorf("%s is given back: %v, want %v", name, got, c.want)
		}
	}
}

func TestHandoversAreAnIntervalApart(t *testing.T) {
	var g GiveBack
	held := []Held{{Name: "VI_1", Requests: Requests{Unfit: Leave(100, "unfit")}}}
	if resign, cause := g.Step(time.Second, held, always); len(resign) != 1 || cause != "unfit" {
		t.Fatalf("the first step resigns %q because of %q", resign, cause)
	}
	if resign, _ := g.Step(time.Second+GiveBackInterval-1, held, always); len(resign) != 0 {
		t.Error("the handover is repeated early")
	}
	if resign, _ := g.Step(time.Second+GiveBackInterval, held, always); len(resign) != 1 {
		t.Error("the handover is not repeated")
	}
}

func TestWhichPeersCanTakeOver(t *testing.T) {
	for peer, want := range map[Peer]bool{
		{IsBackup: true, Priority: 2}: true, {IsBackup: true, Priority: 1}: false,
		{Priority: 100}: false, {IsBackup: true, Priority: 100, HasVerdict: true}: false,
	} {
		if peer.CanTakeOver() != want {
			t.Errorf("%+v can take over: %v", peer, !want)
		}
	}
}
