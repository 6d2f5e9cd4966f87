package mesh

import (
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestGossipAnswersOnlyTheClusterKey(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLAN()
		member := newHost(t, l, 1).start(t)
		ping := func(from int, key []byte) (isAnswered *atomic.Bool) {
			socket, err := sockets.ListenUDP(netip.AddrPortFrom(l.addr(from), l.port))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { socket.Close() })
			isAnswered = new(atomic.Bool)
			go func() {
				_, _, err := socket.ReadFromUDPAddrPort(make([]byte, maxDatagram))
				isAnswered.Store(err == nil)
			}()
			if _, err := socket.WriteToUDPAddrPort(pingWithKey(t, key, member.id.Cluster(), 1), netip.AddrPortFrom(l.addr(1), l.port)); err != nil {
				t.Fatal(err)
			}
			return isAnswered
		}
		noKey := ping(2, nil)
		otherKey := ping(3, keyB)
		eventually(t, "the ping with the cluster key is answered", ping(4, keyA).Load)
		time.Sleep(100 * time.Millisecond)
		if noKey.Load() || otherKey.Load() {
			t.Errorf("answered without a key: %t, and with another key: %t", noKey.Load(), otherKey.Load())
		}
	})
}
