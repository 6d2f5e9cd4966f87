package consensus

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// scene returns a cluster with the servers of text (see servers), whose lease voters are its voters.
// After a name, ! marks a node that waits to stop, - one that has stopped, x one that has just
// crashed, and X one that crashed long ago. Names are one letter, and w and v are witnesses.
func scene(expect int, text string) *planInput {
	p := &planInput{
		state:  State{Cluster: Cluster{ID: "us"}, Nodes: map[string]NodeRecord{}, Removed: map[string]bool{}},
		roster: Roster{Stopping: map[string]uint64{}}, away: map[string]time.Duration{}, replaceAfter: 30 * time.Second, wall: time.Unix(1000, 0),
	}
	for word := range strings.FieldsSeq(text) {
		server := strings.TrimRight(word, "!-xX")
		peer := voter(strings.TrimPrefix(server, "~"), expect, formed("us"), ready, started(5))
		if peer.Name == "w" || peer.Name == "v" {
			peer.Role = Witness
		}
		mark := word[len(server):]
		peer.Alive = mark == "" || mark == "!"
		switch mark {
		case "!", "-":
			p.roster.Stopping[peer.UUID] = peer.Boot
		case "X":
			p.away[peer.UUID] = time.Hour
		}
		p.now.Servers = append(p.now.Servers, servers(server).Servers...)
		p.peers = append(p.peers, peer)
		p.state.Nodes[peer.UUID] = NodeRecord{UUID: peer.UUID, Name: peer.Name, Addr: peer.Addr, Role: peer.Role}
	}
	p.leaseVoters = p.voters()
	return p
}

// play applies the leader's changes until there are none, and returns them.
func (p *planInput) play() string {
	var steps []string
	for c, _ := p.next(); c != nil && len(steps) < 20; c, _ = p.next() {
		uuid := string(c.id)
		steps = append(steps, string(c.verb)+" "+strings.TrimPrefix(uuid, "uuid-"))
		switch at := p.at(uuid); c.verb {
		case promote:
			p.now.Servers[at].Suffrage = raft.Voter
		case demote:
			p.now.Servers[at].Suffrage = raft.Nonvoter
		case retire:
			p.roster.retire(Retired{UUID: uuid, Rejoins: true})
		case bar:
			p.state.Removed[uuid] = true
		case drop:
			p.now.Servers = slices.Delete(p.now.Servers, at, at+1)
		case forget:
			delete(p.state.Removed, uuid)
		case admit, move, replace: // no scene has a new node
		}
		p.leaseVoters = p.voters()
	}
	return strings.Join(steps, ", ")
}

// leftFor makes a the node that has announced its departure by gossip only.
func leftFor(d time.Duration) func(*planInput) {
	return func(p *planInput) {
		p.peers[0].Left = true
		p.away["uuid-a"] = d
	}
}

// announcedBy lets nodes announce their stops in this order.
func announcedBy(names ...string) func(*planInput) {
	return func(p *planInput) {
		for _, name := range names {
			p.roster.announceStop(p.peer("uuid-" + name))
		}
	}
}

func TestVotesAreHandedOn(t *testing.T) {
	for _, c := range []struct {
		name, scene, want string
		expect            int
		edit              func(*planInput)
	}{
		{"the standby votes first", "a! b c ~d", "promote d, demote a", 3, nil},
		{"a voter has stopped", "a- b c ~d", "demote a, promote d", 3, nil},
		{"it stopped before the standby came", "ax b c ~d", "demote a, promote d", 3, leftFor(restartTime)},
		{"it restarts", "ax b c ~d", "", 3, leftFor(time.Second)},
		{"all old nodes at once", "a! b! c! d e ~f", "demote a, demote b, promote f, demote c", 3, nil},
		{"in the order of the announcements", "a b c d e", "demote b, demote a", 3, announcedBy("b", "a")},
		{"only the latest announcement counts", "a b c d e", "demote b, demote a", 3, announcedBy("a", "b", "a")},
		{"an earlier release has announced first", "a b! c d e", "demote b, demote a", 3, announcedBy("a")},
		{"a crash during a stop", "a! bx c ~d ~e", "demote b, promote d, promote e, demote a", 3, nil},
		{"a reboot in a cluster of three", "a- b c", "", 3, nil},
		{"a reboot in a cluster that expects five", "a- b c d e", "", 5, nil},
		{"the whole cluster stops", "a! b! c! d! e", "", 3, nil},
		{"surplus voters have crashed", "aX bX c d e", "demote a, demote b", 3, func(p *planInput) {
			p.replaceAfter = time.Hour // so that they do not expire yet
		}},
		{"a crash is waited for", "ax b c d e", "", 3, nil},
		{"a pair becomes a pair again", "a! b! c ~d", "demote a, promote d, demote b", 2, nil},
		{"leases keep the third voter", "a- b c", "", 2, func(p *planInput) { p.leased = true }},
		{"so does a witness", "a- b w", "", 2, nil},
		{"a cluster that expects one keeps three", "a- b c", "", 1, nil},
		{"a voter whose disk fails needs a standby", "aX b c d e", "", 3, func(p *planInput) { p.peers[0] = voter("a", 3, formed("us"), failing) }},
		{"a handover never costs the quorum", "a! b c d e", "", 3, func(p *planInput) {
			failing(&p.peers[1])
			failing(&p.peers[2])
		}},
		{"a standby that stops gets no vote", "a- b c ~d!", "", 3, nil},
		{"a reboot in a cluster that expects four", "ax b c ~d", "", 4, leftFor(20 * time.Second)},

		{"a permanent machine stops", "a! b c d e", "", 0, nil},
		{"it has stopped", "ax b c ~d", "", 0, leftFor(20 * time.Second)},
		{"permanent machines have crashed", "aX bX c d e", "", 0, nil},
		{"a standby still replaces one", "aX b c ~d", "demote a, promote d", 0, nil},

		{"a witness stops", "w! a b c d", "", 3, nil},
		{"a witness is down", "wX a b c d", "", 3, nil},
		{"a standby does not replace it", "wX a b ~c", "", 0, nil},
		{"not even beside a second witness", "wX v a b c ~d", "", 0, nil},
		{"another witness replaces it", "wX a b ~v", "demote w, promote v", 0, nil},
		{"another witness has a vote", "w! a b c v", "demote w", 3, nil},
		{"the old witness stops last", "w a b v c ~d", "demote a, demote b, promote d, demote w", 3, announcedBy("a", "b", "w")},
		{"it has stopped beside its successor", "w- v c ~d", "demote w, promote d", 3, nil},
		{"the size includes both witnesses", "wX v a ~b", "", 4, nil},
		{"the node has started again", "a! b c ~d", "", 3, func(p *planInput) { p.peers[0].Boot++ }},
		{"the whole cluster boots", "a- b c ~d", "", 3, func(p *planInput) { p.peers = p.peers[1:] }},
		{"the last change has not reached the leases", "a! b c d", "", 3, func(p *planInput) { p.leaseVoters = p.leaseVoters[:3] }},
	} {
		p := scene(c.expect, c.scene)
		if c.edit != nil {
			c.edit(p)
		}
		if got := p.play(); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestWhenAStoppingVoterMayGo(t *testing.T) {
	for _, c := range []struct {
		scene, leaseVoters string
		expect             int
		want               Handover
	}{
		{"a! b c", "a b c", 3, HandoverNone},
		{"a! b", "a b", 2, HandoverNone},
		{"a! b! c! ~d", "a b c", 3, HandoverNone},
		{"a! b c d e", "a b c d e", 3, HandoverDone},
		{"a! b c ~d", "a b c", 3, HandoverDone},
		{"~a! b c d", "a b c d", 3, HandoverDone},
		{"a! b c ~d", "a b c", 0, HandoverNone},
		{"a! b c ~d", "a b c", 4, HandoverNone},
		{"w! a! b ~c ~d", "w a b", 3, HandoverNeeded},
		{"~a! b! c! d e", "b c d e", 3, HandoverDone},
		{"~a! b c d", "b c d", 3, HandoverDone},
		{"a! b! c! d e ~f", "a b c d e", 3, HandoverNeeded},
		{"a! d e ~b! ~c! ~f", "a b d e", 3, HandoverNeeded},
		{"a! bx c ~d", "a b c", 3, HandoverNeeded},
	} {
		p := scene(c.expect, c.scene)
		p.leased = true
		p.leaseVoters = strings.Fields("uuid-" + strings.ReplaceAll(c.leaseVoters, " ", " uuid-"))
		if got := p.handover("uuid-a"); got != c.want {
			t.Errorf("%s with the lease voters %s: stage %d, want %d", c.scene, c.leaseVoters, got, c.want)
		}
	}
	p := scene(3, "~a! b c d")
	p.peers[0].Role = Observer
	if got := p.handover("uuid-a"); got != HandoverNone {
		t.Errorf("an observer is in stage %d, although it has no vote", got)
	}
}

// A witness may keep its vote, but the nodes that stop before it count on that vote.
func TestWhenAStoppingWitnessMayGo(t *testing.T) {
	for text, want := range map[string]Handover{
		"w! a b":        HandoverNone,
		"w! a b ~c":     HandoverDone,
		"w! a! b ~c ~d": HandoverNeeded,
		"w! ~a- b c ~d": HandoverDone,
	} {
		if got := scene(3, text).handover("uuid-w"); got != want {
			t.Errorf("%s: stage %d, want %d", text, got, want)
		}
	}
}

// The last old node of a pair waits until its successor has the only other vote.
func TestWhenAStoppingNodeOfAPairMayGo(t *testing.T) {
	for text, want := range map[string]Handover{"a! b! c": HandoverNeeded, "a! ~b! c": HandoverDone, "a! b! c!": HandoverNone} {
		if got := scene(2, text).handover("uuid-a"); got != want {
			t.Errorf("%s: stage %d, want %d", text, got, want)
		}
	}
}

func TestANewNodeSettles(t *testing.T) {
	for text, isSettled := range map[string]bool{"b c d ~a": true, "b c ~a": false, "b c d ~a ~e": false, "a b c": true} {
		if got := scene(3, text).settling("uuid-a"); (got == "") != isSettled {
			t.Errorf("%s: %q", text, got)
		}
	}
	p := scene(3, "~a b c d")
	p.peers[0].Local.Ready = false
	if p.settling("uuid-a") == "" {
		t.Error("a standby that has not caught up is settled")
	}
}

func TestOnlyReplacedNodesExpire(t *testing.T) {
	const expires = "retire a, bar a, remove a"
	for _, c := range []struct {
		name, scene, want string
		expect            int
		edit              func(*planInput)
	}{
		{"replaced", "~aX b c d", expires, 3, nil},
		{"in a pair", "~aX b c", expires, 2, nil},
		{"two are replaced", "~aX ~eX b c d", expires + ", retire e, bar e, remove e", 3, nil},
		{"it may be rebooting", "~ax b c d", "", 3, leftFor(59 * time.Second)},
		{"the machines are permanent", "~aX b c d", "", 0, nil},
		{"the cluster is below its size", "~aX b c d", "", 4, nil},
		{"another node is down", "~aX b c dx", "", 3, nil},
		{"another node's disk fails", "~aX b c d", "", 3, func(p *planInput) { failing(&p.peers[3]) }},
		{"an observer replaces no node", "~aX b c ~d", "", 3, func(p *planInput) { p.peers[3].Role = Observer }},
		{"it has a vote", "wX b c d e", "", 3, func(p *planInput) { p.leaseVoters = nil }},
		{"it grants leases", "~aX b c d", "", 3, func(p *planInput) { p.leaseVoters = append(p.leaseVoters, "uuid-a") }},
		{"only its disk fails", "~aX b c d", "", 3, func(p *planInput) { p.peers[0] = voter("a", 3, formed("us"), failing) }},
		{"it is in maintenance", "~aX b c d", "", 3, func(p *planInput) { p.roster.Maintained = map[string]int64{"uuid-a": 2000} }},
	} {
		p := scene(c.expect, c.scene)
		if c.edit != nil {
			c.edit(p)
		}
		if got := p.play(); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestTheRosterRemembersMaintenance(t *testing.T) {
	p := scene(3, "a b ~cX ~dX ~eX ~fX")
	p.peers[0].MaintenanceEnd = 2000
	p.peers[2].MaintenanceEnd = 3000
	p.peers = p.peers[:4] // gossip has forgotten e and f
	stored := map[string]int64{"uuid-b": 2000, "uuid-d": 4000, "uuid-e": 5000, "uuid-f": p.wall.Unix(), "uuid-removed": 2000}
	want := map[string]int64{"uuid-a": 2000, "uuid-c": 3000, "uuid-d": 4000, "uuid-e": 5000}
	if got := p.maintained(stored); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAStoredRosterLosesOnlyWhatIsObsolete(t *testing.T) {
	const retired = `"retired":[{"uuid":"uuid-z","name":"z","rejoins":true}]}`
	p := scene(3, "a b- c")
	stored := `{"stopping":{"uuid-a":4,"uuid-b":5,"uuid-c":5},"newcomers":[{"uuid":"uuid-c","joined":999}],` + retired
	p.state.KV = map[string]Entry{RosterKey: {Value: []byte(stored)}}
	next, changed := p.nextRoster()
	if got, want := string(next.encode()), `{"stopping":{"uuid-b":5,"uuid-c":5},`+retired; got != want || !changed {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRosterIsBounded(t *testing.T) {
	p := scene(3, "a b c")
	p.state.Removed["by an operator"] = true
	for n := range 100 {
		uuid := fmt.Sprint("old-", n)
		p.state.Removed[uuid] = true
		p.roster.announceStop(&Peer{UUID: uuid, Boot: 1})
		p.roster.retire(Retired{UUID: uuid, Rejoins: true})
		p.play()
		p.state.KV = map[string]Entry{RosterKey: {Value: p.roster.encode()}}
		p.roster, _ = p.nextRoster()
	}
	r := p.roster
	if len(r.Retired) != maxRetired || len(r.Stopping)+len(r.StopOrder) > 0 || len(p.state.Removed) != maxRetired+1 {
		t.Errorf("roster %+v, barred %v", r, p.state.Removed)
	}
	if !p.state.Removed["by an operator"] || r.Rejoins("by an operator") {
		t.Error("an operator's removal has ended")
	}
}

func TestANodeThatHasSeenAClusterFormsNoOther(t *testing.T) {
	for _, refound := range []bool{false, true} {
		n := &Node{cfg: Config{DataDir: t.TempDir(), Refound: refound}}
		self := voter("a", 2)
		n.peers.Store(&[]Peer{voter("old", 2, formed("us"))})
		n.rememberCluster(&self, decision{})
		n.peers.Store(&[]Peer{voter("b", 2)})
		forms := n.rememberCluster(&self, decision{proposal: "a b"}).proposal != ""
		if forms != refound || hasSeenCluster(n.cfg.DataDir) == refound {
			t.Errorf("after an operator's reset: %v; forms a cluster: %v", refound, forms)
		}
	}
}

func TestHalfAdmittedNodesStartAgainAfterASuccession(t *testing.T) {
	known := []Server{{UUID: "uuid-a"}, {UUID: "uuid-b"}}
	peers := []Peer{voter("a", 2, formed("us")), voter("c", 2, formed("")), voter("d", 2)}
	if got := othersWithState("uuid-a", known, peers); !slices.Equal(got, []string{"uuid-b", "uuid-c"}) {
		t.Errorf("got %v", got)
	}
}
