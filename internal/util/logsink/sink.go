package logsink

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	queueLines     = 1024
	rememberedMax  = 32
	defaultWindow  = time.Second
	closeAllowance = time.Second
	rotationCheck  = time.Second // how often to check that the log file has not been rotated
)

// Options selects the outputs. If none is selected, lines go to Stderr.
type Options struct {
	Ident    string       // the process's name in syslog, such as keepmesh_vrrp
	Level    slog.Leveler // the lowest level written; nil is Info, -D makes it Debug
	Console  bool         // writes every line to Stderr (-l, and -n with -l)
	Syslog   bool         // writes to the syslog daemon (the default; -G switches it off)
	Facility Facility     // that of -S; the zero value is DAEMON
	File     string       // appended to when not empty (-g); see FileFor

	// The rest is for tests and unusual systems.

	Stderr     io.Writer     // the console, os.Stderr if nil
	SyslogPath string        // the socket of the syslog daemon, /dev/log if empty
	Window     time.Duration // the time in which equal lines are counted, 1 s if zero
}

// FileFor is the file of one process for keepalived's option -g: `_process`
// is put before the last dot of the name. The guardian, process "", has the
// name itself.
func FileFor(file, process string) string {
	if process == "" {
		return file
	}
	ext := filepath.Ext(file)
	return strings.TrimSuffix(file, ext) + "_" + process + ext
}

type entry struct {
	time  time.Time
	level slog.Level
	body  []byte
}

// Sink formats log records and writes them to the outputs in the background.
type Sink struct {
	level   slog.Leveler
	pool    sync.Pool
	queue   chan *entry
	flush   chan chan struct{} // requests of Flush
	dropped atomic.Uint64
	quit    chan struct{}
	once    sync.Once
	done    chan struct{}
}

// Open opens the outputs. It fails only if the file cannot be opened; a missing syslog daemon is
// not an error.
func Open(o Options) (*Sink, error) {
	o.Level, o.Stderr = cmp.Or[slog.Leveler](o.Level, slog.LevelInfo), cmp.Or[io.Writer](o.Stderr, os.Stderr)
	o.SyslogPath, o.Window = cmp.Or(o.SyslogPath, "/dev/log"), cmp.Or(o.Window, defaultWindow)
	w := &writer{stderr: o.Stderr, journal: isJournal(o.Stderr), console: o.Console, window: o.Window}
	if o.Syslog {
		w.syslog = &syslog{path: o.SyslogPath, facility: cmp.Or(o.Facility, Daemon), ident: fmt.Sprintf("%s[%d]: ", o.Ident, os.Getpid())}
	}
	if o.File != "" {
		var err error
		if w.file, err = openFile(o.File, w.toStderr); err != nil {
			return nil, err
		}
	}
	if w.syslog == nil && w.file == nil {
		w.console = true
	}
	s := &Sink{
		level: o.Level, flush: make(chan chan struct{}), queue: make(chan *entry, queueLines),
		pool: sync.Pool{New: func() any { return &entry{body: make([]byte, 0, 256)} }},
		quit: make(chan struct{}), done: make(chan struct{}),
	}
	w.free = func(e *entry) { s.pool.Put(e) }
	go s.run(w)
	return s, nil
}

// Logger returns a logger that writes to the sink.
func (s *Sink) Logger() *slog.Logger { return slog.New(&handler{sink: s}) }

func (s *Sink) put(e *entry) {
	select {
	case s.queue <- e:
	default:
		s.dropped.Add(1)
		s.pool.Put(e)
	}
}

// Flush waits until the queued lines have been written, for at most a second.
func (s *Sink) Flush() {
	written, timeout := make(chan struct{}), time.After(closeAllowance)
	select {
	case s.flush <- written:
	case <-timeout:
		return
	}
	select {
	case <-written:
	case <-timeout:
	}
}

// Close writes the queued lines, for at most a second, and closes the outputs. Later records are
// dropped.
func (s *Sink) Close() {
	s.once.Do(func() { close(s.quit) })
	select {
	case <-s.done:
	case <-time.After(closeAllowance):
	}
}

func (s *Sink) run(w *writer) {
	defer close(s.done)
	var expiry <-chan time.Time
	var told uint64
	tellDropped := func() {
		if n := s.dropped.Load(); n > told {
			w.write(droppedEntry(n - told))
			told = n
		}
	}
	for {
		select {
		case e := <-s.queue:
			w.take(e)
			if len(s.queue) == 0 {
				tellDropped()
			}
		case <-expiry:
			w.expire(time.Now())
		case written := <-s.flush:
			for len(s.queue) > 0 {
				w.take(<-s.queue)
			}
			close(written)
		case <-s.quit:
			for len(s.queue) > 0 {
				w.take(<-s.queue)
			}
			tellDropped()
			w.close()
			return
		}
		expiry = nil
		if len(w.recent) > 0 {
			expiry = time.After(time.Until(w.recent[0].first.Add(w.window)))
		}
	}
}

type writer struct {
	stderr   io.Writer
	console  bool
	journal  bool // stderr is connected to the journal
	syslog   *syslog
	file     *file
	stderrMu sync.Mutex // the file's goroutine writes there too
	window   time.Duration
	recent   []remembered // oldest first
	line     []byte
	free     func(*entry)
}

// remembered is a line that was written less than a window ago.
type remembered struct {
	hash  uint64
	entry *entry
	first time.Time
	again int
}

var seed = maphash.MakeSeed()

func (w *writer) take(e *entry) {
	now := time.Now()
	w.expire(now)
	h := maphash.Bytes(seed, e.body) + uint64(e.level)
	for i := range w.recent {
		if w.recent[i].hash == h {
			w.recent[i].again++
			w.free(e)
			return
		}
	}
	w.write(e)
	if len(w.recent) == rememberedMax {
		w.forgetOldest()
	}
	w.recent = append(w.recent, remembered{hash: h, entry: e, first: now})
}

func (w *writer) expire(now time.Time) {
	for len(w.recent) > 0 && now.Sub(w.recent[0].first) >= w.window {
		w.forgetOldest()
	}
}

func (w *writer) forgetOldest() {
	r := w.recent[0]
	w.recent = append(w.recent[:0], w.recent[1:]...)
	if r.again > 0 {
		r.entry.time = time.Now()
		r.entry.body = fmt.Appendf(r.entry.body, " (repeats within %s: %d)", w.window, r.again)
		w.write(r.entry)
	}
	w.free(r.entry)
}

func (w *writer) write(e *entry) {
	reached := false
	if w.syslog != nil {
		reached = w.syslog.write(e)
	}
	if !w.console && w.file == nil && reached {
		return
	}
	w.line = appendLine(w.line[:0], e)
	console := w.line
	if w.journal {
		// The journal adds its own timestamp.
		console = fmt.Appendf(nil, "<%d>%s %s\n", severity(e.level), e.level, e.body)
	}
	if w.file != nil {
		line := fileLine{text: slices.Clone(w.line)}
		if !w.console && !reached {
			line.fallback = slices.Clone(console)
		}
		reached = w.file.put(line) || reached
	}
	if w.console || !reached {
		w.toStderr(console)
	}
}

func (w *writer) toStderr(line []byte) {
	w.stderrMu.Lock()
	defer w.stderrMu.Unlock()
	_, _ = w.stderr.Write(line)
}

func appendLine(b []byte, e *entry) []byte {
	b = e.time.AppendFormat(b, "2006-01-02 15:04:05.000 ")
	b = append(b, e.level.String()...)
	b = append(b, ' ')
	b = append(b, e.body...)
	return append(b, '\n')
}

func droppedEntry(count uint64) *entry {
	return &entry{time: time.Now(), level: slog.LevelWarn, body: fmt.Appendf(nil, "log lines dropped, outputs are too slow count=%d", count)}
}

func (w *writer) close() {
	for len(w.recent) > 0 {
		w.forgetOldest()
	}
	if w.syslog != nil {
		w.syslog.close()
	}
	if w.file != nil {
		w.file.close()
	}
}
