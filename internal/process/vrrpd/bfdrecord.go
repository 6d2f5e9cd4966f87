package vrrpd

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"slices"

	"github.com/keepmesh/keepmesh/checks/bfd"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// suspensionRecord keeps the list of suspended BFD sessions in the run directory, for the process that
// follows a stop or a crash. The file exists only while the list is not empty.
type suspensionRecord struct {
	path    string // empty until it is opened
	log     *slog.Logger
	ids     []bfd.ID      // the content of the last write
	written chan struct{} // closed when the last write has ended; nil before the first
}

// open returns the sessions that the previous process has recorded.
func (r *suspensionRecord) open(path string, log *slog.Logger) []bfd.ID {
	r.path, r.log = path, log
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &r.ids)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read which BFD sessions their neighbours have shut down", "file", path, "err", err)
	}
	return r.ids
}

// update writes a changed list in the background, after any earlier write.
func (r *suspensionRecord) update(ids []bfd.ID) {
	if r.path == "" || slices.Equal(ids, r.ids) {
		return
	}
	previous, done := r.written, make(chan struct{})
	r.ids, r.written = ids, done
	go func() {
		defer close(done)
		if previous != nil {
			<-previous
		}
		if err := writeSuspensions(r.path, ids); err != nil {
			r.log.Warn("cannot record which BFD sessions their neighbours have shut down", "err", err)
		}
	}()
}

// flush waits for the last write, unless the file system hangs.
func (r *suspensionRecord) flush() {
	if r.written != nil {
		fsguard.Wait(r.written, fsguard.Timeout)
	}
}

func writeSuspensions(path string, ids []bfd.ID) error {
	if len(ids) == 0 {
		return safepath.Remove(path)
	}
	text, _ := json.Marshal(ids) // plain values cannot fail
	return safepath.ReplaceFile(path, text, 0o600)
}
