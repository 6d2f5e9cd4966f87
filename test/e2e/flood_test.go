package e2e

import (
	be "encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab"
)

// floodVariable makes the test binary flood its host's LAN with invalid adverts and one replayed
// advert.
const floodVariable = "KEEPMESH_E2E_FLOOD"

// floodRounds is how often each packet is sent.
const floodRounds = 500

var (
	floodHolder = netip.MustParseAddr("10.9.0.1")
	floodGroup  = netip.MustParseAddr("224.0.0.18")
)

// forgery holds the fields of a forged IPv4 packet.
type forgery struct {
	ttl, protocol byte
	payload       []byte
}

func (f forgery) bytes() []byte {
	b := []byte{0x45, 0xc0, 0, 0, 0, 0, 0, 0, f.ttl, f.protocol, 0, 0}
	b = append(append(b, floodHolder.AsSlice()...), floodGroup.AsSlice()...)
	b = append(b, f.payload...)
	be.BigEndian.PutUint16(b[2:], uint16(len(b)))
	return b
}

// version3 returns a VRRPv3 advert with priority 255 for VRID 51 and one address. Its checksum is
// valid and includes the pseudo header.
func version3(kind byte) []byte {
	b := []byte{3<<4 | kind, 51, 255, 1, 0, 10, 0, 0, 10, 9, 0, 100}
	pseudo := append(append([]byte{}, floodHolder.AsSlice()...), floodGroup.AsSlice()...)
	pseudo = append(pseudo, 0, 112, 0, byte(len(b)))
	be.BigEndian.PutUint16(b[6:], checksum(append(pseudo, b...)))
	return b
}

// version2 is a VRRPv2 advert of priority 255 with a PASS of zeros.
func version2(vrid, vip byte) []byte {
	b := []byte{2<<4 | 1, vrid, 255, 1, 0, 1, 0, 0, 10, 9, 0, vip, 0, 0, 0, 0, 0, 0, 0, 0}
	be.BigEndian.PutUint16(b[6:], checksum(b))
	return b
}

func checksum(b []byte) uint16 {
	var sum uint32
	for n := 0; n+1 < len(b); n += 2 {
		sum += uint32(be.BigEndian.Uint16(b[n:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

func forgeries() []forgery {
	wrong := version3(1)
	wrong[6] ^= 0xff
	short := version3(1)
	short[3] = 200
	return []forgery{
		{255, 112, wrong}, {254, 112, version3(1)}, {255, 112, version3(2)}, {255, 112, short},
		{255, 112, version2(51, 100)}, // to an instance of version 3
		{255, 112, version2(52, 101)}, // to one that has auth_type AH
	}
}

// flood is the main function of the flooding process.
func flood(dev string) {
	die := func(what string, err error) {
		if err != nil {
			fmt.Fprintln(os.Stderr, what, err)
			os.Exit(1)
		}
	}
	ifi, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM, int(be.NativeEndian.Uint16([]byte{unix.ETH_P_IP >> 8, unix.ETH_P_IP & 0xff})))
	die("listening:", err)
	out, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_RAW)
	die("sending:", err)
	die("choosing the interface:", unix.BindToDevice(out, dev))
	to := &unix.SockaddrInet4{Addr: floodGroup.As4()}

	var recorded []byte
	for buf := make([]byte, 1500); recorded == nil; {
		n, err := unix.Read(ifi, buf)
		die("recording:", err)
		if n > 20 && buf[9] == 51 { // AH
			recorded = append(recorded, buf[:n]...)
		}
	}
	list := forgeries()
	for range floodRounds {
		for _, f := range list {
			die("sending a forgery:", unix.Sendto(out, f.bytes(), 0, to))
		}
		die("sending the recording:", unix.Sendto(out, recorded, 0, to))
		time.Sleep(time.Millisecond) // slow enough that no receiver drops packets
	}
	fmt.Println("flooded")
}

// TestFloodOfForgedAdvertsChangesNothing: malformed, spoofed and replayed
// adverts leave every state as it is, are counted by cause, and do not fill the
// log.
func TestFloodOfForgedAdvertsChangesNothing(t *testing.T) {
	lab.Require(t, lab.Root)
	t.Parallel()
	w := newWorld(t)
	a, b, c := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24"), w.host("n3", "eth0", "10.9.0.3/24")
	conf := func(priority int) string {
		ah := quick("VI_2", 52, priority, "authentication {\n        auth_type AH\n        auth_pass secret12\n    }", "10.9.0.101/24")
		return quick("VI_1", 51, priority, "", "10.9.0.100/24") + edit(t, ah, "version 3", "version 2", "advert_int 0.1", "advert_int 1")
	}
	w.keepmesh(a, conf(150))
	begin := w.from(t, 0, "n1", 52, 150).At
	w.holds("10.9.0.101", "n1")
	p := w.keepmesh(b, conf(100))
	w.inState(b, "VI_1", "BACKUP")
	w.inState(b, "VI_2", "BACKUP")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	started := lab.Now()
	forger, err := c.Start(lab.Cmd{Argv: []string{self}, Env: []string{floodVariable + "=eth0"}})
	if err != nil {
		t.Fatal(err)
	}
	w.says(forger, "flooded")

	want := map[string][]string{
		"VI_1": {"wrong checksum", "TTL or hop limit is not 255", "wrong length", "wrong VRRP version", "not an advertisement"},
		"VI_2": {"presence of an AH header differs", "AH sequence number already processed"},
	}
	for name, causes := range want {
		for _, cause := range causes {
			w.eventually(fmt.Sprintf("%s: %q is counted %d times", name, cause, floodRounds), func() bool {
				i := w.instance(b, name)
				if i == nil {
					return false
				}
				for _, r := range i.Refused {
					if r.Cause == cause {
						return r.Count == floodRounds
					}
				}
				return false
			}, func() string { return fmt.Sprintf("%+v", w.instance(b, name)) })
		}
		w.inState(b, name, "BACKUP")
		w.inState(a, name, "MASTER")
	}
	atMost(t, w.longestGap(begin, lab.Now(), "n1", 52), 1500*time.Millisecond, "the holder was silent")
	w.still("10.9.0.100", "n1")
	w.still("10.9.0.101", "n1")
	// The tape also has the forged adverts, but none from n2.
	for _, h := range w.between(started, 0, "n2", 0) {
		t.Errorf("n2 advertised priority %d of VRID %d", h.Priority, h.VRID)
	}
	if code, out := w.code(b, binary, "status"); code != 0 || !strings.Contains(out, "VI_1 on n2 rejected") || !strings.Contains(out, fmt.Sprintf("%d wrong checksum", floodRounds)) {
		t.Errorf("status prints, with code %d:\n%s", code, out)
	}
	// At most one log line between two good adverts, not one per bad advert.
	good := len(w.between(started, 0, "n1", 0)) + 10
	if lines := strings.Count(p.Output(), "advert refused"); lines == 0 || lines > good {
		t.Errorf("%d lines about refused adverts in the time of %d good ones", lines, good)
	}
}
