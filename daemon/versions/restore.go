package versions

import "slices"

// Restore adds the version that a node has brought from its backup, unless the history has it. earlier
// has the hashes of the versions before it on that node, by number. The version becomes active if it
// builds on the cluster's, and a Conflict otherwise. No push may be running.
func (h *Head) Restore(e Entry, earlier map[uint64]string, node string) Merged {
	if e.Hash == h.activeHash() {
		return Merged{Active: h.Kept}
	}
	// A merge never lowers a number, so a lower one with this hash is the target of a rollback.
	if same, ok := h.keptSince(Base{Last: e.Version - 1}, e.Hash); ok {
		return Merged{Active: same}
	}
	buildsOnActive := h.IsUnused() || (h.Kept > 0 && earlier[h.Kept] == h.activeHash())
	h.Last = max(h.Last+1, e.Version)
	e.Version = h.Last
	e.Outcome = Kept
	e.Restored = true
	h.History = append(slices.Clone(h.History), e)
	if buildsOnActive {
		h.Kept, h.Without = e.Version, nil
		h.Conflict = 0
	} else {
		h.Conflict, h.Without = e.Version, []string{node}
	}
	return Merged{Changed: true, Added: []Entry{e}, Active: e.Version}
}

// IsUnused reports whether no push has ever succeeded.
func (h *Head) IsUnused() bool {
	return h.Kept == 0 && !slices.ContainsFunc(h.History, func(e Entry) bool { return e.Outcome == Kept })
}
