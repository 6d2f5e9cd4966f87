package mesh

import (
	"crypto/aes"
	"crypto/cipher"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/keepmesh/keepmesh/internal/sockets"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// pingWithKey returns a ping of memberlist that is encrypted with key, or in the clear if key is nil.
func pingWithKey(t *testing.T, key []byte, label string) []byte {
	t.Helper()
	ping := []byte("\x00\x81\xa5SeqNo\x01") // the type, and a map in MessagePack
	if key != nil {
		block, err := aes.NewCipher(key)
		if err != nil {
			t.Fatal(err)
		}
		gcm, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			t.Fatal(err)
		}
		const encryptionVersion = 1
		ping = gcm.Seal([]byte{encryptionVersion}, nil, ping, []byte(label))
	}
	packet, err := memberlist.AddLabelHeaderToPacket(ping, label)
	if err != nil {
		t.Fatal(err)
	}
	return packet
}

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
			if _, err := socket.WriteToUDPAddrPort(pingWithKey(t, key, member.id.Cluster()), netip.AddrPortFrom(l.addr(1), l.port)); err != nil {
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
