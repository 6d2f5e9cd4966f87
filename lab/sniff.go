package lab

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Frame is an Ethernet frame that entered a switch.
type Frame struct {
	At    time.Duration // when the kernel received it, in Now time
	Host  string        // the sender
	Iface string        // of that host
	Bytes []byte        // valid during the callback only
}

// Sniffer sees frames where they enter a switch, so it knows the sender
// without trusting any address in them, and sees what a fault drops later.
type Sniffer struct {
	file   *os.File
	raw    syscall.RawConn
	reader *frameReader
	stop   sync.Once
	done   chan struct{}
	drops  uint32 // valid when done is closed
	err    error  // likewise
}

// Sniff calls the handler for each gratuitous ARP message and each VRRP advertisement (also IPsec
// AH) that enters a switch, in order, one at a time, until Stop, the end of the context, or
// Close of the lab. The handler must be quick.
func (l *Lab) Sniff(ctx context.Context, handler func(Frame)) (*Sniffer, error) {
	return l.sniff(ctx, sniffARPandVRRP, handler)
}

// SniffConnects is like Sniff for the first segment of each IPv4 TCP connection, which starts a
// health check.
func (l *Lab) SniffConnects(ctx context.Context, handler func(Frame)) (*Sniffer, error) {
	return l.sniff(ctx, sniffSYN, handler)
}

// SniffARP is Sniff for all ARP packets, as a switch with ARP inspection counts them.
func (l *Lab) SniffARP(ctx context.Context, handler func(Frame)) (*Sniffer, error) {
	return l.sniff(ctx, assemble(
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_ARP, SkipTrue: 1},
		bpf.RetConstant{Val: maxFrame},
		bpf.RetConstant{Val: 0},
	), handler)
}

func (l *Lab) sniff(ctx context.Context, filter []bpf.RawInstruction, handler func(Frame)) (*Sniffer, error) {
	s := &Sniffer{reader: newFrameReader(l, handler), done: make(chan struct{})}
	fd, err := inNamespace(l.sw, func() (int, error) { return openSniffer(filter) })
	if err != nil {
		return nil, fmt.Errorf("opening the sniffer: %w", err)
	}
	s.file = os.NewFile(uintptr(fd), "sniffer") // non-blocking, so the runtime polls it
	if s.raw, err = s.file.SyscallConn(); err != nil {
		s.file.Close()
		return nil, fmt.Errorf("opening the sniffer: %w", err)
	}
	go s.loop()
	l.onEnd(ctx, func() { _, _ = s.Stop() })
	return s, nil
}

// Flush returns when the handler has seen each frame that has entered a switch so far. The handler
// must not call it.
func (s *Sniffer) Flush() {
	// It fails only after Stop, which has drained the socket.
	_ = s.raw.Control(func(fd uintptr) { _ = s.reader.drain(int(fd)) }) // Stop reports the error
}

// Stop stops the sniffer and waits for the handler's last call. It returns the number of frames
// that the kernel dropped because the handler was too slow.
func (s *Sniffer) Stop() (drops uint32, err error) {
	s.stop.Do(func() {
		// An expired deadline ends the wait for more.
		_ = s.file.SetReadDeadline(time.Unix(1, 0))
	})
	<-s.done
	return s.drops, s.err
}

// sniffBuffer holds half a minute of a prober's replies, because the reader may be delayed on a
// busy machine.
const sniffBuffer = 32 << 20

// enlargeReceiveBuffer gives a socket sniffBuffer bytes. In a user namespace, net.core.rmem_max
// limits that.
func enlargeReceiveBuffer(fd int) error {
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, sniffBuffer) == nil {
		return nil
	}
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, sniffBuffer)
}

// openSniffer opens a packet socket for everything that enters any interface
// of the current network namespace.
func openSniffer(filter []bpf.RawInstruction) (int, error) {
	// Protocol 0 receives nothing, until bind, so that no frame precedes the filter.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	err = errors.Join(
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1),
		attachFilter(fd, filter),
		enlargeReceiveBuffer(fd),
	)
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: htons(unix.ETH_P_ALL)})
	}
	if err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

func attachFilter(fd int, program []bpf.RawInstruction) error {
	filter := make([]unix.SockFilter, len(program))
	for i, r := range program {
		filter[i] = unix.SockFilter{Code: r.Op, Jt: r.Jt, Jf: r.Jf, K: r.K}
	}
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
		&unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
}

// assemble is for the programs written here, which are known to be valid.
func assemble(program ...bpf.Instruction) []bpf.RawInstruction {
	raw, err := bpf.Assemble(program)
	if err != nil {
		panic(err)
	}
	return raw
}

func htons(v uint16) uint16 {
	var b [2]byte
	binary.BigEndian.PutUint16(b[:], v)
	return binary.NativeEndian.Uint16(b[:])
}

// maxFrame is room for a frame that the kernel has not segmented yet.
const maxFrame = 1<<16 + 64

// sniffARPandVRRP passes gratuitous ARP, and IPv4 and IPv6 with protocol 112 or 51. A prober's
// thousands of requests a second stay in the kernel.
var sniffARPandVRRP = assemble(
	bpf.LoadAbsolute{Off: 12, Size: 2},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: typeARP, SkipTrue: 8},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: typeIPv4, SkipTrue: 3},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: typeIPv6, SkipTrue: 11},
	bpf.LoadAbsolute{Off: etherHeader + 6, Size: 1},
	bpf.Jump{Skip: 1},
	bpf.LoadAbsolute{Off: etherHeader + 9, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: ProtoVRRP, SkipTrue: 6},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: protoAH, SkipTrue: 5},
	bpf.RetConstant{Val: 0},
	bpf.LoadAbsolute{Off: etherHeader + 14, Size: 4}, // the sender's address
	bpf.TAX{},
	bpf.LoadAbsolute{Off: etherHeader + 24, Size: 4}, // and the target's
	bpf.JumpIfX{Cond: bpf.JumpNotEqual, SkipTrue: 1},
	bpf.RetConstant{Val: maxFrame},
	bpf.RetConstant{Val: 0},
)

// sniffSYN passes TCP over IPv4 with SYN and no other flag, where IP has no options.
var sniffSYN = assemble(
	bpf.LoadAbsolute{Off: 12, Size: 2},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: typeIPv4, SkipTrue: 5},
	bpf.LoadAbsolute{Off: etherHeader + 9, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_TCP, SkipTrue: 3},
	bpf.LoadAbsolute{Off: etherHeader + 20 + 13, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: 0x02, SkipTrue: 1},
	bpf.RetConstant{Val: maxFrame},
	bpf.RetConstant{Val: 0},
)

// loop reads until the deadline that Stop sets, and then drains the frames that arrived before it.
func (s *Sniffer) loop() {
	defer close(s.done)
	defer s.file.Close()
	// It returns on a read error or at the deadline.
	_ = s.raw.Read(func(fd uintptr) (isDone bool) {
		return s.reader.drain(int(fd)) != nil
	})
	_ = s.raw.Control(func(fd uintptr) {
		s.err = s.reader.drain(int(fd))
		s.drops = droppedFrames(int(fd))
	})
}
