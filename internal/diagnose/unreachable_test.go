package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// silent returns three nodes. The queried node reaches neither of the others, which show these
// signs.
func silent(late bool, signs status.Signs) Input {
	in := three()
	signs.Address = "10.0.0.9:7946"
	for n := range in.Others {
		x := &in.Others[n]
		x.Live, x.Late, x.Signs, x.AsOf = false, late, signs, now.Add(-16*time.Second)
	}
	in.Self.Instances[0].Heard = nil
	in.Quorum = status.Quorum{Voters: 3, Alive: 1}
	return in
}

// Probes of its host reveal why a node is unreachable.
func TestSilenceNamesItsCause(t *testing.T) {
	for name, c := range map[string]struct {
		late  bool
		signs status.Signs
		says  string
		never string
		code  int  // with the holder known by its adverts
		died  bool // gossip reports it as dead
	}{
		"a filtered port":                      {false, status.Signs{Port: status.Silent, LAN: status.Answers}, "Allow TCP 7946 and UDP 7946 and 7947 between lb2 and lb1", "until 2 of 3 voters run", 1, false},
		"a network that replies for a host":    {false, status.Signs{Port: status.Silent, LAN: status.Answers}, "behind a firewall, or powered off", " up.", 1, false},
		"a filter, and adverts":                {false, status.Signs{Port: status.Silent, LAN: status.Answers}, "Its host is up. Allow TCP 7946", "busy", 1, true},
		"a filtered port of TCP":               {true, status.Signs{Port: status.Silent, LAN: status.Answers}, "Allow TCP 7946 between lb2 and lb1", "busy", 1, false},
		"no daemon":                            {false, status.Signs{Port: status.Refuses, LAN: status.Answers}, "nothing listens on port 7946", "Allow", 1, false},
		"a stalled daemon":                     {false, status.Signs{Port: status.Answers, LAN: status.Answers}, "accepts connections, but the daemon does not respond", "still arrive", 1, false},
		"a stalled control process":            {false, status.Signs{Port: status.Answers, LAN: status.Answers}, "Its adverts still arrive, but its control process is stalled", "Allow", 1, true},
		"a filter, without a LAN probe":        {false, status.Signs{Port: status.Silent}, "Allow TCP 7946 and UDP 7946 and 7947 between lb2 and lb1", "busy", 1, true},
		"a death a moment ago":                 {true, status.Signs{Port: status.Silent}, "lb1 is unreachable (last report 16 s ago)", "Allow", 1, false},
		"no power":                             {false, status.Signs{Port: status.Silent, LAN: status.Silent}, "silent on the LAN too. Check whether", "Allow", 1, false},
		"no route":                             {false, status.Signs{Port: status.Unrouted, LAN: status.Answers}, "lb2 has no route to 10.0.0.9:7946. Check the addresses, netmasks and routes of lb2", "Allow", 1, false},
		"a filter for ARP there":               {false, status.Signs{Port: status.Silent, LAN: status.Silent}, "does not reply to ARP or neighbour discovery. Check the filters for those on lb1", "Allow", 1, true},
		"no daemon, and a cancelled ARP probe": {false, status.Signs{Port: status.Refuses, LAN: status.Silent}, "nothing listens on port 7946", "filters", 1, true},
		"a stalled control process, and a cancelled ARP probe": {false, status.Signs{Port: status.Answers, LAN: status.Silent}, "its control process is stalled", "filters", 1, true},
		"a LAN that loses packets":                             {false, status.Signs{Port: status.Silent, LAN: status.Answers, Lossy: true}, "many packets between lb2 and lb1 are lost", "voters run", 1, false},
		"a lossy LAN, and a connection that succeeded":         {true, status.Signs{Port: status.Answers, LAN: status.Answers, Lossy: true}, "many packets between lb2 and lb1 are lost", "busy", 1, false},
		"a filter for ARP here":                                {false, status.Signs{Port: status.Silent, LAN: status.Unresolved}, "Check the ARP and neighbour discovery filters on lb2", "Allow", 1, false},
		"another site":                                         {false, status.Signs{Port: status.Silent}, "lb1 is unreachable (last report 16 s ago)", "Allow", 1, false},
		"a daemon that was killed before gossip noticed":       {true, status.Signs{Port: status.Refuses, LAN: status.Answers}, "refuses connections to port 7946", "busy", 1, false},
		"a busy host":                                          {true, status.Signs{Port: status.Answers, LAN: status.Answers}, "It seems busy or stalled", "does not respond", 0, false},
	} {
		in := silent(c.late, c.signs)
		if c.code == 0 {
			in.Quorum = three().Quorum
		}
		in.Self.Instances[0].Heard = []ipc.Heard{{Source: "10.0.0.1", Wire: "lan", Priority: 150, AgeMS: 400}}
		if c.signs.LAN != status.Answers && !c.died {
			in.Others[0].Instances, in.Others[1].Instances = nil, nil
		}
		if c.died {
			in.Members[0].Status = "dead"
		}
		s := Assemble(in)
		text := strings.Join(s.Warnings, "\n")
		if !strings.Contains(text, c.says) || strings.Contains(text, c.never) || s.Code() != c.code {
			t.Errorf("%s: code %d\n%s", name, s.Code(), text)
		}
		for _, m := range s.Members {
			if m.Name == "lb1" && (m.Status == "alive") != c.late {
				t.Errorf("%s: lb1 is %s", name, m.Status)
			}
		}
	}
}

// Under the quorum policy no node holds without a majority. The policy is named as the cause, not
// the node.
func TestPolicyIsNamedAsTheCause(t *testing.T) {
	in := silent(false, status.Signs{Port: status.Silent, LAN: status.Silent})
	for _, held := range []string{status.ByUnknown, status.ByNobody} {
		in.Self.Instances[0].Policy = "quorum"
		s := Assemble(in)
		want := "With fencing_policy quorum a holder needs a majority of the voters, but lb2 reaches only 1 of 3. Bring back lb1 or lb3, or repair the network between them"
		if text := strings.Join(s.Warnings, "\n"); s.Instances[0].Held != held || !strings.Contains(text, want) {
			t.Errorf("held by %s:\n%s", s.Instances[0].Held, text)
		}
		in.Others[0].Instances, in.Others[1].Instances = nil, nil
	}
}

// If no node with the instance replies, the time without a known holder starts when the holder was
// lost. A witness knows no better time, nor does a node whose own vrrp process is stalled.
func TestTimeWithoutAHolderIsKnownToAWitness(t *testing.T) {
	for lost, code := range map[time.Duration]int{2 * time.Second: 1, 5 * time.Second: 2} {
		for name, change := range map[string]func(*Input){
			"a witness": func(in *Input) { in.Self.Instances = nil },
			"a stalled vrrp process": func(in *Input) {
				in.Self.Instances[0].State, in.Self.VRRPSilent, in.Self.AsOf, in.Self.Clock = "MASTER", true, now.Add(-lost), now
				in.Others[1].Instances[0].State = "BACKUP"
			},
		} {
			in := silent(false, status.Signs{Port: status.Silent, LAN: status.Silent})
			for n := range in.Others {
				in.Others[n].Lost = now.Add(-lost)
			}
			change(&in)
			s := Assemble(in)
			if i := &s.Instances[0]; i.Held != status.ByUnknown || i.State == "MASTER" || s.Code() != code {
				t.Errorf("%s, for %s: %s, held by %s, code %d, %q", name, lost, i.State, i.Held, s.Code(), s.Warnings)
			}
		}
	}
}

// A node may become the holder and die before gossip reports that. Its adverts still show it.
func TestTheLastStateOfADeadNode(t *testing.T) {
	for priority, want := range map[int]string{100: "9.0 s ago it was MASTER", 0: "16 s ago it was BACKUP"} {
		in := silent(false, status.Signs{Port: status.Silent, LAN: status.Silent})
		in.Others[1].Instances[0].State = "BACKUP"
		in.Self.Instances[0].State = "MASTER"
		in.Self.Instances[0].Heard = []ipc.Heard{{Source: "10.0.0.1", Wire: "lan", Priority: priority, AgeMS: 9000}}
		for _, p := range Assemble(in).Instances[0].Peers {
			if p.Node == "lb1" && p.Reason != "unreachable; "+want {
				t.Errorf("%s: %s", want, p.Reason)
			}
		}
	}
}

// Without a mesh, only the LAN can show that the holder is cut off.
func TestPlainHolderMayBeCutOff(t *testing.T) {
	for _, deaf := range [][]string{nil, {"eth0"}} {
		in := Input{Self: node("lb1", "", true, inst("MASTER", 100, "10.0.0.1")), Deaf: deaf, Now: now}
		if s := Assemble(in); s.Code() != len(deaf) || (s.Instances[0].Doubt != "") != (deaf != nil) {
			t.Errorf("deaf on %v: code %d, %q", deaf, s.Code(), s.Warnings)
		}
	}
}

// A holder that reaches no other node does not know whether it is still the holder.
func TestIsolatedHolderIsUncertain(t *testing.T) {
	in := silent(false, status.Signs{Port: status.Silent, LAN: status.Silent})
	i := &in.Self.Instances[0]
	i.State, i.Verified = "MASTER", &ipc.Verified{By: "lb1", At: now.Add(-time.Minute)}
	explained := func() (status.Status, string) {
		s := Assemble(in)
		var b strings.Builder
		s.Explain(&b, &s.Instances[0])
		return s, b.String()
	}
	if s, text := explained(); s.Instances[0].Owner != "lb2" || !strings.HasPrefix(text, "lb2 holds VI_1.") || s.Instances[0].Verified.By != "" || !strings.Contains(text, "Not verified now: another node reached it 59 s ago") {
		t.Errorf("with a working LAN, explain says\n%s", text)
	}
	in.Deaf = []string{"eth0"}
	s, text := explained()
	if x := s.Instances[0]; x.Owner != "lb2" || x.Verified != nil || s.Code() != 1 || !strings.HasPrefix(text, "VI_1: holder uncertain. lb2 claims it but gets no reply from any other node") || strings.Contains(text, "Verified") {
		t.Errorf("held by %q (%s), code %d\n%s", x.Owner, x.Held, s.Code(), text)
	}
	in.Others[0].Late = true
	if s, _ := explained(); s.Instances[0].Doubt == "" {
		t.Error("a node that only gossip still shows counts as contact")
	}
	in.Others[0].Signs.Port = status.Answers
	if s, _ := explained(); s.Instances[0].Doubt != "" {
		t.Error("the holder counts as cut off although another node's host replies")
	}
}

// If a vrrp process replies late, as on a busy machine, its latest report still applies.
func TestLateProcessIsNotAStall(t *testing.T) {
	for late, want := range map[time.Duration]string{400 * time.Millisecond: "lb1", 3 * time.Second: ""} {
		in := three()
		x := &in.Others[1]
		x.VRRPSilent, x.AsOf, x.Clock = true, now.Add(-late), now
		s := Assemble(in)
		if got, history := s.Instances[0].Owner, strings.Contains(strings.Join(s.Warnings, "\n"), "vrrp process on lb1"); got != want || history != (want == "") {
			t.Errorf("%s late: held by %q, %q", late, got, s.Warnings)
		}
	}
}

// A node that only a third node reaches is queried through that relay, and its report counts.
func TestNodeBehindARelayIsKnown(t *testing.T) {
	for signs, says := range map[status.Signs]string{
		{LAN: status.Silent}:                       "no traffic passes between them",
		{LAN: status.Answers, UDP: status.Silent}:  "allow TCP 7946 and UDP 7946 and 7947 between them",
		{LAN: status.Answers, UDP: status.Answers}: "allow TCP 7946 between them",
	} {
		in := three()
		in.Self.Instances[0].State, in.Self.Instances[0].Heard = "MASTER", nil
		signs.Address, signs.Port = "10.0.0.1:7946", status.Silent
		in.Others[1].Via, in.Others[1].Signs = "w", signs
		in.Quorum.Alive, in.Quorum.FailureTolerance = 2, 0
		s := Assemble(in)
		text := strings.Join(s.Warnings, "\n")
		for _, want := range []string{"held by lb2 and lb1 at once", "lb1 is reachable from w but not from lb2: " + says, "lb2 reaches only 2 of 3 voters"} {
			if !strings.Contains(text, want) || s.Code() != 2 {
				t.Errorf("code %d, %q is not in\n%s", s.Code(), want, text)
			}
		}
	}
}

// If a node is heard on one path but not on the other, the alarm names the port.
func TestClosedPortsAreNamed(t *testing.T) {
	in := three()
	in.Others[1].Signs = status.Signs{Address: "10.0.0.1:7946", UDP: status.Silent}
	want := "lb1 is reachable from lb2 by TCP but not by UDP, so its heartbeats do not arrive. Allow UDP 7946 and 7947 between them"
	if text := strings.Join(Assemble(in).Warnings, "\n"); !strings.Contains(text, want) {
		t.Errorf("with UDP closed:\n%s", text)
	}
	in.Others[1].Signs.Lossy = true
	if text := strings.Join(Assemble(in).Warnings, "\n"); !strings.Contains(text, "Gossip has lost lb1: many packets between lb2 and lb1 are lost") || strings.Contains(text, "Allow") {
		t.Errorf("where many packets are lost:\n%s", text)
	}
	in = three()
	in.Members[0].Wire = []string{"10.0.0.1:7951"}
	in.Members[1].Wire = []string{"10.0.0.2:7947"}
	holder, backup := &in.Others[1].Instances[0], &in.Self.Instances[0]
	holder.Stats.MeshSent = 100
	want = "lb2 hears the adverts of lb1 on the LAN but not on the peer link. Allow UDP 7947 from lb1 to lb2"
	if text := strings.Join(Assemble(in).Warnings, "\n"); strings.Contains(text, "peer link") {
		t.Errorf("with both paths working:\n%s", text)
	}
	backup.Heard = backup.Heard[:1]
	if text := strings.Join(Assemble(in).Warnings, "\n"); !strings.Contains(text, want) {
		t.Errorf("with the peer link closed:\n%s", text)
	}
	for _, name := range []string{"lb1", "lb2"} {
		in.Returned = []string{name}
		if text := strings.Join(Assemble(in).Warnings, "\n"); strings.Contains(text, "peer link") {
			t.Errorf("%s has just returned:\n%s", name, text)
		}
	}
	in.Returned = nil
	holder.Stats.MeshSent = 0
	if text := strings.Join(Assemble(in).Warnings, "\n"); strings.Contains(text, "peer link") {
		t.Errorf("nothing is sent there:\n%s", text)
	}
}

// A node that has replaced another one runs without the other's @id lines.
func TestIDLinesOfAReplacedNode(t *testing.T) {
	const want = "The configuration has lines for @lb9, which is not a member, and none for lb2"
	for ids, says := range map[string]bool{"lb1 lb9": true, "lb1 lb3": false, "": false} {
		in := three()
		in.Self.Config.ForOthers = strings.Fields(ids)
		s := Assemble(in)
		if got := strings.Contains(strings.Join(s.Warnings, "\n"), want); got != says {
			t.Errorf("%q: %v", ids, s.Warnings)
		}
	}
}

// On a lossy LAN, a missing advert means little: its sender still counts as the holder.
func TestLostAdvertsAreNoVacancy(t *testing.T) {
	for _, lossy := range []bool{false, true} {
		in := silent(false, status.Signs{Port: status.Silent, LAN: status.Answers, Lossy: lossy})
		in.Self.Instances[0].Heard = []ipc.Heard{{Source: "10.0.0.1", Wire: "lan", Priority: 150, AgeMS: 2500}}
		if s := Assemble(in); (s.Instances[0].Owner == "lb1") != lossy {
			t.Errorf("lossy %v: held by %q (%s)", lossy, s.Instances[0].Owner, s.Instances[0].Held)
		}
	}
}

// If a host's last advert has just arrived, it only shows at the next one whether the host is down
// or filters ARP.
func TestRecentAdvertLeavesTheCauseOpen(t *testing.T) {
	for age, want := range map[int64]string{400: "it has just failed or a filter blocks ARP", 4000: "silent on the LAN too. Check whether"} {
		in := silent(false, status.Signs{Port: status.Silent, LAN: status.Silent})
		in.Self.Instances[0].Heard = []ipc.Heard{{Source: "10.0.0.1", Wire: "lan", Priority: 150, AgeMS: age}}
		for _, a := range Assemble(in).Alarms {
			if strings.HasPrefix(a.Text, "lb1 is unreachable") && !strings.Contains(a.Text, want) {
				t.Errorf("heard %d ms ago: %s", age, a.Text)
			}
		}
	}
}

// A node whose own port is closed can reach the others, and learns from them that it is closed.
func TestNodeLearnsThatItsPortIsClosed(t *testing.T) {
	in := three()
	in.Members[1].Addr, in.ClosedFor = "10.0.0.2:7946", []string{"lb3", "lb1"}
	want := "lb2 replies to lb1 and lb3 on the LAN but not on the cluster port. Allow TCP 7946 to lb2"
	if s := Assemble(in); s.Code() != 1 || !strings.Contains(strings.Join(s.Warnings, "\n"), want) {
		t.Errorf("%q", s.Warnings)
	}
}

// A holder is not cut off while its peers' hosts reply on the LAN, whatever the mesh has lost.
func TestOnlyAHolderThatHearsNoHostMayBeCutOff(t *testing.T) {
	for sign, want := range map[status.Sign]bool{status.Silent: true, status.Answers: false} {
		in := silent(false, status.Signs{Port: status.Silent, LAN: sign})
		in.Self.Instances[0].State = "MASTER"
		if text := strings.Join(Assemble(in).Warnings, "\n"); strings.Contains(text, "lb2 cannot reach any other node. If it is cut off") != want {
			t.Errorf("their hosts are %s on the LAN:\n%s", sign, text)
		}
	}
}

// A frozen holder steps down when it thaws, long after the kernel has silenced it.
func TestThawRewritesNoHistory(t *testing.T) {
	in := three()
	in.Self.AsOf, in.Others[1].AsOf = now, now
	in.Self.Instances[0].Left = now.Add(-8 * time.Second)
	if i := Assemble(in).Instances[0]; !i.OwnerSince.Equal(now.Add(-time.Minute)) {
		t.Errorf("held since %s, %q", i.OwnerSince, i.OwnerReason)
	}
}
