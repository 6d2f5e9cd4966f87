package mesh

import (
	"crypto/aes"
	"crypto/cipher"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/damage"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// sealedPing returns memberlist's ping with a sequence number, as a member sends it.
func sealedPing(t testing.TB, sequence byte) []byte {
	t.Helper()
	return pingWithKey(t, keyA, "edge", sequence)
}

// pingWithKey returns a ping that is encrypted with key, or in the clear if key is nil.
func pingWithKey(t testing.TB, key []byte, label string, sequence byte) []byte {
	t.Helper()
	// Like every real ping, it is longer than one block of the cipher.
	ping := append([]byte("\x00\x82\xaaSourceNode\xa1x\xa5SeqNo"), sequence)
	if key != nil {
		block, err := aes.NewCipher(key)
		if err != nil {
			t.Fatal(err)
		}
		gcm, _ := cipher.NewGCM(block) // cannot fail for AES
		header := append([]byte{encryptionVersion}, make([]byte, gcm.NonceSize())...)
		ping = gcm.Seal(header, header[1:], ping, []byte(label))
	}
	packet, err := memberlist.AddLabelHeaderToPacket(ping, label)
	if err != nil {
		t.Fatal(err)
	}
	return packet
}

// gossipPort is a running node, as a host without the key reaches it.
type gossipPort struct {
	*host
	damaged, intact sockets.Datagrams // two sockets of the sender, which tell the replies apart
	unwanted        chan struct{}     // closed at a reply to damaged
}

func openGossipPort(t *testing.T) *gossipPort {
	p := &gossipPort{host: newHost(t, newLAN(), 1), unwanted: make(chan struct{})}
	p.start(t)
	for n, socket := range []*sockets.Datagrams{&p.damaged, &p.intact} {
		conn, err := sockets.ListenUDP(netip.AddrPortFrom(p.lan.addr(8+n), p.lan.port))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		*socket = conn
	}
	go func() {
		if _, _, err := p.damaged.ReadFromUDPAddrPort(make([]byte, maxDatagram)); err == nil {
			close(p.unwanted)
		}
	}()
	return p
}

// refuses checks that a datagram gets no reply, and that the node still replies to a ping afterwards.
func (p *gossipPort) refuses(t *testing.T, datagram []byte) {
	t.Helper()
	to := netip.AddrPortFrom(p.lan.addr(p.n), p.lan.port)
	_, _ = p.damaged.WriteToUDPAddrPort(datagram, to) // the fuzzer's may be too long
	time.Sleep(time.Millisecond)
	timeout := time.AfterFunc(time.Minute, func() { p.intact.Close() })
	defer timeout.Stop()
	_, err := p.intact.WriteToUDPAddrPort(sealedPing(t, 1), to)
	if err == nil {
		_, _, err = p.intact.ReadFromUDPAddrPort(make([]byte, maxDatagram))
	}
	if err != nil {
		t.Fatalf("no reply to a ping after %x: %v", datagram, err)
	}
	select {
	case <-p.unwanted:
		t.Fatalf("%x got a reply", datagram)
	default:
	}
}

func TestEveryFlippedBitOfGossipIsRefused(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		p := openGossipPort(t)
		for datagram := range damage.Copies(sealedPing(t, 100)) {
			p.refuses(t, datagram)
		}
		const damagedLabel = "ddge"
		if log := p.logs.String(); strings.Count(log, "level=WARN") > 2 || strings.Contains(log, damagedLabel) {
			t.Errorf("want one line for the label and one for the key, without the sender's text:\n%s", log)
		}
	})
}

func FuzzGossipPort(f *testing.F) {
	genuine := sealedPing(f, 100)
	f.Add(genuine)
	f.Add(genuine[:len(genuine)-1])
	f.Fuzz(func(t *testing.T, datagram []byte) {
		if string(datagram) != string(genuine) {
			virtual.Test(t, func(t *testing.T) { openGossipPort(t).refuses(t, datagram) })
		}
	})
}
