package probe

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
)

func TestOverloadIsNotDeath(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "::1", "10.9.0.1"} {
		fd, err := syscall.Socket(syscall.AF_INET6, syscall.SOCK_STREAM, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(syscall.Bind(fd, &syscall.SockaddrInet6{}), syscall.Listen(fd, 1)); err != nil {
			t.Fatal(err)
		}
		bound, _ := syscall.Getsockname(fd)
		port := bound.(*syscall.SockaddrInet6).Port
		address := net.JoinHostPort(host, strconv.Itoa(port))
		client, err := net.DialTimeout("tcp", address, longTimeout)
		if err != nil {
			t.Fatal(err)
		}
		served, _, err := syscall.Accept(fd)
		if err != nil {
			t.Fatal(err)
		}
		e := endpoint(t, EndpointConfig{URL: "tcp://" + address})
		wantCheck(t, e, true, "connected")
		wantCheck(t, e, true, "connected") // the queue is full now
		wantCheck(t, e, true, "overloaded, but serving connections")
		if host == "10.9.0.1" {
			// The listener says nothing about another host, and an HTTP check needs a reply.
			wantCheck(t, endpoint(t, EndpointConfig{URL: fmt.Sprintf("tcp://10.9.0.77:%d", port)}), false, "connection timed out after 0.5 s")
			wantCheck(t, endpoint(t, EndpointConfig{URL: "http://" + address}), false, "connection timed out after 0.5 s")
		}
		syscall.Close(served)
		client.Close()
		wantCheck(t, e, false, "connection timed out after 0.5 s") // it serves nobody, so it hangs
		syscall.Close(fd)
		wantCheck(t, e, false, "connection refused")
	}
}

func TestTCPCheckStaysUnseenUntilTheServiceHangs(t *testing.T) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(fd)
	if err := errors.Join(syscall.Bind(fd, &syscall.SockaddrInet4{}), syscall.Listen(fd, minLongQueue)); err != nil {
		t.Fatal(err)
	}
	bound, _ := syscall.Getsockname(fd)
	e := endpoint(t, EndpointConfig{URL: fmt.Sprintf("tcp://127.0.0.1:%d", bound.(*syscall.SockaddrInet4).Port)})
	const checks = 20
	run := func() {
		for range checks {
			wantCheck(t, e, true, "connected")
		}
		e.stealth.inspected = time.Time{}
	}
	accepted := func() (count int) {
		for {
			conn, _, err := syscall.Accept(fd)
			if err != nil {
				return count
			}
			syscall.Close(conn)
			count++
		}
	}
	run()
	maxSeen := checks / 2 // each stall of this test lets the kernel complete a handshake
	if slow.Requested() {
		maxSeen = 1
	}
	if got := accepted(); got > maxSeen {
		t.Errorf("the service saw %d of %d checks", got, checks)
	}
	e.stealth.seeded = time.Time{}
	for range 3 {
		run()
	}
	if got := accepted(); got <= checks {
		t.Errorf("only %d connections wait for a service that hangs", got)
	}
}
