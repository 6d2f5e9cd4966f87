package connreset

import (
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/connreset/connlist"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

var vip = connlist.Address{IP: netip.MustParseAddr("10.0.0.1")}

type fakeHost struct {
	host.Host
	members []mesh.Node
}

func (h *fakeHost) Members() []mesh.Node { return h.members }

func member(name, state string, priority int, since time.Time) mesh.Node {
	return mesh.Node{Name: name, Status: mesh.Alive, Digest: mesh.Digest{Instances: []mesh.Instance{
		{Name: "VI", Family: 4, VRID: 1, State: state, Effective: priority, Since: since},
	}}}
}

// holder returns a Service that holds vip. Its goroutines do not run, so it never calls the kernel.
func holder(members ...mesh.Node) *Service {
	s := New(&fakeHost{members: members}, Settings{Log: slog.New(slog.DiscardHandler), Clustered: func() bool { return true }})
	s.running = true
	s.Apply(&settings.Connections{Instances: []settings.EndConnections{
		{Instance: "VI", Family: 4, VRID: 1, Addresses: []settings.ConnectionAddress{{IP: vip.IP}}},
	}})
	s.Changed(&ipc.State{Kind: ipc.Instance, Name: "VI", To: ipc.Master})
	return s
}

func TestListRecipients(t *testing.T) {
	suspect, renamed, unrelated := member("suspect", "BACKUP", 200, time.Time{}), member("renamed", "BACKUP", 90, time.Time{}), member("unrelated", "BACKUP", 250, time.Time{})
	suspect.Status = mesh.Suspect
	renamed.Digest.Instances[0].Name, renamed.Digest.Instances[0].VIPs = "other", []string{"10.0.0.1/24"}
	unrelated.Digest.Instances[0].Name = "other"
	s := holder(suspect, renamed, unrelated, member("last", "BACKUP", 50, time.Time{}), member("first", "BACKUP", 100, time.Time{}),
		member("faulty", "FAULT", 150, time.Time{}), member("holder", "MASTER", 10, time.Time{}))
	if got := recipients(routersOf(s.host.Members()).peers(s.instances["VI"])); !slices.Equal(got, []string{"first", "renamed", "holder"}) {
		t.Errorf("got %v", got)
	}
}

// closes reports whether the ledger has a Close for now.
func closes(s *Service) bool {
	for action := s.ledger.Next(s.now()); action != nil; action = s.ledger.Next(s.now()) {
		switch action.(type) {
		case connlist.Close:
			return true
		case connlist.Poll:
			s.ledger.PollFailed(s.now())
		}
	}
	return false
}

func TestAStopClosesSocketsOnlyIfARouterMayTakeOver(t *testing.T) {
	keepalived := []ipc.Heard{{Source: "10.0.0.9", Wire: ipc.WireLAN, AgeMS: 60_000}}
	formerMember := append(slices.Clone(keepalived), ipc.Heard{Source: "10.0.0.9", Node: "01", Wire: ipc.WireMesh, AgeMS: 60_000})
	for name, c := range map[string]struct {
		members []mesh.Node
		heard   []ipc.Heard
		want    bool
	}{
		"a backup":           {[]mesh.Node{member("b", "BACKUP", 100, time.Time{})}, nil, true},
		"a keepalived":       {nil, keepalived, true},
		"a member in FAULT":  {[]mesh.Node{member("b", "FAULT", 100, time.Time{})}, nil, false},
		"a member that died": {nil, formerMember, false},
	} {
		s := holder(c.members...)
		s.instances["VI"].hasOutsider = hasOutsider(&ipc.InstanceStatus{Heard: c.heard})
		s.Changed(&ipc.State{Kind: ipc.Instance, Name: "VI", To: ipc.Stopped})
		s.spareOrphans()
		s.ledger.Stop(s.now())
		if got := closes(s); got != c.want {
			t.Errorf("with %s: the sockets are closed: %t, want %t", name, got, c.want)
		}
	}
}

func TestAReturningMemberGetsTheListsOfLostAddresses(t *testing.T) {
	s := holder()
	s.memberReturned(nil)
	if len(s.lost) > 0 {
		t.Error("the recipients are chosen anew although no address is lost")
	}
	s.Changed(&ipc.State{Kind: ipc.Instance, Name: "VI", To: ipc.Backup})
	<-s.lost
	s.memberReturned(nil)
	if len(s.lost) == 0 {
		t.Error("the recipients are not chosen anew")
	}
}

func TestSuccessorDetection(t *testing.T) {
	virtual.Test(t, testSuccessorDetection)
}

func testSuccessorDetection(t *testing.T) {
	heard := func(h ipc.Heard) []ipc.Heard { return []ipc.Heard{h} }
	for name, c := range map[string]struct {
		heard  []ipc.Heard
		gossip mesh.Node
		want   bool
	}{
		"a new advert":            {heard: heard(ipc.Heard{Priority: 100}), want: true},
		"an old advert":           {heard: heard(ipc.Heard{Priority: 100, AgeMS: time.Hour.Milliseconds()})},
		"a resignation":           {heard: heard(ipc.Heard{})},
		"other addresses":         {heard: heard(ipc.Heard{Priority: 100, Foreign: true})},
		"gossip of a new holder":  {gossip: member("n", "MASTER", 100, time.Now().Add(time.Hour)), want: true},
		"gossip of a predecessor": {gossip: member("n", "MASTER", 100, time.Now().Add(-time.Hour))},
	} {
		s := holder(c.gossip)
		s.Observe(&ipc.Snapshot{At: time.Now(), Instances: []ipc.InstanceStatus{{Name: "VI", State: "FAULT", Heard: c.heard}}})
		s.chooseBackups()
		if got := !s.awaitsSuccessor(); got != c.want || !s.ledger.IsLost(vip) {
			t.Errorf("%s: successor known: %v", name, got)
		}
	}
}

func TestClientsAreNotifiedOnlyAfterTheProviderHasSwitched(t *testing.T) {
	here, elsewhere := ipc.CloudPlace{Here: true}, ipc.CloudPlace{At: "n2"}
	takeover := time.Now()
	before, after := takeover.Add(-time.Second), takeover.Add(time.Second)
	for c, want := range map[*ipc.Cloud]bool{
		{Read: after, Places: []ipc.CloudPlace{here}}:            true,
		{Read: after, Places: []ipc.CloudPlace{here, elsewhere}}: false,
		{Read: before, Places: []ipc.CloudPlace{here}}:           false,
		{Read: after}: true,
		{}:            false,
	} {
		if hasArrived(c, takeover) != want {
			t.Errorf("%+v: want %v", *c, want)
		}
	}
}

func TestAlarms(t *testing.T) {
	s := holder(member("backup", "BACKUP", 100, time.Time{}))
	expect := func(want string) {
		t.Helper()
		n := status.Node{Instances: []ipc.InstanceStatus{{Name: "VI", State: "MASTER"}}}
		s.Report(&n)
		if want == "" && len(n.Alarms) > 0 || want != "" && (len(n.Alarms) != 1 || !strings.Contains(n.Alarms[0].Text, want)) {
			t.Errorf("want %q, got %+v", want, n.Alarms)
		}
	}
	reply := func(r connlist.Reply) {
		s.ledger.Polled(s.now(), 0, map[connlist.Address][]connlist.Conn{vip: nil})
		s.chooseBackups()
		for action := s.ledger.Next(s.now()); action != nil; action = s.ledger.Next(s.now()) {
			if send, ok := action.(connlist.Send); ok {
				s.ledger.Delivered(s.now(), send.To, r)
				r = connlist.Reply{}
			}
		}
	}
	expect("")
	s.started = s.started.Add(-unsharedAlarm)
	reply(connlist.Reply{Ignored: []connlist.Address{vip}})
	expect("no backup has the connection list of VI")
	s.started = s.started.Add(-unsharedAlarm)
	reply(connlist.Reply{Resync: true}) // the backup has got the keyword
	expect("")

	h := s.host.(*fakeHost)
	backups := h.members
	h.members, s.started = nil, s.started.Add(-unsharedAlarm)
	s.chooseBackups()
	h.members = backups // a backup that has just returned gets time for its copy
	expect("")

	s.closeErr = unix.EOPNOTSUPP
	expect("CONFIG_INET_DIAG_DESTROY")
	s.closeErr, s.listErr = nil, unix.ENOENT
	expect("CONFIG_INET_TCP_DIAG")
	s.listErr = nil
	var conns []connlist.Conn
	for n := range connlist.MaxConns + 7 {
		conns = append(conns, connlist.NewConn(uint16(1+n/1000), netip.AddrPortFrom(vip.IP.Next(), uint16(1+n%1000))))
	}
	s.ledger.Polled(s.now(), 0, map[connlist.Address][]connlist.Conn{vip: conns})
	expect("7 TCP connections beyond the limit")
}

func TestARestartedHolderFetchesListsOnlyAfterARecentTakeover(t *testing.T) {
	virtual.Test(t, testARestartedHolderFetchesListsOnlyAfterARecentTakeover)
}

func testARestartedHolderFetchesListsOnlyAfterARecentTakeover(t *testing.T) {
	for held, want := range map[time.Duration]bool{time.Second: true, time.Hour: false} {
		s := holder()
		s.Changed(&ipc.State{Kind: ipc.Instance, Name: "VI", To: ipc.Backup})
		s.ledger.Next(s.now()) // the Fetch of the first takeover
		now := time.Now()
		s.Observe(&ipc.Snapshot{At: now, Instances: []ipc.InstanceStatus{{Name: "VI", State: "MASTER", Since: now.Add(-held)}}})
		if _, got := s.ledger.Next(s.now()).(connlist.Fetch); got != want {
			t.Errorf("after holding for %v it fetches: %v", held, got)
		}
	}
}
