package main

import (
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"time"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"
)

const protocolVRRP = 112

var vrrpGroup = netip.MustParseAddr("224.0.0.18")

// openVRRP opens a socket for adverts on eth0.
func openVRRP() (fd int) {
	index := eth0()
	group := &unix.IPMreqn{Multiaddr: vrrpGroup.As4(), Ifindex: int32(index)}
	fd = must(unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_NONBLOCK, protocolVRRP))
	check(unix.BindToDevice(fd, "eth0"))
	check(unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_HDRINCL, 1))
	check(unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MULTICAST_LOOP, 0))
	check(unix.SetsockoptIPMreqn(fd, unix.IPPROTO_IP, unix.IP_ADD_MEMBERSHIP, group))
	return fd
}

func eth0() (index int) { return must(net.InterfaceByName("eth0")).Index }

// startWatchdog starts the watchdog of the gate. As in keepmesh, that is a second process, because it
// may have to wait for a kernel lock.
func startWatchdog() {
	watchdog := exec.Command("/proc/self/exe")
	watchdog.Env, watchdog.Stderr = minimalJob{Watchdog: true}.environ(), os.Stderr
	check(watchdog.Start()) // it ends with the host
}

// watchGate lists the programs of eth0 once a second. The call may block, so it cannot be a raw one.
func watchGate() {
	index := eth0()
	every(time.Second, func() {
		for _, side := range []ebpf.AttachType{ebpf.AttachTCXIngress, ebpf.AttachTCXEgress} {
			must(link.QueryPrograms(link.QueryOptions{Target: index, Attach: side}))
		}
	})
}

// advertise sends the same advert again and again.
func (j minimalJob) advertise() {
	startWatchdog()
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

// listen wakes up only when a backup's timer would expire. It reads the queued adverts with their
// timestamps, from which a real backup computes its next timeout, and discards them.
func (j minimalJob) listen() {
	startWatchdog()
	fd := openVRRP()
	check(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1))
	var messages [8]struct {
		unix.Msghdr
		length uint32
	}
	var advert, timestamp [64]byte
	buffer := unix.Iovec{Base: &advert[0]}
	buffer.SetLen(len(advert))
	every(3*j.Interval, func() {
		for n := range messages {
			m := &messages[n]
			m.Iov, m.Iovlen, m.Control = &buffer, 1, &timestamp[0]
			m.SetControllen(len(timestamp))
		}
		_, _, errno := unix.RawSyscall6(unix.SYS_RECVMMSG, uintptr(fd), uintptr(unsafe.Pointer(&messages)), uintptr(len(messages)), 0, 0, 0)
		if errno != unix.EAGAIN {
			checkErrno(errno)
		}
	})
}
