package guardian

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// Inherited returns the state of the guardian that has executed this one, or nil if there was none.
// Call it before any process is started.
func Inherited() (*restart.Daemon, error) {
	number, restarted := os.LookupEnv(restart.Variable)
	if !restarted {
		return nil, nil //nolint:nilnil // no state is the usual case
	}
	os.Unsetenv(restart.Variable)
	fd, err := strconv.Atoi(number)
	if err != nil {
		return nil, fmt.Errorf("%s is not a descriptor: %w", restart.Variable, err)
	}
	file := os.NewFile(uintptr(fd), "handover")
	defer file.Close()
	state := &restart.Daemon{}
	if err := restart.Read(file, state); err != nil {
		return nil, err
	}
	if state.Format > restart.Format {
		return nil, fmt.Errorf("the previous process has left state of format %d, but this release reads at most %d", state.Format, restart.Format)
	}
	if state.Stopped {
		return state, nil
	}
	for _, fd := range []int{state.VRRP.Socket, state.Control.Socket, state.Events[0], state.Events[1]} {
		unix.CloseOnExec(fd)
	}
	return state, nil
}

// resume is load for the first configuration after a restart.
func (g *Guardian) resume() (*Version, error) {
	state := g.opt.Inherited
	if state.Problem != "" {
		g.restartProblems = append(g.restartProblems, errors.New(state.Problem))
	}
	version, outdated, err := g.opt.Resume()
	if err != nil { // the trial has passed, but a host without a daemon would be worse than any change
		g.restartProblems = append(g.restartProblems, fmt.Errorf("restarted with a stop and a start, because %w", err))
		g.predecessors.dismiss()
		g.predecessors = nil
	}
	if version == nil {
		return g.load(g.opt.Load)
	}
	g.asked = outdated
	if e := state.Refused; e != nil {
		g.outcome = &ipc.Reloaded{Err: e.Text, ErrFile: e.File, Mistakes: version.Mistakes, Summary: version.Summary}
	}
	return version, nil
}

// How long the children of the previous guardian may take to hand over.
const (
	vrrpHandOverTime    = 3 * time.Second
	controlHandOverTime = 20 * time.Second
)

// predecessor is a child of the previous guardian. It keeps working until it is asked to hand over.
type predecessor struct {
	process *os.Process
	socket  *ipc.Conn
	exited  chan struct{}
	// wantsReload is set if it has requested a reload since the exec.
	wantsReload bool
}

// predecessors are both of them.
type predecessors struct {
	vrrp, control *predecessor
	events        [2]int // kept open, so that neither gets EOF when the other exits
	asked         bool   // they have been asked to hand over
}

func adoptPredecessors(state *restart.Daemon) (*predecessors, error) {
	vrrp, err := adoptPredecessor(state.VRRP)
	if err != nil {
		return nil, err
	}
	control, err := adoptPredecessor(state.Control)
	if err != nil {
		return nil, err
	}
	return &predecessors{vrrp: vrrp, control: control, events: state.Events}, nil
}

func adoptPredecessor(child restart.Child) (*predecessor, error) {
	socket, err := ipc.New(child.Socket, false)
	if err != nil {
		return nil, err
	}
	process, err := os.FindProcess(child.PID)
	if err != nil {
		return nil, err
	}
	p := &predecessor{process: process, socket: socket, exited: make(chan struct{})}
	go func() {
		defer close(p.exited)
		_, _ = process.Wait() // fails if the previous guardian has reaped it
	}()
	return p, nil
}

// handOver returns the files of the process. If it fails, the process has been killed.
func (p *predecessor) handOver(limit time.Duration) (restart.Files, error) {
	timeout := time.AfterFunc(limit, func() { _ = p.socket.Shutdown() })
	defer timeout.Stop()
	files := restart.Files{}
	err := p.socket.Send(&ipc.Message{HandOver: &ipc.HandOver{}}, nil)
	for (err == nil || errors.Is(err, ipc.ErrUndecodable)) && files[restart.StateFile] == nil {
		var m *ipc.Message
		var file *os.File
		switch m, file, err = p.socket.Receive(); { // other messages are of another release
		case file == nil:
			p.wantsReload = p.wantsReload || m != nil && m.Reload != nil
		case m.HandedOver != nil:
			files[m.HandedOver.Name] = file
		default:
			file.Close()
		}
	}
	if err != nil {
		files.Close()
		p.awaitExit(0)
		return nil, fmt.Errorf("it has died or did not respond within %s", limit)
	}
	return files, nil
}

// awaitExit waits for the end of the process, and kills it after the limit.
func (p *predecessor) awaitExit(limit time.Duration) {
	if !fsguard.Wait(p.exited, limit) {
		_ = p.process.Kill()
		fsguard.Wait(p.exited, prepareTime)
	}
}

// holdAddresses reports whether the old vrrp process is still in charge.
func (p *predecessors) holdAddresses() bool { return p != nil && !p.asked }

// dismiss makes the processes that have not handed over stop as they do when their guardian dies,
// the vrrp process first.
func (p *predecessors) dismiss() {
	if p == nil || p.vrrp == nil {
		return
	}
	_ = p.vrrp.socket.Close()
	p.vrrp.awaitExit(prepareTime)
	unix.Close(p.events[0])
	unix.Close(p.events[1])
	_ = p.control.socket.Send(&ipc.Message{Stop: &ipc.Stop{}}, nil) // it has usually exited
	_ = p.control.socket.Close()
	p.control.awaitExit(controlHandOverTime)
	p.vrrp, p.control = nil, nil
}

// takeOver collects the states of the previous children, once the new vrrp process is prepared, and
// gives that process its part. It returns the part for the control process.
func (g *Guardian) takeOver() restart.Files {
	old := g.predecessors
	old.asked = true
	forControl, err := old.control.handOver(controlHandOverTime)
	if err != nil {
		g.restartProblems = append(g.restartProblems, fmt.Errorf("restarted, but the checks start afresh, because the old control process left no state: %w", err))
	}
	g.asked = g.asked || old.control.wantsReload
	forVRRP, err := old.vrrp.handOver(vrrpHandOverTime)
	if err == nil {
		err = errors.New("it has died")
		if g.vrrp.running() {
			err = forVRRP.Send(g.vrrp.control)
		}
		defer forVRRP.Close()
		if err != nil {
			err = fmt.Errorf("the new vrrp process did not take it: %w", err)
			g.vrrp.kill() // it may have a part of the files
		}
	}
	if err != nil {
		g.restartProblems = append(g.restartProblems, fmt.Errorf("restarted, but the addresses were released, because the state of the old vrrp process was lost: %w", err))
		g.purge("after a failed handover", true, nothing)
	}
	return forControl
}

// passToControl gives the new control process its files, and the problems of the restart. files is
// nil after a stop and a start.
func (g *Guardian) passToControl(files restart.Files) {
	problems := g.restartProblems
	if resolved := g.opt.Inherited.Resolved; resolved != nil {
		files = restart.Files{}
		problems = append(problems, files.SetState(&restart.Control{Resolved: *resolved}))
	}
	defer files.Close()
	if files[restart.StateFile] != nil {
		problems = append(problems, files.Send(g.control.control))
	}
	if err := errors.Join(problems...); err != nil {
		g.log.Error("the restart was not seamless", "err", err)
		g.control.send(&ipc.Message{RestartFailed: &ipc.RestartFailed{Err: err.Error()}}, nil)
	}
}
