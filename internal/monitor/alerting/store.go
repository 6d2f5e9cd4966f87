package alerting

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"

	"github.com/keepmesh/keepmesh/internal/monitor/incident"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

const ledgerFile = "alarms.json"

// store writes the ledger in the background, so that a slow or full disk delays no message.
type store struct {
	mu   sync.Mutex
	next []byte        // the newest ledger that is not being written yet, or nil
	done chan struct{} // closed when the writer exits; nil if there is none
}

// save writes a ledger to the first of the directories that accepts it.
func (s *store) save(dirs []string, encoded []byte, log *slog.Logger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next = encoded
	if s.done != nil {
		return
	}
	s.done = make(chan struct{})
	go func() {
		for encoded := s.take(); encoded != nil; encoded = s.take() {
			if err := writeFirst(dirs, encoded); err != nil {
				log.Warn("cannot store the open alarms, so a restart may announce them again", "err", err)
			}
		}
	}()
}

// take returns the next ledger to write. After nil, the writer must exit.
func (s *store) take() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.next
	s.next = nil
	if next == nil {
		close(s.done)
		s.done = nil
	}
	return next
}

// flush waits until the last ledger is written, unless the disk hangs.
func (s *store) flush() {
	s.mu.Lock()
	done := s.done
	s.mu.Unlock()
	if done != nil {
		fsguard.Wait(done, fsguard.Timeout)
	}
}

func writeFirst(dirs []string, encoded []byte) (err error) {
	for _, dir := range dirs {
		if err = atomicfile.Write(filepath.Join(dir, ledgerFile), encoded); err == nil {
			break
		}
	}
	return err
}

// readLedgers returns the ledgers that the directories have.
func readLedgers(dirs []string, log *slog.Logger) (found []incident.Ledger) {
	for _, dir := range dirs {
		var l incident.Ledger
		path := filepath.Join(dir, ledgerFile)
		encoded, err := fsguard.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(encoded, &l)
		}
		if err == nil {
			found = append(found, l)
		} else if !errors.Is(err, fs.ErrNotExist) {
			log.Warn("cannot read the stored alarms, so open ones may be announced again", "file", path, "err", err)
		}
	}
	return found
}
