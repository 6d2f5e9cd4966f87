package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"
)

const (
	lookupTimeout = 10 * time.Second
	// refreshAfter is the age at which addresses are looked up again, and retryAfter that of an
	// error.
	refreshAfter = 5 * time.Second
	retryAfter   = time.Second
)

// resolver caches the addresses of one host and refreshes them in the background. A slow or failed
// name server therefore fails no check once the name has been resolved. It is not safe for
// concurrent use.
type resolver struct {
	host   string
	lookup func(ctx context.Context, network, host string) ([]netip.Addr, error) // nil if host is an address

	addrs     []netip.Addr
	err       error // why addrs is empty
	refreshAt time.Time
	running   chan lookupResult // nil unless a lookup is running
}

type lookupResult struct {
	addrs []netip.Addr
	err   error
}

func newResolver(host string) *resolver {
	if addr, err := netip.ParseAddr(host); err == nil {
		return &resolver{addrs: []netip.Addr{addr}}
	}
	return &resolver{host: host, lookup: net.DefaultResolver.LookupNetIP}
}

// resolve returns the cached addresses. Only if there are none does it wait for a lookup.
func (r *resolver) resolve(ctx context.Context, deadline time.Time) ([]netip.Addr, error) {
	if len(r.running) > 0 {
		r.store(<-r.running)
	}
	if r.lookup != nil && r.running == nil && !time.Now().Before(r.refreshAt) {
		r.start(ctx)
	}
	if len(r.addrs) == 0 && r.running != nil {
		select {
		case result := <-r.running:
			r.store(result)
		case <-time.After(time.Until(deadline)):
			return nil, fmt.Errorf("the lookup of %s timed out", r.host)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if len(r.addrs) == 0 {
		return nil, r.err
	}
	return r.addrs, nil
}

func (r *resolver) start(ctx context.Context) {
	done := make(chan lookupResult, 1)
	r.running = done
	go func() {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		addrs, err := r.lookup(ctx, "ip", r.host)
		done <- lookupResult{addrs, err}
	}()
}

func (r *resolver) store(result lookupResult) {
	r.running = nil
	r.refreshAt = time.Now().Add(retryAfter)
	switch dns, _ := errors.AsType[*net.DNSError](result.err); {
	case len(result.addrs) > 0:
		r.addrs = result.addrs
		r.refreshAt = time.Now().Add(refreshAfter)
	case dns != nil && dns.IsNotFound:
		r.addrs = nil
		r.err = fmt.Errorf("host %s not found", r.host)
	default:
		r.err = fmt.Errorf("the lookup of %s failed", r.host)
	}
}
