package track

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
)

// The kinds of a procEvent, from linux/cn_proc.h. procLost means that the receive buffer
// overflowed.
const procLost, procFork, procExec, procName, procExit = 0, 1, 2, 0x200, 0x80000000

// procEvent is one event of a process. Thread events are left out.
type procEvent struct {
	what   uint32
	pid    int
	parent int // of procFork
}

// connector is the kernel's proc connector.
type connector struct{ file *os.File }

// The numbers of linux/connector.h and linux/cn_proc.h.
const (
	cnIdxProc   = 1
	cnValProc   = 1
	cnListen    = 1
	cnHeader    = 20
	eventHeader = 16
	ackTime     = 500 * time.Millisecond
	receiveSize = 1 << 20
)

// dialConnector subscribes to process events. The kernel refuses that outside the initial network
// namespace. Outside the initial PID and user namespaces it does not reply, which takes ackTime to
// detect.
func dialConnector() (*connector, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_CONNECTOR)
	if err != nil {
		return nil, fmt.Errorf("no proc connector in this network namespace: %w", err)
	}
	// Without CAP_NET_ADMIN this fails, and the default size applies.
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, receiveSize)
	err = unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: cnIdxProc})
	if err == nil {
		err = unix.Sendto(fd, listenRequest(), 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK})
	}
	c := &connector{file: os.NewFile(uintptr(fd), "proc connector")}
	if err == nil {
		_ = c.file.SetReadDeadline(time.Now().Add(ackTime))
		_, err = c.file.Read(make([]byte, 4096))
		_ = c.file.SetReadDeadline(time.Time{})
	}
	if err != nil {
		c.close()
		return nil, fmt.Errorf("the proc connector does not respond: %w", err)
	}
	return c, nil
}

func listenRequest() []byte {
	ne := binary.NativeEndian
	b := nlattr.AppendHeader(nil, unix.NLMSG_DONE, 0, 0)
	for _, v := range [...]uint32{cnIdxProc, cnValProc, 0, 0} {
		b = ne.AppendUint32(b, v)
	}
	b = ne.AppendUint16(b, 4)
	b = ne.AppendUint16(b, 0)
	b = ne.AppendUint32(b, cnListen)
	ne.PutUint32(b, uint32(len(b)))
	return b
}

// read calls take for each event, until the connector fails or is closed.
func (c *connector) read(take func(procEvent)) error {
	buf := make([]byte, 16<<10)
	for {
		n, err := c.file.Read(buf)
		switch {
		case errors.Is(err, unix.ENOBUFS):
			take(procEvent{what: procLost})
			continue
		case err != nil:
			return err
		case n == 0:
			return io.EOF
		}
		parseEvents(buf[:n], take)
	}
}

// parseEvents decodes the messages of one read, up to the first truncated one.
func parseEvents(b []byte, take func(procEvent)) {
	for m := range nlattr.Messages(b) {
		if len(m.Body) < cnHeader+eventHeader {
			return
		}
		if ev, ok := decodeEvent(binary.NativeEndian.Uint32(m.Body[cnHeader:]), m.Body[cnHeader+eventHeader:]); ok {
			take(ev)
		}
	}
}

// decodeEvent decodes an event's payload, which starts with a thread ID and a process ID. A fork
// has the parent's first.
func decodeEvent(what uint32, data []byte) (procEvent, bool) {
	field := func(n int) int { return int(binary.NativeEndian.Uint32(data[4*n:])) }
	if len(data) < 8 || what == procFork && len(data) < 16 {
		return procEvent{}, false
	}
	switch what {
	case procFork:
		return procEvent{what, field(3), field(1)}, field(2) == field(3)
	case procExec:
		return procEvent{what: what, pid: field(1)}, true
	case procName, procExit:
		return procEvent{what: what, pid: field(1)}, field(0) == field(1)
	}
	return procEvent{}, false
}

// enlarge grows the receive buffer to size bytes.
func (c *connector) enlarge(size int) {
	if raw, err := c.file.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, max(size, receiveSize))
		})
	}
}

func (c *connector) close() { _ = c.file.Close() }

// census counts the processes under root. It also uses events, because /proc still lists a process
// for a moment after its exit event.
type census struct {
	root    string
	counted map[int]bool // matched at the last count, or since
	ended   map[int]bool // their exit event has arrived
}

func newCensus(root string) census {
	return census{root: root, counted: map[int]bool{}, ended: map[int]bool{}}
}

// note records an event, and reports whether it may have changed a count.
func (c *census) note(ev procEvent, tracked map[string]*process) bool {
	switch ev.what {
	case procLost:
		return true
	case procFork:
		delete(c.ended, ev.pid)
		if c.counted[ev.parent] { // the child has its parent's name until it executes
			c.counted[ev.pid] = true
			return true
		}
	case procExec, procName:
		if c.counted[ev.pid] {
			return true
		}
		name, cmdline, ok := c.process(strconv.Itoa(ev.pid), true)
		if !ok {
			return false
		}
		for _, t := range tracked {
			if t.matches(name, cmdline) {
				c.counted[ev.pid] = true
				return true
			}
		}
	case procExit:
		if c.counted[ev.pid] {
			c.ended[ev.pid] = true
			return true
		}
	}
	return false
}

// count scans all processes, and returns the number of matches for each tracked one. Zombies do not
// count.
func (c *census) count(tracked []*process) []int {
	counts := make([]int, len(tracked))
	cmdlines := slices.ContainsFunc(tracked, func(p *process) bool { return !p.byName() })
	dir, err := os.Open(c.root)
	if err != nil {
		return counts
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(-1)
	clear(c.counted)
	ended := map[int]bool{}
	for _, text := range names {
		pid, err := strconv.Atoi(text)
		if err != nil {
			continue
		}
		name, cmdline, ok := c.process(text, cmdlines)
		if !ok {
			continue
		}
		if c.ended[pid] {
			ended[pid] = true
			continue
		}
		for i, t := range tracked {
			if t.matches(name, cmdline) {
				counts[i]++
				c.counted[pid] = true
			}
		}
	}
	c.ended = ended
	return counts
}

// process reads the name and optionally the command line of a process. ok is false if it has
// exited.
func (c *census) process(pid string, withCmdline bool) (name, cmdline []byte, ok bool) {
	stat, err := os.ReadFile(c.root + "/" + pid + "/stat")
	if err != nil {
		return nil, nil, false
	}
	// The name may contain parentheses, so it ends at the last one.
	from, to := bytes.IndexByte(stat, '('), bytes.LastIndexByte(stat, ')')
	if from < 0 || to < from || to+2 >= len(stat) || stat[to+2] == 'Z' || stat[to+2] == 'X' {
		return nil, nil, false
	}
	if withCmdline {
		cmdline, _ = os.ReadFile(c.root + "/" + pid + "/cmdline")
	}
	return stat[from+1 : to], cmdline, true
}
