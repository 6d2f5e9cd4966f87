package diagnose

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// firewalled returns lb1 of a fenced cluster, which reaches no other node.
func firewalled() *site {
	s := withWitness().dies("w", time.Minute).dies("lb2", time.Minute)
	s.Leaderless = time.Minute
	s.inst("lb1").State = "BACKUP"
	s.node("lb2").Signs.LAN = status.Answers
	return s
}

// sees adds a machine that replies to the probes of lb1. member may be empty.
func (s *site) sees(member, mac string) *site {
	s.Self.Strangers = append(s.Self.Strangers, status.Stranger{
		Instance: "VI_1", Address: "10.0.0.100", MAC: mac, Node: member, First: now.Add(-30 * time.Second), Last: s.Self.AsOf,
	})
	return s
}

func (s *site) hasAlarm(cause status.Cause) bool {
	return slices.ContainsFunc(Assemble(s.Input).Alarms, func(a status.Alarm) bool { return a.Cause == cause })
}

func TestCutOffNodeNamesTheMemberThatAnswers(t *testing.T) {
	s := firewalled().sees("lb2", "02:00:00:00:00:02")
	headline, all := printed(s.Input)
	if got := Assemble(s.Input); got.Instances[0].Owner != "lb2" || got.Code() != 1 || !strings.HasPrefix(headline, "lb2 serves VI_1") {
		t.Errorf("got %s", all)
	}
	if strings.Contains(all, "cluster standalone") || strings.Contains(all, "cluster recover") {
		t.Errorf("it advises to serve too: %s", all)
	}
	if !s.sees("", "02:00:00:00:00:66").hasAlarm(status.CauseDuplicateIP) {
		t.Error("another machine is not reported")
	}
}

func TestVirtualMACMayBeTheUnknownHolder(t *testing.T) {
	for mac, want := range map[string]bool{"00:00:5e:00:01:33": false, "02:00:00:00:00:66": true} {
		s := firewalled().sees("", mac)
		s.Self.VirtualMACs = []string{"00:00:5e:00:01:33"}
		if s.hasAlarm(status.CauseDuplicateIP) != want {
			t.Errorf("%s: want a duplicate IP: %t", mac, want)
		}
	}
}

func TestTwoMembersThatAnswerAreTwoHolders(t *testing.T) {
	s := pair().dies("lb2", time.Minute).sees("lb2", "02:00:00:00:00:02")
	s.node("lb2").Signs.LAN = status.Answers
	if !s.hasAlarm(status.CauseTwoHolders) || s.hasAlarm(status.CauseDuplicateIP) {
		t.Errorf("got %q", Assemble(s.Input).Warnings)
	}
}

func TestMasterWithoutALeaseIsNoHolder(t *testing.T) {
	s := withWitness().dies("w", time.Second).dies("lb2", time.Second)
	s.inst("lb1").LeaseMS, s.inst("lb1").PromisedMS = 0, -1
	if got := Assemble(s.Input); got.Instances[0].Owner != "" || s.hasAlarm(status.CauseCutOff) {
		t.Errorf("got the holder %q, and %q", got.Instances[0].Owner, got.Warnings)
	}
}

func TestHolderThatCannotSendIsTheCause(t *testing.T) {
	s := withWitness()
	s.inst("lb1").CannotSend = true
	s.inst("lb2").Verdict, s.inst("lb2").VerdictText = "leased", "lb1 has the lease for the address"
	if !s.hasAlarm(status.CauseAdvertsBlocked) || s.hasAlarm(status.CauseBackupWaits) {
		t.Errorf("got %q", Assemble(s.Input).Warnings)
	}
}

func TestVerdictFromBeforeTheRepairIsNoAlarm(t *testing.T) {
	s := withWitness()
	s.inst("lb2").Verdict, s.inst("lb2").VerdictText = verdictNoQuorum, "no quorum: 1 of 3 voters answer"
	s.inst("lb2").VerdictCode = reasoncode.VerdictNoLease
	if s.hasAlarm(status.CauseBackupWaits) {
		t.Errorf("got %q", Assemble(s.Input).Warnings)
	}
}

// After a repair, a backup's claim can be refused before the holder's next advert arrives.
func TestRefusedClaimIsNoAlarmWhileTheNodesRejoin(t *testing.T) {
	for returned, want := range map[string]bool{"lb1": false, "lb2": false, "w": true} {
		s := withWitness()
		s.inst("lb2").Verdict, s.inst("lb2").VerdictText = "leased", "lb1 has the lease for the address"
		s.inst("lb2").VerdictCode = reasoncode.VerdictNoLease
		s.Returned = []string{returned}
		if s.hasAlarm(status.CauseBackupWaits) != want {
			t.Errorf("%s has returned: got %q", returned, Assemble(s.Input).Warnings)
		}
	}
}

func TestNoClaimAboutWhatAnUnreachableHolderHears(t *testing.T) {
	s := firewalled().sees("lb2", "02:00:00:00:00:02")
	s.inst("lb1").State, s.inst("lb1").Heard = "MASTER", nil
	if _, all := printed(s.Input); !strings.Contains(all, "at once") || strings.Contains(all, "each other") {
		t.Errorf("got %s", all)
	}
}

// The adverts and the cluster use a network that has failed, and the address is on another one.
func TestReplyOfASilentMemberCountsBesideAHolder(t *testing.T) {
	s := pair().dies("lb2", time.Minute).sees("lb2", "02:00:00:00:00:02")
	s.node("lb2").Signs.LAN = status.Silent
	if got := Assemble(s.Input); !s.hasAlarm(status.CauseTwoHolders) || got.Code() != 2 {
		t.Errorf("got %q", got.Warnings)
	}
}

func TestOutsiderDoesNotAdviseRemovingTheAddress(t *testing.T) {
	for _, isOutside := range []bool{false, true} {
		s := firewalled().sees("", "02:00:00:00:00:66")
		s.IsOutside = isOutside
		if _, all := printed(s.Input); strings.Contains(strings.Join(strings.Fields(all), " "), "remove the address") == isOutside {
			t.Errorf("outside %t: got %s", isOutside, all)
		}
	}
}

func TestOutsiderPromisesNoQuickTakeover(t *testing.T) {
	s := pair()
	s.inst("lb1").State, s.inst("lb2").State = "BACKUP", "MASTER"
	s.inst("lb1").DownMS, s.inst("lb1").AdvertMS = 3600, 1000
	s.IsOutside = true
	if f := Assemble(s.Input).Instances[0].Failover; f.Successor != "lb1" || f.WithinMS < 8500 {
		t.Errorf("got %+v", f)
	}
}
