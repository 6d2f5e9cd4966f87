package netif

import (
	"encoding/hex"
	"net/netip"
	"strings"
	"testing"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// TestInfiniBandFramesAreThoseOfKeepalived compares byte for byte with a frame from keepalived
// 2.2.7 and one from 2.4.3. Only the second frame's destination differs, because keepalived sends
// it to a group that hosts do not join. The link is described as the kernel reports it.
func TestInfiniBandFramesAreThoseOfKeepalived(t *testing.T) {
	const (
		own       = "80000208fe800000000000000002c903000e9c21"
		broadcast = "00ffffffff12401b8001000000000000ffffffff"
		allNodes  = "00ffffffff12601b800100000000000000000001"
	)
	attr := func(kind int, value string) []byte {
		b, err := hex.DecodeString(value)
		if err != nil {
			t.Fatal(err)
		}
		return nl.NewRtAttr(kind, b).Serialize()
	}
	msg := nl.NewIfInfomsg(unix.AF_UNSPEC)
	msg.Type = unix.ARPHRD_INFINIBAND
	link := append(append(msg.Serialize(), attr(unix.IFLA_ADDRESS, own)...), attr(unix.IFLA_BROADCAST, broadcast)...)
	target := &announceTarget{ib: readInfiniband(link), router: new(bool)}
	if target.ib == nil {
		t.Fatal("the link is not recognised as InfiniBand")
	}
	for _, x := range []struct {
		vip      netip.Addr
		protocol uint16
		want     string
	}{
		{addr("10.9.0.100"), unix.ETH_P_ARP, broadcast + "0806 0000 0020 0800 14 04 0001" + own + "0a090064" + broadcast + "0a090064"},
		{addr("fd00::10"), unix.ETH_P_IPV6, allNodes + "86dd 0000 60000000 0030 3a ff fd000000000000000000000000000010 ff020000000000000000000000000001" +
			"8800 76ad 20000000 fd000000000000000000000000000010 0203 0000" + own},
	} {
		f := frames{ib: true}
		if err := target.append(&f, x.vip); err != nil {
			t.Fatal(err)
		}
		if got, want := hex.EncodeToString(f.buf), strings.ReplaceAll(x.want, " ", ""); got != want {
			t.Errorf("%s\n got %s\nwant %s", x.vip, got, want)
		}
		if f.address(1); f.names[0].Protocol != networkOrder(x.protocol) {
			t.Errorf("%s is sent as protocol %#x", x.vip, f.names[0].Protocol)
		}
	}
}
