package probe

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"
	"testing"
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
