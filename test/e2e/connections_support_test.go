package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// The addresses of the end_connections tests, besides fleetVIP.
const (
	singleVIP    = "10.7.0.101" // a /32
	linkLocalVIP = "fe80::100"
	ipv6VIP      = "fd00:7::100"
)

// withEndConnections adds the keyword and more lines to the fleet's instance.
func withEndConnections(lines ...string) func(int, string) string {
	return func(_ int, text string) string {
		return strings.Replace(text, "    virtual_ipaddress {", "    #keepmesh: end_connections\n    "+strings.Join(lines, "\n    ")+"\n    virtual_ipaddress {", 1)
	}
}

// echoServer echoes on all its connections, and counts how they end.
type echoServer struct{ accepted, aborted atomic.Int64 }

// echo serves in a host. With the network "tcp", IPv4 clients get IPv6 sockets.
func (w *world) echo(h *lab.Host, network, address string, s *echoServer) {
	w.t.Helper()
	l, err := h.Listen(network, address)
	if err != nil {
		w.t.Fatal(err)
	}
	ctx := w.t.Context()
	context.AfterFunc(ctx, func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			withoutKeepAlive(c)
			s.accepted.Add(1)
			context.AfterFunc(ctx, func() { c.Close() })
			go func() {
				if _, err := io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{c}); errors.Is(err, syscall.ECONNABORTED) {
					s.aborted.Add(1)
				}
			}()
		}
	}()
}

// withoutKeepAlive turns off the probes that Go turns on, because they would end a connection too.
func withoutKeepAlive(c net.Conn) { _ = c.(*net.TCPConn).SetKeepAlive(false) }

// waiters are clients that have had a reply and wait for the next one.
type waiters struct {
	w     *world
	name  string
	conns []net.Conn
	// replies counts the bytes received; reset and failed count the connections that have ended.
	replies, reset, failed atomic.Int64
	lastEnd                atomic.Int64 // in lab.Now time
}

func (w *world) waiters(h *lab.Host, address string, count int) *waiters {
	w.t.Helper()
	x := &waiters{w: w, name: "the clients of " + address + " on " + h.Name()}
	for range count {
		var c net.Conn
		var err error
		w.eventually("a connection to "+address, func() bool {
			c, err = h.DialContext(deadline(w.t, 3*time.Second), "tcp", address)
			return err == nil
		}, func() string { return fmt.Sprint(err) })
		withoutKeepAlive(c)
		w.t.Cleanup(func() { c.Close() })
		x.conns = append(x.conns, c)
		go x.read(c)
	}
	x.work()
	return x
}

func (x *waiters) read(c net.Conn) {
	for {
		n, err := c.Read(make([]byte, 1))
		x.replies.Add(int64(n))
		if err == nil {
			continue
		}
		x.lastEnd.Store(int64(lab.Now()))
		if errors.Is(err, syscall.ECONNRESET) {
			x.reset.Add(1)
		} else {
			x.failed.Add(1)
		}
		return
	}
}

func (x *waiters) String() string {
	return fmt.Sprintf("of %d, %d were reset and %d ended otherwise", len(x.conns), x.reset.Load(), x.failed.Load())
}

// work checks that every connection carries a request and its reply.
func (x *waiters) work() {
	x.w.t.Helper()
	want := x.replies.Load() + int64(len(x.conns))
	for _, c := range x.conns {
		if _, err := c.Write([]byte{0}); err != nil {
			x.w.t.Fatalf("%s: %v; %s", x.name, err, x)
		}
	}
	x.w.eventually("replies to "+x.name, func() bool { return x.replies.Load() == want }, x.String)
}

func (x *waiters) areReset() {
	x.w.t.Helper()
	x.w.eventually(x.name+" to be reset", func() bool { return x.reset.Load() == int64(len(x.conns)) }, x.String)
}

func (x *waiters) stillWait() {
	x.w.t.Helper()
	if x.reset.Load()+x.failed.Load() > 0 {
		x.w.t.Errorf("%s should still wait, but %s", x.name, x)
	}
}

// shares waits until the holder lists count connections for an instance, and the given backups have
// a copy of the list.
func (f *fleet) shares(holder *member, instance string, count int, backups ...string) {
	f.t.Helper()
	var seen any
	var listedAt time.Time
	f.eventually(fmt.Sprintf("%d connections of %s, shared with %v", count, instance, backups), func() bool {
		i := f.instance(holder.Host, instance)
		if i == nil || i.Connections == nil {
			return false
		}
		c := i.Connections
		if seen = *c; c.Listed != count {
			return false
		}
		if listedAt.IsZero() {
			listedAt = time.Now()
		}
		// By the next poll, the backups have had time to receive this one.
		polledAgain := time.Duration(c.AgeMS)*time.Millisecond+100*time.Millisecond < time.Since(listedAt)
		return polledAgain && slices.Equal(c.Backups, backups)
	}, func() string { return fmt.Sprintf("%+v", seen) })
}

func (w *world) aborted(s *echoServer, want int) {
	w.t.Helper()
	w.eventually(fmt.Sprintf("%d sockets to be closed under the server", want), func() bool { return s.aborted.Load() == int64(want) },
		func() string { return fmt.Sprint(s.aborted.Load()) })
}

// natClient adds a host behind a Linux NAT that drops invalid packets.
func (f *fleet) natClient() *lab.Host {
	f.t.Helper()
	nat := f.hostWith("nat", lab.HostOptions{
		Sysctls: map[string]string{"net.ipv4.ip_forward": "1"},
		Interfaces: []lab.Iface{
			{Name: "eth0", Addr: netip.MustParsePrefix("10.7.0.201/24")},
			{Name: "eth1", Addr: netip.MustParsePrefix("10.9.0.1/24"), Switch: meshLAN},
		},
	})
	f.run(nat, "nft", `table ip nat {
		chain forward { type filter hook forward priority 0; ct state invalid drop; }
		chain out { type nat hook postrouting priority 100; oifname "eth0" masquerade; }
	}`)
	return f.hostWith("inner", lab.HostOptions{
		Gateway: netip.MustParseAddr("10.9.0.1"), Interfaces: []lab.Iface{{Name: "eth0", Addr: netip.MustParsePrefix("10.9.0.2/24"), Switch: meshLAN}},
	})
}

// mustRun runs a command of keepmesh and checks that its output has the texts.
func (f *fleet) mustRun(t *testing.T, m *member, command string, want ...string) {
	t.Helper()
	code, out := f.cli(m, strings.Fields(command)...)
	if code != 0 || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(out, text) }) {
		t.Fatalf("keepmesh %s exits with %d; want 0 and %q in:\n%s", command, code, want, out)
	}
}
