package clonecheck

import "slices"

// Next is the step that a starting node takes after a round of replies.
type Next int

// The possible steps.
const (
	Wait  Next = iota // ask again later
	Bind              // ask the members to commit to Verdict.Term
	Begin             // start, with Verdict.Term
)

// Application is the state of a starting node that asks to use its identity, with the replies so
// far.
type Application struct {
	Self    string // the node's UUID
	Claim   Claim
	Machine Machine
	Former  *Machine // the machine of the previous start; nil if unknown
	Addrs   []string // the addresses that this start will use
	Voters  []string // the voters that the previous start knew, as of log entry Commit
	Commit  Entry
	// Known and Copy carry over from the previous Verdict.
	Known   uint64
	Copy    bool
	Vouched bool // an operator confirmed that the previous machine is off

	Words    []Word // replies in this round, one for each process that replied
	Complete bool   // no reply is outstanding
}

// Verdict is the outcome of one round of an Application.
type Verdict struct {
	Next  Next
	Term  uint64
	Place Place
	Known uint64 // the highest term that any node knows
	// Copy reports that another process used the identity while this one was asking. This one then
	// never takes over automatically, not even when the original restarts.
	Copy       bool
	Lives      *Word  // the reply of a member that hears the identity elsewhere, if that blocks the start
	Have, Need int    // attestations received from, and required of, the other voters
	Absent     int    // voters that did not reply
	Boot       uint64 // the highest boot number that the members know for this identity
	Floor      Floor
	// Anew reports that no member is running yet because the whole cluster has moved. This node's
	// record of the members that it has met is then obsolete.
	Anew bool
	// Stayed reports that the node has neither moved nor been replaced, and so needs no attestation.
	Stayed bool
}

// Judge decides from the replies so far whether the node may start.
func (a *Application) Judge() Verdict {
	v := Verdict{Term: a.Claim.Term}
	var shared []string
	v.Known, v.Copy = max(a.Known, a.Claim.Term), a.Copy
	for _, w := range a.Words {
		shared = append(shared, w.Product)
		v.Known, v.Boot = max(v.Known, w.Known), max(v.Boot, w.Boot)
		v.Floor = v.Floor.and(w.Floor)
	}
	replaced := v.Known > a.Claim.Term
	v.Place = a.Machine.Compare(a.Former, shared)
	v.Stayed = v.Place != Elsewhere && !replaced
	for n := range a.Words {
		if w := &a.Words[n]; replaced || a.mayObject(w, v.Place) {
			v.Copy = v.Copy || w.Both
			if w.Heard {
				v.Lives = w
			}
		}
	}
	if v.Lives != nil || v.Copy && !a.Vouched {
		return v
	}
	others := a.others()
	words := a.consent(others)
	v.Have = len(words)
	for _, o := range others {
		if !slices.ContainsFunc(a.Words, func(w Word) bool { return w.Node == o }) {
			v.Absent++
		}
	}
	if v.Stayed {
		if v.Have > len(others)/2 || a.Complete {
			v.Next = Begin
		}
		return v
	}
	if len(others) > 0 && !a.Vouched {
		v.Need = len(others)/2 + 1
	}
	switch {
	case !a.Complete || v.Have < v.Need:
	case a.Claim.Next == 0:
		v.Next, v.Term = Bind, v.Known+1
	default:
		v.Next, v.Term = Begin, a.Claim.Next
		v.Anew = slices.ContainsFunc(words, func(w *Word) bool { return w.Waits })
	}
	return v
}

// mayObject reports whether a reply can be about another process with this identity. A member that has
// just started reports the identity as heard, without an address. It knows no more than a member that is
// off, and a node on its own machine starts without those.
func (a *Application) mayObject(w *Word, p Place) bool {
	hasHeardNothing := w.Addr == "" && !w.Both
	if p == Kin && hasHeardNothing {
		return false
	}
	return !a.isPrevious(w, p)
}

// isPrevious reports whether the process that a member hears, or heard, is this node's own previous
// start.
func (a *Application) isPrevious(w *Word, p Place) bool {
	return p == Here || p != Elsewhere && slices.Contains(a.Addrs, w.Addr)
}

// others returns the other voters according to the node with the longest log. It returns none if
// this node is not a voter.
func (a *Application) others() []string {
	voters, commit := a.Voters, a.Commit
	for _, w := range a.Words {
		if len(w.Voters) > 0 && w.Commit.After(commit) {
			voters, commit = w.Voters, w.Commit
		}
	}
	if !slices.Contains(voters, a.Self) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(voters), func(v string) bool { return v == a.Self })
}

// consent returns one reply for each voter that does not object to this start. Two copies of a
// voter may have replied.
func (a *Application) consent(others []string) []*Word {
	var out []*Word
	for n := range a.Words {
		w := &a.Words[n]
		switch {
		case !slices.Contains(others, w.Node) || slices.ContainsFunc(out, func(o *Word) bool { return o.Node == w.Node }):
		case a.Claim.Next != 0 && !w.Bound && !w.Old:
		case w.Waits && a.isMet(w.Node):
		default:
			out = append(out, w)
		}
	}
	return out
}

// isMet reports whether a member that runs or has stayed has met the given waiting node, which must
// then run, or have run, somewhere else.
func (a *Application) isMet(node string) bool {
	return slices.ContainsFunc(a.Words, func(w Word) bool {
		isOriginal := !w.Waits || w.Stayed
		return isOriginal && slices.Contains(w.Met, node)
	})
}

// and returns the floor that satisfies both f and o.
func (f Floor) and(o Floor) Floor {
	f.Term = max(f.Term, o.Term)
	if o.Commit.After(f.Commit) {
		f.Commit = o.Commit
	}
	return f
}

// Machine describes where a node runs. Unknown values are empty.
type Machine struct {
	Boot    string   `json:"boot,omitempty"`    // the kernel's boot ID
	Network string   `json:"network,omitempty"` // network namespace; unique within one boot
	Folder  string   `json:"folder,omitempty"`  // device and inode of data_dir; unique within one boot
	Product string   `json:"product,omitempty"` // UUID of the machine
	Cards   []string `json:"cards,omitempty"`   // MAC addresses
}

// Place says how the current machine relates to that of the previous start.
type Place int

// The relations between two machines.
const (
	Unknown   Place = iota // a release before capability 3 recorded no machine
	Here                   // the same directory, so the previous process must have ended
	Kin                    // the same machine, or one of its network cards
	Elsewhere              // nothing is the same
)

// Compare relates m to the machine of the previous start. shared lists the product UUIDs of other
// members: containers and network namespaces on one host share that UUID, which then proves
// nothing.
func (m *Machine) Compare(previous *Machine, shared []string) Place {
	switch {
	case previous == nil:
		return Unknown
	case m.Boot != "" && m.Boot == previous.Boot && m.Network == previous.Network && m.Folder == previous.Folder:
		return Here
	case slices.ContainsFunc(m.Cards, func(c string) bool { return slices.Contains(previous.Cards, c) }):
		return Kin
	case m.Product != "" && m.Product == previous.Product && m.Boot != previous.Boot && !slices.Contains(shared, m.Product):
		return Kin
	}
	return Elsewhere
}
