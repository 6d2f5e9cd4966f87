package clonecheck

import (
	"maps"
	"slices"
	"time"
)

// Silence is how long the previous copy must have been unheard before another replaces it. Its
// lease promises have expired by then.
const Silence = 6 * time.Second

// Claim is the request that a starting node sends to each member.
type Claim struct {
	Start uint64 `json:"start"` // distinguishes the processes that use one identity
	Term  uint64 `json:"term"`  // the term on its own disk
	// Next is the term that it asks the member to commit to. 0 only asks for the member's view.
	Next   uint64        `json:"next,omitempty"`
	Waited time.Duration `json:"waited,omitempty"` // how long it has been asking
}

// maximum delay of a sign of life; an older one may predate the claim
const answerTime = time.Second

// Word is a member's reply to a Claim.
type Word struct {
	Node  string `json:"node,omitempty"` // the member that replies
	Old   bool   `json:"-"`              // the member's release does not know claims
	Known uint64 `json:"known"`          // the latest term that it knows for the identity
	Bound bool   `json:"bound,omitempty"`
	Heard bool   `json:"heard,omitempty"` // the identity was heard less than Silence ago, at Addr
	Addr  string `json:"addr,omitempty"`
	// the identity replied after the claim began, so there are two copies
	Both bool   `json:"both,omitempty"`
	Boot uint64 `json:"boot,omitempty"` // the boot number that the identity last used

	// Waits reports that the member is itself still waiting to start. Its reply counts unless a
	// member that runs or has stayed has met another copy of it, because copies must not vouch for
	// each other.
	Waits bool `json:"waits,omitempty"`
	// Stayed is Verdict.Stayed of a waiting member.
	Stayed  bool     `json:"stayed,omitempty"`
	Met     []string `json:"met,omitempty"`
	Product string   `json:"product,omitempty"` // product UUID of the member's machine
	Voters  []string `json:"voters,omitempty"`  // the voters in its committed log
	Floor
}

// Floor is a member's position in the Raft log. A voter whose disk was restored to an earlier state
// must not vote for a candidate below it.
type Floor struct {
	Term   uint64 `json:"log_term,omitempty"` // the member's current Raft term
	Commit Entry  `json:"commit,omitzero"`    // its last committed entry
}

// Entry identifies an entry of the Raft log.
type Entry struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// After reports whether a log that ends with e is more up to date than one that ends with o.
func (e Entry) After(o Entry) bool { return e.Term > o.Term || e.Term == o.Term && e.Index > o.Index }

// Life is a member's latest sign of life from an identity.
type Life struct {
	Ago      time.Duration // its age; if there was none, how long the member has been listening
	Answered time.Duration // time since the node itself last replied; negative if never
	Addr     string
	Boot     uint64
	Left     bool // the node announced its departure
}

// Register records the terms of the other nodes. Its exported fields are persisted.
type Register struct {
	Terms map[string]uint64 `json:"terms,omitempty"`
	// nodes that were running members while this node had its current term
	Met   []string `json:"met,omitempty"`
	bound map[string]binding
}

type binding struct {
	start uint64
	at    time.Duration
}

// Note records that a node is running with a term, and reports whether that is new.
func (r *Register) Note(node string, term uint64) bool {
	news := r.raise(node, term)
	if !slices.Contains(r.Met, node) {
		r.Met = append(slices.Clone(r.Met), node)
		return true
	}
	return news
}

// Forget drops the nodes that are no longer members. Copies of the Register are not affected.
func (r *Register) Forget(isGone func(node string) bool) {
	r.Met = slices.DeleteFunc(slices.Clone(r.Met), isGone)
	r.Terms = maps.Clone(r.Terms)
	maps.DeleteFunc(r.Terms, func(node string, _ uint64) bool { return isGone(node) })
}

func (r *Register) raise(node string, term uint64) bool {
	if term <= r.Terms[node] {
		return false
	}
	if r.Terms = maps.Clone(r.Terms); r.Terms == nil {
		r.Terms = map[string]uint64{}
	}
	r.Terms[node] = term
	return true
}

// Superseded reports whether a later term has replaced the given one. Terms start at 1.
func (r *Register) Superseded(node string, term uint64) bool {
	return term != 0 && term < r.Terms[node]
}

// Answer returns this member's reply to a claim. now is read from any monotonic clock.
func (r *Register) Answer(now time.Duration, node string, c Claim, life Life) Word {
	w := Word{Known: r.Terms[node], Met: r.Met, Addr: life.Addr, Boot: life.Boot}
	w.Heard = life.Ago < Silence && !life.Left
	w.Both = life.Answered >= 0 && life.Answered+answerTime < c.Waited
	if b, ok := r.bound[node]; ok && b.start != c.Start && now-b.at < Silence {
		w.Heard = true // another copy was attested recently and is about to start
	}
	if c.Next > w.Known && !w.Heard {
		r.raise(node, c.Next)
		if r.bound == nil {
			r.bound = map[string]binding{}
		}
		r.bound[node] = binding{c.Start, now}
		w.Bound = true
	}
	return w
}
