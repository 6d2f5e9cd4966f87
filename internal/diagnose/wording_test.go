package diagnose

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func TestTakeoverWithoutAPredecessorIsNoTimeout(t *testing.T) {
	const frozen = "no advert from 10.0.0.9 for 3.4s"
	for peer, want := range map[netip.Addr]string{{}: "it found no other holder", netip.MustParseAddr("10.0.0.9"): frozen} {
		in := three()
		holder := &in.Others[1].Instances[0]
		holder.Reason, holder.Cause = frozen, ipc.Cause{Code: reasoncode.AdvertTimeout, Peer: peer}
		if got := Assemble(in).Instances[0].OwnerReason; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestExpiredLeaseOfAReplacedHolderIsHistory(t *testing.T) {
	in := three()
	backup := &in.Self.Instances[0]
	backup.Reason, backup.Cause = "its lease has expired", ipc.Cause{Code: reasoncode.LeaseExpired}
	if got := Assemble(in).Instances[0].Reason; !strings.HasPrefix(got, "it was the holder") {
		t.Errorf("beside another holder: %q", got)
	}
	in.Others[1].Instances[0].State = string(ipc.Backup)
	if got := Assemble(in).Instances[0].Reason; got != backup.Reason {
		t.Errorf("without a holder: %q", got)
	}
}

func TestNodeBehindABlockedPortIsStillHeard(t *testing.T) {
	for udp, want := range map[status.Sign]bool{status.Answers: true, status.Silent: false} {
		in := three()
		x := &in.Others[0]
		x.Live, x.Late, x.Signs = false, true, status.Signs{Port: status.Silent, LAN: status.Answers, UDP: udp}
		if got := in.unreachableText(x, nil); strings.Contains(got, "lb2 hears lb3, but gets no replies") != want {
			t.Errorf("UDP %v: %s", udp, got)
		}
	}
}

func TestOnlyATerminalGetsAWrappedFirstLine(t *testing.T) {
	s := Assemble(three())
	var pipe, terminal strings.Builder
	s.Write(&pipe)
	s.WriteForTerminal(&terminal, 40)
	whole, _, _ := strings.Cut(pipe.String(), "\n")
	wrapped, _, _ := strings.Cut(terminal.String(), "\n\n")
	if first, _, _ := strings.Cut(wrapped, "\n"); len(first) > 40 || strings.ReplaceAll(wrapped, "\n  ", " ") != whole {
		t.Errorf("a pipe gets %q, and a terminal %q", whole, wrapped)
	}
}

func TestLostAdvertsAreReportedWithTheirRemedy(t *testing.T) {
	for verdict, want := range map[string]string{
		"vetoed": "VI_1: lb2 gets no adverts from lb1, which still holds the address. Allow VRRP (protocol 112) from lb1 to lb2",
		"mute":   "VI_1 on lb2: EVIDENCE",
	} {
		in := three()
		i := &in.Self.Instances[0]
		i.Verdict, i.VerdictCode, i.VerdictText = verdict, reasoncode.VerdictLANSilent, "EVIDENCE"
		if s := Assemble(in); len(s.Alarms) == 0 || s.Alarms[0].Text != want || s.Instances[0].Fencing.Text != "EVIDENCE" {
			t.Errorf("%s: %+v", verdict, s.Alarms)
		}
	}
}
