package reassign

import "time"

const (
	// maxMisses is how many probes in a row a working holder may leave unanswered.
	maxMisses = 3
	// maxUnprobed applies instead if a node refuses the key, and a firewall may drop all probes. It is finite,
	// because that node may be waiting too.
	maxUnprobed = 30
	// joinTime is how long a node may look for its cluster before it is barred. It is shorter than VRRP's
	// default timer.
	joinTime = 2500 * time.Millisecond
)

// Verdict says whether a Newcomer may have the addresses.
type Verdict int

// The verdicts.
const (
	Proceed Verdict = iota // VRRP decides
	Inquire                // it may become MASTER, but moves nothing until the evidence is in
	Wait                   // another machine serves them, so it must not become MASTER
)

// Arrival is what a starting node knows.
type Arrival struct {
	Alone       bool // it expects other nodes and has met none
	KeyRefused  bool // a running node refuses it
	KnowsHolder bool // it has heard a holder, or has inherited the role from its previous process
	Holds       bool // it is MASTER, so it would answer its own probes
}

// Newcomer keeps a node that has not found its cluster from taking the addresses of a working holder.
// Such a node receives no adverts, so silence means nothing to it. The zero value has just started.
type Newcomer struct {
	began     time.Duration // when it first had to inquire; 0 before that
	holds     bool
	isSettled bool // it has known a holder, or been one

	isLocated bool // the provider has replied or failed
	isForeign bool // an unknown machine may have an address
	misses    int  // consecutive probes without a reply
	answered  bool // any probe has had a reply
}

// Located takes the provider's reply. mayBeForeign is also set if there was none.
func (n *Newcomer) Located(mayBeForeign bool) { n.isLocated, n.isForeign = true, mayBeForeign }

// Probed takes the result of one probe of the addresses.
func (n *Newcomer) Probed(answered bool) {
	if answered && !n.holds {
		n.misses, n.answered = 0, true
		return
	}
	n.misses++
}

// Judge returns the current verdict.
func (n *Newcomer) Judge(now time.Duration, a Arrival) Verdict {
	n.holds = a.Holds
	verdict := n.judge(now, a)
	n.isSettled = n.isSettled || a.KnowsHolder || a.Holds && verdict == Proceed
	return verdict
}

func (n *Newcomer) judge(now time.Duration, a Arrival) Verdict {
	isStranger := a.Alone || a.KeyRefused
	isFree := n.isLocated && !n.isForeign
	isAbandoned := n.misses >= maxUnprobed || n.misses >= maxMisses && (n.answered || !a.KeyRefused)
	if n.isSettled || a.KnowsHolder || !isStranger || isFree || isAbandoned {
		return Proceed
	}
	if n.began == 0 {
		n.began = now
	}
	isServed := n.isLocated && (n.answered || a.KeyRefused)
	if isServed && (a.Holds || now-n.began >= joinTime) {
		return Wait
	}
	return Inquire
}
