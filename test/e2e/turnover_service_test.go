package e2e

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/clock"
)

const (
	turnoverPort     = "8080"
	turnoverGreeting = "hello"
	// maxShutdownOutage is far more than a planned move takes, and less than one change of the lease voters.
	maxShutdownOutage = 5 * time.Second
)

// startService starts a TCP service that greets each client.
func (g *scalingGroup) startService(m *member) {
	g.t.Helper()
	l, err := m.Listen("tcp", ":"+turnoverPort)
	if err != nil {
		g.t.Fatal(err)
	}
	g.services[m] = l
	g.t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, turnoverGreeting) // the client reports a failure
			conn.Close()
		}
	}()
}

func (g *scalingGroup) stopService(m *member) {
	if l := g.services[m]; l != nil {
		l.Close()
		delete(g.services, m)
	}
}

// isServed reports whether a client gets the service's greeting at an address.
func (g *scalingGroup) isServed(address string) bool {
	const timeout = 300 * time.Millisecond
	ctx, cancel := context.WithTimeout(g.t.Context(), timeout)
	defer cancel()
	conn, err := g.client.DialContext(ctx, "tcp", net.JoinHostPort(address, turnoverPort))
	if err != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(timeout)) // it fails only for a closed connection
	reply, _ := io.ReadAll(conn)
	return string(reply) == turnoverGreeting
}

// watchClients starts a client for each address. The result stops them, and checks their longest outages.
func (g *scalingGroup) watchClients() (check func()) {
	needsIdleMachine(g.t)
	ctx, cancel := context.WithCancel(g.t.Context())
	var clients sync.WaitGroup
	for _, address := range []string{fleetVIP, cloudVIP} {
		clients.Go(func() {
			outage := g.longestOutage(ctx, address)
			g.t.Logf("shutdown: %s was unserved for at most %s", address, outage.Round(time.Millisecond))
			if outage > maxShutdownOutage {
				g.t.Errorf("%s was unserved for longer than %s during a shutdown", address, maxShutdownOutage)
			}
		})
	}
	return func() {
		cancel()
		clients.Wait()
	}
}

// longestOutage returns the longest time between two greetings. It returns at the first greeting after
// ctx has ended, or once the outage is too long anyway.
func (g *scalingGroup) longestOutage(ctx context.Context, address string) (longest time.Duration) {
	for served := time.Now(); clock.Wait(g.t.Context(), 50*time.Millisecond); {
		isLast := ctx.Err() != nil
		isServed := g.isServed(address)
		longest = max(longest, time.Since(served))
		if isServed {
			served = time.Now()
		}
		if isLast && (isServed || longest > maxShutdownOutage) {
			break
		}
	}
	return longest
}
