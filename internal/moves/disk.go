package moves

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// The record is stored in two files of JSON lines. When the newer one is full, it replaces the older.
const (
	newerFile = "moves.jsonl"
	olderFile = "moves.1.jsonl"
	fileSize  = 4 << 20
	maxLine   = 1 << 20
)

// line is an entry on disk.
type line struct {
	entry
	// Boot is the kernel's boot ID when the entry arrived, and Booted the wall clock's time of that boot.
	Boot   string    `json:"boot,omitempty"`
	Booted time.Time `json:"booted,omitzero"`
	// LostUntil is that of the store when the line was written.
	LostUntil time.Time `json:"lost_until,omitzero"`
	// Follows is set in the first line after a rotation. If the oldest line has it, the file before is gone.
	Follows bool `json:"follows,omitempty"`
}

// load reads the files of a directory into a store. It skips a line that a crash has truncated.
func load(dir string, s *store, now clock.Time) (err error) {
	isFirst := true
	for _, name := range []string{olderFile, newerFile} {
		text, readErr := os.ReadFile(filepath.Join(dir, name))
		if !errors.Is(readErr, os.ErrNotExist) {
			err = errors.Join(err, readErr)
		}
		for raw := range bytes.Lines(text) {
			var l line
			if len(raw) > maxLine || json.Unmarshal(raw, &l) != nil || l.Seq == 0 {
				continue
			}
			l.isOfThisBoot = l.Boot == now.Boot
			if step := s.booted.Sub(l.Booted); l.isOfThisBoot && step.Abs() >= clockNoise {
				l.At = l.At.Add(step)
			}
			if isFirst && l.Follows {
				s.lose(l.At, now.Wall)
			}
			isFirst = false
			s.lose(l.LostUntil, now.Wall)
			s.add(new(l.entry), now.Wall)
		}
	}
	return err
}

// save appends lines to the files of a directory, and waits for the disk.
func save(dir string, lines []line) error {
	for follows := false; ; follows = true {
		var err error
		if lines, err = fill(filepath.Join(dir, newerFile), lines, follows); err != nil || len(lines) == 0 {
			return err
		}
		if err := os.Rename(filepath.Join(dir, newerFile), filepath.Join(dir, olderFile)); err != nil {
			return err
		}
	}
}

// fill appends lines to a file until it is full, and returns the others.
func fill(path string, lines []line, follows bool) (rest []line, err error) {
	f, err := safepath.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	w := bufio.NewWriter(f) // Flush returns the error of any write
	last := []byte{'\n'}
	if size > 0 {
		if _, err := f.ReadAt(last, size-1); err != nil {
			return nil, err
		}
	}
	if last[0] != '\n' {
		_ = w.WriteByte('\n') // a crash truncated the last line
	}
	for ; len(lines) > 0; lines = lines[1:] {
		l := lines[0]
		l.Follows = follows && size == 0
		text, err := json.Marshal(&l)
		if err != nil {
			continue // a time beyond the year 9999
		}
		if size > 0 && size+int64(len(text)) >= fileSize {
			break
		}
		n, _ := w.Write(append(text, '\n'))
		size += int64(n)
	}
	return lines, errors.Join(w.Flush(), f.Sync())
}
