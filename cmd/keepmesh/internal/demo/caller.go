package demo

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

const (
	callInterval = 50 * time.Millisecond
	// callTimeout is below TCP's first retransmission, which would hide a short outage.
	callTimeout = 500 * time.Millisecond
	// maxSpans limits a report to the latest changes.
	maxSpans = 9
	// noReply stands for the server of a failed call.
	noReply = ""
)

// span is a series of calls with the same result.
type span struct {
	server   string    // the node that replied, or noReply
	from, to time.Time // when the first and the last call began
}

// caller is the playground's client. It calls the web service at an address, and records who replies.
type caller struct {
	address atomic.Pointer[netip.Addr]

	mu    sync.Mutex
	spans []span // oldest first
}

// startCaller calls until the context ends. Calls overlap, so that a timeout does not prolong an outage.
func startCaller(ctx context.Context, from *lab.Host, address netip.Addr) *caller {
	c := &caller{}
	c.address.Store(&address)
	go func() {
		previous := make(chan struct{})
		close(previous)
		for dwell(ctx, callInterval) == nil {
			recorded := make(chan struct{})
			go func(turn <-chan struct{}, began time.Time) {
				defer close(recorded)
				server := c.call(ctx, from)
				<-turn
				c.record(began, server)
			}(previous, time.Now())
			previous = recorded
		}
	}()
	return c
}

func (c *caller) call(ctx context.Context, from *lab.Host) (server string) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.address.Load().String(), nil)
	if err != nil {
		return noReply
	}
	reply, err := roundTrip(from, request)
	if err != nil {
		return noReply
	}
	defer reply.Body.Close()
	name, err := io.ReadAll(reply.Body)
	if err != nil {
		return noReply
	}
	return string(name)
}

// roundTrip sends a request from a host, on a new connection.
func roundTrip(from *lab.Host, request *http.Request) (*http.Response, error) {
	// The transport's own context outlives the request, and each pending dial occupies a thread.
	dial := func(_ context.Context, network, address string) (net.Conn, error) {
		return from.DialContext(request.Context(), network, address)
	}
	return (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
}

func (c *caller) record(began time.Time, server string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if last := len(c.spans) - 1; last >= 0 && c.spans[last].server == server {
		c.spans[last].to = began
		return
	}
	c.spans = append(c.spans[max(0, len(c.spans)+1-maxSpans):], span{server, began, began})
}

// latest returns the current span, which is zero before the first result.
func (c *caller) latest() span {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.spans) == 0 {
		return span{}
	}
	return c.spans[len(c.spans)-1]
}

// take returns all spans, and forgets those that have ended.
func (c *caller) take() []span {
	c.mu.Lock()
	defer c.mu.Unlock()
	taken := c.spans
	c.spans = slices.Clone(taken[max(0, len(taken)-1):])
	return taken
}

func describe(spans []span) string {
	var parts []string
	for n, s := range spans {
		outage := "no reply for " + seconds(s.to.Sub(s.from)+callInterval) + " s"
		switch {
		case s.server != noReply:
			parts = append(parts, s.server+" served")
		case n == len(spans)-1:
			parts = append(parts, outage+" so far")
		default:
			parts = append(parts, outage)
		}
	}
	return strings.Join(parts, ", then ")
}
