package compare

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

const (
	// filterTime is how long the firewalls drop VRRP.
	filterTime = 2 * time.Minute
	// exchangeTime covers the backup's takeover, and the 10 s in which two masters may answer each other.
	exchangeTime = 15 * time.Second
	// busyPause is the time between two bytes on the busy connection.
	busyPause = 20 * ms
)

// filterVRRP makes the firewalls of both nodes drop VRRP, and the cluster's ports with it. ARP passes.
// Meanwhile the client keeps a connection busy.
func (x *sample) filterVRRP() {
	const rules = "add table ip filtered; add chain ip filtered in { type filter hook input priority 0; }; " +
		"add rule ip filtered in ip saddr %s drop"
	x.modified = true
	ctx, stop := context.WithCancel(x.ctx)
	var busy sync.WaitGroup
	defer busy.Wait()
	defer stop()
	busy.Go(func() { x.breaks = x.keepBusy(ctx) })
	for _, n := range x.nodes() {
		script.Must(n.host.Run(x.ctx, "nft", fmt.Sprintf(rules, x.other(n).machine.address())))
	}
	x.wait(filterTime)
	hasTwoMasters := len(x.holders()) == 2
	for _, n := range x.nodes() {
		script.Must(n.host.Run(x.ctx, "nft", "delete table ip filtered"))
	}
	x.expect(hasTwoMasters || x.layout.system == Witnessed, "the backup did not take over")
}

func (x *sample) other(n *node) *node {
	if n == x.holder {
		return x.backup
	}
	return x.holder
}

// keepBusy sends bytes on a connection, and opens a new one whenever that breaks. It returns the times of the
// breaks, from the start of the event.
func (x *sample) keepBusy(ctx context.Context) (breaks []time.Duration) {
	for ctx.Err() == nil {
		dialing, cancel := context.WithTimeout(ctx, dialTimeout)
		conn, err := x.dialer.dial(dialing)
		cancel()
		if err != nil {
			time.Sleep(busyPause)
			continue
		}
		if sendUntilBroken(ctx, conn) {
			breaks = append(breaks, lab.Now()-x.began)
		}
	}
	return breaks
}

func sendUntilBroken(ctx context.Context, conn net.Conn) (isBroken bool) {
	defer conn.Close()
	keepSilent(conn)
	for ; ctx.Err() == nil; time.Sleep(busyPause) {
		if _, err := conn.Write([]byte{0}); err != nil {
			return true
		}
	}
	return false
}

// withBreaks adds the breaks of the busy connection to the counts.
func (c Connections) withBreaks(breaks []time.Duration) Connections {
	c.Broken = len(breaks)
	for _, at := range breaks {
		if at > exchangeTime {
			c.BrokenLater++
		}
	}
	return c
}
