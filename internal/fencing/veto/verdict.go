package veto

import (
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Verdict is the machine's conclusion about a master that is silent on the LAN.
type Verdict uint8

// The verdicts. Vetoed to Waiting keep a backup waiting; Stalled to Split let it take over.
const (
	Unneeded        Verdict = iota // adverts arrive on the LAN, or no round has ended yet
	Vetoed                         // the holder is confirmed
	NotHeard                       // the holder is confirmed, but its address is silent on the LAN
	Isolated                       // the holder is confirmed, and nothing on the LAN replies to this node
	TwoHolders                     // two members report that they are master
	Waiting                        // the previous holder is the better candidate, and gets one interval
	Stalled                        // the holder is master, but its last advert is older than 2A
	Unfit                          // the holder is in FAULT, INIT or STOP
	Lapsed                         // the holder has become backup
	UnknownInstance                // the holder does not have the instance
	Yielded                        // the holder released the address after a complaint
	NoReply                        // the holder did not reply to a complaint
	NoAnswer                       // the holder did not answer the query
	Split                          // the holder serves another part of the LAN
)

// verdicts has the keyword of each verdict, and the reason for those that take over.
var verdicts = [...]struct {
	word   string
	code   reasoncode.Code
	reason string
}{
	Unneeded:        {},
	Vetoed:          {word: "vetoed"},
	NotHeard:        {word: "mute"},
	Isolated:        {word: "deaf"},
	TwoHolders:      {word: "two holders"},
	Waiting:         {word: "waiting"},
	Stalled:         {"wedged", reasoncode.HolderStalled, "the holder's adverts are older than two intervals"},
	Unfit:           {"unfit", reasoncode.HolderUnfit, "the holder is in FAULT or not running"},
	Lapsed:          {"lapsed", reasoncode.HolderReleased, "the holder is no longer MASTER"},
	UnknownInstance: {"unknown instance", reasoncode.HolderLacksInstance, "the holder does not have this instance"},
	Yielded:         {"yielded", reasoncode.HolderYielded, "the holder released the address because it was unreachable"},
	NoReply:         {"no reply", reasoncode.HolderSilentOnLAN, "the holder's address is silent and it did not reply"},
	NoAnswer:        {"no answer", reasoncode.HolderUnreachable, "no answer from the holder"},
	Split:           {"split", reasoncode.HolderAcrossSplit, "the LAN is split, and the holder is on another part"},
}

// InWords translates the keyword of a verdict for humans.
func InWords(verdict string) string {
	switch verdict {
	case "mute":
		return "not heard"
	case "deaf":
		return "isolated"
	case "wedged":
		return "stalled"
	}
	return verdict
}

// String returns the verdict's keyword, which is part of the JSON of status. It is empty for
// Unneeded.
func (v Verdict) String() string { return verdicts[v].word }

// TakesOver reports whether the verdict lets a Backup take over.
func (v Verdict) TakesOver() bool { return v >= Stalled }

// LANEvidence is the result of a backup's probe of the LAN.
type LANEvidence uint8

// The kinds of evidence. NoEvidence means that probing is off or useless, so the holder's answer is
// trusted.
const (
	NoEvidence LANEvidence = iota
	VIPAnswers
	NeighbourAnswers // and the address does not
	NothingAnswers
)

// String describes the evidence for humans.
func (e LANEvidence) String() string {
	return [...]string{
		NoEvidence:       "no result from LAN probes",
		VIPAnswers:       "the address answers on the LAN",
		NeighbourAnswers: "the address is silent, but a neighbour answers",
		NothingAnswers:   "nothing answers on the LAN",
	}[e]
}

// Direction says where adverts are lost, judged by which other members receive them.
type Direction uint8

// The directions of a loss.
const (
	OneWay            Direction = iota // there is no third member to compare with
	UnheardHere                        // other members receive the adverts
	UnheardEverywhere                  // no member does
)

// PreemptBlock is the reason why a node does not preempt a master of lower priority.
type PreemptBlock uint8

// The reasons not to preempt. In each case the master would yield to an advert on the peer link,
// and clients might then reach nobody.
const (
	NotBlocked  PreemptBlock = iota
	Unanswered               // nothing on the LAN replies to this node
	CannotSend               // its kernel refuses its adverts
	HoldOffRuns              // it released the address because members did not hear it, and waits
)

var blocks = [...]struct {
	text    string // for people
	verdict Verdict
}{
	NotBlocked:  {"", Unneeded},
	Unanswered:  {"nothing on the LAN answers this node", Isolated},
	CannotSend:  {"its kernel refuses its adverts (check the output firewall)", Waiting},
	HoldOffRuns: {"other nodes could not reach its address when it was last MASTER", Waiting},
}

// String describes the reason for humans. It is empty for NotBlocked.
func (b PreemptBlock) String() string { return blocks[b].text }

// Detail is the evidence behind a verdict, for status and explain.
type Detail struct {
	// Holder is zero if no member is known to hold.
	Holder NodeID
	// Other is the second master of TwoHolders. It is zero for a router that is no member.
	Other NodeID
	// OtherOnLAN is set if Other is heard on the LAN and Holder is not.
	OtherOnLAN bool
	// Since is when the verdict last changed.
	Since vrrp.Instant
	// LANSilent is the time since the last advert on the LAN, or since this node became backup.
	LANSilent time.Duration
	Evidence  LANEvidence
	Direction Direction
	// Declined is set if the holder has refused to release the address after a complaint.
	Declined bool
	Blocked  PreemptBlock
	// Shut is set while this node is in FAULT because its own address was unheard.
	Shut bool
	// AwaitsAdvert is set while the verdict is no news, because the holder has only just become reachable.
	AwaitsAdvert bool
	// Last is the latest verdict that led to a takeover, and LastAt its time.
	Last   Verdict
	LastAt vrrp.Instant
}
