package balance

import (
	"bytes"
	"encoding/json"
	"sync/atomic"

	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// drainFile is a copy of the drains on disk. After a reboot the state file is gone, and a node without
// a quorum cannot read the cluster's list.
type drainFile struct {
	path    func() string // see Options.DrainFile
	written []byte        // the content of the file, if it is known
	// unshared is set while the cluster's list lacks a local change. Any goroutine may read it.
	unshared atomic.Bool
}

func (f *drainFile) name() string {
	if f.path == nil {
		return ""
	}
	return f.path()
}

// restore completes a state that has no record of any drain.
func (f *drainFile) restore(state *saved) error {
	defer func() { f.unshared.Store(len(state.Changes) > 0) }()
	name := f.name()
	if name == "" || state.Agreed != 0 || len(state.Drains)+len(state.Changes) > 0 {
		return nil
	}
	stored, err := readState(name)
	if err != nil {
		return err
	}
	state.Drains, state.Changes = stored.Drains, stored.Changes
	state.Agreed = stored.Agreed
	f.written = drainsOf(state)
	return nil
}

func drainsOf(state *saved) []byte {
	text, _ := json.Marshal(&saved{Drains: state.Drains, Agreed: state.Agreed, Changes: state.Changes}) // strings and times cannot fail
	return text
}

// update writes the drains of a state if they have changed.
func (f *drainFile) update(state *saved) error {
	f.unshared.Store(len(state.Changes) > 0)
	name, text := f.name(), drainsOf(state)
	if name == "" || bytes.Equal(text, f.written) {
		return nil
	}
	if err := fsguard.Run(name, func() error { return atomicfile.Write(name, text) }); err != nil {
		return err
	}
	f.written = text
	return nil
}

// HasLocalDrains reports whether the cluster's list lacks a drain or an undrain of this node. It never
// blocks.
func (b *Balancer) HasLocalDrains() bool { return b.saver.disk.unshared.Load() }
