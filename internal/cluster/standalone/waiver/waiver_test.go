package waiver

import (
	"testing"
	"time"
)

// observe returns what a letter of a story stands for.
func observe(letter byte, now time.Duration) *Observation {
	o := map[byte]Observation{
		'.': {Serves: true},
		'M': {Serves: true, HasMajority: true},
		'm': {HasMajority: true},
		's': {ExpectsMajority: true},
		'n': {NetworkWorks: true},
		'x': {Serves: true, IsRemoved: true},
		'a': {Rivals: []Rival{{ID: "a", SeenAt: now}}},
		'b': {Rivals: []Rival{{ID: "b", SeenAt: now}}},
		'1': {Rivals: []Rival{{ID: "a", SeenAt: time.Second}}},
		'A': {Rivals: []Rival{{ID: "a", SeenAt: now, IsConfirmed: true}}},
		'o': {Rivals: []Rival{{ID: "a", SeenAt: -time.Second, IsConfirmed: true}}},
	}[letter]
	o.AdvertTimeout = 3 * time.Second
	return &o
}

func TestLifeOfAWaiver(t *testing.T) {
	const end = 100
	forced := []string{"a"}
	for name, c := range map[string]struct {
		machine Machine
		story   string // one letter for each second; the last one repeats
		want    Decision
		second  int
	}{
		"nobody returns":               {Machine{}, ".", Continue, end},
		"a steady majority":            {Machine{}, ".M", EndByMajority, 26},
		"a gap in the majority":        {Machine{}, "MMMMMMMMM.M", EndByMajority, 35},
		"a majority while idle":        {Machine{}, ".m", EndByMajority, 2},
		"removed":                      {Machine{}, ".x", EndByRemoval, 2},
		"a member advertises":          {Machine{}, ".a", EndByHolder, 3},
		"a member yields":              {Machine{}, "111.", Continue, end},
		"a member answers probes":      {Machine{}, ".A", EndByHolder, 2},
		"it did before the command":    {Machine{}, "o", Continue, end},
		"forced":                       {Machine{Overridden: forced}, "a", Continue, end},
		"forced, and another holder":   {Machine{Overridden: forced}, "b", EndByHolder, 2},
		"forced, and it comes back":    {Machine{Overridden: forced}, "aa.a", EndByHolder, 5},
		"a restart":                    {Machine{Phase: Suspended}, ".", Search, 3},
		"a restart beside a majority":  {Machine{Phase: Suspended}, "sssssM", EndByMajority, 6},
		"a reboot with a late port":    {Machine{Phase: Rebooted}, ".........n", Search, 13},
		"a reboot on a silent network": {Machine{Phase: Rebooted}, ".", Search, 60},
		"a reboot beside a holder":     {Machine{Phase: Rebooted}, "....na", EndByHolder, 7},
	} {
		got, second := Continue, 0
		for got == Continue && second < end {
			second++
			now := time.Duration(second) * time.Second
			got = c.machine.Step(now, observe(c.story[min(second, len(c.story))-1], now))
		}
		if got != c.want || second != c.second {
			t.Errorf("%s: got the decision %d after %d s, want %d after %d s", name, got, second, c.want, c.second)
		}
	}
}

func TestSearchResumesUnlessItFindsANewHolder(t *testing.T) {
	for holder, want := range map[string]Decision{"overridden": Resume, "new": EndByHolder} {
		m := Machine{Phase: Suspended, Overridden: []string{"overridden"}}
		if got := m.Searched([]string{holder}); got != want || (m.Phase == Active) != (want == Resume) {
			t.Errorf("%s: got the decision %d and the phase %d", holder, got, m.Phase)
		}
	}
}
