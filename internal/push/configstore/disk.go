package configstore

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// Disk is one node's configuration directory. It keeps no state in memory.
type Disk struct {
	dir string
	run string // see Beside; may be empty
}

// In returns the Disk in a node's data_dir. It does no I/O.
func In(dataDir string) Disk { return Disk{dir: filepath.Join(dataDir, "config")} }

// Beside adds a run directory on tmpfs, which holds the journal while the disk is not writable.
func (d Disk) Beside(runDir string) Disk {
	d.run = runDir
	return d
}

// ValuesFile returns the path of the copy of the values of `keepmesh cluster put`. It is in this directory
// because backups include that.
func (d Disk) ValuesFile() string { return filepath.Join(d.dir, "values.json") }

func (d Disk) journal() string { return filepath.Join(d.dir, "journal.json") }

// previous returns the path of the journal before the last change. The next change overwrites that
// file.
func (d Disk) previous() string { return filepath.Join(d.dir, "journal.former.json") }

func (d Disk) beside() string { return filepath.Join(d.run, "journal.json") }

// unwritten is a journal that could not be written to its disk yet.
type unwritten struct {
	Dir     string  `json:"dir"` // the directory that it belongs to
	Journal Journal `json:"journal"`
}

// Journal reads the journal, including changes that could not be written to data_dir.
func (d Disk) Journal() (Journal, error) {
	j, err := read(d.journal())
	u, has := d.unwritten()
	if !has || err == nil && u.Changes <= j.Changes {
		return j, err
	}
	return u, nil
}

func read(name string) (Journal, error) {
	var j Journal
	text, err := os.ReadFile(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return j, nil
	case err != nil:
		return j, fmt.Errorf("reading which configuration is active: %w", err)
	}
	if err := json.Unmarshal(text, &j); err != nil {
		return Journal{}, fmt.Errorf("%s is damaged (%w); restart the daemon to start a new one", name, err)
	}
	return j, nil
}

func (d Disk) unwritten() (Journal, bool) {
	if d.run == "" {
		return Journal{}, false
	}
	var u unwritten
	text, err := os.ReadFile(d.beside()) // usually missing
	return u.Journal, err == nil && json.Unmarshal(text, &u) == nil && u.Dir == d.dir
}

// Update changes the journal, which is on disk when it returns. If change fails, nothing is
// written.
func (d Disk) Update(change func(*Journal) error) error { return d.update(change, d.write) }

// Settle is Update for changes that cannot wait for the disk, such as a rollback. If the disk is
// not writable, the journal stays in the run directory until Store succeeds.
func (d Disk) Settle(change func(*Journal) error) error { return d.update(change, d.writeAnywhere) }

func (d Disk) update(change func(*Journal) error, write func(*Journal) error) error {
	return d.locked(func() error {
		j, err := d.Journal()
		if err != nil {
			return err
		}
		if err := change(&j); err != nil {
			return err
		}
		return write(&j)
	})
}

// Store writes a journal that Settle had to leave in the run directory.
func (d Disk) Store() error {
	if _, has := d.unwritten(); !has {
		return nil
	}
	return d.Update(func(*Journal) error { return nil })
}

// Reserve preallocates the journal, so that it can be changed even if the disk fills up. A node
// only tries a version that it can roll back.
func (d Disk) Reserve() error {
	return d.locked(func() error {
		j, err := d.Journal()
		if err == nil {
			err = d.write(&j)
		}
		if err == nil {
			err = fill(d.previous())
		}
		if err != nil {
			return fmt.Errorf("there is no space to record that a version was rolled back: %w", err)
		}
		return nil
	})
}

const minFreeSpace = 512 << 10 // free bytes needed for a version and the Raft entries that carry it

// Room checks that the disk has enough free space for a push.
func (d Disk) Room() error {
	err := safepath.MkdirAll(d.dir, 0o700)
	var f *os.File
	if err == nil {
		f, err = os.CreateTemp(d.dir, ".new-")
	}
	if err == nil {
		_, err = f.Write(make([]byte, minFreeSpace))
		err = errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	if errors.Is(err, unix.EROFS) {
		return fmt.Errorf("its disk is not writable; remount it read-write (%w)", err)
	}
	if err != nil {
		return fmt.Errorf("its disk is not writable; free some space in %s (%w)", filepath.Dir(d.dir), err)
	}
	return nil
}

func (d Disk) locked(op func() error) error {
	wrong := safepath.MkdirAll(d.dir, 0o700)
	name := filepath.Join(d.dir, "lock")
	lock, err := safepath.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		wrong = errors.Join(wrong, err)
		lock, err = os.Open(name) // the disk may have become read-only
	}
	if err != nil {
		return fmt.Errorf("data_dir: %w", wrong)
	}
	defer lock.Close() // releases the lock
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return fmt.Errorf("locking the journal: %w", err)
	}
	return op()
}

func (d Disk) write(j *Journal) error {
	j.Changes++
	text, err := json.MarshalIndent(j, "", "  ")
	if err != nil {
		return err
	}
	if err := d.replace(append(text, '\n')); err != nil {
		return fmt.Errorf("recording which configuration is active: %w", err)
	}
	d.proven(j)
	if d.run != "" {
		_ = os.Remove(d.beside()) // usually missing, and otherwise outdated now
	}
	return nil
}

func (d Disk) writeAnywhere(j *Journal) error {
	err := d.write(j)
	if err == nil || d.run == "" {
		return err
	}
	text, wrong := json.Marshal(&unwritten{Dir: d.dir, Journal: *j})
	if wrong == nil {
		wrong = atomicfile.Write(d.beside(), text)
	}
	if wrong != nil {
		return errors.Join(err, wrong)
	}
	return nil
}

const room = 8 << 10 // size of a journal file, which is padded with blank lines

// replace atomically replaces the journal. It overwrites the previous journal, which needs no new
// space, and then swaps the two names.
func (d Disk) replace(text []byte) error {
	size := room
	if st, err := os.Stat(d.previous()); err == nil {
		size = max(size, int(st.Size()))
	}
	text = append(text, bytes.Repeat([]byte("\n"), max(size-len(text), 0))...)
	if err := writeAt(d.previous(), text, 0, 0); err != nil {
		return err
	}
	// Some file systems cannot exchange names, and there may be no journal yet.
	err := unix.Renameat2(unix.AT_FDCWD, d.previous(), unix.AT_FDCWD, d.journal(), unix.RENAME_EXCHANGE)
	if err != nil {
		err = os.Rename(d.previous(), d.journal())
	}
	if err == nil {
		err = atomicfile.SyncDir(d.dir)
	}
	_ = fill(d.previous()) // Reserve reports a failure
	return err
}

// fill pads a journal to its full size.
func fill(name string) error {
	var size int64
	if st, err := os.Stat(name); err == nil {
		size = st.Size()
	}
	if size >= room {
		return nil
	}
	return writeAt(name, bytes.Repeat([]byte("\n"), int(room-size)), size, 0)
}

// Expire ends an overdue trial or detachment. It returns the resulting journal and the trial that
// was rolled back. Both are valid even if they could not be written.
func (d Disk) Expire(now clock.Time) (j Journal, back *WentBack, err error) {
	j, err = d.Journal()
	if wait, ok := j.Next(now); err != nil || !ok || wait > 0 {
		return j, nil, err
	}
	err = d.Settle(func(newest *Journal) error {
		back = newest.Expire(now)
		j = *newest
		return nil
	})
	if err != nil && back == nil {
		back = j.Expire(now)
	}
	return j, back, err
}

// Repair starts a new journal if the current one is unreadable, keeps the damaged file, and returns
// the damage. The new journal is the one before the last change. If that is unusable too, it names
// the newest complete version that was once active, or the node's own file. As at every startup,
// the members are then asked for the active version.
func (d Disk) Repair() (wrong, err error) {
	if _, wrong = d.Journal(); wrong == nil {
		return nil, nil
	}
	return wrong, d.locked(func() error {
		j := d.Guess()
		aside := d.journal() + ".damaged"
		if err := errors.Join(os.RemoveAll(aside), os.Rename(d.journal(), aside)); err != nil && !errors.Is(err, fs.ErrNotExist) && d.run == "" {
			return err
		}
		return d.writeAnywhere(&j)
	})
}

// Guess returns the journal that Repair would start.
func (d Disk) Guess() Journal {
	var j Journal
	proven := d.provenVersions()
	if text, err := os.ReadFile(d.previous()); err == nil && json.Unmarshal(text, &j) == nil {
		if j.Trial != nil && slices.Contains(proven, j.Version) {
			j.Trial = nil // the trial has succeeded since
		}
		return j
	}
	for _, n := range slices.Backward(proven) {
		if _, err := d.Bundle(n); err == nil {
			return Journal{Version: n}
		}
	}
	return Journal{}
}
