package notify

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/script"
)

// This file passes FIFOs and running scripts to the next control process in `keepmesh restart`.

// AwaitStarts waits until every script that is due has started, or ctx is done.
func (n *Notifier) AwaitStarts(ctx context.Context) {
	for ctx.Err() == nil && n.isStarting() {
		time.Sleep(time.Millisecond)
	}
}

func (n *Notifier) isStarting() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	runs := slices.Collect(maps.Keys(n.running))
	for _, f := range n.fifos {
		if f.run != nil {
			runs = append(runs, f.run)
		}
	}
	for _, r := range runs {
		select {
		case <-r.Started():
		case <-r.Ended():
		default:
			return true
		}
	}
	for _, s := range n.sequences {
		if s.waiting != nil {
			return true
		}
	}
	return false
}

// releaser adds the lifelines of running scripts to the files of a handover.
type releaser struct {
	files  restart.Files
	lastID int
}

// release returns nil for a script that is not running.
func (r *releaser) release(process *script.Run, line, state string) *restart.Run {
	lifeline, running := process.Release()
	if !running {
		return nil
	}
	r.lastID++
	for end, name := range restart.LifelineFiles(r.lastID) {
		r.files[name] = os.NewFile(uintptr(lifeline[end]), name)
	}
	return &restart.Run{ID: r.lastID, Line: line, State: state}
}

// HandOver stops all notifications. It adds the open FIFOs and the running scripts to files, and
// describes them in state. The successor repeats a notification whose script has not started.
func (n *Notifier) HandOver(state *restart.Control, files restart.Files) (err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	scripts, saved := &releaser{files: files}, &state.Notifier
	for _, f := range n.fifos {
		if f.file == nil {
			continue
		}
		f.closed = true
		err = errors.Join(err, files.Add(restart.FIFOFile(f.cfg.Path), f.file.fd))
		if f.file.made {
			state.OwnFIFOs = append(state.OwnFIFOs, f.cfg.Path)
		}
		if f.run != nil && hasStarted(f.run) {
			saved.FIFOs = append(saved.FIFOs, restart.FIFO{Path: f.cfg.Path, Reader: scripts.release(f.run, f.cfg.Script.Line, "")})
		}
	}
	for _, s := range n.sequences {
		if len(s.runs) > 0 || s.waiting != nil {
			saved.Sequences = append(saved.Sequences, s.save(scripts))
		}
	}
	for process, s := range n.running {
		if r := scripts.release(process, s.line, ""); r != nil {
			saved.Others = append(saved.Others, *r)
		}
	}
	return err
}

func hasStarted(r *script.Run) bool {
	select {
	case <-r.Started():
		return true
	default:
		return false
	}
}

func (s *sequence) save(scripts *releaser) restart.Sequence {
	saved := restart.Sequence{
		Object: restart.Object(s.object), State: s.change.State, Priority: s.change.Priority, Written: s.written,
		Repeat: s.repeat || s.waiting != nil,
	}
	for _, r := range s.runs {
		isCurrent := r.state == s.change.State
		if running := scripts.release(r.process, r.line, r.state); running != nil {
			saved.Runs = append(saved.Runs, *running)
		} else if isCurrent != hasStarted(r.process) {
			saved.Repeat = true // a current script has not started, or an older one has just ended
		}
	}
	return saved
}

// inheritance is what the previous control process has left for the first Apply.
type inheritance struct {
	state *restart.Control
	files restart.Files
}

// Inherit makes the next Apply continue with the FIFOs and scripts of a predecessor. Apply takes
// those of the files that it needs.
func (n *Notifier) Inherit(state *restart.Control, files restart.Files) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.inherited = &inheritance{state, files}
}

// adopt continues a script, and returns nil if its lifeline was lost. The mutex is held.
func (n *Notifier) adopt(r *restart.Run, done func(script.Result)) *script.Run {
	var lifeline script.Lifeline
	for end, name := range restart.LifelineFiles(r.ID) {
		var found bool
		if lifeline[end], found = n.inherited.files.Take(name); !found {
			n.log.Warn("a script was terminated by the restart", "script", r.Line)
			return nil
		}
	}
	return n.exec.Adopt(r.Line, lifeline, done)
}

// inheritFIFO gives a new fifo its open file and its reader. It returns false if the predecessor
// had no such FIFO. The mutex is held.
func (n *Notifier) inheritFIFO(f *fifo) bool {
	if n.inherited == nil {
		return false
	}
	fd, found := n.inherited.files.Take(restart.FIFOFile(f.cfg.Path))
	if !found {
		return false
	}
	state := n.inherited.state
	f.file = &fifoFile{fd: fd, made: slices.Contains(state.OwnFIFOs, f.cfg.Path)}
	at := slices.IndexFunc(state.Notifier.FIFOs, func(saved restart.FIFO) bool { return saved.Path == f.cfg.Path })
	if at < 0 {
		n.startScript(f) // the predecessor has saved no reader for it
	} else if reader := state.Notifier.FIFOs[at].Reader; reader != nil {
		f.run = n.adopt(reader, func(r script.Result) { n.readerEnded(f, r) })
	}
	return true
}

// inheritScripts continues the notify scripts of the predecessor. The mutex is held.
func (n *Notifier) inheritScripts() {
	if n.inherited == nil {
		return
	}
	for _, saved := range n.inherited.state.Notifier.Sequences {
		s := n.sequenceOf(Object(saved.Object))
		hooks := n.hooks[s.object]
		s.change = Change{Kind: saved.Kind, Name: saved.Name, State: saved.State, Priority: saved.Priority}
		s.scripts, s.written, s.repeat = hooks.invocations(s.change), saved.Written, saved.Repeat
		for _, running := range saved.Runs {
			r, x := &run{state: running.State, line: running.Line, started: true}, invocation{command: script.Command{Line: running.Line}}
			if r.process = n.adoptNotifyScript(&running, func(res script.Result) { n.ended(s, r, x, res) }); r.process != nil {
				s.runs = append(s.runs, r)
				n.noteScript(s.object, r.state, r.process)
				go n.watch(s, r, x, r.process)
			}
		}
		if s.repeat && !s.running(false) {
			s.repeat, s.change.State = false, unknownState // Reconcile runs the scripts of the current state
		}
	}
	for _, running := range n.inherited.state.Notifier.Others {
		n.adoptNotifyScript(&running, func(script.Result) {})
	}
}

// unknownState is the state of a sequence whose scripts have not been given any.
const unknownState = ""

func (n *Notifier) adoptNotifyScript(r *restart.Run, ended func(script.Result)) *script.Run {
	return n.track(r.Line, false, ended, func(done func(script.Result)) *script.Run { return n.adopt(r, done) })
}

// informNewReaders writes a state that a previous control process has notified to the FIFOs whose
// readers this process has started, and which therefore have not heard it. The mutex is held.
func (n *Notifier) informNewReaders(s *sequence, t *Transition) {
	if s.published || s.written != t.State || t.State == Master && n.expired(t.Mark.Slot) {
		return
	}
	s.published = true
	n.writeToNewReaders(t.Line(), false)
}

// InformNewReaders is informNewReaders for the states of virtual and real servers.
func (n *Notifier) InformNewReaders(servers []Server) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range servers {
		n.writeToNewReaders(s.Line(), true)
	}
}

func (n *Notifier) writeToNewReaders(line string, lvs bool) {
	for _, f := range n.fifos {
		if f.hasNewReader && f.takes(lvs) {
			f.write(line)
		}
	}
}
