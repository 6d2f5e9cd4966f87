package track

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
)

// FileState is a file as status shows it.
type FileState struct {
	ID, Path string
	Value    int
	Cause    string // what was found, such as "no such file"
}

// hungAfter is how long a read may take before it is logged.
const hungAfter = 5 * time.Second

// Files watches track_files with inotify. It watches their directories, so a file may be written,
// renamed over, removed and created again. For a symbolic link it also watches the target's
// directory. Where inotify reports nothing, as in /proc, /sys and on network file systems, it polls
// every second.
//
// Each file has a goroutine that makes all system calls on its path without the mutex. A file on a
// hung file system therefore blocks nothing else, and keeps its last value.
type Files struct {
	log  *slog.Logger
	emit func(id string, value int, cause string)
	in   *os.File // the inotify descriptor
	*outbox

	mu     sync.Mutex
	closed bool
	files  map[string]*watchedFile

	inherited []restart.TrackedFile // until the first Apply
}

type watchedFile struct {
	settings.File
	wake    wakeup.Bell   // signals an event in one of its directories
	removed chan struct{} // closed when it is no longer configured
	read    chan struct{} // closed after the first read

	// Guarded by the mutex of Files.
	watches []watch
	written bool // a writer has closed the file since the last read
	value   int
	cause   string // empty until there is a value

	// Owned by the file's goroutine.
	found   identity // the file that was last read
	polled  bool     // inotify does not report its changes
	hollow  bool     // the last poll found it empty
	refused bool     // a failure to watch its directory has been logged
}

// watch identifies a file, or its link's target, in inotify events.
type watch struct {
	folder int // watch descriptor
	name   string
}

// identity distinguishes a file from its replacement, even one with the same inode number. The zero
// value means no file.
type identity struct {
	major, minor uint32
	inode        uint64
	born         unix.StatxTimestamp // zero if the file system has no birth time
}

// identify returns the identity of path relative to dirfd, or of dirfd itself if path is empty.
func identify(dirfd int, path string) identity {
	var st unix.Statx_t
	if err := unix.Statx(dirfd, path, unix.AT_EMPTY_PATH, unix.STATX_INO|unix.STATX_BTIME, &st); err != nil {
		return identity{}
	}
	return identity{st.Dev_major, st.Dev_minor, st.Ino, st.Btime}
}

// NewFiles returns a Files without files. emit receives the value of each file
// when Apply adds it and whenever it changes. The error says that inotify is
// not available.
func NewFiles(log *slog.Logger, emit func(id string, value int, cause string)) (*Files, error) {
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("inotify: %w; raise fs.inotify.max_user_instances", err)
	}
	f := &Files{log: log, emit: emit, in: os.NewFile(uintptr(fd), "inotify"), outbox: newOutbox()}
	go f.listen()
	return f, nil
}

// Apply sets the watched files, and waits until the new ones have been read. A new file on a hung
// file system counts as 0, like any unreadable file. Unchanged files are not emitted again (see
// Announce). Of two with one ID, the first counts.
func (f *Files) Apply(cfgs []settings.File) {
	added := f.replace(cfgs)
	deadline := time.Now().Add(fsguard.Timeout)
	for _, w := range added {
		if fsguard.Wait(w.read, time.Until(deadline)) {
			continue
		}
		f.mu.Lock()
		if w.cause == "" {
			f.takeLocked(w, 0, fsguard.ErrHung.Error())
		}
		f.mu.Unlock()
	}
}

func (f *Files) replace(cfgs []settings.File) (added []*watchedFile) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil
	}
	previous := f.files
	f.files = make(map[string]*watchedFile, len(cfgs))
	for _, cfg := range cfgs {
		if _, twice := f.files[cfg.ID]; twice {
			continue
		}
		w := previous[cfg.ID]
		if w == nil || w.File != cfg {
			w = &watchedFile{File: cfg, wake: wakeup.New(), removed: make(chan struct{}), read: make(chan struct{})}
			added = append(added, w)
			go f.follow(w)
		}
		f.files[cfg.ID] = w
	}
	for id, w := range previous {
		if f.files[id] != w {
			close(w.removed)
		}
		if f.files[id] == nil {
			f.drop(id)
		}
	}
	f.inheritLocked()
	return added
}

// follow is the goroutine of one file.
func (f *Files) follow(w *watchedFile) {
	defer f.setWatches(w, nil)
	for first := true; ; first = false {
		slow := time.AfterFunc(hungAfter, func() {
			f.log.Warn("cannot read a tracked file, keeping its last value", "file", w.Path, "err", fsguard.ErrHung)
		})
		complete := f.update(w, first)
		slow.Stop()
		if first {
			close(w.read)
		}
		var poll <-chan time.Time
		if !complete {
			poll = time.After(readEvery)
		}
		select {
		case <-w.removed:
			return
		case <-w.wake:
		case <-poll:
		}
	}
}

// update renews the file's watches and reads it if it may have changed. It reports whether
// inotify covers the next change.
func (f *Files) update(w *watchedFile, first bool) (complete bool) {
	w.polled = w.polled || needsPolling(w.Path)
	// Watch before reading: a change in between is then an event.
	complete = !w.polled && f.watchFolders(w)
	f.mu.Lock()
	written, before := w.written, w.cause
	w.written = false
	f.mu.Unlock()
	// A writer may just have emptied the file. Its value counts when the writer closes it.
	if !first && complete && !written && w.found == identify(unix.AT_FDCWD, w.Path) {
		return complete
	}
	value, cause, found := readValue(w.Path)
	w.found = found
	// Polling cannot see the writer, so an empty file counts when it is still empty the next time.
	if w.hollow = !first && !complete && cause == causeEmpty && before != causeEmpty && !w.hollow; !w.hollow {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.takeLocked(w, value, cause)
	}
	return complete
}

// watchFolders watches the directories of the file and of its link's target, and reports whether
// both succeeded.
func (f *Files) watchFolders(w *watchedFile) (all bool) {
	const mask = unix.IN_CLOSE_WRITE | unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVED_FROM | unix.IN_MOVED_TO |
		unix.IN_DELETE_SELF | unix.IN_MOVE_SELF | unix.IN_ONLYDIR
	names := []string{filepath.Clean(w.Path)}
	if target, err := filepath.EvalSymlinks(w.Path); err == nil && target != names[0] {
		names = append(names, target)
	}
	var watches []watch
	for _, name := range names {
		f.inotify(func(fd int) {
			// Adding a directory again is harmless, and picks up a replaced one.
			folder, err := unix.InotifyAddWatch(fd, filepath.Dir(name), mask)
			if err == nil {
				watches = append(watches, watch{folder, filepath.Base(name)})
			} else if !errors.Is(err, fs.ErrNotExist) && !w.refused {
				w.refused = true
				f.log.Warn("cannot watch the directory of a tracked file, polling it every second", "folder", filepath.Dir(name), "err", err)
			}
		})
	}
	f.setWatches(w, watches)
	return len(watches) == len(names)
}

// inotify calls use with the descriptor, unless that has been closed.
func (f *Files) inotify(use func(fd int)) {
	if conn, err := f.in.SyscallConn(); err == nil {
		_ = conn.Control(func(fd uintptr) { use(int(fd)) })
	}
}

// setWatches replaces the watches of a file and removes those that no file needs. If another
// file was just about to record such a watch, the IN_IGNORED event makes it add the watch again.
func (f *Files) setWatches(w *watchedFile, watches []watch) {
	f.mu.Lock()
	defer f.mu.Unlock()
	previous := w.watches
	if w.watches = watches; slices.Equal(previous, watches) {
		return
	}
	if len(previous) > 0 {
		w.written = true // the path has changed, so writes may have been missed
	}
	used := map[int]bool{}
	for _, other := range f.files {
		for _, x := range other.watches {
			used[x.folder] = true
		}
	}
	for _, x := range previous {
		if !used[x.folder] {
			f.inotify(func(fd int) { _, _ = unix.InotifyRmWatch(fd, uint32(x.folder)) })
		}
	}
}

// takeLocked stores a value, and emits it if it has changed.
func (f *Files) takeLocked(w *watchedFile, value int, cause string) {
	if f.files[w.ID] != w {
		return
	}
	changed := w.cause == "" || value != w.value
	w.value, w.cause = value, cause
	if changed {
		f.log.Info("tracked file read", "file", w.ID, "value", value, "reason", cause)
	}
	f.put(w.ID, func() { f.emit(w.ID, value, cause) }, changed)
}

func (f *Files) listen() {
	buf := make([]byte, 64*(unix.SizeofInotifyEvent+unix.NAME_MAX+1))
	for {
		n, err := f.in.Read(buf)
		if err != nil {
			return
		}
		f.handle(buf[:n])
	}
}

// handle wakes every file, because an event can change what a path leads to.
func (f *Files) handle(events []byte) {
	lost, unwatched := false, false
	written := map[watch]bool{}
	for b := events; len(b) >= unix.SizeofInotifyEvent; {
		ev := (*unix.InotifyEvent)(unsafe.Pointer(&b[0]))
		end := min(unix.SizeofInotifyEvent+int(ev.Len), len(b))
		name := strings.TrimRight(string(b[unix.SizeofInotifyEvent:end]), "\x00")
		b = b[end:]
		lost = lost || ev.Mask&unix.IN_Q_OVERFLOW != 0
		unwatched = unwatched || ev.Mask&unix.IN_IGNORED != 0
		if ev.Mask&unix.IN_CLOSE_WRITE != 0 {
			written[watch{int(ev.Wd), name}] = true
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, w := range f.files {
		if len(w.watches) == 0 && !unwatched {
			continue // it is polled, or about to be read
		}
		w.written = w.written || lost || slices.ContainsFunc(w.watches, func(x watch) bool { return written[x] })
		w.wake.Ring()
	}
}

// States returns the files in the order of their IDs.
func (f *Files) States() []FileState {
	f.mu.Lock()
	defer f.mu.Unlock()
	states := make([]FileState, 0, len(f.files))
	for _, id := range slices.Sorted(maps.Keys(f.files)) {
		w := f.files[id]
		states = append(states, FileState{ID: id, Path: w.Path, Value: w.value, Cause: w.cause})
	}
	return states
}

// Close stops watching. Nothing is emitted afterwards.
func (f *Files) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return
	}
	for _, w := range f.files {
		close(w.removed)
	}
	f.closed, f.files = true, nil
	go f.in.Close() // waits for system calls that use the descriptor
	f.outbox.close()
}

const causeEmpty = "empty"

// ReadValue reads a file's number; see ParseValue. It reads at most 64 bytes, whatever
// kind of file it finds, and gives up on a hung file system.
func ReadValue(path string) (value int, cause string) {
	var read struct {
		value int
		cause string
	}
	err := fsguard.Run(path, func() error {
		read.value, read.cause, _ = readValue(path)
		return nil
	})
	if err != nil {
		return 0, fsguard.ErrHung.Error()
	}
	return read.value, read.cause
}

// readValue is ReadValue without a timeout. It also returns which file it has read.
func readValue(path string) (value int, cause string, found identity) {
	file, err := safepath.OpenInput(path)
	if err != nil {
		if pe, ok := errors.AsType[*fs.PathError](err); ok {
			err = pe.Err
		}
		return 0, err.Error(), identity{}
	}
	defer file.Close()
	found = identify(int(file.Fd()), "")
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		return 0, "not a regular file", found
	}
	text, err := io.ReadAll(io.LimitReader(file, 64))
	if err != nil {
		return 0, "unreadable", found
	}
	value, problem := ParseValue(string(text))
	switch {
	case strings.TrimSpace(string(text)) == "":
		return 0, causeEmpty, found
	case problem != "":
		return 0, problem, found // without the text, which every reader of status would see
	}
	return value, fmt.Sprintf("holds %d", value), found
}

// number matches what strtol accepts: hexadecimal after 0x, octal after 0, and otherwise decimal.
var number = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[ \t\n\v\f\r]*([+-]?(?:0[xX][0-9a-fA-F]+|0[0-7]*|[1-9][0-9]*))`)
})

// ParseValue reads the number at the start of a track_file's text, and ignores what follows.
// The problem is empty, or says why the value is 0: there is no digit, or the number is too
// big for 32 bits.
func ParseValue(s string) (value int, problem string) {
	m := number().FindStringSubmatch(s)
	if m == nil {
		return 0, "not a number"
	}
	n, _ := strconv.ParseInt(m[1], 0, 64) // saturates beyond 64 bits
	if n > math.MaxInt32+1 || n < math.MinInt32 {
		return 0, "the number is too large"
	}
	return int(min(n, math.MaxInt32)), ""
}
