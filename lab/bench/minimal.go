package main

import (
	"encoding/binary"
	"encoding/json"
	"net"
	"net/netip"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"time"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab"
)

// minimal is a Go program that makes only the system calls that a job needs, and decides nothing.
// Its CPU time is the floor for keepmesh's.
const minimal = "minimal Go"

// minimalVariable makes this command run as that program. Its value is a minimalJob in JSON.
const minimalVariable = "KEEPMESH_BENCH_MINIMAL"

// minimalJob is the work of one minimal program: health checks, a master or a backup.
type minimalJob struct {
	Interval time.Duration // between two adverts, or two checks of one server
	Servers  int           // how many real servers to check; 0 for a VRRP node
	Master   bool
}

func (j minimalJob) start(h *lab.Host) *lab.Proc {
	env := minimalVariable + "=" + string(must(json.Marshal(j)))
	return must(h.Start(lab.Cmd{Argv: []string{"/proc/self/exe"}, Env: []string{env}}))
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

const protocolVRRP = 112

var vrrpGroup = netip.MustParseAddr("224.0.0.18")

// openVRRP opens a socket for adverts on eth0, and starts to watch the gate there.
func openVRRP() (fd int) {
	index := must(net.InterfaceByName("eth0")).Index
	group := &unix.IPMreqn{Multiaddr: vrrpGroup.As4(), Ifindex: int32(index)}
	fd = must(unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_NONBLOCK, protocolVRRP))
	check(unix.BindToDevice(fd, "eth0"))
	check(unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_HDRINCL, 1))
	check(unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MULTICAST_LOOP, 0))
	check(unix.SetsockoptIPMreqn(fd, unix.IPPROTO_IP, unix.IP_ADD_MEMBERSHIP, group))
	go watchGate(index)
	return fd
}

// watchGate lists an interface's programs once a second, as keepmesh does to notice that its gate
// has been removed. The call may wait for a kernel lock, so it cannot be a raw one.
func watchGate(index int) {
	every(time.Second, func() {
		for _, side := range []ebpf.AttachType{ebpf.AttachTCXIngress, ebpf.AttachTCXEgress} {
			must(link.QueryPrograms(link.QueryOptions{Target: index, Attach: side}))
		}
	})
}

// advertise sends the same advert again and again.
func (j minimalJob) advertise() {
	fd := openVRRP()
	check(unix.Connect(fd, &unix.SockaddrInet4{Addr: vrrpGroup.As4()}))
	advert := slices.Concat(
		[]byte{0x45, 0, 0, 0, 0, 0, 0, 0, 255, protocolVRRP, 0, 0, 0, 0, 0, 0}, vrrpGroup.AsSlice(), // the kernel completes this header
		[]byte{0x31, 1, 150, 1, 0, 10, 0, 0}, vip(0).AsSlice(), // no receiver verifies the checksum
	)
	every(j.Interval, func() {
		_, _, errno := unix.RawSyscall(unix.SYS_WRITE, uintptr(fd), uintptr(unsafe.Pointer(&advert[0])), uintptr(len(advert)))
		checkErrno(errno)
	})
}

// listen wakes up only when a backup's timer would expire, and discards the queued adverts.
func (j minimalJob) listen() {
	fd := openVRRP()
	var messages [8]struct {
		unix.Msghdr
		length uint32
	}
	every(3*j.Interval, func() {
		_, _, errno := unix.RawSyscall6(unix.SYS_RECVMMSG, uintptr(fd), uintptr(unsafe.Pointer(&messages)), uintptr(len(messages)), 0, 0, 0)
		if errno != unix.EAGAIN {
			checkErrno(errno)
		}
	})
}
