package incident

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

const firingCheck, firingOutage = "firing critical check_failed", "firing critical no_holder"

// failsOnHolder and noHolder return alarms of one incident.
func failsOnHolder(instance, check string) status.Alarm {
	return status.Alarm{
		Severity: status.Critical, Kind: status.OfCheck, Cause: status.CauseCheckFailsOnHolder, Reason: reasoncode.CheckFailed,
		Incident: "check_failed/lb1", Node: "lb1", Instance: instance, Subject: instance + "/" + check + "@lb1", Text: check + " fails",
	}
}

func noHolder(instance, address string) status.Alarm {
	return status.Alarm{
		Severity: status.Critical, Kind: status.OfHolder, Cause: status.CauseNoHolder, Reason: reasoncode.NoHolder,
		Incident: "check_failed/lb1", Instance: instance, Text: "nobody holds " + address,
	}
}

var preference, unheld = failsOnHolder("VI_1", "prefer"), noHolder("VI_1", "10.0.0.100")

func TestEachOutageOfACriticalIncidentIsAnnounced(t *testing.T) {
	w := newWorld(t)
	w.show(awhile, preference)
	w.sent(firingCheck)
	for _, pause := range []time.Duration{awhile, time.Hour, time.Hour, time.Hour} {
		w.show(awhile, unheld)
		w.show(pause, preference)
		w.sent(firingOutage)
	}
	w.show(awhile)
	w.sent("resolved critical check_failed")
}

func TestOutageOfOneInstanceIsAnnouncedBesideOthers(t *testing.T) {
	w := newWorld(t)
	verdict := failsOnHolder("VI_0", "prefer")
	verdict.Service = status.NotServed
	w.show(awhile, verdict, preference, failsOnHolder("VI_2", "prefer"))
	w.show(awhile, verdict, unheld, failsOnHolder("VI_2", "prefer"))
	w.show(awhile, verdict, unheld, noHolder("VI_2", "10.0.0.102"))
	w.show(awhile, verdict, unheld, noHolder("VI_2", "10.0.0.102"), noHolder("VI_1", "10.0.0.101"))
	w.sent(firingCheck, firingOutage, firingOutage, firingOutage)
}

func TestFurtherCheckOnTheHolderIsAnnounced(t *testing.T) {
	w := newWorld(t)
	w.show(awhile, preference)
	w.show(awhile, preference, failsOnHolder("VI_1", "web"))
	w.sent(firingCheck, firingCheck)
}

func TestFlappingOutageIsAnnouncedOnce(t *testing.T) {
	for lasts, want := range map[time.Duration][]string{
		awhile:       {firingOutage, firingOutage, firingOutage},
		2 * FastPoll: {firingOutage},
	} {
		w := newWorld(t)
		w.show(awhile, preference)
		w.sent(firingCheck)
		for range 100 {
			w.show(lasts, unheld)
			w.show(lasts, preference)
		}
		if sent := w.sent(want...); !strings.HasPrefix(sent[len(sent)-1].Text, "Flapping") {
			t.Errorf("the last message is %q", sent[len(sent)-1].Text)
		}
		w.show(2*minFlapQuiet, preference)
		w.show(awhile, unheld)
		w.sent(firingOutage)
	}
}

func TestOutageOfAFlappingIncidentIsAnnouncedOnce(t *testing.T) {
	w := newWorld(t)
	for range flapIncidents {
		w.show(awhile, preference)
		w.show(awhile)
	}
	w.messages = nil
	for range 10 {
		w.show(awhile, preference)
		w.show(awhile, unheld)
		w.show(awhile)
	}
	w.sent(firingOutage)
}

func TestWarningThatKeepsTurningCriticalFlapsOnlyForAWhile(t *testing.T) {
	const firingWarning = "firing warning check_failed"
	w := newWorld(t)
	onBackup := withSeverity(preference, status.Warning)
	w.show(awhile, onBackup)
	for range 20 {
		w.show(awhile, preference)
		w.show(awhile, onBackup)
	}
	w.sent(firingWarning, firingCheck, firingWarning, firingCheck, firingWarning, firingCheck)
	w.show(time.Hour, onBackup)
	w.show(awhile, preference)
	w.sent(firingWarning, firingCheck)
}

func TestFurtherCheckThatFlapsIsAnnouncedOnce(t *testing.T) {
	w := newWorld(t)
	web := failsOnHolder("VI_1", "web")
	w.show(awhile, preference)
	w.sent(firingCheck)
	for range 100 {
		w.show(awhile, preference, web)
		w.show(awhile, preference)
	}
	if sent := w.sent(firingCheck, firingCheck, firingCheck); !strings.HasPrefix(sent[len(sent)-1].Text, "Flapping") {
		t.Errorf("the last message is %q", sent[len(sent)-1].Text)
	}
	w.show(2*minFlapQuiet, preference)
	w.show(awhile, preference, web)
	w.sent(firingCheck)
}

func TestEarlierFlappingHidesNoFurtherOutage(t *testing.T) {
	for want, alarms := range map[string][]status.Alarm{
		firingCheck:  {preference, failsOnHolder("VI_1", "web")},
		firingOutage: {unheld, noHolder("VI_2", "10.0.0.102")},
	} {
		w := newWorld(t)
		for range flapIncidents {
			w.show(awhile)
			w.show(awhile, alarms[0])
		}
		w.messages = nil
		for range 2 {
			w.show(time.Hour, alarms[0])
			w.show(awhile, alarms...)
			if sent := w.sent(want); len(sent) > 0 && strings.HasPrefix(sent[0].Text, "Flapping") {
				t.Errorf("the message is %q", sent[0].Text)
			}
		}
	}
}
