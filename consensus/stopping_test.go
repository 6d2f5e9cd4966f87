package consensus

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// scene returns a cluster with the servers of text (see servers), whose lease voters are its voters.
// After a name, ! marks a node that waits to stop, - one that has stopped, x one that has just
// crashed, and X one that crashed long ago. Names are one letter.
func scene(expect int, text string) *planInput {
	p := &planInput{
		state:  State{Cluster: Cluster{ID: "us"}, Nodes: map[string]NodeRecord{}, Removed: map[string]bool{}},
		roster: Roster{Stopping: map[string]uint64{}}, away: map[string]time.Duration{}, replaceAfter: 30 * time.Second, wall: time.Unix(1000, 0),
	}
	for _, word := range strings.Fields(text) {
		server := strings.TrimRight(word, "!-xX")
		peer := voter(strings.TrimPrefix(server, "~"), expect, formed("us"), ready, started(5))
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
		p.state.Nodes[peer.UUID] = NodeRecord{UUID: peer.UUID, Name: peer.Name, Addr: peer.Addr, Role: Voter}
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
			p.roster.retire(Retired{UUID: uuid, Rejoins: true}, c.successor)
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
		{"the leader goes last", "a! b! c d e", "demote b, demote a", 3, func(p *planInput) { p.leader = "uuid-a" }},
		{"a crash during a stop", "a! bx c ~d ~e", "demote b, promote d, promote e, demote a", 3, nil},
		{"a reboot in a cluster of three", "a- b c", "", 3, nil},
		{"a reboot in a cluster that expects five", "a- b c d e", "", 5, nil},
		{"the whole cluster stops", "a! b! c! d! e", "", 3, nil},
		{"surplus voters have crashed", "aX bX c d e", "demote a, demote b", 3, nil},
		{"a crash is waited for", "ax b c d e", "", 3, nil},
		{"a pair becomes a pair again", "a! b! c ~d", "demote a, promote d, demote b", 2, nil},
		{"leases keep the third voter", "a- b c", "", 2, func(p *planInput) { p.leased = true }},
		{"so does a witness", "a- b c", "", 2, func(p *planInput) { p.state.Nodes["uuid-c"] = NodeRecord{Role: Witness} }},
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
		{"a! b c ~d", "a b c", 3, HandoverSufficient},
		{"~a! b c d", "a b c d", 3, HandoverSufficient},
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
	for _, c := range []struct{ name, scene, newcomers, want string }{
		{"replaced", "~aX b c d", "d", "retire a, bar a, remove a"},
		{"it may be rebooting", "~ax b c d", "d", ""},
		{"nothing has replaced it", "~aX b c d", "", ""},
		{"a newcomer replaces one node", "~aX ~eX b c d", "d", "retire a, bar a, remove a"},
		{"a newcomer does not replace itself", "~aX b c d", "a", ""},
		{"the cluster is too small", "~aX b c dx", "d", ""},
	} {
		p := scene(3, c.scene)
		for _, name := range strings.Fields(c.newcomers) {
			p.roster.Newcomers = append(p.roster.Newcomers, Newcomer{UUID: "uuid-" + name})
		}
		if got := p.play(); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestANodeThatWentBeforeItsSuccessorCameExpiresAtOnce(t *testing.T) {
	for joinedAgo, expires := range map[int64]bool{5: true, 20: false} {
		p := scene(3, "~ax b c d")
		leftFor(10 * time.Second)(p)
		p.roster.Newcomers = []Newcomer{{UUID: "uuid-d", Joined: p.wall.Unix() - joinedAgo}}
		if got := p.play(); (got != "") != expires {
			t.Errorf("the successor joined %d s ago: %q", joinedAgo, got)
		}
	}
}

// A machine that was cut off and replaced joins again, and is then terminated.
func TestAReplacedNodeThatReturnsNeedsNoSecondSuccessor(t *testing.T) {
	for retired, want := range map[string]string{"a": "retire a, bar a, remove a", "z": ""} {
		p := scene(3, "~a b c d")
		delete(p.state.Nodes, "uuid-a")
		before := Roster{Retired: []Retired{{UUID: "previous", Name: retired, Rejoins: true}}}
		p.state.KV = map[string]Entry{RosterKey: {Value: before.encode()}}
		roster, _ := p.nextRoster(p.wall)
		p = scene(3, "~aX b c d")
		p.roster = roster
		if got := p.play(); got != want {
			t.Errorf("%s was replaced: got %q, want %q", retired, got, want)
		}
	}
}

func TestRosterIsBounded(t *testing.T) {
	p := scene(3, "a b c")
	p.state.Removed["by an operator"] = true
	for n := range 100 {
		uuid := fmt.Sprint("old-", n)
		p.state.Removed[uuid] = true
		p.roster.Stopping = map[string]uint64{uuid: 1}
		p.roster.Newcomers = append(p.roster.Newcomers, Newcomer{UUID: uuid, Joined: 1})
		p.roster.retire(Retired{UUID: uuid, Rejoins: true}, "")
		p.play()
		p.state.KV = map[string]Entry{RosterKey: {Value: p.roster.encode()}}
		p.roster, _ = p.nextRoster(time.Unix(2, 0))
	}
	r := p.roster
	if len(r.Retired) != maxRetired || len(r.Stopping) > 0 || len(r.Newcomers) > 3 || len(p.state.Removed) != maxRetired+1 {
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
