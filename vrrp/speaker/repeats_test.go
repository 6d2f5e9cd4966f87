package speaker

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

func TestOnlyRepeatedAdvertsAreDeferred(t *testing.T) {
	spec := packet.Spec{
		Family: 4, Version: 2, VRID: 7, Interval: time.Second, Addresses: []netip.Addr{vip}, Source: other, Destination: group,
	}
	advert := func(priority uint8, edit func(*packet.Spec)) []byte {
		x := spec
		if edit != nil {
			edit(&x)
		}
		e, err := packet.NewEncoder(x)
		if err != nil {
			t.Fatal(err)
		}
		return slices.Clone(e.Encode(priority))
	}
	s := start(t, &recorder{}, 100, 7, func(c *vrrp.InstanceConfig, _ *Settings) { c.NoPreempt = true })
	s.rxSocket, s.rxNow = hearing(s, socketKey{dev: "lo", family: 4}), Now()
	in := s.instances[6]
	for range 2 * repeatsBeforeFilter {
		s.rxPacket = rxPacket{bytes: advert(150, nil)}
		s.receivedPacket(&s.rxPacket)
	}
	if in.repeatCount != repeatsBeforeFilter || !s.rxSocket.repeats.outdated {
		t.Fatalf("%d identical adverts, outdated %t", in.repeatCount, s.rxSocket.repeats.outdated)
	}

	known := []repeatedAdvert{{1, 2, 3}, in.repeated, {4, 5, 6}}
	aside, watched := repeatProgram(known, true), repeatProgram(known, false)
	for _, c := range []struct {
		name     string
		bytes    []byte
		repeated bool
		advert   bool
	}{
		{"the same", advert(150, nil), true, true},
		{"resignation", advert(0, nil), false, true},
		{"another priority", advert(151, nil), false, true},
		{"another router", advert(150, func(x *packet.Spec) { x.Source = ownIP }), false, true},
		{"another instance", advert(150, func(x *packet.Spec) { x.VRID = 8 }), false, true},
		{"another interval", advert(150, func(x *packet.Spec) { x.Interval = 2 * time.Second }), false, true},
		{"another address", advert(150, func(x *packet.Spec) { x.Addresses = []netip.Addr{ownIP} }), false, true},
		{"another version", advert(150, func(x *packet.Spec) { x.Version = 3 }), false, true},
		{"no advert", append(advert(150, nil)[:20], 0xff, 0, 0, 0, 0, 0, 0, 0), false, false},
	} {
		if got := passes(t, aside, c.bytes); got != c.repeated {
			t.Errorf("%s: deferred %t", c.name, got)
		}
		if got := passes(t, watched, c.bytes); got != (c.advert && !c.repeated) {
			t.Errorf("%s: wakes the loop %t", c.name, got)
		}
	}
}

// IP options move the priority out of the bytes that the filter compares, so that it would take a
// resignation for a repeat.
func TestAdvertsWithIPOptionsAreNotDeferred(t *testing.T) {
	const headerLength, noOperation = 20, 1
	options := bytes.Repeat([]byte{noOperation}, 8)
	advert := slices.Insert(heardAdvert(t, 150), headerLength, options...)
	advert[0] += byte(len(options) / 4)
	binary.BigEndian.PutUint16(advert[2:], uint16(len(advert)))

	s := start(t, &recorder{}, 100, 1, nil)
	s.rxSocket = hearing(s, socketKey{dev: "lo", family: 4})
	s.rxNow = Now()
	for range repeatsBeforeFilter {
		s.rxPacket = rxPacket{bytes: advert}
		s.receivedPacket(&s.rxPacket)
	}
	if got := s.Stats(0).AdvertsReceived; got != repeatsBeforeFilter {
		t.Fatalf("%d adverts were accepted", got)
	}
	if s.rxSocket.repeats.outdated {
		t.Error("the advert qualifies for the filter")
	}
}

func passes(t *testing.T, program []bpf.RawInstruction, b []byte) bool {
	t.Helper()
	list, ok := bpf.Disassemble(program)
	vm, err := bpf.NewVM(list)
	if !ok || err != nil {
		t.Fatal(err)
	}
	n, err := vm.Run(b)
	if err != nil {
		t.Fatal(err)
	}
	return n > 0
}

// A backup's timer starts when an advert arrived, not when it was read.
func TestDeferredAdvertCountsFromItsArrival(t *testing.T) {
	s := start(t, &recorder{}, 100, 1, nil)
	s.rxSocket = hearing(s, socketKey{dev: "lo", family: 4})
	now := Now()
	ago := 300 * time.Millisecond
	read := func(room int, stamp int64) time.Duration {
		s.reading = repeatReading{now: now, clock: int64(time.Hour), trusted: room}
		s.repeatedPacket(&rxPacket{bytes: heardAdvert(t, 150), stamp: stamp})
		return now.Sub(s.Senders(0)[0].At)
	}
	came := int64(now) + int64(time.Hour) - int64(ago)
	for _, c := range []struct {
		name  string
		room  int
		stamp int64
		want  time.Duration
	}{
		{"stamped", 1, came, ago},
		{"more than expected: some may be lost", 0, came, 0},
		{"without a stamp", 1, 0, 0},
		{"from the future", 1, came + int64(time.Minute), 0},
	} {
		if got := read(c.room, c.stamp); got != c.want {
			t.Errorf("%s: heard %s ago, want %s", c.name, got, c.want)
		}
	}
}

// asideAndNew returns a filtered socket. Its quiet half holds some adverts of priority 150, and its
// watched half holds a later advert.
func asideAndNew(t *testing.T, s *Speaker, after []byte) *socket {
	t.Helper()
	half := func(packets ...[]byte) *socket {
		pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = unix.Close(pair[0]); _ = unix.Close(pair[1]) })
		for _, b := range packets {
			if _, err := unix.Write(pair[1], b); err != nil {
				t.Fatal(err)
			}
		}
		return &socket{dev: "lo", family: 4, fd: pair[0]}
	}
	k := half(after)
	k.indexByVRID(s.instances)
	k.repeats = repeatFilter{quiet: half(heardAdvert(t, 150), heardAdvert(t, 150)), instances: 1, capacity: 6}
	return k
}

// Deferred adverts are older than the one that wakes the loop. They must not undo a resignation.
func TestDeferredAdvertsDoNotUndoAResignation(t *testing.T) {
	s := start(t, &recorder{}, 100, 1, nil)
	k := asideAndNew(t, s, heardAdvert(t, 0))
	s.sockets[k.socketKey], s.filtered = k, 1
	s.receive(k)
	s.readAllRepeats()
	at, ok := s.router.Deadline()
	if wait := at.Sub(Now()); !ok || wait > time.Second {
		t.Errorf("the backup waits for %s, not for its skew", wait)
	}
	if got := s.Stats(0).AdvertsReceived; got != 3 {
		t.Errorf("%d adverts were counted", got)
	}
	delete(s.sockets, k.socketKey) // it cannot be closed twice
}
