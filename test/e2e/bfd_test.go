package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/keepmesh/keepmesh/checks/bfd"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// session returns a bfd_instance from 10.9.0.self to 10.9.0.other.
func session(self, other int, extra string) string {
	return fmt.Sprintf(`bfd_instance B1 {
    neighbor_ip 10.9.0.%d
    source_ip 10.9.0.%d
    min_rx 50
    min_tx 60
    multiplier 4
    %s
}
`, other, self, extra)
}

var bfdPairs = [][2]string{{"keepmesh", "keepalived"}, {"keepalived", "keepmesh"}, {"keepmesh", "keepmesh"}}

// An instance holds its address only while its session is Up, for either program at either end, and
// whether the neighbour stops or dies.
func TestBFDWithKeepalived(t *testing.T) {
	t.Parallel()
	for _, pair := range bfdPairs {
		t.Run(strings.Join(pair[:], " hears "), func(t *testing.T) {
			t.Parallel()
			lab.Require(t, lab.Netns, lab.Keepalived)
			w := newWorld(t)
			a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
			programs[pair[0]](w, a, session(1, 2, "")+alertInstance(1, "track_bfd {\n        B1\n    }"))
			if pair[0] == "keepmesh" {
				i := w.inState(a, "VI_1", "FAULT")
				if !strings.Contains(i.Reason, "BFD B1 to 10.9.0.2 is Down") {
					t.Errorf("the reason is %q", i.Reason)
				}
			}
			w.still("10.9.0.101")
			peer := func() *lab.Proc { return programs[pair[1]](w, b, session(2, 1, "")) }
			p := peer()
			w.holds("10.9.0.101", "n1")
			w.stop(p)
			w.holds("10.9.0.101")
			peer()
			w.holds("10.9.0.101", "n1")
			if err := b.Kill(); err != nil {
				t.Fatal(err)
			}
			w.holds("10.9.0.101")
			if err := b.Boot(deadline(t, waitTimeout)); err != nil {
				t.Fatal(err)
			}
			peer()
			w.holds("10.9.0.101", "n1")
		})
	}
}

// A weighted session moves the priority, and with it the address; a reload
// that changes its intervals keeps it Up.
func TestBFDMovesPriority(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Keepalived)
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	other := w.host("n3", "eth0", "10.9.0.3/24")
	conf := func(extra string) string {
		return session(1, 3, extra) + alertInstance(1, "track_bfd {\n        B1 weight 50\n    }")
	}
	p := w.keepmesh(a, conf(""))
	w.keepmesh(b, edit(t, alertInstance(1, ""), "priority 100", "priority 120"))
	w.holds("10.9.0.101", "n2")
	third := w.keepalived(other, session(3, 1, "passive"))
	w.holds("10.9.0.101", "n1")
	w.reports(a, "VI_1", "to have priority 150", func(i *status.Instance) bool { return i.EffectivePriority == 150 })
	w.reload(a, p, edit(t, conf(""), "min_tx 60", "min_tx 200", "min_rx 50", "min_rx 100"))
	w.says(p, "configuration reloaded")
	w.still("10.9.0.101", "n1")
	if strings.Contains(p.Output(), "from=Up to=Down") {
		t.Error("the reload took the session down")
	}
	w.stop(third)
	w.holds("10.9.0.101", "n2")
	w.reports(a, "VI_1", "to have priority 100", func(i *status.Instance) bool { return i.EffectivePriority == 100 })
}

// A port that another program uses is reported, and bound once it is free.
func TestBFDPortInUse(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	thief, err := a.ListenPacket("udp4", "0.0.0.0:3784")
	if err != nil {
		t.Fatal(err)
	}
	w.keepmesh(a, session(1, 2, "")+alertInstance(1, "track_bfd {\n        B1\n    }"))
	w.keepmesh(b, session(2, 1, ""))
	w.reports(a, "VI_1", "to name the port", func(i *status.Instance) bool {
		return i.State == "FAULT" && strings.Contains(i.Reason, "listening for BFD on UDP port 3784")
	})
	if err := thief.Close(); err != nil {
		t.Fatal(err)
	}
	w.holds("10.9.0.101", "n1")
}

// The same over IPv6, with keepalived's hop limit of 64 there, and over the
// port of RFC 5883 between two keepmesh (keepalived 2.2.7 has no multihop).
func TestBFDOverIPv6AndMultihop(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ program, extra string }{
		"IPv6 with keepalived": {"keepalived", ""},
		"multihop":             {"keepmesh", "multihop\n    max_hops 3"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lab.Require(t, lab.Netns, lab.Keepalived)
			w := newWorld(t)
			a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
			for h, addr := range map[*lab.Host]string{a: "fd09::1/64", b: "fd09::2/64"} {
				w.run(h, "ip", "addr", "add", addr, "dev", "eth0", "nodad")
			}
			six := strings.NewReplacer("10.9.0.1\n", "fd09::1\n", "10.9.0.2\n", "fd09::2\n")
			w.keepmesh(a, six.Replace(session(1, 2, c.extra))+alertInstance(1, "track_bfd {\n        B1\n    }"))
			w.inState(a, "VI_1", "FAULT")
			p := programs[c.program](w, b, six.Replace(session(2, 1, c.extra)))
			w.holds("10.9.0.101", "n1")
			w.stop(p)
			w.holds("10.9.0.101")
		})
	}
}

// A session's packets carry its configured interval and TTL. A session that is restricted to the
// checker process does not affect VRRP.
func TestBFDSessionsFollowTheirSettings(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Keepalived)
	const conf = `bfd_instance four {
    neighbour_ip 10.9.0.2
    source_ip 10.9.0.1
    idle_tx 1100
    ttl 77
    checker
}
bfd_instance six {
    neighbour_ip fd09::2
    source_ip fd09::1
    idle_tx 1200
    hoplimit 78
    vrrp
}
`
	for _, program := range []string{"keepalived", "keepmesh"} {
		w := newWorld(t)
		a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
		for h, addr := range map[*lab.Host]string{a: "fd09::1/64", b: "fd09::2/64"} {
			w.run(h, "ip", "addr", "add", addr, "dev", "eth0", "nodad")
		}
		four, err := b.ListenPacket("udp4", "10.9.0.2:3784")
		if err != nil {
			t.Fatal(err)
		}
		defer four.Close()
		six, err := b.ListenPacket("udp6", "[fd09::2]:3784")
		if err != nil {
			t.Fatal(err)
		}
		defer six.Close()
		programs[program](w, a, conf+alertInstance(1, "track_bfd {\n        four\n    }")+alertInstance(2, "track_bfd {\n        six\n    }"))
		buf := make([]byte, 64)
		p4, p6 := ipv4.NewPacketConn(four), ipv6.NewPacketConn(six)
		if err := errors.Join(p4.SetControlMessage(ipv4.FlagTTL, true), p6.SetControlMessage(ipv6.FlagHopLimit, true),
			four.SetReadDeadline(time.Now().Add(waitTimeout)), six.SetReadDeadline(time.Now().Add(waitTimeout))); err != nil {
			t.Fatal(err)
		}
		n, cm4, _, err := p4.ReadFrom(buf)
		if got, bad := bfd.Parse(buf[:n]); err != nil || bad != nil || cm4.TTL != 77 || got.DesiredMinTx != 1100*time.Millisecond {
			t.Errorf("%s over IPv4: %v, %+v, %v", program, cm4, got, errors.Join(err, bad))
		}
		n, cm6, _, err := p6.ReadFrom(buf)
		if got, bad := bfd.Parse(buf[:n]); err != nil || bad != nil || cm6.HopLimit != 78 || got.DesiredMinTx != 1200*time.Millisecond {
			t.Errorf("%s over IPv6: %v, %+v, %v", program, cm6, got, errors.Join(err, bad))
		}
		w.holds("10.9.0.101", "n1")
		w.still("10.9.0.102")
	}
}
