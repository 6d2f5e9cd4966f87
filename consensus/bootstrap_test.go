package consensus

import (
	"strings"
	"testing"
)

func voter(name string, expect int, edit ...func(*Peer)) Peer {
	p := Peer{UUID: "uuid-" + name, Name: name, Addr: name + ":7946", Role: Voter, Alive: true, Local: Local{Expect: expect, ClusterID: Blank}}
	for _, e := range edit {
		e(&p)
	}
	return p
}

func proposing(digest string) func(*Peer) { return func(p *Peer) { p.Local.Proposal = digest } }
func role(r Role) func(*Peer)             { return func(p *Peer) { p.Role = r } }
func started(at uint64) func(*Peer)       { return func(p *Peer) { p.Boot = at } }
func silent(p *Peer)                      { p.Local.ClusterID = "" }
func dead(p *Peer)                        { p.Alive = false }
func formed(id string) func(*Peer) {
	return func(p *Peer) { p.Local.Bootstrapped, p.Local.ClusterID = true, id }
}

func TestWhenAClusterIsFormed(t *testing.T) {
	abc := digestOf("edge", []Peer{voter("a", 3), voter("b", 3), voter("c", 3)})
	for _, c := range []struct {
		name    string
		self    Peer
		peers   []Peer
		servers string
		propose bool
		waiting string
	}{
		{"nothing is expected", voter("a", 0), nil, "", false, "no cluster yet; set bootstrap_expect, or run"},
		{"too few", voter("a", 3), []Peer{voter("b", 3)}, "", false, "2 of 3 expected voters are known (a, b)"},
		{"the dead do not count", voter("a", 3), []Peer{voter("b", 3), voter("c", 3, dead)}, "", false, "2 of 3 expected voters are known (a, b)"},
		{"observers do not count", voter("a", 3), []Peer{voter("b", 3), voter("c", 3, role(Observer))}, "", false, "2 of 3"},
		{"bootstrap_expect differs", voter("a", 3), []Peer{voter("b", 3), voter("c", 5)}, "", false, "this node has 3, c has 5) and must be the same"},
		{"enough, but nobody has agreed", voter("a", 3), []Peer{voter("b", 3), voter("c", 3)}, "", true, "a has not agreed"},
		{"one has not agreed", voter("a", 3, proposing(abc)), []Peer{voter("b", 3, proposing(abc)), voter("c", 3)}, "", true, "c has not agreed to form a cluster of a, b, c yet"},
		{"one proposes other voters", voter("a", 3, proposing(abc)), []Peer{voter("b", 3, proposing(abc)), voter("c", 3, proposing("else"))}, "", true, "c has not agreed"},
		{"all agree", voter("a", 3, proposing(abc)), []Peer{voter("b", 3, proposing(abc)), voter("c", 3, proposing(abc))}, "a b c", true, ""},
		{"all agree, the order of gossip does not matter", voter("c", 3, proposing(abc)), []Peer{voter("b", 3, proposing(abc)), voter("a", 3, proposing(abc))}, "a b c", true, ""},
		{"a witness votes", voter("a", 3, proposing(abc)), []Peer{voter("b", 3, proposing(abc)), voter("c", 3, proposing(abc), role(Witness))}, "a b c", true, ""},
		{"one was quicker with the same set", voter("a", 3, proposing(abc)), []Peer{voter("b", 3, proposing(abc), formed("")), voter("c", 3, proposing(abc))}, "a b c", true, ""},
		{"a peer has a cluster", voter("a", 3, proposing(abc)), []Peer{voter("b", 3, proposing(abc)), voter("c", 3, formed("x")), voter("d", 3)}, "", false, "a cluster exists on c; waiting for its leader"},
		{"a peer restarted with a cluster", voter("a", 3), []Peer{voter("b", 3, formed("x"))}, "", false, "a cluster exists on b"},
		{"a peer has not reported yet", voter("a", 3, proposing(abc)), []Peer{voter("b", 3, proposing(abc)), voter("c", 3, proposing(abc)), voter("d", 0, silent)}, "", false, "waiting for d to report whether a cluster exists"},
		{"an observer waits", voter("a", 3, role(Observer)), []Peer{voter("b", 3), voter("c", 3), voter("d", 3)}, "", false, "an observer does not form a cluster"},
		{"more than enough: the first ones do it", voter("a", 3, proposing(abc)), []Peer{voter("b", 3, proposing(abc)), voter("c", 3, proposing(abc)), voter("d", 3)}, "a b c", true, ""},
		{"more than enough: the others wait", voter("d", 3), []Peer{voter("a", 3), voter("b", 3), voter("c", 3)}, "", false, "a, b, c will form the cluster and admit this node"},
		{"more than enough: the earliest to start form it", voter("d", 3, started(1)), []Peer{voter("a", 3, started(4)), voter("b", 3, started(2)), voter("c", 3, started(3))}, "", true, "d has not agreed to form a cluster of b, c, d yet"},
		{"with a release that reports no protocol version, the names decide", voter("d", 3, started(1)), []Peer{voter("a", 3, started(4)), voter("b", 3), voter("c", 3, started(3))}, "", false, "a, b, c will form the cluster"},
		{"one alone, first proposing", voter("a", 1), nil, "", true, "a has not agreed"},
		{"one alone", voter("a", 1, proposing(digestOf("edge", []Peer{voter("a", 1)}))), nil, "a", true, ""},
	} {
		got := decide(c.self, c.peers, "edge")
		var servers []string
		for _, s := range got.servers {
			servers = append(servers, strings.TrimPrefix(string(s.ID), "uuid-"))
		}
		if strings.Join(servers, " ") != c.servers || (got.proposal != "") != c.propose || !strings.Contains(got.waiting, c.waiting) || (c.waiting == "") != (got.waiting == "") {
			t.Errorf("%s: got %+v", c.name, got)
		}
	}
}

func TestWhichSizeANodeAdopts(t *testing.T) {
	for name, c := range map[string]struct {
		self  Peer
		peers []Peer
		want  int
	}{
		"none if they are enough": {voter("a", 0), []Peer{voter("b", 2), voter("c", 2)}, 0},
		"the largest":             {voter("a", 0), []Peer{voter("b", 3), voter("c", 2), voter("d", 0)}, 3},
		"never 1":                 {voter("a", 0), []Peer{voter("b", 1)}, 0},
		"not of a dead node":      {voter("a", 0), []Peer{voter("b", 3, dead)}, 0},
		"not of a cluster":        {voter("a", 0), []Peer{voter("b", 3, formed("x"))}, 0},
		"not what it has adopted": {voter("a", 0), []Peer{voter("a", 3)}, 0},
		"none as an observer":     {voter("a", 0, role(Observer)), []Peer{voter("b", 3)}, 0},
	} {
		if got := unreachedSize(&c.self, c.peers); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestWhenAPairsSizeIsRaised(t *testing.T) {
	self := voter("a", 2)
	for name, c := range map[string]struct {
		peers []Peer
		want  bool
	}{
		"the others have grown":       {[]Peer{voter("b", 3), voter("c", 3)}, true},
		"the third has no size":       {[]Peer{voter("b", 3), voter("c", 0)}, true},
		"the pair can form":           {[]Peer{voter("b", 2), voter("c", 3)}, false},
		"the larger size cannot form": {[]Peer{voter("b", 5), voter("c", 5)}, false},
	} {
		if got := mayRaise(&self, c.peers, 2, unreachedSize(&self, c.peers)); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
