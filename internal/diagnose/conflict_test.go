package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

func TestTwoHoldersAreAConflict(t *testing.T) {
	in := three()
	in.Self.Instances[0].State = "MASTER"
	s := Assemble(in)
	if d := cmp.Diff([]string{"lb2", "lb1"}, s.Instances[0].Owners); d != "" {
		t.Error(d)
	}
	if !strings.Contains(strings.Join(s.Warnings, "\n"), "held by lb2 and lb1 at once") {
		t.Errorf("warnings %q", s.Warnings)
	}
}

// The cause of two holders follows from the paths on which they hear each other.
func TestWhyTwoNodesHold(t *testing.T) {
	in := three()
	own := &in.Self.Instances[0]
	own.State = "MASTER"
	heard := own.Heard
	for paths, want := range []string{"they do not hear each other on any path", "lb2 hears lb1 only over the peer link, so the LAN is split", "Allow VRRP (protocol 112) from lb2 to lb1"} {
		own.Heard = heard[2-paths:]
		if text := strings.Join(Assemble(in).Warnings, "\n"); !strings.Contains(text, want) {
			t.Errorf("with %d paths between them: %s", paths, text)
		}
	}
	for want, i := range map[string]ipc.InstanceStatus{
		"Allow VRRP (protocol 51) from lb2": {Protocol: packet.ProtocolAH}, "Allow UDP 7950 from lb2": {UDP: true, UDPPort: 7950}, "Allow UDP to the cluster port plus one": {UDP: true},
	} {
		own.Protocol, own.UDP, own.UDPPort = i.Protocol, i.UDP, i.UDPPort
		if own.Heard = heard; i.UDP {
			own.Heard = heard[1:]
		}
		if text := strings.Join(Assemble(in).Warnings, "\n"); !strings.Contains(text, want) {
			t.Errorf("%s: %s", want, text)
		}
	}
}

// After a partition, the previous holder sends a last advert and concedes before its API is reachable.
func TestRivalThatHasReleasedIsNoHolder(t *testing.T) {
	for isReleased, want := range map[bool]string{false: status.ByTwo, true: status.ByOne} {
		in := three()
		in.Others[1].Live = false
		own := &in.Self.Instances[0]
		own.State = "MASTER"
		own.Heard = []ipc.Heard{{Source: "10.0.0.1", Wire: ipc.WireLAN, Priority: 150, AgeMS: 1000, Released: isReleased}}
		if got := Assemble(in).Instances[0].Held; got != want {
			t.Errorf("released %v: got held by %s, want %s", isReleased, got, want)
		}
	}
}

// A keepalived in the group that does not hear the holder holds too. That one cause is reported
// once.
func TestKeepalivedThatHoldsToo(t *testing.T) {
	in := three()
	in.Others[1].Instances[0].Heard = []ipc.Heard{{Source: "10.0.0.77", Wire: "lan", Priority: 120, AgeMS: 400}}
	in.Self.Instances[0].Heard = []ipc.Heard{{Source: "10.0.0.77", Wire: "lan", Priority: 120, AgeMS: 400}}
	in.Self.Strangers = []status.Stranger{{Address: "10.0.0.100", MAC: "02:00:00:00:00:77", Instance: "VI_1", First: now, Last: now}}
	text := strings.Join(Assemble(in).Warnings, "\n")
	if !strings.Contains(text, "lb1 hears the adverts of 10.0.0.77, which does not receive or accept those of lb1") || strings.Contains(text, "Duplicate IP") {
		t.Error(text)
	}
}

// Of two holders that have just met, one resigns. If one still does not hear the other after an
// interval, it will not.
func TestHolderThatDoesNotHearTheOtherKeepsTheAddress(t *testing.T) {
	for _, c := range []struct {
		held  time.Duration
		hears bool
		want  string
	}{
		{time.Second, false, "one of them is about to release it"}, {3 * time.Second, true, "one of them is about to release it"},
		{3 * time.Second, false, "lb1 hears lb2, which does not hear lb1. Allow VRRP (protocol 112) from lb1 to lb2"},
	} {
		in := three()
		own, other := &in.Self.Instances[0], &in.Others[1].Instances[0]
		own.State, own.Since, own.Heard, other.Since = "MASTER", now.Add(-c.held), nil, now.Add(-time.Hour)
		if c.hears {
			own.Heard = []ipc.Heard{{Source: "10.0.0.1", Wire: "lan", Priority: 150, AgeMS: 300}}
		}
		other.Heard = []ipc.Heard{{Source: "10.0.0.2", Wire: "lan", Priority: 100, AgeMS: 300}}
		if text := strings.Join(Assemble(in).Warnings, "\n"); !strings.Contains(text, c.want) {
			t.Errorf("%+v:\n%s", c, text)
		}
	}
}

// A node's report from before its successor took over is not a conflict.
func TestUnreachablePreviousHolderIsNoConflict(t *testing.T) {
	in := three()
	in.Self.Instances[0].State, in.Self.Instances[0].Since = "MASTER", now.Add(-500*time.Millisecond)
	in.Others[1] = node("lb1", "aa", false, inst("MASTER", 150, "10.0.0.1"))
	if i := Assemble(in).Instances[0]; i.Owner != "lb2" || i.Owners != nil || i.Peers[0].State != "UNKNOWN" {
		t.Errorf("owner %q (%v), shown as %q", i.Owner, i.Owners, i.Peers[0].State)
	}
}

// Under quorum, the kernel silences a holder that resumes after its successor has the lease.
func TestPreviousHolderThatAdvertisesWithoutALeaseIsNoConflict(t *testing.T) {
	in := three()
	own := &in.Self.Instances[0]
	own.State, own.Since = "MASTER", now.Add(-5*time.Second)
	for n := range own.Heard {
		own.Heard[n].Priority = 150
	}
	in.Others[1] = node("lb1", "aa", false, inst("MASTER", 150, "10.0.0.1"))
	if i := Assemble(in).Instances[0]; i.Held != status.ByTwo {
		t.Errorf("under availability it is held by %s: %v", i.Held, i.Owners)
	}
	own.Policy, own.LeaseMS, in.Others[1].Instances[0].Policy = "quorum", 900, "quorum"
	if i := Assemble(in).Instances[0]; i.Owner != "lb2" || i.Held != status.ByOne || i.Peers[0].State != "UNKNOWN" {
		t.Errorf("owner %q (%v), shown as %q", i.Owner, i.Owners, i.Peers[0].State)
	}
}
