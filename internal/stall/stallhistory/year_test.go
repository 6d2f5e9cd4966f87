package stallhistory

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

// vrrpTimeout is when VRRP's timers replace a silent holder, with adverts every second.
const vrrpTimeout = 3 * time.Second

// habit is a recurring cause of stalls. Their median length is usual, and one in a hundred takes
// twice as long.
type habit struct {
	every int // days; 0 for several at random times each day
	usual time.Duration
}

func (h *habit) pause(rnd *rand.Rand) time.Duration {
	return time.Duration(float64(h.usual) * math.Exp(rnd.NormFloat64()*math.Ln2/2.33))
}

// year simulates a machine, and counts the failovers after the first days that VRRP's timers would
// not have caused.
func year(rnd *rand.Rand, habits []habit, days, from int, pace func(*History) time.Duration) (unwanted int) {
	var r History
	for today := range days {
		for _, h := range habits {
			times := 1
			switch {
			case h.every == 0:
				times = rnd.IntN(5)
			case (today+1)%h.every != 0:
				continue
			}
			for range times {
				r.Elapse(day / 40)
				lasted := h.pause(rnd)
				if after := pace(&r); today >= from && after != 0 && lasted > after && lasted < vrrpTimeout {
					unwanted++
				}
				r.Add(Stall{For: lasted, Over: lasted >= vrrpTimeout})
			}
		}
		r.Elapse(time.Duration(today+1)*day - r.kept)
	}
	return unwanted
}

func ofRecord(r *History) time.Duration {
	after, _ := r.FailoverTime()
	return after
}

// Nightly snapshots, weekly backups and monthly patches of the host. The nightly stall is learned
// in eight days. A stall much longer than all before it causes a failover, once in the ten years of
// the test.
func TestAYearOfSnapshotsBackupsAndPatches(t *testing.T) {
	habits := []habit{{0, 60 * time.Millisecond}, {1, 350 * time.Millisecond}, {7, 600 * time.Millisecond}, {30, 900 * time.Millisecond}}
	const years = 300
	first, later, forgetful := 0, 0, 0
	for seed := range uint64(years) {
		n := year(rand.New(rand.NewPCG(seed, 7)), habits, 365, 0, ofRecord)
		late := year(rand.New(rand.NewPCG(seed, 7)), habits, 365, 31, ofRecord)
		first, later = first+n-late, later+late
		forgetful += year(rand.New(rand.NewPCG(seed, 7)), habits, 365, 0, func(r *History) time.Duration {
			// For comparison, a history of only one day.
			last := History{kept: r.kept}
			if n := len(r.days); n > 0 && r.kept-r.days[n-1].After < day {
				last.days = r.days[n-1:]
			}
			return ofRecord(&last)
		})
	}
	t.Logf("in %d years: %d in the first month, %d later; %d with the memory of one day", years, first, later, forgetful)
	if first > years/5 || later > years/15 {
		t.Errorf("a live holder was replaced %d times in the first month and %d times later, in %d years", first, later, years)
	}
	if forgetful < 10*years {
		t.Errorf("with the memory of one day it was only %d times: the year is too calm to prove anything", forgetful)
	}
}

// A machine without stalls gets the shortest failover time, even after a test with a pulled cable.
// A new machine does not.
func TestFailoverTime(t *testing.T) {
	var r History
	r.Add(Stall{At: sunday, For: time.Minute, Over: true})
	r.Elapse(7 * day)
	if after, _ := r.FailoverTime(); after != 0 || r.LearningLeft() != day {
		t.Errorf("after seven days: %s, still learning for %s", after, r.LearningLeft())
	}
	r.Elapse(day)
	if after, cause := r.FailoverTime(); after != Shortest || cause != nil || r.LearningLeft() != 0 {
		t.Errorf("without stalls: %s, because of %+v", after, cause)
	}
	r.Add(Stall{At: sunday, For: 1200 * time.Millisecond})
	r.Add(Stall{At: sunday, For: time.Minute, Over: true})
	r = restart(t, &r)
	if after, cause := r.FailoverTime(); after != 2400*time.Millisecond || cause == nil || cause.For != 1200*time.Millisecond {
		t.Errorf("%s, because of %+v", after, cause)
	}
	if s := r.Longest(); s == nil || s.For != time.Minute {
		t.Errorf("the longest of all is %+v", s)
	}
	r.Elapse((Days + 2) * day)
	if after, cause := r.FailoverTime(); after != Shortest || cause != nil {
		t.Errorf("after %d days: %s, because of %+v", Days+2, after, cause)
	}
}
