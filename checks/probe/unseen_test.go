package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// manualService is a listener on loopback that accepts only on request.
type manualService struct {
	fd int
	at netip.AddrPort
}

func newManualService(t *testing.T, backlog int) manualService {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { syscall.Close(fd) })
	loopback := [4]byte{127, 0, 0, 1}
	if err := errors.Join(syscall.Bind(fd, &syscall.SockaddrInet4{Addr: loopback}), syscall.Listen(fd, backlog)); err != nil {
		t.Fatal(err)
	}
	bound, _ := syscall.Getsockname(fd)
	return manualService{fd, netip.AddrPortFrom(netip.AddrFrom4(loopback), uint16(bound.(*syscall.SockaddrInet4).Port))}
}

// acceptAll empties the queue, and returns its length.
func (m manualService) acceptAll() (count int) {
	for {
		conn, _, err := syscall.Accept(m.fd)
		if err != nil {
			return count
		}
		syscall.Close(conn)
		count++
	}
}

// addClient puts a connection into the queue.
func (m manualService) addClient(t *testing.T) {
	t.Helper()
	client, err := net.DialTimeout("tcp", m.at.String(), longTimeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	awaitQueued(t, m.fd)
}

func TestTCPCheckStaysUnseenUntilTheServiceHangs(t *testing.T) {
	service := newManualService(t, 80) // MariaDB's default
	e := endpoint(t, EndpointConfig{URL: fmt.Sprintf("tcp://db.test:%d", service.at.Port())})
	e.resolver.lookup = func(context.Context, string, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr("127.0.0.2"), service.at.Addr()}, nil // nothing listens on the first
	}
	const checks = 20
	run := func() {
		for range checks {
			wantCheck(t, e, true, "connected")
		}
	}
	run()
	maxSeen := checks / 2 // each stall of this test lets the kernel complete a handshake
	if slow.Requested() {
		maxSeen = 1
	}
	if got := service.acceptAll(); got > maxSeen {
		t.Errorf("the service saw %d of %d checks", got, checks)
	}
	service.addClient(t)
	e.stealth[1].waitingSince = time.Now().Add(-queueInterval)
	run()
	if got := service.acceptAll(); got < checks {
		t.Errorf("only %d connections wait for a service that hangs", got)
	}
}

func TestWhichChecksTheServiceSees(t *testing.T) {
	const interval = 200 * time.Millisecond
	var s stealth
	now := time.Now()
	expectSeen := func(situation string, service manualService, length time.Duration, want int) {
		t.Helper()
		seen := 0
		for range length / interval {
			now = now.Add(interval)
			if !s.isUnseen(service.at, now) {
				seen++
			}
		}
		if seen != want {
			t.Errorf("%s: the service sees %d checks in %v, want %d", situation, seen, length, want)
		}
	}
	expectSeen("an admin port", newManualService(t, 4), time.Second, 5)

	service := newManualService(t, 80)
	expectSeen("idle", service, seedInterval+queueInterval, 1)
	addClient := func() {
		service.addClient(t)
		s.inspected = time.Time{} // just before an inspection
	}
	for range 3 {
		addClient()
		expectSeen("busy", service, queueInterval-interval, 0)
		service.acceptAll()
		expectSeen("busy", service, interval, 0)
	}
	addClient()
	expectSeen("hung", service, queueInterval+time.Second, 5)
	service.acceptAll()
	expectSeen("recovered", service, time.Second, 0)
}
