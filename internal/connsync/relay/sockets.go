package relay

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
)

const loopbackIndex = 1

const (
	// tapBuffer holds the reports of about 100,000 connections while this process is busy.
	tapBuffer = 16 << 20
	// tapBatch is the number of datagrams per read. Each has at most tapDatagram bytes.
	tapBatch, tapDatagram = 128, 512
	// tapPause lets datagrams accumulate, so that a busy director needs fewer wake-ups.
	tapPause = 5 * time.Millisecond
)

// tap receives the datagrams of the master daemon.
type tap struct {
	conn *ipv4.PacketConn
	done chan struct{}
}

func openTap(log *slog.Logger, deliver func([]conntable.Entry)) (*tap, error) {
	// Package net would bind a multicast listener to all addresses, and let others share its port.
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fd), "IPVS sync tap")
	defer file.Close()
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, tapBuffer) != nil {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, tapBuffer) // Check notices an overflow
	}
	err = errors.Join(
		unix.BindToDevice(fd, "lo"),
		unix.Bind(fd, &unix.SockaddrInet4{Addr: group.As4(), Port: tapPort}),
		unix.SetsockoptIPMreqn(fd, unix.IPPROTO_IP, unix.IP_ADD_MEMBERSHIP, &unix.IPMreqn{Multiaddr: group.As4(), Ifindex: loopbackIndex}),
	)
	if err != nil {
		return nil, err
	}
	conn, err := net.FilePacketConn(file)
	if err != nil {
		return nil, err
	}
	t := &tap{conn: ipv4.NewPacketConn(conn), done: make(chan struct{})}
	go t.read(log, deliver)
	return t, nil
}

func (t *tap) read(log *slog.Logger, deliver func([]conntable.Entry)) {
	defer close(t.done)
	messages := make([]ipv4.Message, tapBatch)
	for n := range messages {
		messages[n].Buffers = [][]byte{make([]byte, tapDatagram)}
	}
	for {
		count, err := t.conn.ReadBatch(messages, 0)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		var all []conntable.Entry
		for _, m := range messages[:max(count, 0)] {
			entries, invalid := conntable.DecodeMessage(m.Buffers[0][:m.N])
			all, err = append(all, entries...), errors.Join(err, invalid)
		}
		if err != nil {
			log.Debug("cannot read a message of the master sync daemon", "err", err)
		}
		deliver(all)
		if count < tapBatch {
			time.Sleep(tapPause)
		}
	}
}

func (t *tap) close() {
	_ = t.conn.Close()
	<-t.done
}

// feed sends datagrams to the backup daemon. UDP has no flow control, so it watches that daemon's
// queue.
type feed struct {
	fd int
	// room is the size of the daemon's receive buffer, and queued is an upper bound of its use.
	room, queued int
	burst        int // bytes of entries since the queue was last empty
}

const (
	// datagramOverhead bounds what the kernel charges for a datagram, beyond twice its size.
	datagramOverhead = 1 << 10
	// maxBurst bounds the queue further. The daemon empties it without yielding the processor, even
	// to the vrrp process, unless the kernel is fully preemptible.
	maxBurst     = 8 << 10
	drainPoll    = 200 * time.Microsecond
	drainTimeout = 2 * time.Second
)

func openFeed() (*feed, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	// The daemon's socket has the same default size (sync_sock_size).
	// With the loop on, lo would deliver twice.
	room, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
	err = errors.Join(err,
		unix.SetsockoptIPMreqn(fd, unix.IPPROTO_IP, unix.IP_MULTICAST_IF, &unix.IPMreqn{Address: [4]byte{127, 0, 0, 1}, Ifindex: loopbackIndex}),
		unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MULTICAST_LOOP, 0),
		unix.Connect(fd, &unix.SockaddrInet4{Addr: group.As4(), Port: feedPort}),
	)
	if err != nil {
		_ = unix.Close(fd)
		return nil, err
	}
	return &feed{fd: fd, room: room}, nil
}

func (f *feed) send(entries []conntable.Entry) error {
	for _, message := range conntable.Messages(entries) {
		cost := 2*len(message) + datagramOverhead
		if f.queued+cost > f.room || f.burst+len(message) > maxBurst {
			if err := f.drain(); err != nil {
				return err
			}
		}
		if _, err := unix.Write(f.fd, message); err != nil {
			return fmt.Errorf("cannot send to the backup sync daemon: %w", err)
		}
		f.queued += cost
		f.burst += len(message)
	}
	return nil
}

// drain waits until the daemon has read everything.
func (f *feed) drain() error {
	for deadline := time.Now().Add(drainTimeout); time.Now().Before(deadline); time.Sleep(drainPoll) {
		queues, err := readQueues()
		if err != nil {
			return err
		}
		queue, exists := queues[feedPort]
		if !exists {
			return errors.New("the backup sync daemon does not run")
		}
		if queue.bytes == 0 {
			f.queued, f.burst = 0, 0
			return nil
		}
	}
	return errors.New("the backup sync daemon does not read its messages")
}

// close ends the feed. beforeStop lets the daemon read the last messages, which it would discard.
func (f *feed) close(beforeStop bool) {
	if beforeStop {
		_ = f.drain() // they only expire the last markers
	}
	_ = unix.Close(f.fd)
}

// queue is the state of a socket's receive queue.
type queue struct{ bytes, drops uint64 }

// readQueues returns the queues of the sockets that are bound to the group, by port.
func readQueues() (map[uint64]queue, error) {
	file, err := os.Open("/proc/net/udp")
	if err != nil {
		return nil, err
	}
	defer file.Close()
	const localColumn, queuesColumn, dropsColumn = 1, 4, 12
	bound := fmt.Sprintf("%08X:", binary.NativeEndian.Uint32(group.AsSlice()))
	out := map[uint64]queue{}
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		words := strings.Fields(lines.Text())
		if len(words) <= dropsColumn || !strings.HasPrefix(words[localColumn], bound) {
			continue
		}
		_, received, _ := strings.Cut(words[queuesColumn], ":")
		port, badPort := strconv.ParseUint(words[localColumn][len(bound):], 16, 16)
		bytes, badBytes := strconv.ParseUint(received, 16, 64)
		drops, badDrops := strconv.ParseUint(words[dropsColumn], 10, 64)
		if err := errors.Join(badPort, badBytes, badDrops); err != nil {
			return nil, fmt.Errorf("unexpected line in /proc/net/udp: %w", err)
		}
		out[port] = queue{bytes, drops}
	}
	return out, lines.Err()
}

// drops counts the datagrams that did not fit into the queues.
type drops struct{ tap, feed uint64 }

func readDrops() (drops, error) {
	queues, err := readQueues()
	return drops{queues[tapPort].drops, queues[feedPort].drops}, err
}
