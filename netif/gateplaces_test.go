package netif

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// Packets that a host sends while a gate is placed or removed must arrive: during a daemon restart,
// and always with tcx. They include the message that lets other nodes take over.
func TestGatesDropNothingThatIsSent(t *testing.T) {
	onEachSite(t, func(t *testing.T, tcx bool) {
		l := newLAN(t)
		ip(t, "addr add 10.1.0.1/24 dev eth0")
		var at net.PacketConn
		l.atPeer(func() {
			ip(t, "addr add 10.1.0.2/24 dev peer0")
			var err error
			if at, err = net.ListenPacket("udp", "10.1.0.2:7947"); err != nil {
				t.Fatal(err)
			}
		})
		defer at.Close()
		from, err := net.Dial("udp", "10.1.0.2:7947")
		if err != nil {
			t.Fatal(err)
		}
		defer from.Close()
		sending := func(do func() error) {
			t.Helper()
			var over atomic.Bool
			lost := make(chan error)
			go func() {
				var err error
				for got := []byte{0}; err == nil && !over.Load(); {
					_, err = from.Write(got)
					err = errors.Join(err, at.SetReadDeadline(time.Now().Add(waitTimeout)))
					if err == nil {
						_, _, err = at.ReadFrom(got)
					}
				}
				lost <- err
			}()
			err := do()
			over.Store(true)
			if err = errors.Join(err, <-lost); err != nil {
				t.Fatal(err)
			}
		}
		on := []int{indexOf(t, "eth0")}
		place := func() error {
			g := openGate(t, tcx, 1, map[netip.Addr]int{addr("10.1.0.100"): 1})
			defer g.release() // killed
			return g.Put(on)
		}
		if !tcx {
			if err := place(); err != nil {
				t.Fatal(err)
			}
		}
		for range 20 {
			sending(func() error {
				err := place()
				_, more := RemoveGates(7, true)
				return errors.Join(err, more)
			})
		}
	})
}

// The last gate to be removed also removes a clsact qdisc that gates created, even if an earlier
// process has died. It keeps a qdisc that another program created.
func TestGatesKeepForeignQdiscs(t *testing.T) {
	for _, theirs := range []bool{false, true} {
		newLAN(t)
		if theirs {
			tc(t, "qdisc add dev eth0 clsact")
		}
		on := []int{indexOf(t, "eth0")}
		dead, other := openGate(t, false, 1, nil), openGateOf(t, false, 8, 1, nil)
		for _, g := range []*Gate{dead, other} {
			if err := g.Put(on); err != nil {
				t.Fatal(err)
			}
		}
		dead.release()
		if n, err := RemoveGates(7, true); n != 2 || err != nil {
			t.Errorf("%d filters were replaced, %v", n, err)
		}
		if err := other.Close(); err != nil {
			t.Error(err)
		}
		if out := tc(t, "qdisc show dev eth0"); !strings.Contains(out, "clsact") {
			t.Errorf("there is no qdisc for the next gate:\n%s", out)
		}
		if n, err := RemoveGates(7, false); n != 2 || err != nil {
			t.Errorf("%d filters were removed, %v", n, err)
		}
		if out := tc(t, "qdisc show dev eth0"); strings.Contains(out, "clsact") != theirs {
			t.Errorf("created by another program: %t; remaining:\n%s", theirs, out)
		}
	}
}
