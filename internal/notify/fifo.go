package notify

import (
	"errors"
	"fmt"
	"log/slog"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// FIFOConfig is one notify_fifo, vrrp_notify_fifo or lvs_notify_fifo.
type FIFOConfig struct {
	Path              string
	VRRPOnly, LVSOnly bool    // set for vrrp_notify_fifo and lvs_notify_fifo
	UID, GID          *uint32 // the owner of a FIFO that Apply creates; nil for the daemon's
	Umask             uint32  // applied to the mode 0644
	// Script is the resolved reader, or nil. It gets Path as its last argument. As in keepalived,
	// only the next Apply restarts it.
	Script *script.Command
}

// fifo is a configured FIFO; the Notifier's mutex guards it.
type fifo struct {
	cfg     FIFOConfig
	log     *slog.Logger
	file    *fifoFile // nil while it is being opened, and if that has failed
	err     error     // why it could not be opened
	backlog []string  // lines that wait until it is open
	late    bool      // Apply has stopped waiting, so open has to log err
	closed  bool
	run     *script.Run
	// hasNewReader is set if this process has started the script, and has not inherited it.
	hasNewReader bool
	dropped      uint64
	losing       uint64 // lines lost since the last one that was written
}

// maxBacklog is about the number of lines that fit into a FIFO.
const maxBacklog = 2048

// fifoFile is an open FIFO.
type fifoFile struct {
	fd   int
	made bool // openFIFO created it, so it is removed on close
}

// onPath runs call in the background, after all earlier calls for the same path: its file
// system may hang. It returns a channel that is closed afterwards. The mutex is held.
func (n *Notifier) onPath(path string, call func()) <-chan struct{} {
	previous, done := n.pathCalls[path], make(chan struct{})
	n.pathCalls[path] = done
	go func() {
		defer close(done)
		if previous != nil {
			<-previous
		}
		call()
	}()
	return done
}

// open opens the FIFO in the background, then starts its script and writes its backlog.
// The mutex is held.
func (n *Notifier) open(f *fifo) <-chan struct{} {
	return n.onPath(f.cfg.Path, func() {
		file, err := openFIFO(f.cfg)
		n.mu.Lock()
		defer n.mu.Unlock()
		f.file, f.err = file, err
		backlog := f.backlog
		f.backlog = nil
		if err != nil {
			if f.late {
				n.log.Error("a FIFO cannot be used", logalarm.Tracked(), "err", err)
			}
			return
		}
		if f.closed {
			return // the call that close has queued cleans up
		}
		n.startScript(f)
		for _, line := range backlog {
			f.write(line)
		}
	})
}

// close closes the FIFO in the background, and removes it if openFIFO created it. The mutex is
// held.
func (n *Notifier) close(f *fifo) <-chan struct{} {
	f.closed = true
	if f.losing > 0 {
		f.log.Warn("notify FIFO stayed full until shutdown, lines were lost", "fifo", f.cfg.Path, "dropped", f.losing)
	}
	return n.onPath(f.cfg.Path, func() {
		if f.file == nil {
			return
		}
		_ = unix.Close(f.file.fd)
		if f.file.made {
			_ = safepath.Remove(f.cfg.Path)
		}
	})
}

// openFIFO creates the FIFO if necessary, and opens it. It also opens it for reading, so that
// writes succeed without a reader.
func openFIFO(cfg FIFOConfig) (*fifoFile, error) {
	f := &fifoFile{}
	mode := 0o644 &^ cfg.Umask
	err := safepath.InDir("mkfifo", cfg.Path, func(dir int, name string) error { return unix.Mknodat(dir, name, unix.S_IFIFO|mode, 0) })
	switch {
	case err == nil:
		f.made = true
	case !errors.Is(err, unix.EEXIST):
		return nil, fmt.Errorf("notify FIFO %s cannot be created: %w; create its directory or correct the path", cfg.Path, errors.Unwrap(err))
	}
	fail := func(format string, a ...any) (*fifoFile, error) {
		if f.made {
			_ = safepath.Remove(cfg.Path)
		}
		return nil, fmt.Errorf("notify FIFO %s: %w", cfg.Path, fmt.Errorf(format, a...))
	}
	f.fd, err = safepath.Open(cfg.Path, unix.O_RDWR|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
	if err != nil {
		return fail("cannot be opened: %w; remove what is there or correct the path", errors.Unwrap(err))
	}
	var st unix.Stat_t
	if err := unix.Fstat(f.fd, &st); err == nil && st.Mode&unix.S_IFMT != unix.S_IFIFO {
		_ = unix.Close(f.fd)
		return fail("is not a FIFO: %w; remove it, and keepmesh creates one", unix.EINVAL)
	}
	if !f.made {
		return f, nil
	}
	_ = unix.Fchmod(f.fd, mode) // override the process's umask
	if cfg.UID != nil || cfg.GID != nil {
		if err := unix.Fchown(f.fd, idOr(cfg.UID), idOr(cfg.GID)); err != nil {
			_ = unix.Close(f.fd)
			return fail("cannot be given to its owner: %w; run the daemon as root or remove the user", err)
		}
	}
	return f, nil
}

func idOr(id *uint32) int {
	if id == nil {
		return -1
	}
	return int(*id)
}

// startScript starts the FIFO's reader, unless there is none or it is running. The mutex is held.
func (n *Notifier) startScript(f *fifo) {
	if f.cfg.Script == nil || f.file == nil || f.closed {
		return
	}
	if f.run != nil {
		select {
		case <-f.run.Ended():
		default:
			return
		}
	}
	f.hasNewReader = true
	f.run = n.exec.Start(*f.cfg.Script, []string{f.cfg.Path}, 0, func(r script.Result) { n.readerEnded(f, r) })
}

// readerEnded handles the end of a FIFO's script. The mutex is not held.
func (n *Notifier) readerEnded(f *fifo, r script.Result) {
	switch path := f.cfg.Path; {
	case r.Stopped:
	case errors.Is(r.Err, script.ErrNotStarted):
		f.log.Error("notify FIFO script cannot run, retrying", "fifo", path, "err", r.Err)
		n.mu.Lock()
		defer n.mu.Unlock()
		n.startScript(f)
	case r.Err != nil:
		f.log.Error("notify FIFO script cannot run", "fifo", path, "err", r.Err)
	default:
		f.log.Info("notify FIFO script terminated", "fifo", path, "result", r.String())
	}
}

// takes reports whether the FIFO gets the lines of LVS, or else those of VRRP.
func (f *fifo) takes(lvs bool) bool { return lvs && !f.cfg.VRRPOnly || !lvs && !f.cfg.LVSOnly }

func (f *fifo) stopScript() {
	if f.run != nil {
		f.run.Terminate()
	}
}

// write writes one line or drops it. A line is shorter than PIPE_BUF, so the write is atomic.
func (f *fifo) write(line string) {
	err := fsguard.ErrHung
	switch {
	case f.err != nil:
		return
	case f.file != nil:
		_, err = unix.Write(f.file.fd, []byte(line))
	case len(f.backlog) < maxBacklog:
		f.backlog = append(f.backlog, line)
		return
	}
	if err != nil {
		f.dropped++
		if f.losing++; f.losing == 1 {
			f.log.Warn("notify FIFO is full, dropping lines until its reader continues", "fifo", f.cfg.Path, "err", err)
		}
		return
	}
	if f.losing > 0 {
		f.log.Warn("notify FIFO accepts lines again", "fifo", f.cfg.Path, "dropped", f.losing)
		f.losing = 0
	}
}
