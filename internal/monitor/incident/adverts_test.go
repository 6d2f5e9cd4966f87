package incident

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func waitsOn(kind, node string) status.Alarm {
	a := warning(kind, "", "VI_1")
	a.Subject = status.SubjectOf("VI_1", node)
	return a
}

func barred(node string) status.Alarm {
	a := partOf("takeover_blocked/"+node, waitsOn(status.OfWaiting, node))
	a.Reason, a.Node = reasoncode.TakeoverBlocked, node
	return a
}

func TestIncidentOutlastsAChangeOfItsSymptom(t *testing.T) {
	symptoms := []status.Alarm{barred("lb1"), waitsOn(status.OfVerdict, "lb1"), waitsOn(status.OfWaiting, "lb1"), waitsOn(status.OfRefusal, "lb1")}
	for n, reason := range []string{"takeover_blocked", "verdict", "waiting", "refusal"} {
		w := newWorld(t)
		w.show(time.Minute, symptoms[n])
		for _, symptom := range symptoms {
			w.show(time.Minute, symptom)
		}
		w.sent("firing warning " + reason)
		w.show(time.Hour)
		w.sent("resolved warning " + reason)
	}
}

func TestLostAdvertsOfAnotherNodeKeepNoIncidentOpen(t *testing.T) {
	w := newWorld(t)
	w.show(time.Minute, barred("lb1"))
	w.show(time.Minute, barred("lb1"), waitsOn(status.OfVerdict, "lb2"))
	w.show(time.Minute, waitsOn(status.OfVerdict, "lb2"))
	w.sent("firing warning takeover_blocked", "firing warning verdict", "resolved warning takeover_blocked")
}

// Polls are rare while an incident is only excused, so its quiet time cannot count from the last one.
func TestOnePollBetweenTwoSymptomsResolvesNothing(t *testing.T) {
	w := newWorld(t)
	w.show(time.Minute, barred("lb1"))
	w.show(time.Minute, waitsOn(status.OfVerdict, "lb1"))
	w.status.AsOf = w.status.AsOf.Add(Settle)
	w.show(FastPoll)
	w.show(time.Minute, barred("lb1"))
	w.sent("firing warning takeover_blocked")
}
