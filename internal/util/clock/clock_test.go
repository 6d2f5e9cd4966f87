package clock

import (
	"testing"
	"time"
)

func at(since time.Duration) Time {
	return Time{Boot: "one", Since: time.Hour + since, Wall: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC).Add(since)}
}

func TestDeadlineSurvivesReboot(t *testing.T) {
	until := at(0).In(time.Minute)
	for _, c := range []struct {
		name string
		now  Time
		over bool
	}{
		{"same boot, wall clock set back a year", Time{Boot: "one", Since: at(0).Since + 61*time.Second, Wall: at(0).Wall.AddDate(-1, 0, 0)}, true},
		{"same boot, wall clock set ahead", Time{Boot: "one", Since: at(0).Since + time.Second, Wall: at(0).Wall.AddDate(1, 0, 0)}, false},
		{"rebooted before the deadline", Time{Boot: "two", Since: time.Second, Wall: at(30 * time.Second).Wall}, false},
		{"rebooted after the deadline", Time{Boot: "two", Since: time.Second, Wall: at(time.Minute).Wall}, true},
		{"rebooted with an unset wall clock", Time{Boot: "two", Since: time.Second, Wall: time.Unix(0, 0)}, true},
	} {
		if got := until.Passed(c.now); got != c.over {
			t.Errorf("%s: Passed() = %v", c.name, got)
		}
	}
}

func TestBootIDIsStable(t *testing.T) {
	a, b := Now(), Now()
	if a.Boot == "" || a.Boot != b.Boot || b.Since < a.Since || a.Since <= 0 {
		t.Errorf("%+v, then %+v", a, b)
	}
}
