package lab

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/script"
)

// A lab talks to a host's init over SOCK_SEQPACKET connections, with one JSON object per message
// and file descriptors attached. On the control connection the init reports that it is ready, and
// receives requests. Each request carries its standard streams and its own connection, called a
// line, on which the init replies and later reports the exit status. If a line closes without that
// status, the process died with its host.
const (
	controlFD  = 3
	maxMessage = 192 << 10
)

type request struct {
	Argv, Env []string
	Dir       string
	ReadOnly  bool
}

type response struct {
	PID    int
	Status syscall.WaitStatus // set in the second reply
	Err    string
}

// newLine creates a connection, and returns the lab's end and the init's.
func newLine() (ours *net.UnixConn, theirs *os.File) {
	pair := script.Must(unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0))
	return lineOf(pair[0]), os.NewFile(uintptr(pair[1]), "line")
}

// lineOf takes ownership of a descriptor.
func lineOf(fd int) *net.UnixConn {
	f := os.NewFile(uintptr(fd), "line")
	defer f.Close()
	return script.Must(net.FileConn(f)).(*net.UnixConn)
}

// agent is the part of a host's init that starts processes on request and
// reaps whatever becomes its child.
type agent struct {
	// mu makes the fork and its reply atomic, so that the reaper cannot report a process's exit
	// before its start. It also keeps the reaper away from the child of a failed exec, which the
	// syscall package waits for itself.
	mu    sync.Mutex
	lines map[int]*net.UnixConn // by pid
}

// serve handles requests until the lab closes its end or dies.
func (a *agent) serve(control *net.UnixConn) {
	children := make(chan os.Signal, 1)
	signal.Notify(children, unix.SIGCHLD)
	go func() {
		for range children {
			a.reap()
		}
	}()
	for {
		var req request
		files, err := receive(control, &req)
		if err != nil {
			return
		}
		a.start(req, files)
	}
}

// start runs a command with the first three descriptors as its standard streams. The fourth is its
// line. The command gets its own session, because a stopped process is sent SIGHUP and SIGCONT when
// its process group becomes orphaned, and a session leader's group is orphaned from the start.
func (a *agent) start(req request, files []int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	line, pidfd := lineOf(files[3]), -1
	path, err := lookPath(req.Argv[0], req.Env)
	forkExec := syscall.ForkExec
	if req.ReadOnly {
		forkExec = forkExecReadOnly
	}
	var pid int
	if err == nil {
		pid, err = forkExec(path, req.Argv, &syscall.ProcAttr{
			Dir:   req.Dir,
			Env:   req.Env,
			Files: []uintptr{uintptr(files[0]), uintptr(files[1]), uintptr(files[2])},
			Sys:   &syscall.SysProcAttr{Setsid: true, PidFD: &pidfd},
		})
	}
	closeAll(files[:3])
	// Send errors are ignored: if the lab is gone, serve returns and the host exits.
	if err != nil {
		_ = transmit(line, response{Err: err.Error()})
		line.Close()
		return
	}
	_ = transmit(line, response{PID: pid}, pidfd)
	unix.Close(pidfd)
	a.lines[pid] = line
}

// reap collects every dead child, also those inherited from daemons.
func (a *agent) reap() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		if err == syscall.EINTR {
			continue
		}
		if err != nil || pid <= 0 {
			return
		}
		if line := a.lines[pid]; line != nil {
			_ = transmit(line, response{PID: pid, Status: status})
			line.Close()
			delete(a.lines, pid)
		}
	}
}

// lookPath finds name as the shell would with the PATH of env.
func lookPath(name string, env []string) (string, error) {
	if strings.Contains(name, "/") {
		return name, nil
	}
	for _, kv := range env {
		list, ok := strings.CutPrefix(kv, "PATH=")
		if !ok {
			continue
		}
		for _, dir := range filepath.SplitList(list) {
			path := filepath.Join(dir, name)
			if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
				return path, nil
			}
		}
	}
	return "", &exec.Error{Name: name, Err: exec.ErrNotFound}
}

func transmit(conn *net.UnixConn, message any, files ...int) error {
	data, err := json.Marshal(message)
	if err != nil {
		return err
	}
	if len(data) > maxMessage {
		return fmt.Errorf("arguments and environment of %d bytes exceed %d", len(data), maxMessage)
	}
	var oob []byte
	if len(files) > 0 {
		oob = unix.UnixRights(files...)
	}
	_, _, err = conn.WriteMsgUnix(data, oob, nil)
	return err
}

// receive fails with io.EOF when the other end is closed.
func receive(conn *net.UnixConn, message any) (files []int, err error) {
	data, oob := make([]byte, maxMessage), make([]byte, unix.CmsgSpace(4*4))
	n, oobn, _, _, err := conn.ReadMsgUnix(data, oob)
	if err != nil {
		return nil, err
	}
	if rights, _ := unix.ParseSocketControlMessage(oob[:oobn]); len(rights) > 0 {
		files, _ = unix.ParseUnixRights(&rights[0]) // nothing else is ever sent
	}
	return files, json.Unmarshal(data[:n], message)
}

func closeAll(fds []int) {
	for _, fd := range fds {
		unix.Close(fd)
	}
}
