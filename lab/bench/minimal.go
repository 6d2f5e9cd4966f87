package main

import (
	"encoding/binary"
	"encoding/json"
	"net/netip"
	"os"
	"runtime"
	"runtime/debug"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab"
)

// minimal is a Go program that makes only the system calls that a job needs, and decides nothing.
// Its CPU time is the floor for keepmesh's.
const minimal = "minimal Go"

// minimalVariable makes this command run as that program. Its value is a minimalJob in JSON.
const minimalVariable = "KEEPMESH_BENCH_MINIMAL"

// minimalJob is the work of one minimal program: health checks, or a part of a VRRP node.
type minimalJob struct {
	Interval time.Duration // between two adverts, or two checks of one server
	Servers  int           // how many real servers to check; 0 for a VRRP node
	Master   bool
	Watchdog bool // the second process of a VRRP node
}

func (j minimalJob) start(h *lab.Host) *lab.Proc {
	return must(h.Start(lab.Cmd{Argv: []string{"/proc/self/exe"}, Env: j.environ()}))
}

func (j minimalJob) environ() []string {
	return []string{minimalVariable + "=" + string(must(json.Marshal(j)))}
}

// runMinimal runs until SIGTERM, with the cheapest settings of the runtime.
func runMinimal() {
	var j minimalJob
	check(json.Unmarshal([]byte(os.Getenv(minimalVariable)), &j))
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(-1)
	switch {
	case j.Servers > 0:
		j.checkServers()
	case j.Watchdog:
		watchGate()
	case j.Master:
		j.advertise()
	default:
		j.listen()
	}
}

// every calls work periodically. It uses a timerfd, because the runtime's timers and ordinary system
// calls also wake the runtime's monitor thread.
func every(period time.Duration, work func()) {
	fd := must(unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK))
	step := unix.NsecToTimespec(int64(period))
	check(unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: step, Interval: step}, nil))
	timer := must(os.NewFile(uintptr(fd), "timer").SyscallConn())
	check(timer.Read(func(fd uintptr) (done bool) {
		var expirations uint64
		_, _, _ = unix.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(&expirations)), 8) // EAGAIN before the first
		if expirations > 0 {
			work()
		}
		return false
	}))
}

func checkErrno(errno unix.Errno) {
	if errno != 0 {
		check(errno)
	}
}

// checkServers connects to the servers in batches, as keepmesh does, and closes the connections.
func (j minimalJob) checkServers() {
	const period, batch = 10 * time.Millisecond, 32
	perPeriod := j.Servers / int(j.Interval/period)
	sockets := make([]unix.PollFd, batch)
	next := 0
	every(period, func() {
		for left := perPeriod; left > 0; left -= batch {
			some := sockets[:min(left, batch)]
			for n := range some {
				some[n] = unix.PollFd{Fd: connectTo(target(next)), Events: unix.POLLOUT}
				next = (next + 1) % j.Servers
			}
			_, _, _ = unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&some[0])), uintptr(len(some)), uintptr(unsafe.Pointer(&unix.Timespec{})), 0, 0, 0)
			for _, s := range some {
				_, _, _ = unix.RawSyscall(unix.SYS_CLOSE, uintptr(s.Fd), 0, 0)
			}
		}
	})
}

// connectTo begins a connection. It delays the ACK, which saves a packet.
func connectTo(server netip.Addr) int32 {
	fd := uintptr(must(unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK, 0)))
	var off int32
	_, _, _ = unix.RawSyscall6(unix.SYS_SETSOCKOPT, fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK, uintptr(unsafe.Pointer(&off)), 4, 0)
	to := unix.RawSockaddrInet4{Family: unix.AF_INET, Addr: server.As4()}
	binary.BigEndian.PutUint16((*[2]byte)(unsafe.Pointer(&to.Port))[:], targetPort)
	if _, _, errno := unix.RawSyscall(unix.SYS_CONNECT, fd, uintptr(unsafe.Pointer(&to)), unix.SizeofSockaddrInet4); errno != unix.EINPROGRESS {
		checkErrno(errno)
	}
	return int32(fd)
}
