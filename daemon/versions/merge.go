package versions

import (
	"slices"
)

// Base is the point at which one node of a pair has continued the history alone, in a branch.
type Base struct {
	Kept uint64 `json:"kept"` // Head.Kept at that time
	Last uint64 `json:"last"` // Head.Last at that time; higher versions belong to the branch
	// Abandoned is the ID of the push that was running, and that the branch has rolled back.
	Abandoned string `json:"abandoned,omitempty"`
}

// Merged is the result of Head.Merge.
type Merged struct {
	Changed bool    // the head has to be written
	Added   []Entry // the new entries, whose texts must be stored before that
	Active  uint64  // the number that the branch's active version has from now on
}

// Merge adds the versions that a node has pushed alone. They keep their numbers unless those are
// taken. The branch's active version becomes the cluster's, or a Conflict if the cluster has changed
// too. Merging the same branch again changes nothing.
func (h *Head) Merge(branch *Head, base Base, node string) Merged {
	out := Merged{Active: branch.Kept}
	if h.Push != nil && h.Push.ID == base.Abandoned {
		h.End(Undone, "the nodes lost contact with each other")
		out.Changed = true
	}
	if branch.Kept == base.Kept {
		return out
	}
	if same, ok := h.keptSince(base, branch.activeHash()); ok {
		out.Active = same
		return out
	}
	if h.Push != nil {
		h.End(Undone, node+" has pushed another version meanwhile")
	}
	_, buildsOnActive := branch.keptSince(base, h.activeHash())
	for _, e := range branch.History {
		if e.Version <= base.Last {
			continue
		}
		h.Last = max(h.Last+1, e.Version)
		if e.Version == branch.Kept {
			out.Active = h.Last
		}
		e.Version = h.Last
		out.Added = append(out.Added, e)
	}
	h.History = slices.Concat(h.History, out.Added)
	if h.Kept == base.Kept || buildsOnActive {
		h.Kept, h.Without = out.Active, branch.Without
		h.Conflict = 0
	} else {
		h.Conflict, h.Without = out.Active, []string{node}
	}
	out.Changed = true
	return out
}

func (h *Head) activeHash() string {
	e, _ := h.Entry(h.Kept)
	return e.Hash
}

// keptSince returns the newest version with a hash that became active after a base.
func (h *Head) keptSince(base Base, hash string) (version uint64, ok bool) {
	for _, e := range slices.Backward(h.History) {
		if e.Version > base.Last && e.Outcome == Kept && e.Hash == hash {
			return e.Version, true
		}
	}
	return 0, false
}
