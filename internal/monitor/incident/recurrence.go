package incident

import (
	"slices"
	"time"
)

// An alarm flaps if, within flapWindow, it opens flapIncidents incidents, or starts flapStarts times
// without settling and is seen in flapSightings polls. One message then stands for all repetitions.
const (
	flapWindow    = 10 * time.Minute
	flapIncidents = 3
	flapStarts    = 4
	flapSightings = 6
	// flapWatch is how long polls stay frequent after a short alarm.
	flapWatch = 2 * Settle
	// minFlapQuiet is the least time for which a flapping alarm must be gone to be resolved.
	minFlapQuiet = time.Minute
)

// recurrence is how an alarm has come and gone recently.
type recurrence struct {
	isPresent bool
	since     time.Time // when isPresent last changed

	starts    []time.Time   // within flapWindow, oldest first
	opened    []time.Time   // when it was announced; likewise
	sightings int           // polls that have seen it since its last announcement
	maxGap    time.Duration // the longest absence between two of the starts
}

func (x *recurrence) record(isPresent bool, now time.Time) {
	isOld := func(at time.Time) bool { return now.Sub(at) > flapWindow }
	x.starts, x.opened = slices.DeleteFunc(x.starts, isOld), slices.DeleteFunc(x.opened, isOld)
	if isPresent && !x.isPresent {
		if len(x.starts) == 0 {
			x.maxGap, x.sightings = 0, 0
		} else {
			x.maxGap = max(x.maxGap, now.Sub(x.since))
		}
		x.starts = append(x.starts, now)
	}
	if isPresent != x.isPresent {
		x.isPresent, x.since = isPresent, now
	}
	if isPresent {
		x.sightings++
	}
}

// isRestless reports whether the alarm keeps starting without lasting long enough to be announced.
func (x *recurrence) isRestless() bool {
	return len(x.starts) >= flapStarts && x.sightings >= flapSightings
}

// flaps reports whether the next announcement must stand for all repetitions.
func (x *recurrence) flaps() bool { return x.isRestless() || len(x.opened)+1 >= flapIncidents }

// flapQuiet returns how long a flapping alarm must be gone to count as ended.
func (x *recurrence) flapQuiet() time.Duration {
	return min(max(minFlapQuiet, 2*x.maxGap), flapWindow)
}

// hasJustGone reports whether the alarm has ended within flapWatch, after a poll has seen it.
func (x *recurrence) hasJustGone(now time.Time) bool {
	return !x.isPresent && x.sightings > 0 && now.Sub(x.since) < flapWatch
}
