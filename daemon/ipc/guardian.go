package ipc

import (
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// Prepare offers generation Gen of the configuration, and changes nothing yet. The reply is
// Prepared.
// If CommitUntil is set, the generation is activated as soon as it is prepared, without a Commit.
// CommitUntil is a deadline in nanoseconds of CLOCK_MONOTONIC; after it the guardian has given up,
// and the generation is refused.
type Prepare struct {
	Gen         int   `json:"Gen"`
	CommitUntil int64 `json:"CommitUntil,omitempty"`
}

// Prepared is the reply to Prepare. An empty Err means that Commit will succeed. Whole means that
// the process lacks the parts that were omitted from the configuration, which must be sent again in
// full.
type Prepared struct {
	Gen   int    `json:"Gen"`
	Err   string `json:"Err"`
	Whole bool   `json:"Whole"`
	Late  bool   `json:"Late,omitempty"` // the only problem was that CommitUntil had passed
}

// Commit activates a prepared generation. The reply is Committed.
type Commit struct{ Gen int }

// Committed is the reply to Commit. The first one means that the process is ready.
type Committed struct{ Gen int }

// Stop requests an orderly shutdown: resign, clean up and exit.
type Stop struct {
	// the daemon was not asked to stop, and another will replace it
	Followed bool `json:"Followed,omitempty"`
	// the daemon starts again for `keepmesh restart`, so the control process hands over what it has
	// resolved
	Restarts bool `json:"Restarts,omitempty"`
	// IsUnserved repeats VoteHandedOn.IsUnserved, so that the vrrp process does not wait for other voters.
	IsUnserved bool `json:"IsUnserved,omitempty"`
}

// Leave makes the control process hand over the addresses that a cloud provider must move. It is
// sent before the vrrp process stops, or before generation Gen removes Instances. The reply is
// Left.
type Leave struct {
	Within    time.Duration `json:"Within"`
	Instances []string      `json:"Instances,omitempty"`
	Gen       int           `json:"Gen,omitempty"`
}

// Left is the reply to the Leave with the same Gen: everything that could be handed over has been.
type Left struct {
	Gen int `json:"Gen,omitempty"`
}

// Stopping announces the orderly stop of a cluster member. A child then ignores SIGTERM, which a
// service manager sends to all processes, and waits for Stop. The control process hands on the
// node's vote, and replies with VoteHandedOn.
type Stopping struct{}

// Signalled reports that a process of a cluster member has received SIGTERM. The reply is NotStopping,
// unless the whole daemon stops.
type Signalled struct{}

// NotStopping is the reply to Signalled if the guardian has had no signal. The child exits, and is replaced.
type NotStopping struct{}

// StoppingPatience is how long a process of a cluster member waits for Stopping or NotStopping after
// SIGTERM, and the guardian for a reply to Stopping. A host is busy while it shuts down, and a voter
// that goes too early can end its cluster's quorum.
const StoppingPatience = 5 * time.Second

// VoteHandedOn is the reply to Stopping: the cluster does not need this node's vote, or cannot take it.
type VoteHandedOn struct {
	// IsLastHolder is set if this node holds addresses, and no other node is ready for any of them.
	IsLastHolder bool `json:"IsLastHolder,omitempty"`
	// IsUnserved is set if this node holds no address, and no other node can hold one.
	IsUnserved bool `json:"IsUnserved,omitempty"`
}

// Resign makes the vrrp process stop its instances, as Stop does. It keeps voting until Stop.
type Resign struct{}

// MaxVoteHandover bounds the time from Stopping to VoteHandedOn. It covers the replacement of seven
// voters at once.
const MaxVoteHandover = time.Minute

// Verdict is the verdict of status as a sentence, for the service manager.
type Verdict struct{ Text string }

// StopDelayed is a reply to Stop. The vrrp process keeps running until other voters have started,
// but for at most MaxStopDelay. The control process sends it if VoteHandedOn will take a while.
type StopDelayed struct{}

// MaxStopDelay covers the restart of a voter and its wait before it votes.
const MaxStopDelay = 10 * time.Second

// Dump requests keepalived's dump files. Clear resets the counters once they are written.
type Dump struct {
	Kind  DumpKind `json:"Kind"`
	Clear bool     `json:"Clear,omitempty"`
}

// DumpKind is one of keepalived's dump signals.
type DumpKind string

// The dumps: SIGUSR1, SIGUSR2, and SIGRTMIN+2.
const (
	DumpData  DumpKind = "data"
	DumpStats DumpKind = "stats"
	DumpJSON  DumpKind = "json"
)

// Notice is an event from the guardian, for the event log. Released means that the vrrp process has
// died and its addresses no longer answer.
type Notice struct {
	Level    string          `json:"Level"`
	Text     string          `json:"Text"`
	Code     reasoncode.Code `json:"Code"`
	Released bool            `json:"Released,omitempty"`
}

// Reload asks the guardian to reload the configuration. The reply is a Reloaded that lists the ID.
type Reload struct {
	ID uint64 `json:"ID,omitempty"`
}

// Reloaded is the outcome of the last reload. It is repeated for a restarted control process.
type Reloaded struct {
	IDs []uint64 `json:"IDs,omitempty"` // the Reload requests that it answers
	// why the file was refused; the previous configuration stays active
	Err string `json:"Err,omitempty"`
	// errors in parts of the file, which are not in effect
	ErrFile  string        `json:"ErrFile,omitempty"` // the file that Err is about, if known
	Mistakes []ConfigError `json:"Mistakes,omitempty"`
	Summary  string        `json:"Summary"`
	Problems []string      `json:"Problems,omitempty"` // see guardian.Version
}

// ConfigError is a reason why a part of the running configuration differs from its file.
type ConfigError struct {
	Text string `json:"Text"`
	File string `json:"File,omitempty"` // the file with the error, if known
	// Key identifies the error regardless of its line, so that two versions can be compared.
	Key    string `json:"Key"`
	Origin string `json:"Origin,omitempty"` // a settings.Origin
}

// KeyRefusedMesh is the ConfigError.Key of a mesh.conf that a reload has ignored. Only an operator's reload
// fails for it, and its alarm follows the file instead of the reloads.
const KeyRefusedMesh = "refused mesh.conf"
