package share

import "time"

// ID names a check on every node of the cluster: nodes with the same text in
// their configuration have the same ID.
type ID uint64

// IDOf makes the ID of a checker from what identifies it in the configuration.
func IDOf(name string) ID { return ID(digest([]byte(name))) }

// Instant is a moment of the shell's monotonic clock, in nanoseconds.
type Instant int64

// ProposeEvery is the least time between two proposals.
const ProposeEvery = 100 * time.Millisecond

// Check describes one check and how the nodes agree on its result.
type Check struct {
	ID ID
	// Service and Real number the virtual server and the real server that the
	// check belongs to, densely from 0. A real server is up when all its checks
	// are.
	Service, Real int32
	K             uint8         // how many nodes must have found the check down; 0 is local
	Sharded       bool          // run by max(K, 1) nodes instead of all
	Every         time.Duration // between two runs (delay_loop); counts where Sharded
	// Confirm is how long other nodes may take to find the same: a run that is not
	// due yet, and all its attempts.
	Confirm time.Duration
}

// shared reports whether other nodes' results count.
func (c *Check) shared() bool { return c.K > 0 || c.Sharded }

// need returns the number of results that a verdict needs.
func (c *Check) need() int { return max(int(c.K), 1) }

// Result is a node's result for a check. The zero value means that the node has the check but is
// not running it, or has not yet.
type Result struct {
	Ran, Up bool
	// Unable means that the node cannot run the check now, for example because its source address
	// is on another node. Ran and Up are then false.
	Unable bool
}

// Event is an input of Board.Step: *Local, *Seen, *Heard, *Members, *Verdicts, *Proposed or *Tick.
type Event interface{ event() }

// Local is the result of a check that this node runs, also when it has not
// changed.
type Local struct {
	ID     ID
	Result Result
}

// Seen carries another node's results for one bucket of checks. Nil Data means that it has none
// there.
type Seen struct {
	Node   string
	Bucket uint8
	Data   []byte
}

// Heard is a Beat of another node.
type Heard struct {
	Node string
	Data []byte
}

// Members is the state of the cluster. The results of nodes that are not alive are kept but do not
// count.
type Members struct {
	Alive      []string // without this node
	Quorum     bool     // the log can be written
	Leader     bool     // this node is the Raft leader
	LeaderName string   // empty if it is unknown
}

// Verdicts are the checks that the log has as down: all of them.
type Verdicts struct{ Down []ID }

// Proposed reports whether a Propose was committed. The outcome arrives as Verdicts, and a rejected
// change is proposed again.
type Proposed struct{ OK bool }

// Tick tells the board that its deadline has passed.
type Tick struct{}

func (*Local) event()    {}
func (*Seen) event()     {}
func (*Heard) event()    {}
func (*Members) event()  {}
func (*Verdicts) event() {}
func (*Proposed) event() {}
func (*Tick) event()     {}

// Action is an output of Board.Step. All *Assign come first and then all *Tell, each in
// configuration order, followed by *Publish by bucket, *Outvoted, *Beat and *Propose.
type Action interface{ action() }

// Assign tells this node to start or stop running a check.
type Assign struct {
	ID ID
	On bool
}

// Tell is the state of a check that load balancing must use.
type Tell struct {
	ID  ID
	Up  bool
	Why Why
}

// Why is the source of a Tell.
type Why uint8

// The sources of the result that applies. OwnResult is this node's own.
const (
	OwnResult Why = iota
	// Verdict is what the nodes agreed on.
	Verdict
	// LastServer is this node's own result against a verdict that would have
	// taken the last healthy server of a service.
	LastServer
)

// String describes the source for status.
func (w Why) String() string {
	return [...]string{OwnResult: "own result", Verdict: "agreed", LastServer: "own result; the verdict would leave no server"}[w]
}

// Publish carries this node's results for one bucket, which the others receive as Seen. Nil Data
// withdraws the bucket.
type Publish struct {
	Bucket uint8
	Data   []byte
}

// Beat is a heartbeat, which every other node receives as Heard. Send it once, immediately; it may
// be lost.
type Beat struct{ Data []byte }

// Propose asks for an entry in the log: the complete set of checks that are
// down from now on.
type Propose struct {
	Down    []ID // sorted
	Changed int  // checks whose verdict differs from the log's
}

// Outvoted reports the number of checks that are down only on this node, although the other nodes
// have had time to confirm them. It is sent when the number changes.
type Outvoted struct{ Checks int }

func (*Assign) action()   {}
func (*Tell) action()     {}
func (*Publish) action()  {}
func (*Beat) action()     {}
func (*Propose) action()  {}
func (*Outvoted) action() {}
