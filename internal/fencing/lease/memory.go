package lease

import (
	"encoding/binary"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Memory is the state that a voter must not forget, normally a memory-mapped file that outlives the
// process. It consists of a header, maxRecords holder records and maxGrants grants. Each word is
// written whole, and in such an order that a crash in between leaves too much promised, never too
// little.
type Memory []uint64

// The words of the header.
const (
	atFormat  = iota
	atBootID  // identifies the boot of the machine
	atSilent  // the voter promises nothing before this instant
	atSet     // the newest version of the voter set
	atSession // the last session number used
	atGrants  // the number of grants in use
	headWords
)

// The words of a holderRecord.
const (
	recordNodeHigh = iota
	recordNodeLow
	recordBoot
	recordUntil // when the promises expire
	recordRound // the last request applied
	recordSession
	recordWords
)

// The words of a grant.
const (
	grantAddress = iota
	grantEpoch
	grantSession
	grantWords
)

// MaxAddresses is how many addresses a voter can promise at a time, to all holders together.
const MaxAddresses = maxGrants

const (
	maxRecords = 128
	maxGrants  = 1 << 13

	// atScope is the word for Voter.Scope. It comes last, so that releases before capability 7 can
	// use the same memory.
	atScope = headWords + maxRecords*recordWords + maxGrants*grantWords

	// MemoryWords is the length of a Memory.
	MemoryWords = atScope + 1
)

const format = 0x6b6d6c6561736531 // "kmlease1"

// holderRecord is the current session of one holder process.
type holderRecord []uint64

func (m Memory) record(n int) holderRecord {
	at := headWords + n*recordWords
	return holderRecord(m[at : at+recordWords])
}

func (t holderRecord) process() process {
	var p process
	binary.BigEndian.PutUint64(p.node[:8], t[recordNodeHigh])
	binary.BigEndian.PutUint64(p.node[8:], t[recordNodeLow])
	p.boot = t[recordBoot]
	return p
}

func (t holderRecord) until() vrrp.Instant { return vrrp.Instant(t[recordUntil]) }

func (t holderRecord) round() uint64 { return t[recordRound] }

func (t holderRecord) session() uint64 { return t[recordSession] }

// grant records the session to which an address was last granted. The session is 0 after a release.
type grant []uint64

func (m Memory) grant(n int) grant {
	at := headWords + maxRecords*recordWords + n*grantWords
	return grant(m[at : at+grantWords])
}

func (g grant) address() Address { return Address(g[grantAddress]) }

func (g grant) epoch() uint64 { return g[grantEpoch] }

func (g grant) session() uint64 { return g[grantSession] }
