package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// A router of another cluster with the same VRID never counts as the holder. The alarm names it, and
// suggests a free VRID.
func TestAnotherClusterIsNoHolder(t *testing.T) {
	own := inst("BACKUP", 100, "10.0.0.2")
	own.Heard = []ipc.Heard{{Source: "10.0.0.9", Wire: "lan", Priority: 200, AgeMS: 300, Foreign: true}}
	own.Strangers = []ipc.Stranger{{Source: "10.0.0.9", Priority: 200, Addresses: []string{"10.0.0.200", "10.0.0.100"}, AgeMS: 300, Obeyed: true, Numbers: []int{100, 101}}}
	s := Assemble(Input{Self: node("lb2", "bb", true, own), Now: now})
	if i := &s.Instances[0]; i.Held != status.ByNobody || i.Master != "" || len(i.Routers) > 0 {
		t.Errorf("held by %s, master %q, routers %v", i.Held, i.Master, i.Routers)
	}
	text := strings.Join(s.Warnings, "\n")
	for _, want := range []string{"nobody holds VI_1 (10.0.0.100)", "uses virtual_router_id 51 of VI_1 on eth0 (10.0.0.9, for 10.0.0.200", "lb2 cannot tell the two apart", "102 is free. Also replace 10.0.0.100, which"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in %s", want, text)
		}
	}
	if s.Code() != 2 {
		t.Errorf("the check exits with %d", s.Code())
	}
}

// On an address's own dev, a verification without a reply stays pending, and raises no doubt by itself.
func TestMissOverrulesAPendingVerification(t *testing.T) {
	in := three()
	in.Others[1].Instances[0].Verified = &ipc.Verified{}
	in.Self.Mute = []status.Stranger{{Instance: "VI_1", Address: "10.0.0.100", First: now.Add(-10 * time.Second)}}
	if s := Assemble(in); !strings.Contains(s.Instances[0].Verified.Doubt, "probes from lb2") || s.Code() == 0 {
		t.Errorf("got %+v, and the exit code %d", s.Instances[0].Verified, s.Code())
	}
}

// A holder whose adverts arrive but whose address does not reply is no longer verified, unless it
// has just taken over.
func TestHolderThatDoesNotReplyIsNotVerified(t *testing.T) {
	for ago, want := range map[time.Duration]bool{10 * time.Second: true, 2 * time.Minute: false} {
		in := three()
		in.Others[1].Instances[0].Verified = &ipc.Verified{By: "lb2", At: now.Add(-time.Minute)}
		in.Self.Mute = []status.Stranger{{Instance: "VI_1", Address: "10.0.0.100", First: now.Add(-ago)}}
		s := Assemble(in)
		text := strings.Join(s.Warnings, "\n")
		if strings.Contains(text, "VI_1 is held by lb1, but probes from lb2 for 10.0.0.100 no longer get a reply") != want || (s.Instances[0].Verified.By == "") != want {
			t.Errorf("since %s: %+v, %s", ago, s.Instances[0].Verified, text)
		}
	}
}

// A backup with another configuration probes addresses that the holder was never meant to have.
func TestAddressThatTheHolderLacksDoesNotRefuteIt(t *testing.T) {
	in := three()
	in.Others[1].Instances[0].Verified = &ipc.Verified{By: "lb2", At: now.Add(-time.Minute)}
	in.Self.Mute = []status.Stranger{{Instance: "VI_1", Address: "10.0.0.101", First: now.Add(-30 * time.Second)}}
	if got := Assemble(in).Instances[0].Verified; got.By != "lb2" || got.Doubt != "" {
		t.Errorf("got %+v, want a holder that lb2 has verified", got)
	}
}

// The alarm is critical once a majority of the nodes that hear the holder have had no reply from the
// address for a while.
func TestUnreachableAddressIsCritical(t *testing.T) {
	for _, c := range []struct {
		both bool
		ago  time.Duration
		code int
	}{{false, time.Minute, 1}, {true, time.Second, 1}, {true, time.Minute, 2}} {
		in := three()
		in.Others[1].Instances[0].Since, in.Others[1].Instances[0].Verified = now.Add(-time.Hour), &ipc.Verified{By: "lb2", At: now.Add(-time.Hour)}
		mute := []status.Stranger{{Instance: "VI_1", Address: "10.0.0.100", First: now.Add(-c.ago)}}
		in.Self.Mute, in.Others[0].Live = mute, true
		if c.both {
			in.Others[0].Mute = mute
		}
		in.Others = append(in.Others, node("lb4", "dd", false, inst("BACKUP", 80, "10.0.0.4"))) // has not reported, and may well get replies
		if s := Assemble(in); s.Code() != c.code {
			t.Errorf("%+v: the check exits with %d: %v", c, s.Code(), s.Warnings)
		}
	}
}

// A member that was a second holder and has released the address is not a duplicate IP, whether or
// not the holder is reachable.
func TestMemberThatHasReleasedIsNoDuplicateIP(t *testing.T) {
	for _, live := range []bool{true, false} {
		in := three()
		in.Others[1].Live, in.Others[1].Instances[0].Since = live, now.Add(-time.Hour)
		in.Self.Instances[0].Left = now.Add(-10 * time.Second)
		for ago, want := range map[time.Duration]int{9 * time.Second: 0, time.Second: 1} {
			in.Self.Strangers = []status.Stranger{{Address: "10.0.0.100", MAC: "02:00:00:00:00:02", Node: "lb2", Instance: "VI_1", First: now.Add(-20 * time.Second), Last: now.Add(-ago)}}
			if s := Assemble(in); len(s.Instances[0].Strangers) != want {
				t.Errorf("seen %s ago, the holder answers: %v: %+v", ago, live, s.Instances[0].Strangers)
			}
		}
	}
}

func TestMemberThatAppliesAPushLateIsNoDuplicateIP(t *testing.T) {
	for lasted, want := range map[time.Duration]int{5 * time.Second: 0, status.LateMoveTime: 1} {
		in := three()
		in.Others[1].Instances[0].Since = now.Add(-time.Hour)
		first := now.Add(-10 * time.Second)
		in.Others[1].Strangers = []status.Stranger{{Address: "10.0.0.100", MAC: "02:00:00:00:00:02", Node: "lb2", Instance: "VI_1", First: first, Last: first.Add(lasted)}}
		if got := Assemble(in).Instances[0].Strangers; len(got) != want {
			t.Errorf("it has replied for %s: %+v", lasted, got)
		}
	}
}

// lb2 has not applied the push that moved 10.0.0.101 from VI_1 to an instance of lb3.
func TestNewHolderIsNoDuplicateIPForALateObserver(t *testing.T) {
	in := three()
	in.Self.Instances[0].VIPs = []string{"10.0.0.100/24", "10.0.0.101/24"}
	moved := inst("MASTER", 150, "10.0.0.3")
	moved.Name, moved.VRID, moved.VIPs = "VI_2", 52, []string{"10.0.0.101/24"}
	in.Others[0].Live, in.Others[0].Instances = true, append(in.Others[0].Instances, moved)
	in.Others[1].Instances[0].Since = now.Add(-time.Hour)
	in.Self.Strangers = []status.Stranger{{Address: "10.0.0.101", MAC: "02:00:00:00:00:03", Node: in.Others[0].Name, Instance: "VI_1", First: now.Add(-time.Minute), Last: now}}
	says(t, in, "!Duplicate IP")
}

func TestDuplicateIPWithoutAClusterNamesBothCauses(t *testing.T) {
	in := Input{Self: node("lb1", "", true, inst("MASTER", 150, "10.0.0.1")), Now: now}
	in.Self.Strangers = []status.Stranger{{Instance: "VI_1", Address: "10.0.0.100", MAC: "02:00:00:00:00:66", First: now.Add(-time.Minute), Last: now}}
	says(t, in, "Duplicate IP: 02:00:00:00:00:66", "allow VRRP (protocol 112)", "remove the address from it")
	if s := Assemble(in); s.Code() != 2 {
		t.Errorf("the check exits with %d", s.Code())
	}
	in.VirtualServers = []status.VirtualServer{{Services: []string{"tcp 10.0.0.100:80"}, Instances: []string{"VI_1"}, RealServers: []status.RealServer{{Method: "DR"}}}}
	says(t, in, "allow VRRP (protocol 112)", "arp_ignore=1")
}
