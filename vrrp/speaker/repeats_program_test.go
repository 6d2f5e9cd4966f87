package speaker

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// listedAdverts returns the adverts of count instances with random sources and tails, in random order.
func listedAdverts(count int) []repeatedAdvert {
	random := rand.New(rand.NewPCG(1, uint64(count)))
	var list []repeatedAdvert
	for _, n := range random.Perm(255)[:count] {
		head := []byte{0x21 + 0x10*byte(n%2), byte(n + 1), 150, 1}
		list = append(list, repeatedAdvert{source: random.Uint32(), head: binary.BigEndian.Uint32(head), tail: random.Uint32()})
	}
	return list
}

// packetOf returns the shortest packet that has the fields of r.
func packetOf(r repeatedAdvert) []byte {
	b := make([]byte, offsetTail+4)
	b[0] = 0x45
	binary.BigEndian.PutUint32(b[offsetSource:], r.source)
	binary.BigEndian.PutUint32(b[offsetHead:], r.head)
	binary.BigEndian.PutUint32(b[offsetTail:], r.tail)
	return b
}

// kernelFilter attaches a program to a socket, and returns a function that reports whether the kernel
// passes a packet.
func kernelFilter(t *testing.T, program []bpf.RawInstruction) func([]byte) bool {
	t.Helper()
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = unix.Close(pair[0])
		_ = unix.Close(pair[1])
	})
	if err := attach(pair[0], program); err != nil {
		t.Fatal(err)
	}
	return func(b []byte) bool {
		if _, err := unix.Write(pair[1], b); err != nil {
			t.Fatal(err)
		}
		_, err := unix.Read(pair[0], make([]byte, len(b)))
		if err != nil && !errors.Is(err, unix.EAGAIN) {
			t.Fatal(err)
		}
		return err == nil
	}
}

func TestEachAdvertReachesExactlyOneSocket(t *testing.T) {
	for _, count := range []int{1, bucketSize, bucketSize + 1, 255} {
		list := listedAdverts(count)
		quiet := kernelFilter(t, repeatProgram(list, true))
		watched := kernelFilter(t, repeatProgram(list, false))
		expect := func(b []byte, isRepeat bool) {
			t.Helper()
			if quiet(b) != isRepeat || watched(b) == isRepeat {
				t.Errorf("%d instances, packet %x: deferred %t, wakes the loop %t", count, b, quiet(b), watched(b))
			}
		}
		for n, r := range list {
			next := list[(n+1)%count]
			variants := []repeatedAdvert{
				r,
				{r.source + 1, r.head, r.tail},
				{r.source, r.head + 1, r.tail},
				{r.source, r.head - 1, r.tail},
				{r.source, r.head, r.tail + 1},
				{next.source, r.head, next.tail},
			}
			for _, variant := range variants {
				expect(packetOf(variant), slices.Contains(list, variant))
			}
			expect(packetOf(r)[:offsetTail+3], false)
		}
	}
}

// longestPath returns the most instructions that a program executes for any packet.
func longestPath(program []bpf.RawInstruction) int {
	from := make([]int, len(program))
	for n, raw := range slices.Backward(program) {
		switch instruction := raw.Disassemble().(type) {
		case bpf.RetConstant:
			from[n] = 1
		case bpf.JumpIf:
			from[n] = 1 + max(from[n+1+int(instruction.SkipTrue)], from[n+1+int(instruction.SkipFalse)])
		default:
			from[n] = 1 + from[n+1]
		}
	}
	return from[0]
}

func TestFilterOfAFullLANIsQuick(t *testing.T) {
	if got := longestPath(repeatProgram(listedAdverts(255), true)); got > 64 {
		t.Errorf("the kernel runs up to %d instructions for an advert", got)
	}
}
