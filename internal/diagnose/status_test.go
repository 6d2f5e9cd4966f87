package diagnose

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

var now = time.Date(2026, 1, 2, 15, 0, 0, 0, time.UTC)

func inst(state string, prio int, source string) ipc.InstanceStatus {
	return ipc.InstanceStatus{
		Name: "VI_1", Family: 4, VRID: 51, Interface: "eth0", State: state, Since: now.Add(-time.Minute), Priority: prio, Effective: prio,
		VIPs: []string{"10.0.0.100/24"}, Source: source, Policy: "availability", AdvertMS: 1000, DownMS: 3600,
	}
}

func node(name, uuid string, live bool, i ...ipc.InstanceStatus) status.Node {
	return status.Node{Name: name, UUID: uuid, AsOf: now.Add(-time.Second), Live: live, Instances: i}
}

func three() Input {
	own := inst("BACKUP", 100, "10.0.0.2")
	own.Heard = []ipc.Heard{
		{Source: "10.0.0.1", Wire: "lan", AgeMS: 400}, {Source: "10.0.0.1", Node: "aa", Wire: "mesh", AgeMS: 100},
	}
	return Input{
		Self:    node("lb2", "bb", true, own),
		Others:  []status.Node{node("lb3", "cc", false, inst("BACKUP", 90, "10.0.0.3")), node("lb1", "aa", true, inst("MASTER", 150, "10.0.0.1"))},
		Cluster: "edge", Now: now,
		Quorum:  status.Quorum{Have: true, Leader: "lb3", Voters: 3, Alive: 3, FailureTolerance: 1},
		Members: []status.Member{{Name: "lb1", Status: "alive"}, {Name: "lb2", Status: "alive"}, {Name: "lb3", Status: "alive"}},
	}
}

// explainText returns the output of explain for an instance.
func explainText(s *status.Status, i *status.Instance) string {
	var text strings.Builder
	s.Explain(&text, i)
	return text.String()
}

// firstRow returns the cells of the first row of the table of instances. Each further line of the
// last column is a cell of its own.
func firstRow(s *status.Status) []string {
	var text strings.Builder
	s.Write(&text)
	row := regexp.MustCompile(`(?m)^VIP .*\n(?: .*\n)*(.*(?:\n .*)*)`).FindStringSubmatch(text.String())[1]
	return regexp.MustCompile(`\s{2,}`).Split(row, -1)
}

// backupsColumn returns the last column of firstRow, on one line.
func backupsColumn(s *status.Status) string {
	return strings.Join(firstRow(s)[5:], " ")
}

func TestHolderAndWhoHearsIt(t *testing.T) {
	s := Assemble(three())
	i := s.Instances[0]
	if i.Owner != "lb1" || i.Owners != nil || i.State != "BACKUP" {
		t.Errorf("owner %q (%v), state %q", i.Owner, i.Owners, i.State)
	}
	if len(i.Peers) != 2 || i.Peers[0].Node != "lb1" {
		t.Fatalf("peers %+v", i.Peers)
	}
	if got := []int64{*i.Peers[0].HeardMS, *i.Peers[0].MeshHeardMS}; !cmp.Equal(got, []int64{400, 100}) {
		t.Errorf("lb1 was heard %v ms ago", got)
	}
	if i.Peers[1].HeardMS != nil {
		t.Error("lb3 sends no adverts, yet it was heard")
	}
}

func TestUnreachableNodeIsReportedWithItsAge(t *testing.T) {
	s := Assemble(three())
	if !strings.Contains(strings.Join(s.Warnings, "\n"), "lb3 is unreachable (last report 1.0 s ago)") {
		t.Errorf("warnings %q", s.Warnings)
	}
}

func TestInstanceOfOthersIsShown(t *testing.T) {
	in := three()
	in.Self.Instances = nil
	s := Assemble(in)
	if len(s.Instances) != 1 || s.Instances[0].State != "" || s.Instances[0].Owner != "lb1" {
		t.Errorf("%+v", s.Instances)
	}
}

func TestSameVRIDWithOtherAddressesIsAnotherRouter(t *testing.T) {
	in := three()
	in.Others[1].Instances[0].VIPs = []string{"10.0.9.9/24"}
	s := Assemble(in)
	if len(s.Instances) != 2 || s.Instances[0].Owner != "" {
		t.Errorf("%d instances, owner %q", len(s.Instances), s.Instances[0].Owner)
	}
}

func TestForeignHolderIsNamedByAddress(t *testing.T) {
	in := three()
	in.Others = nil
	in.Self.Instances[0].Heard = []ipc.Heard{{Source: "10.0.0.77", Wire: "lan", Priority: 200, AgeMS: 900}}
	var b strings.Builder
	s := Assemble(in)
	s.Write(&b)
	if !strings.Contains(b.String(), "10.0.0.77") {
		t.Errorf("not in\n%s", b.String())
	}
	// A router that has been silent for more than an interval is not known to hold.
	for age, code := range map[int64]int{1700: 1, 3999: 1, 4000: 2} {
		in.Self.Instances[0].Heard[0].AgeMS = age
		if s := Assemble(in); s.Instances[0].Master != "" || s.Code() != code {
			t.Errorf("after %d ms: %q holds, code %d", age, s.Instances[0].Master, s.Code())
		}
	}
}

// Without a mesh nobody is a member, and a router that was heard may still follow.
func TestExplainWithoutAMesh(t *testing.T) {
	own := inst("BACKUP", 100, "10.0.0.2")
	own.Heard = []ipc.Heard{{Source: "10.0.0.77", Wire: "lan", Priority: 200, AgeMS: 900}}
	for state, want := range map[string]string{"BACKUP": "10.0.0.77 holds VI_1.\n", "MASTER": "If lb2 dies now: 10.0.0.77 takes over, if it is still running."} {
		own.State, own.Since = state, now.Add(-time.Second/2)
		s := Assemble(Input{Self: status.Node{Name: "lb2", AsOf: now, Live: true, Instances: []ipc.InstanceStatus{own}}, Now: now})
		var b strings.Builder
		if s.Explain(&b, &s.Instances[0]); !strings.Contains(b.String(), want) || strings.Contains(b.String(), "cluster") {
			t.Errorf("as %s:\n%s", state, b.String())
		}
	}
}

// An outsider that any node has heard stays known, even after it has resigned. A member that has
// left is not an outsider.
func TestOutsidersAreRemembered(t *testing.T) {
	in := three()
	in.Others[1].Instances[0].Heard = []ipc.Heard{
		{Source: "10.0.0.9", Wire: "lan", Usual: 220, AgeMS: 120000},
		{Source: "10.0.0.7", Wire: "lan", Priority: 80, AgeMS: 5000}, {Source: "10.0.0.7", Wire: "mesh", Node: "dd", Priority: 80, AgeMS: 5000},
	}
	in.Self.Instances[0].Heard = append(in.Self.Instances[0].Heard, ipc.Heard{Source: "10.0.0.9", Wire: "lan", Priority: 210, AgeMS: 180000})
	in.Self.Instances[0].Unicast = []string{"10.0.0.1", "10.0.0.3", "10.0.0.8", "10.0.0.9", "10.0.0.4"}
	in.Members = append(in.Members, status.Member{Name: "lb4", Addr: "10.0.0.4:7946"})
	i := Assemble(in).Instances[0]
	if d := cmp.Diff([]status.Router{{Address: "10.0.0.9", Priority: 220, HeardMS: 120000}}, i.Routers); d != "" {
		t.Error(d)
	}
	if d := cmp.Diff([]string{"10.0.0.8"}, i.SilentPeers); d != "" {
		t.Error(d)
	}
}

// A takeover is shown with the reason why the previous holder resigned. After that node restarts,
// its reason is unrelated and no longer shown.
func TestTakeoverShowsReasonOfResignation(t *testing.T) {
	in := three()
	in.Self.Instances[0].Reason = "maintenance: new kernel"
	in.Others[1].Instances[0].Reason = "10.0.0.2 resigned"
	in.Others[1].Instances[0].Cause = causeBy(reasoncode.MasterResigned, "10.0.0.2")
	in.Others[1].AsOf = in.Self.AsOf
	if got := Assemble(in).Instances[0].OwnerReason; got != "lb2 resigned: maintenance: new kernel" {
		t.Errorf("got %q", got)
	}
	in.Self.Instances[0].Reason, in.Self.Instances[0].Since = "startup", now.Add(-10*time.Second)
	if got := Assemble(in).Instances[0].OwnerReason; got != "lb2 resigned" {
		t.Errorf("after a restart: %q", got)
	}
}

func TestTextFitsATerminalAndAnswersFirst(t *testing.T) {
	var b strings.Builder
	s := Assemble(three())
	s.Write(&b)
	first, _, _ := strings.Cut(b.String(), "\n")
	if !strings.HasPrefix(first, "Served and redundant, with 1 alarm. Not fenced. edge: 2 of 3 nodes, quorum held, survives") {
		t.Errorf("first line %q", first)
	}
	if !strings.Contains(b.String(), "lb3 (unknown for 1.0 s)") || !strings.Contains(b.String(), "lb2 (100)") {
		t.Errorf("not in\n%s", b.String())
	}
}

func TestExplainSaysWhatWouldHappen(t *testing.T) {
	in := three()
	in.Self.Instances[0].Effective = 97
	in.Self.Instances[0].Terms = []ipc.Term{{Tracker: "script:chk_nginx", State: "down", Amount: -3, Cause: "exit 1"}}
	var b strings.Builder
	s := Assemble(in)
	s.Explain(&b, &s.Instances[0])
	for _, want := range []string{"lb1 holds VI_1.", "97 = 100 base - 3 (script:chk_nginx: exit 1)", "If lb1 dies now: lb2 takes over after 2.6 to 3.6 s."} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q is not in\n%s", want, b.String())
		}
	}
}

// The holder's control process stalls and gossip reports the node as dead, but its adverts continue.
func TestUnreachableHolderIsKnownByItsAdverts(t *testing.T) {
	in := three()
	for n := range in.Self.Instances[0].Heard {
		in.Self.Instances[0].Heard[n].Priority = 150
	}
	in.Others[1] = node("lb1", "aa", false, inst("UNKNOWN", 150, "10.0.0.1"))
	i := Assemble(in).Instances[0]
	if i.Owner != "lb1" || i.Owners != nil || i.Peers[0].State != "MASTER" {
		t.Errorf("owner %q (%v), shown as %q", i.Owner, i.Owners, i.Peers[0].State)
	}
	// Adverts older than the timer, and resignations, do not show a holder.
	for n := range in.Self.Instances[0].Heard {
		in.Self.Instances[0].Heard[n].AgeMS = 3600
	}
	if i := Assemble(in).Instances[0]; i.Owner != "" || i.Peers[0].State != "UNKNOWN" {
		t.Errorf("after the timer: owner %q, shown as %q", i.Owner, i.Peers[0].State)
	}
	in.Self.Instances[0].Heard = []ipc.Heard{{Source: "10.0.0.1", Wire: "lan", AgeMS: 10}}
	if i := Assemble(in).Instances[0]; i.Owner != "" {
		t.Errorf("after a resignation: owner %q", i.Owner)
	}
}

// Gossip lost a node before its addresses arrived.
func TestInstanceKnownWithoutItsAddressesIsTheSame(t *testing.T) {
	in := three()
	in.Others[0].Instances[0].VIPs = nil
	s := Assemble(in)
	if len(s.Instances) != 1 || len(s.Instances[0].Peers) != 2 {
		t.Errorf("%d instances, peers %+v", len(s.Instances), s.Instances[0].Peers)
	}
	if in.Others[0].Instances[0].VIPs != nil {
		t.Error("the report was changed")
	}
}

func TestTheSingleOwnersTakeoverIsShownAsVerifiedOrDoubted(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	holder := func(name string, v *ipc.Verified) status.Node {
		return status.Node{Name: name, Live: true, AsOf: at.Add(time.Minute), Instances: []ipc.InstanceStatus{{
			Name: "VI_1", Family: 4, VRID: 51, State: "MASTER", VIPs: []string{"10.0.0.100/24"}, Since: at, Verified: v,
		}}}
	}
	backup := holder("lb3", nil)
	backup.Instances[0].State = "BACKUP"
	for _, c := range []struct {
		name   string
		others []status.Node
		word   string
		json   string
		text   string
	}{
		{"confirmed", []status.Node{holder("lb1", &ipc.Verified{By: "lb2", At: at})}, "by lb2", `"verified":{"by":"lb2","at":"2026-01-02T03:04:05Z"}`, "lb2 reached lb1"},
		{"nobody yet", []status.Node{holder("lb1", &ipc.Verified{})}, "not yet", `"verified":{"by":""}`, "no other node has reached it"},
		{"doubted", []status.Node{holder("lb1", &ipc.Verified{Doubt: "lb2 finds it silent"})}, "doubted!", `"doubt":"lb2 finds it silent"`, "Not verified: lb2 finds it silent."},
		{"no mesh", []status.Node{holder("lb1", nil)}, "-", `"verified":null`, ""},
		{"two owners", []status.Node{holder("lb1", &ipc.Verified{By: "lb2"}), holder("lb2", nil)}, "-", `"verified":null`, ""},
	} {
		s := Assemble(Input{Self: backup, Others: c.others, Now: at.Add(time.Minute)})
		var text strings.Builder
		s.Explain(&text, &s.Instances[0])
		raw, err := json.Marshal(&s.Instances[0])
		if err != nil {
			t.Fatal(err)
		}
		if got := firstRow(&s)[3]; got != c.word || !strings.Contains(string(raw), c.json) || !strings.Contains(text.String(), c.text) {
			t.Errorf("%s: %q\n%s\n%s", c.name, got, raw, text.String())
		}
		if doubted := strings.Contains(strings.Join(s.Warnings, " "), "finds it silent"); doubted != (c.word == "doubted!") {
			t.Errorf("%s: warnings %q", c.name, s.Warnings)
		}
	}
}

// An unreachable node is never shown as holding, whatever it reported last.
func TestUnreachableNodeIsUnknown(t *testing.T) {
	in := three()
	in.Self.Instances[0].Heard = []ipc.Heard{{Source: "10.0.0.1", Wire: "lan", Priority: 150, AgeMS: 4500}}
	in.Others[1].Live = false
	s := Assemble(in)
	i := &s.Instances[0]
	if i.Owner != "" || i.Held != status.ByUnknown || i.Peers[len(i.Peers)-1].State != "UNKNOWN" || s.Code() != 2 {
		t.Errorf("held by %q (%s), peers %+v, code %d", i.Owner, i.Held, i.Peers, s.Code())
	}
	// The same applies to a node whose vrrp process is stalled.
	in.Others[1].Live, in.Others[1].VRRPSilent = true, true
	if i := Assemble(in).Instances[0]; i.Owner != "" || i.Held != status.ByUnknown {
		t.Errorf("with a stalled vrrp process: held by %q (%s)", i.Owner, i.Held)
	}
}

func TestSinceIsConvertedToTheLocalClock(t *testing.T) {
	in := three()
	in.Others[1].AsOf = now.Add(time.Hour) // its clock is wrong
	in.Others[1].Instances[0].Since = in.Others[1].AsOf.Add(-5 * time.Second)
	if got := Assemble(in).Instances[0].OwnerSince; !got.Equal(now.Add(-5 * time.Second)) {
		t.Errorf("since %s, now is %s", got, now)
	}
}

func TestBackupsAreListedInOrderOfSuccession(t *testing.T) {
	in := three()
	in.Others[0].Live = true
	in.Others[0].Instances[0].Effective = 120
	at := inst("FAULT", 240, "10.0.0.4")
	at.Reason = "link:eth0 is down"
	in.Others = append(in.Others, node("lb4", "dd", true, at), node("lb0", "ee", false, inst("MASTER", 250, "10.0.0.5")))
	s := Assemble(in)
	row := backupsColumn(&s)
	if want := "lb3 (120), lb2 (100), lb4 (240: FAULT), lb0 (unknown for 1.0 s)"; row != want {
		t.Errorf("got  %s\nwant %s", row, want)
	}
	var b strings.Builder
	s.Explain(&b, &s.Instances[0])
	if !strings.Contains(b.String(), "If lb1 dies now: lb3 takes over after 2.6 to 3.6 s.") {
		t.Errorf("got\n%s", b.String())
	}
}

// An unheard holder has released the address. That is reported once, without the internal tracker's
// name.
func TestInternalTrackerIsNotShown(t *testing.T) {
	in := three()
	i := &in.Self.Instances[0]
	i.State, i.Reason, i.Verdict, i.VerdictText = "FAULT", "mute:VI_1 is down: members do not hear it", "mute", "shut: nobody hears it"
	i.Cause = mutedCause("VI_1")
	i.Terms = []ipc.Term{{Tracker: "mute:VI_1", State: "down", Fault: true, Cause: "members do not hear it"}, {Tracker: "link:eth0", State: "down", Fault: true}}
	s := Assemble(in)
	var b strings.Builder
	s.Explain(&b, &s.Instances[0])
	text := strings.Join(s.Warnings, "\n")
	if strings.Contains(text+b.String(), "mute:") || strings.Count(text, "VI_1 on lb2") != 1 || !strings.Contains(b.String(), "base [FAULT by link:eth0]  (members do not hear it)") {
		t.Errorf("%s\n%s", text, b.String())
	}
}

// An instance that follows another member of its sync group into FAULT names that member. So does
// its successor, which heard the resignation from that member's source address.
func TestSyncGroupFaultNamesTheMember(t *testing.T) {
	in := three()
	own, holder := &in.Self.Instances[0], &in.Others[1].Instances[0]
	other := inst("FAULT", 100, "10.9.0.2")
	other.Name, other.VRID, other.VIPs = "VI_2", 52, []string{"10.9.0.100/24"}
	own.State, own.Reason = "FAULT", "mute:VI_2 is down: members do not hear it"
	own.Cause, holder.Cause = mutedCause("VI_2"), causeBy(reasoncode.MasterResigned, "10.9.0.2")
	in.Self.Instances = append(in.Self.Instances, other)
	holder.Reason, in.Others[0].Live = "10.9.0.2 resigned", true
	s := Assemble(in)
	const so = "VI_2 of its sync group is down: members do not hear it"
	if i := &s.Instances[0]; i.Reason != so || i.OwnerReason != "lb2 resigned: "+so || !strings.Contains(explainText(&s, i), " ago: "+i.OwnerReason+".\n") {
		t.Errorf("%q, %q, %q", i.Reason, i.OwnerReason, explainText(&s, i))
	}
}

// With equal priorities the higher address wins, whichever node is queried.
func TestEveryNodeGivesTheSameOrder(t *testing.T) {
	all := []status.Node{
		node("lb1", "aa", true, inst("MASTER", 150, "10.0.0.1")), node("lb2", "bb", true, inst("BACKUP", 100, "10.0.0.2")),
		node("lb3", "cc", true, inst("BACKUP", 100, "10.0.0.10")), node("lb4", "dd", true, inst("BACKUP", 100, "10.0.0.4")),
	}
	for n := range all {
		in := three()
		in.Self, in.Others = all[n], slices.Delete(slices.Clone(all), n, n+1)
		s := Assemble(in)
		if row := backupsColumn(&s); row != "lb3 (100), lb4 (100), lb2 (100)" {
			t.Errorf("%s says %s", in.Self.Name, row)
		}
	}
}

// The quorum's description matches its numbers.
func TestQuorumTextMatchesItsNumbers(t *testing.T) {
	for want, q := range map[string]status.Quorum{
		"No quorum. Configuration pushes and joins are blocked until 2 of 3 voters run": {Voters: 3, Alive: 1},
		"lb2 knows of no leader": {Voters: 3, Alive: 3},
		"The disk of lb1 is not writable, so it cannot vote. One more failure loses quorum": {Have: true, Voters: 3, Alive: 3, Failing: "lb1"},
		"The set of voters is changing":                               {Have: true, Voters: 3, Alive: 3},
		"Only 2 of 3 voters are up, so one more failure loses quorum": {Have: true, Voters: 3, Alive: 2},
	} {
		in := three()
		in.Quorum = q
		if text := strings.Join(Assemble(in).Warnings, "\n"); !strings.Contains(text, want) {
			t.Errorf("%+v: got %s", q, text)
		}
	}
}

// The output fits 80 columns, whatever is wrong.
func TestTextFitsEightyColumns(t *testing.T) {
	in := three()
	in.Cluster = "production-frankfurt"
	for n := range 6 {
		dead := node("loadbalancer-"+strings.Repeat("x", n), "u"+strings.Repeat("x", n), false, inst("MASTER", 200-n, "10.0.0.5"))
		in.Others = append(in.Others, dead)
	}
	long := inst("BACKUP", 100, "fe80::2")
	long.Family, long.VRID, long.VIPs, long.Name = 6, 7, []string{"2001:db8:1234:5678:9abc:def0:1234:5678/64"}, "VI_office_uplink_6"
	in.Self.Instances = append(in.Self.Instances, long)
	for _, list := range [][]ipc.InstanceStatus{in.Self.Instances, in.Self.Instances[:1]} {
		in.Self.Instances = list
		var b strings.Builder
		s := Assemble(in)
		s.Write(&b)
		head, below, _ := strings.Cut(b.String(), "\n")
		if !strings.Contains(head, "quorum held") {
			t.Errorf("the first line, which scripts read, is %q", head)
		}
		for line := range strings.Lines(below) {
			if n := len([]rune(strings.TrimSuffix(line, "\n"))); n > 80 {
				t.Errorf("%d columns: %s", n, line)
			}
		}
		if t.Failed() {
			t.Logf("\n%s", b.String())
		}
	}
}

func TestAddressNamesItsInstance(t *testing.T) {
	s := Assemble(three())
	for _, name := range []string{"VI_1", "10.0.0.100", "10.0.0.100/24"} {
		if found := s.Named(name); len(found) != 1 {
			t.Errorf("%s names %d instances", name, len(found))
		}
	}
	if found := s.Named("10.0.0.1"); len(found) != 0 {
		t.Errorf("an address that is not virtual names %s", found[0].Name)
	}
}

func TestHeadlineCountsTheVotersOfAQuorum(t *testing.T) {
	s := Assemble(three())
	for n := range s.Members[1:] {
		s.Members[n+1].Status = status.MemberSuspect
	}
	var got strings.Builder
	s.Write(&got)
	if want := "Served and redundant, with 1 alarm. Not fenced. edge: 2 of 3 nodes, quorum held"; !strings.HasPrefix(got.String(), want) {
		t.Errorf("got %q, want the prefix %q", got.String(), want)
	}
}
