package versions

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Head is the replicated record of the active version, the history and the running push.
type Head struct {
	Kept uint64 `json:"kept"` // the version that every node must run; 0 for their own files
	// nodes that were skipped for Kept and keep their configuration
	Without []string `json:"without,omitempty"`
	Last    uint64   `json:"last"`           // the highest version number so far
	Push    *Push    `json:"push,omitempty"` // the running push; nil if none
	History []Entry  `json:"history"`        // oldest first
	// Conflict is a version that the nodes in Without have pushed alone while another node pushed
	// Kept; 0 if there is none. The next successful push ends the conflict.
	Conflict uint64 `json:"conflict,omitempty"`
}

// Entry describes one version in the history.
type Entry struct {
	Version uint64    `json:"version"`
	Hash    string    `json:"hash"`
	Sources []string  `json:"sources,omitempty"` // hashes of the files that it was merged from, if any
	Who     string    `json:"who"`
	From    string    `json:"from"` // the node that it was pushed from
	At      time.Time `json:"at"`
	Comment string    `json:"comment,omitempty"`
	Outcome Outcome   `json:"outcome"`
	Why     string    `json:"why,omitempty"` // why it was rolled back
	// Push is the ID of the push that added it. Releases before capability 7 do not keep it.
	Push string `json:"push_id,omitempty"`
	// Restored is set for a version that a node has brought from its backup.
	Restored bool `json:"restored,omitempty"`
	// Text names the pieces, Pieces is their number, and Size their total in bytes
	Text   string `json:"text"`
	Pieces int    `json:"pieces"`
	Size   int    `json:"size"`
}

// Outcome is the result of a push.
type Outcome string

// The outcomes. Kept means that the version became active, Undone that it was rolled back.
const (
	Pending Outcome = "pending"
	Kept    Outcome = "kept"
	Undone  Outcome = "undone"
)

// State is the stage of a running push, as stored in the log.
type State string

// The states, in order. Confirming is skipped unless the push asks for confirmation.
const (
	Trying     State = "trying"     // applying the version node by node
	Confirming State = "confirming" // all run it, and an operator must confirm
	Undoing    State = "undoing"
)

// Push is one attempt to activate a version.
type Push struct {
	ID      string    `json:"id"`
	Version uint64    `json:"version"`
	Former  uint64    `json:"former"`
	Who     string    `json:"who"`
	From    string    `json:"from"`
	Since   time.Time `json:"since"`
	State   State     `json:"state"`
	Why     string    `json:"why,omitempty"` // why it is being rolled back
	Options Options   `json:"options"`
	Nodes   []Node    `json:"nodes"` // the nodes that were reachable at the start, sorted by name
	// Together means that all nodes switch at the same moment, also in a rollback, because the old and
	// new versions reject each other's adverts or would move addresses back and forth.
	Together bool `json:"together,omitempty"`
	// Steps and HandOver are the announced rollout.Order. Without Steps, as in a push that a
	// release before capability 5 has stored, the leader uses the usual order.
	Steps    [][]string `json:"steps,omitempty"`
	HandOver bool       `json:"hand_over,omitempty"`
	// Verifies means that a push with Options.Now is rolled back if it causes an outage. A leader before
	// capability 12 ignores it.
	Verifies bool `json:"verifies,omitempty"`
	// Patience is the minimum time for which all nodes are watched at the end. A silent router that
	// rejects the new adverts takes over within it.
	Patience  time.Duration `json:"patience,omitempty"`
	Before    Baseline      `json:"before,omitzero"`     // the cluster's state when the push began
	Confirmed string        `json:"confirmed,omitempty"` // who confirmed the version
	Deadline  time.Time     `json:"deadline,omitzero"`   // when Confirming ends
}

// IsJudged reports whether the nodes' health decides the outcome of the push.
func (p *Push) IsJudged() bool { return !p.Options.Now || p.Verifies }

// Options are the command line options of a push.
type Options struct {
	Watch time.Duration `json:"watch"`
	Now   bool          `json:"now,omitempty"` // apply on all nodes at once, without a canary
	// time for an operator to confirm; 0 if not needed
	Confirm time.Duration `json:"confirm,omitempty"`
	Force   bool          `json:"force,omitempty"`
	Skip    []string      `json:"skip,omitempty"`
	// AllowLoss accepts Losses, and SkipProbes that new addresses are not probed. Force implies both.
	AllowLoss  bool `json:"allow_loss,omitempty"`
	SkipProbes bool `json:"skip_probes,omitempty"`
	// Rollback marks the return to an earlier version, which must not wait. It accepts Losses short
	// of the end of all service, and probes only as many addresses as one round allows.
	Rollback bool `json:"rollback,omitempty"`
}

// Node identifies a node that takes part in a push.
type Node struct {
	UUID string `json:"uuid"`
	Name string `json:"name"`
}

// Entry returns the history entry of a version.
func (h *Head) Entry(version uint64) (Entry, bool) {
	i := slices.IndexFunc(h.History, func(e Entry) bool { return e.Version == version })
	if i < 0 {
		return Entry{}, false
	}
	return h.History[i], true
}

// EntryOfPush returns the history entry of a push that began as the given version. After a Merge, that
// number can belong to another node's push.
func (h *Head) EntryOfPush(id string, version uint64) (Entry, bool) {
	for _, e := range slices.Backward(h.History) {
		if e.Push == id || e.Push == "" && e.Version == version {
			return e, true
		}
	}
	return Entry{}, false
}

// WhyUndone returns the reason for which the push of a version is being rolled back, or has been.
// It returns false for any other push.
func (h *Head) WhyUndone(id string, version uint64) (string, bool) {
	if h.Push != nil && h.Push.ID == id {
		return h.Push.Why, h.Push.State == Undoing
	}
	e, found := h.EntryOfPush(id, version)
	return e.Why, found && e.Outcome == Undone
}

// Limits of the history. Every node keeps all versions in memory, and they count toward
// consensus.MaxStore.
const (
	remember       = 100 // versions
	rememberPieces = 64 << 20 / PieceSize
)

// Begin adds a version and the push that tries it.
func (h *Head) Begin(e Entry, p Push) {
	h.Last = e.Version
	e.Push = p.ID
	h.History = append(slices.Clone(h.History), e)
	more, pieces := len(h.History)-remember, -rememberPieces
	for _, e := range h.History {
		pieces += e.Pieces
	}
	h.History = slices.DeleteFunc(h.History, func(e Entry) bool {
		if (more > 0 || pieces > 0) && e.Version != h.Kept && e.Version != h.Conflict && e.Version != p.Version {
			more, pieces = more-1, pieces-e.Pieces
			return true
		}
		return false
	})
	h.Push = &p
}

// End finishes the running push and records its outcome in the history.
func (h *Head) End(outcome Outcome, why string) {
	p := h.Push
	h.History = slices.Clone(h.History)
	for i := range h.History {
		if h.History[i].Version == p.Version {
			h.History[i].Outcome, h.History[i].Why = outcome, why
		}
	}
	if outcome == Kept {
		h.Kept, h.Without = p.Version, p.Options.Skip
		h.Conflict = 0
	}
	h.Push = nil
}

// Names returns the names of the nodes that take part.
func (p *Push) Names() []string {
	out := make([]string, len(p.Nodes))
	for i, n := range p.Nodes {
		out[i] = n.Name
	}
	return out
}

// Agreed returns what the head means for one node.
func (h *Head) Agreed(node, cluster string, revision uint64) Agreed {
	a := Agreed{Cluster: cluster, Revision: revision, Kept: h.Kept, Without: slices.Contains(h.Without, node)}
	a.Never = h.IsUnused()
	if h.Push != nil {
		a.Push, a.Undoing = h.Push.ID, h.Push.State == Undoing
	}
	return a
}

const tagPrefix = "config-"

// Tag returns the ETag of the active version.
func (h *Head) Tag() string { return fmt.Sprintf("%q", tagPrefix+strconv.FormatUint(h.Kept, 10)) }

// Seen returns the version that an ETag names. The quotes are optional.
func Seen(tag string) (uint64, bool) {
	text, ok := strings.CutPrefix(strings.Trim(tag, `"`), tagPrefix)
	seen, err := strconv.ParseUint(text, 10, 64)
	return seen, ok && err == nil
}
