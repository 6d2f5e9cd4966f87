package netif

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// reaches returns the outcome of a connection from the peer: "" if it is established, "refused" or
// "silent". The options are added to its IPv4 headers.
func (l *lan) reaches(at string, expectsReply bool, options ...byte) (what string) {
	l.t.Helper()
	d := net.Dialer{Timeout: replyTimeout(expectsReply), Control: func(_, _ string, c syscall.RawConn) (err error) {
		if len(options) > 0 {
			_ = c.Control(func(fd uintptr) {
				err = unix.SetsockoptString(int(fd), unix.IPPROTO_IP, unix.IP_OPTIONS, string(options))
			})
		}
		return err
	}}
	l.atPeer(func() {
		c, err := d.Dial("tcp", at)
		var late net.Error
		switch {
		case err == nil:
			c.Close()
		case errors.Is(err, unix.ECONNREFUSED):
			what = "refused"
		case errors.As(err, &late) && late.Timeout():
			what = "silent"
		default:
			l.t.Errorf("%s: %v", at, err)
		}
	})
	return what
}

// A guarded port is silent at each address of the host, and no other port is.
func TestGateShutsPorts(t *testing.T) {
	onEachSite(t, func(t *testing.T, tcx bool) {
		l := newLAN(t)
		for _, a := range []string{"10.1.0.1/24", "10.1.0.100/24", "fd00::1/64 nodad"} {
			ip(t, "addr add "+a+" dev eth0")
		}
		l.atPeer(func() { ip(t, "addr add 10.1.0.2/24 dev peer0"); ip(t, "addr add fd00::2/64 nodad dev peer0") })
		l.awaitIPv6()
		for _, port := range []string{"61000", "61001"} {
			x, err := net.Listen("tcp", "[::]:"+port)
			if err != nil {
				t.Fatal(err)
			}
			defer x.Close()
		}
		g, err := OpenGate(7, 2, map[netip.Addr]int{addr("10.1.0.100"): 1}, map[uint16]int{61000: 2, 61002: 2})
		require(t, "needs programs in the kernel", err)
		if tcx && !g.tcx {
			g.release()
			require(t, "needs Linux 6.6", errors.ErrUnsupported)
		}
		g.tcx = tcx
		if err := g.Put([]int{indexOf(t, "eth0")}); err != nil {
			t.Fatal(err)
		}
		check := func(when string, want map[string]string) {
			t.Helper()
			for at, want := range want {
				if got := l.reaches(at, want != "silent"); got != want {
					t.Errorf("%s: %s is %q, want %q", when, at, got, want)
				}
			}
		}
		check("open", map[string]string{"10.1.0.1:61000": "", "[fd00::1]:61000": "", "10.1.0.1:61002": "refused"})
		g.Set(2, bootTime(t))
		g.Settle()
		check("shut", map[string]string{
			"10.1.0.1:61000": "silent", "10.1.0.100:61000": "silent", "[fd00::1]:61000": "silent", "10.1.0.1:61002": "silent",
			"10.1.0.1:61001": "", "10.1.0.100:61001": "", "[fd00::1]:61001": "",
		})
		if got := l.reaches("10.1.0.1:61000", false, 1, 1, 1, 1); got != "silent" {
			t.Errorf("behind a longer header the port is %q", got)
		}
		g.Set(1, bootTime(t))
		g.Set(2, NeverShut)
		g.Settle()
		check("an address shut", map[string]string{"10.1.0.1:61000": "", "10.1.0.100:61000": "silent"})
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	})
}

// A host whose gate is shut for an address still learns the new holder's MAC.
func TestAnnouncementsPassAShutGate(t *testing.T) {
	l := newLAN(t)
	ip(t, "addr add 10.1.0.1/24 dev eth0")
	l.atPeer(func() { ip(t, "addr add 10.1.0.2/24 dev peer0") })
	ip(t, "neigh replace 10.1.0.100 lladdr 02:00:00:00:00:99 dev eth0 nud stale")
	g := openGate(t, false, 1, map[netip.Addr]int{addr("10.1.0.100"): 1})
	g.Set(1, bootTime(t))
	g.Settle()
	if err := g.Put([]int{indexOf(t, "eth0")}); err != nil {
		t.Fatal(err)
	}
	l.atPeer(func() {
		a, err := NewAnnouncer(testLog(t))
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		if err := errors.Join(a.GratuitousARP("peer0", []netip.Addr{addr("10.1.0.100")})...); err != nil {
			t.Fatal(err)
		}
	})
	eventually(t, "the new neighbour", func() bool {
		return strings.Contains(ip(t, "neigh show 10.1.0.100 dev eth0"), "02:00:00:00:00:02")
	})
	if err := g.Close(); err != nil {
		t.Error(err)
	}
}
