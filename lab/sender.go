package lab

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"github.com/mdlayher/arp"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/script"
)

// senderConfig is the configuration of a prober's sender.
type senderConfig struct {
	Interface string
	MAC       net.HardwareAddr
	VIP       netip.Addr
	ID        uint16
	Interval  time.Duration
	Linger    time.Duration // how long replies are due after the last probe
	Settled   bool          // the scheduling policy is set
}

// startSender starts the sender in the client, with the table as its standard
// input, and waits for its first probe.
func (p *Prober) startSender(ctx context.Context) {
	spec := script.Must(json.Marshal(senderConfig{
		Interface: p.opts.Interface, MAC: p.mac, VIP: p.opts.VIP, ID: p.id, Interval: p.opts.Interval,
		Linger: max(answerWithin, p.opts.ARPTimeout),
	}))
	p.sender = script.Must(p.opts.Client.Start(Cmd{
		Argv: append([]string{"/proc/self/exe"}, os.Args[1:]...), Env: []string{envSender + "=" + string(spec)}, Stdin: p.memory,
	}))
	script.Check(poll(ctx, func() (bool, error) {
		select {
		case <-p.sender.Exited():
			return false, fmt.Errorf("the sender exited immediately: %s", tail(p.sender.Output()))
		default:
			return p.table.sent.Load() > 0, nil
		}
	}, func() string { return "the sender has not sent a probe" }))
}

// senderMain is the main function of a sender. It sets its thread's scheduling policy and
// re-executes itself, so that all runtime threads inherit the policy and none waits for an ordinary
// one.
func senderMain(spec string) int {
	runtime.LockOSThread()
	var c senderConfig
	err := json.Unmarshal([]byte(spec), &c)
	if err == nil && !c.Settled {
		raisePriority()
		c.Settled = true
		var next []byte
		if next, err = json.Marshal(c); err == nil {
			os.Setenv(envSender, string(next))
			err = syscall.Exec("/proc/self/exe", os.Args, os.Environ())
		}
	}
	if err == nil {
		runtime.UnlockOSThread() // a locked thread is expensive to preempt
		debug.SetGCPercent(-1)   // the loop allocates nothing
		err = script.Attempt(c.run)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "probe sender:", err)
		return 1
	}
	return 0
}

// run sends probes until it is told to quit, and returns when the last reply is no longer due.
func (c senderConfig) run() {
	table, err := mapProbeTable(0)
	script.Checkf(err, "mapping the table")
	iface := script.Must(net.InterfaceByName(c.Interface))
	arpFD, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0) // protocol 0: it only sends
	script.Checkf(err, "opening the ARP socket")
	echoFD, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMP)
	script.Checkf(err, "opening the ICMP socket")
	// Other sockets read the replies.
	script.Check(refuse(echoFD, ^0))
	request, echo := c.probeFrames()
	link := &unix.SockaddrLinklayer{
		Protocol: htons(typeARP), Ifindex: iface.Index, Halen: 6, Addr: [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
	}
	vip := &unix.SockaddrInet4{Addr: c.VIP.As4()}
	next := Now()
	for n := uint32(0); n < maxProbes && table.quit.Load() == 0; n++ {
		sleepUntil(next)
		now := Now()
		binary.BigEndian.PutUint32(request[24:28], n)
		binary.BigEndian.PutUint32(echo[8:12], n)
		binary.BigEndian.PutUint16(echo[6:8], uint16(n))
		binary.BigEndian.PutUint16(echo[2:4], 0)
		binary.BigEndian.PutUint16(echo[2:4], internetChecksum(echo))
		cell := &table.cells[n]
		cell.sent.Store(int64(now))
		table.sent.Store(n + 1)
		// A probe that cannot be sent, as on a downed interface, counts as unanswered.
		_ = unix.Sendto(arpFD, request, unix.MSG_DONTWAIT, link)
		if err := unix.Sendto(echoFD, echo, unix.MSG_DONTWAIT, vip); err != nil {
			// Most likely the neighbour's earlier failure, reported only now.
			_ = unix.Sendto(echoFD, echo, unix.MSG_DONTWAIT, vip)
		}
		done := Now()
		cell.done.Store(int64(done))
		if late := int64(done - next); late > table.lateness.Load() {
			table.lateness.Store(late)
		}
		// After a delay, continue from now instead of catching up in a burst.
		next = max(next+c.Interval, now)
	}
	sleepUntil(Now() + c.Linger)
}

// raisePriority asks the kernel to run this thread as soon as it is due. Real-time scheduling is
// refused in a user namespace. There, a thread that requests the shortest time slice is at least
// picked first among its peers (Linux 6.12 and later), and MaxLateness shows the remaining delay.
func raisePriority() {
	attr := unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_FIFO, Priority: proberPriority}
	if unix.SchedSetAttr(0, &attr, 0) == nil {
		return
	}
	attr = unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL, Runtime: uint64(shortestSlice)}
	_ = unix.SchedSetAttr(0, &attr, 0)
}

// shortestSlice is the minimum that the kernel accepts.
const shortestSlice = 100 * time.Microsecond

// sleepUntil sleeps without telling the Go runtime. After each ordinary system call that blocks, the
// runtime's monitor thread polls every 20 µs for a while, here at real-time priority.
func sleepUntil(at time.Duration) {
	ts := unix.NsecToTimespec(int64(at))
	for {
		_, _, errno := unix.RawSyscall6(unix.SYS_CLOCK_NANOSLEEP, unix.CLOCK_MONOTONIC, unix.TIMER_ABSTIME, uintptr(unsafe.Pointer(&ts)), 0, 0, 0)
		if errno != unix.EINTR {
			return
		}
	}
}

type probe struct {
	sent      atomic.Int64  // time before sending
	done      atomic.Int64  // time after sending; 0 until then
	holders   atomic.Uint64 // hosts that answered the ARP probe
	answered  atomic.Uint64 // hosts that answered the echo
	delivered atomic.Uint32 // 1: an echo reply reached the client
}

func (c *probe) reached() uint64 {
	if c.delivered.Load() == 0 {
		return 0
	}
	return c.answered.Load()
}

// inTime reports whether a reply at the given time still counts. A delay of the sender between
// reading the clock and sending does not count against the replying host.
func (c *probe) inTime(at, timeout time.Duration) bool {
	if c == nil {
		return false
	}
	done := c.done.Load()
	return done == 0 || at-time.Duration(done) <= timeout
}

// maxProbes is a little more than an hour of probes at one per millisecond.
const maxProbes = 1 << 22

// probeTable is memory shared by the prober and its sender. Only touched pages are allocated.
type probeTable struct {
	sent     atomic.Uint32 // probes sent so far
	quit     atomic.Uint32 // 1: the sender must exit
	lateness atomic.Int64  // the sender's maximum
	cells    [maxProbes]probe
}

const tableSize = int(unsafe.Sizeof(probeTable{}))

// newProbeTable creates a table and the file that backs it.
func newProbeTable() (table *probeTable, file *os.File, err error) {
	err = script.Attempt(func() {
		fd := script.Must(unix.MemfdCreate("probes", unix.MFD_CLOEXEC))
		file = os.NewFile(uintptr(fd), "probes")
		script.Check(file.Truncate(int64(tableSize)))
		table = script.Must(mapProbeTable(fd))
	})
	return table, file, err
}

func mapProbeTable(fd int) (*probeTable, error) {
	p, err := unix.MmapPtr(fd, 0, nil, uintptr(tableSize), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	return (*probeTable)(p), err
}

func (t *probeTable) unmap() {
	_ = unix.MunmapPtr(unsafe.Pointer(t), uintptr(tableSize)) // it is a mapping of that size
}

// find returns the cell of a probe that was sent, or nil.
func (t *probeTable) find(n uint32) *probe {
	if n >= t.sent.Load() {
		return nil
	}
	return &t.cells[n]
}

// refuse makes a raw ICMP socket drop incoming packets of the types in a bit mask (ICMP_FILTER in
// linux/icmp.h). The lowest bit is for echo replies.
func refuse(fd, types int) error { return unix.SetsockoptInt(fd, unix.SOL_RAW, 1, types) }

// answersFrom passes ARP replies and ICMP echo replies whose sender has the address.
func answersFrom(vip netip.Addr) []bpf.RawInstruction {
	a := vip.As4()
	addr := binary.BigEndian.Uint32(a[:])
	return assemble(
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: typeARP, SkipFalse: 4},
		bpf.LoadAbsolute{Off: etherHeader + 6, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 2, SkipFalse: 11},
		bpf.LoadAbsolute{Off: etherHeader + 14, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: addr, SkipTrue: 8, SkipFalse: 9},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: typeIPv4, SkipFalse: 8},
		bpf.LoadAbsolute{Off: etherHeader + 9, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: protoICMP, SkipFalse: 6},
		bpf.LoadAbsolute{Off: etherHeader + 12, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: addr, SkipFalse: 4},
		bpf.LoadMemShift{Off: etherHeader},
		bpf.LoadIndirect{Off: etherHeader, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipFalse: 1},
		bpf.RetConstant{Val: maxFrame},
		bpf.RetConstant{Val: 0},
	)
}

// numberedMAC is the prefix of each probe's sender hardware address. The rest is the probe's
// number.
var numberedMAC = [2]byte{0x02, 0x6b}

// probeFrames returns the templates of an ARP probe and an echo request, without their numbers.
func (c senderConfig) probeFrames() (request, echo []byte) {
	sender := make(net.HardwareAddr, 6)
	copy(sender, numberedMAC[:])
	packet := script.Must(arp.NewPacket(arp.OperationRequest, sender, netip.IPv4Unspecified(), make(net.HardwareAddr, 6), c.VIP))
	request = make([]byte, etherHeader)
	copy(request[0:6], net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff})
	// The frame's own source stays the client's, or the switch would learn an address per probe.
	copy(request[6:12], c.MAC)
	binary.BigEndian.PutUint16(request[12:14], typeARP)
	request = append(request, script.Must(packet.MarshalBinary())...)
	echo = make([]byte, 16)
	echo[0] = 8
	binary.BigEndian.PutUint16(echo[4:6], c.ID)
	return request, echo
}

// internetChecksum is RFC 1071's sum of an even number of bytes.
func internetChecksum(b []byte) uint16 {
	var sum uint32
	for i := 0; i+1 < len(b); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(b[i:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

func (p *Prober) echoNumber(icmp []byte) (uint32, bool) {
	if len(icmp) < 12 || icmp[0] != 0 || binary.BigEndian.Uint16(icmp[4:6]) != p.id {
		return 0, false
	}
	return binary.BigEndian.Uint32(icmp[8:12]), true
}
