package hostprobe

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// stallingContext stalls the first caller that derives a timeout from it.
type stallingContext struct {
	context.Context //nolint:containedctx // it is a context itself

	stall func()
}

func (c stallingContext) Deadline() (time.Time, bool) {
	c.stall()
	return c.Context.Deadline()
}

// Such a stall ends within MaxLateness of the deadline, but no packet has been sent.
func TestStallOfOneTimeoutIsNoSilence(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	addrs := []netip.AddrPort{netip.MustParseAddrPort(l.Addr().String())}
	synctest.Test(t, func(t *testing.T) {
		const timeout = MaxLateness
		ctx := stallingContext{t.Context(), sync.OnceFunc(func() { time.Sleep(timeout) })}
		if IsSilent(ctx, addrs, timeout) {
			t.Error("a host that accepts connections is silent")
		}
		time.Sleep(timeout) // until the remaining attempts have ended
	})
}
