package e2e

import (
	"crypto/hmac"
	"crypto/md5"
	endian "encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// ahFits verifies the SPI of a captured frame and its integrity check value, which tshark does not
// check. It returns the sequence number.
func ahFits(t *testing.T, x lab.Packet, password string, unicast bool) uint32 {
	t.Helper()
	ip := slices.Clone(x.Raw[14:])
	ip = ip[:ipLength(ip)]
	if ip[9] != 51 || len(ip) < 52 {
		t.Fatalf("%s sends protocol %d", x.Host, ip[9])
	}
	ah := ip[20:44]
	value, spi := slices.Clone(ah[12:]), endian.BigEndian.Uint32(ah[4:])
	ip[1] = 0
	clear(ip[6:8])
	clear(ip[10:12])
	clear(ah[12:])
	if unicast {
		ip[8] = 0
	}
	key := make([]byte, 8)
	copy(key, password)
	mac := hmac.New(md5.New, key)
	mac.Write(ip)
	if !hmac.Equal(mac.Sum(nil)[:12], value) {
		t.Errorf("%s sends priority %d with a wrong check value", x.Host, x.Priority)
	}
	if source := endian.BigEndian.Uint32(ip[12:]); spi != source {
		t.Errorf("the SPI of %s is %x", x.Host, spi)
	}
	return endian.BigEndian.Uint32(ah[8:])
}

// With auth_type AH, each program is master and backup through a takeover, a SIGTERM and a restart.
// Each advert's check value is valid, and the group's sequence numbers only increase, or the peer
// would see a replay.
func TestAHBesideKeepalived(t *testing.T) {
	t.Parallel()
	for _, unicast := range []bool{false, true} {
		t.Run(map[bool]string{false: "multicast", true: "unicast"}[unicast], func(t *testing.T) {
			beside(t, func(t *testing.T, w *world, first, second starter) {
				conf := func(self, priority int) string {
					return edit(t, pair{self: self, priority: priority, unicast: unicast}.String(), "auth_type PASS", "auth_type AH",
						`    notify "/etc/keepalived/note.sh"`+"\n", "")
				}
				a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
				c := w.capture()
				q := second(w, b, conf(2, 100))
				w.holds(pairVIP, "n2")
				p := first(w, a, conf(1, 150))
				w.holds(pairVIP, "n1")
				w.stop(p)
				w.holds(pairVIP, "n2")
				again := first(w, a, conf(1, 150))
				w.holds(pairVIP, "n1")
				if err := a.Kill(); err != nil {
					t.Fatal(err)
				}
				w.holds(pairVIP, "n2")
				var last uint32
				seen := map[string]int{}
				for _, x := range w.judged(c) {
					if x.Auth != 2 || x.Version != 2 || x.TOS != 0xc0 {
						t.Errorf("a packet is %+v", x)
					}
					number := ahFits(t, x, "secret12", unicast)
					if number <= last {
						t.Errorf("%s sends number %d after %d", x.Host, number, last)
					}
					last = number
					seen[x.Host]++
				}
				if seen["n1"] == 0 || seen["n2"] == 0 {
					t.Errorf("adverts captured: %v", seen)
				}
				w.quiet(p, q, again)
			})
		})
	}
}

// With different passwords, each side rejects the other.
func TestAHWithAnotherPasswordIsRefusedByBoth(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Keepalived)
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	conf := func(self, priority int) string {
		return edit(t, pair{self: self, priority: priority}.String(), "auth_type PASS", "auth_type AH", `    notify "/etc/keepalived/note.sh"`+"\n", "")
	}
	p := w.keepmesh(a, conf(1, 150))
	q := w.keepalived(b, edit(t, conf(2, 100), "secret12", "another1"))
	w.holds(pairVIP, "n1", "n2")
	w.says(p, `wrong AH check value`)
	w.says(q, `invalid IPSEC HMAC-MD5 value`)
}

// auth_hmac keys are rotated by reloads while one node holds the address. No advert is rejected at
// any step, and a node without the key causes no transition.
func TestHMACKeysRotateWithoutATransition(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	conf := func(self, priority, active int, keys ...string) string {
		block := "auth_hmac {\n        " + strings.Join(keys, "\n        ") + fmt.Sprintf("\n        active_key %d\n    }", active)
		return v3{self: self, priority: priority, interval: "0.1", extra: block}.String()
	}
	one, two := "key 1 hex:"+strings.Repeat("11", 32), "key 2 file:/etc/keepalived/key2"
	for _, h := range []*lab.Host{a, b} {
		w.write(h, "/etc/keepalived/key2", 0o600, strings.Repeat("k", 40)+"\n")
	}
	p := w.keepmesh(a, conf(1, 150, 1, one))
	w.holds(pairVIP, "n1")
	q := w.keepmesh(b, conf(2, 100, 1, one))
	w.inState(b, "VI_1", "BACKUP")
	begin := lab.Now()
	reload := func(h *lab.Host, x *lab.Proc, text string) {
		before := strings.Count(x.Output(), "configuration")
		w.reload(h, x, text)
		w.eventually("the reload", func() bool { return strings.Count(x.Output(), "configuration") > before }, x.Output)
	}
	reload(b, q, conf(2, 100, 1, one, two))
	reload(a, p, conf(1, 150, 1, one, two))
	reload(a, p, conf(1, 150, 2, one, two))
	reload(b, q, conf(2, 100, 2, one, two))
	reload(a, p, conf(1, 150, 2, two))
	reload(b, q, conf(2, 100, 2, two))
	w.next(t, lab.Now(), waitTimeout, "after the rotation", func(x heard) bool { return x.Host == "n1" })
	w.advertisesAlone(t, begin, lab.Now(), "n1", 51)
	for _, x := range []*lab.Proc{p, q} {
		if strings.Contains(x.Output(), "refused") {
			t.Error("an advert was refused")
		}
	}
	// An instance that loses its key cannot sign, and must neither send nor accept adverts.
	reload(b, q, edit(t, conf(2, 100, 2, two), "file:/etc/keepalived/key2", "file:/etc/keepalived/none"))
	w.reports(b, "VI_1", "to say which key is missing", func(i *status.Instance) bool {
		return i.State == "FAULT" && strings.Contains(i.Reason, "auth_hmac key 2")
	})
	w.stop(q)
	// A keepmesh without auth_hmac rejects the other's adverts, and its own are rejected too.
	r := w.keepmesh(b, v3{self: 2, priority: 200, interval: "0.1"}.String())
	w.holds(pairVIP, "n1", "n2")
	w.says(p, `no authentication trailer`)
	w.reports(a, "VI_1", "to count it by its cause", func(i *status.Instance) bool { return i.Stats.AuthExtMissing > 0 })
	w.says(r, `wrong length`)
}

// Of two instances with the same VRID and interface, the first runs and the second stays in FAULT
// with a reason. The first one's adverts are not attributed to the second.
func TestDuplicateVRIDRunsOneInstanceAndReportsTheOther(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Keepalived)
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	first := v3{self: 1, priority: 100, interval: "0.1"}.String()
	p := w.keepmesh(a, first+edit(t, first, "VI_1", "VI_2", "priority 100", "priority 200"))
	w.holds(pairVIP, "n1")
	w.reports(a, "VI_2", "to say why", func(i *status.Instance) bool {
		return i.State == "FAULT" && strings.Contains(i.Reason, "virtual_router_id 51 is already used on eth0 by VI_1")
	})
	q := w.keepalived(b, v3{self: 2, priority: 150, interval: "0.1"}.String())
	w.holds(pairVIP, "n2")
	w.inState(a, "VI_1", "BACKUP")
	w.stop(q)
	w.holds(pairVIP, "n1")
	if got := w.sequence(0, 51); slices.Contains(got, "n1 200") {
		t.Errorf("the instance in FAULT sends adverts: %q", got)
	}
	w.stop(p)
	if list := w.addresses(a); slices.ContainsFunc(list, func(s string) bool { return strings.Contains(s, pairVIP) }) {
		t.Errorf("left behind: %v", list)
	}
}

// unicast_fault_no_peer: no peer, no adverts, and a reason.
func TestUnicastWithoutAPeerSaysWhy(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a := w.host("n1", "eth0", "10.9.0.1/24")
	w.keepmesh(a, v3{self: 1, priority: 100, interval: "0.1", extra: "unicast_src_ip 10.9.0.1\n    unicast_fault_no_peer"}.String())
	w.reports(a, "VI_1", "to say why", func(i *status.Instance) bool {
		return i.State == "FAULT" && strings.Contains(i.Reason, "there is no unicast peer")
	})
	w.pass(time.Second) // ten intervals
	if got := w.sequence(0, 51); len(got) != 0 {
		t.Errorf("it sends adverts: %q", got)
	}
}

// A key file that others can read raises an alarm, but is still used.
func TestHMACKeyFileOpenToOthersIsNamed(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{plain: true, advert: fast, conf: func(_ int, text string) string {
		return edit(t, text, "    state BACKUP", "    state BACKUP\n    auth_hmac {\n        key 1 file:/etc/keepmesh/hmac.key\n        active_key 1\n    }")
	}})
	f.write(f.node(1).Host, "/etc/keepmesh/hmac.key", 0o644, strings.Repeat("k", 32)+"\n")
	f.start(f.node(1))
	f.holds(fleetVIP, "n1")
	f.happened(f.node(1), `ALARM VI_1 the key file /etc/keepmesh/hmac\.key of auth_hmac can be read by others \(mode 0644\): .*chmod 0600`)
	f.write(f.node(2).Host, "/etc/keepmesh/hmac.key", 0o600, strings.Repeat("k", 32)+"\n")
	f.start(f.node(2))
	f.inState(f.node(2).Host, fleetName, "BACKUP")
	if contains(f.history(f.node(2)), "key file") {
		t.Errorf("a private key file is reported: %q", f.history(f.node(2)))
	}
}
