package netif

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// tap is a packet socket at the far end of the cable that captures everything.
type tap struct {
	t  *testing.T
	fd int
	// roomy is whether the socket can buffer thousands of frames. In a user namespace it cannot
	// exceed the system's limit.
	roomy bool
}

func (l *lan) tap(dev string) *tap {
	l.t.Helper()
	tp := &tap{t: l.t}
	l.atPeer(func() {
		names, err := openInterfaceTable()
		if err != nil {
			l.t.Fatal(err)
		}
		defer names.close()
		index, err := names.index(dev)
		if err != nil {
			l.t.Fatal(err)
		}
		if tp.fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0); err != nil {
			l.t.Fatal(err)
		}
		l.t.Cleanup(func() { unix.Close(tp.fd) })
		tp.roomy = unix.SetsockoptInt(tp.fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 16<<20) == nil
		if err := unix.Bind(tp.fd, &unix.SockaddrLinklayer{Ifindex: index, Protocol: networkOrder(unix.ETH_P_ALL)}); err != nil {
			l.t.Fatal(err)
		}
	})
	return tp
}

// announcements returns the next n ARP packets and Neighbour Advertisements.
func (tp *tap) announcements(n int) [][]byte {
	tp.t.Helper()
	var got [][]byte
	buf := make([]byte, 2048)
	for deadline := time.Now().Add(waitTimeout); len(got) < n; {
		if !readable(tp.t, tp.fd, time.Until(deadline)) {
			tp.t.Fatalf("%d frames of %d", len(got), n)
		}
		size, _, err := unix.Recvfrom(tp.fd, buf, 0)
		if err != nil {
			tp.t.Fatal(err)
		}
		b := buf[:size]
		isARP := binary.BigEndian.Uint16(b[12:]) == 0x0806
		isNA := binary.BigEndian.Uint16(b[12:]) == 0x86dd && size > adStart && b[adStart] == 136
		if isARP || isNA {
			got = append(got, bytes.Clone(b))
		}
	}
	return got
}

func newAnnouncer(t *testing.T) *Announcer {
	t.Helper()
	a, err := NewAnnouncer(testLog(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	return a
}

// frameOf returns the announcement of one address.
func frameOf(t *announceTarget, vip netip.Addr) ([]byte, error) {
	var f frames
	err := t.append(&f, vip)
	return f.buf, err
}

// TestFramesAreThoseOfKeepalived compares byte for byte with frames that keepalived 2.2.7 sent.
func TestFramesAreThoseOfKeepalived(t *testing.T) {
	target := &announceTarget{mac: MAC{0xfe, 0x9c, 0xff, 0xd3, 0x7b, 0xae}, router: new(bool)}
	for vip, want := range map[string]string{
		"10.9.0.100": "ffffffffffff fe9cffd37bae 0806 0001 0800 06 04 0001 fe9cffd37bae 0a090064 ffffffffffff 0a090064",
		"fd00::10": "333300000001 fe9cffd37bae 86dd 60000000 0020 3a ff fd000000000000000000000000000010 ff020000000000000000000000000001" +
			" 8800 e25e 20000000 fd000000000000000000000000000010 0201 fe9cffd37bae",
	} {
		frame, err := frameOf(target, addr(vip))
		if err != nil {
			t.Fatal(err)
		}
		if got, want := hex.EncodeToString(frame), strings.ReplaceAll(want, " ", ""); got != want {
			t.Errorf("%s\n got %s\nwant %s", vip, got, want)
		}
	}
}

func TestAnnouncementsOnTheWire(t *testing.T) {
	l := newLAN(t)
	a := newAnnouncer(t)
	tp := l.tap("peer0")
	vips := []netip.Addr{addr("10.9.0.100"), addr("fd00::10")}
	noErrors(t, a.GratuitousARP("eth0", vips))
	target := &announceTarget{mac: MAC{2, 0, 0, 0, 0, 1}, router: new(bool)}
	for i, got := range tp.announcements(2) {
		want, err := frameOf(target, vips[i])
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("%v\n got %x\nwant %x", vips[i], got, want)
		}
	}
}

func TestTheRouterFlagFollowsForwarding(t *testing.T) {
	l := newLAN(t)
	a := newAnnouncer(t)
	tp := l.tap("peer0")
	if err := os.WriteFile("/proc/sys/net/ipv6/conf/eth0/forwarding", []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	noErrors(t, a.GratuitousARP("eth0", []netip.Addr{addr("fd00::10")}))
	if flags := tp.announcements(1)[0][adStart+4]; flags != 0xa0 {
		t.Errorf("flags %#x, want router and override", flags)
	}
}

func TestAThousandAnnouncements(t *testing.T) {
	l := newLAN(t)
	a := newAnnouncer(t)
	tp := l.tap("peer0")
	count := 1000
	if !tp.roomy {
		count = 150
	}
	var vips []netip.Addr
	for i := range count {
		vips = append(vips, addr(fmt.Sprintf("10.1.%d.%d", i/250, i%250+1)))
	}
	noErrors(t, a.GratuitousARP("eth0", vips))
	for i, frame := range tp.announcements(len(vips)) {
		if got := netip.AddrFrom4([4]byte(frame[28:32])); got != vips[i] {
			t.Fatalf("frame %d announces %v, want %v", i, got, vips[i])
		}
	}
}

func TestAnnouncingOnUnusableInterfaces(t *testing.T) {
	l := newLAN(t)
	a := newAnnouncer(t)
	tp := l.tap("peer0")
	vips := []netip.Addr{addr("10.9.0.100")}
	noErrors(t, a.GratuitousARP("lo", vips))
	if err := a.GratuitousARP("absent0", vips)[0]; !errors.Is(err, unix.ENODEV) {
		t.Errorf("no interface: %v, want ENODEV", err)
	}
	ip(t, "link set eth0 down")
	if err := a.GratuitousARP("eth0", vips)[0]; !errors.Is(err, unix.ENETDOWN) {
		t.Errorf("interface down: %v, want ENETDOWN", err)
	}
	ip(t, "link set eth0 up")
	l.awaitCarrier("eth0")
	errs := a.GratuitousARP("eth0", []netip.Addr{{}, addr("10.9.0.101")})
	if !errors.Is(errs[0], unix.EINVAL) || errs[1] != nil {
		t.Errorf("a bad address next to a good one: %v", errs)
	}
	if got := tp.announcements(1)[0][31]; got != 101 {
		t.Errorf("heard .%d, want .101", got)
	}
}

func TestAnnouncingOnARecreatedInterface(t *testing.T) {
	l := newLAN(t)
	a := newAnnouncer(t)
	vips := []netip.Addr{addr("10.9.0.100"), addr("fd00::10")}
	noErrors(t, a.GratuitousARP("eth0", vips))
	ip(t, "link del eth0")
	l.cable("eth0", "peer0")
	tp := l.tap("peer0")
	noErrors(t, a.GratuitousARP("eth0", vips))
	tp.announcements(2)
}

// TestTsharkFindsNothingWrong has tshark decode the frames, as the interop lane does.
func TestTsharkFindsNothingWrong(t *testing.T) {
	slow.Test(t)
	requireProgram(t, "tshark")
	l := newLAN(t)
	a := newAnnouncer(t)
	tp := l.tap("peer0")
	noErrors(t, a.GratuitousARP("eth0", []netip.Addr{addr("10.9.0.100"), addr("fd00::10")}))
	file := filepath.Join(t.TempDir(), "seen.pcap")
	if err := os.WriteFile(file, pcap(tp.announcements(2)), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("tshark", "-n", "-r", file, "-T", "fields", "-E", "separator= ", "-e", "frame.len", "-e", "arp.isgratuitous",
		"-e", "arp.src.proto_ipv4", "-e", "arp.dst.proto_ipv4", "-e", "icmpv6.checksum.status", "-e", "icmpv6.nd.na.target_address",
		"-e", "icmpv6.nd.na.flag.o", "-e", "ipv6.hlim", "-e", "_ws.expert.message").Output()
	require(t, "needs a tshark that reads files", err)
	var got []string
	for line := range strings.SplitSeq(strings.TrimSpace(string(out)), "\n") {
		line = strings.ReplaceAll(line, "True", "1") // as newer versions print a flag
		got = append(got, strings.Join(strings.Fields(line), " "))
	}
	want := []string{"42 1 10.9.0.100 10.9.0.100", "86 1 fd00::10 1 255"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// pcap writes frames in the classic capture format.
func pcap(frames [][]byte) []byte {
	b := binary.LittleEndian.AppendUint32(nil, 0xa1b2c3d4)
	b = append(b, 2, 0, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0, 0, 1, 0, 0, 0)
	for _, f := range frames {
		b = append(b, make([]byte, 8)...)
		b = binary.LittleEndian.AppendUint32(b, uint32(len(f)))
		b = binary.LittleEndian.AppendUint32(b, uint32(len(f)))
		b = append(b, f...)
	}
	return b
}
