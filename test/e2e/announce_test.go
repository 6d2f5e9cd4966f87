package e2e

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// announcer runs one node that holds an address and has sent its last gratuitous ARP.
func announcer(t *testing.T) (*world, *lab.Host, *lab.Proc, time.Duration) {
	t.Helper()
	w := newWorld(t)
	a := w.host("n1", "eth0", "10.9.0.1/24")
	p := w.keepmesh(a, quick("VI_1", 51, 100, "garp_master_delay 0\n    garp_master_repeat 1", "10.9.0.100/24"))
	w.holds(pairVIP, "n1")
	w.eventually("the first announcement", func() bool { return w.announced(0, "n1", mustAddr(pairVIP)) > 0 }, p.Output)
	return w, a, p, lab.Now()
}

// lateTimersMessage is logged by a node that stalled and therefore sends extra announcements.
const lateTimersMessage = "timers were late: sending gratuitous ARP again"

// again waits for an announcement after the given time, and for the event with the reason.
func (w *world) again(a *lab.Host, p *lab.Proc, after time.Duration, why string) {
	w.t.Helper()
	w.eventually("an announcement", func() bool { return w.announced(after, a.Name(), mustAddr(pairVIP)) > 0 }, p.Output)
	w.eventually("the event", func() bool {
		_, text := w.code(a, binary, "events", "--run-dir", lab.RunDir)
		return strings.Contains(text, why)
	}, func() string { _, text := w.code(a, binary, "events", "--run-dir", lab.RunDir); return text })
	w.still(pairVIP, "n1")
}

// A host that adds the address by hand poisons the LAN's ARP caches only briefly, and is reported.
func TestForeignClaimIsAnsweredAndNamed(t *testing.T) {
	t.Parallel()
	w, a, p, before := announcer(t)
	thief := w.host("thief", "eth0", "10.9.0.66/24")
	w.run(thief, "ip", "addr", "add", pairVIP+"/24", "dev", "eth0")
	_, _ = w.code(thief, "ping", "-c", "1", "-W", "1", "-I", pairVIP, "10.9.0.1") // sends an ARP request for n1 from the VIP
	w.eventually("an announcement", func() bool { return w.announced(before, "n1", mustAddr(pairVIP)) > 0 }, p.Output)
	w.run(thief, "ip", "addr", "del", pairVIP+"/24", "dev", "eth0")
	w.again(a, p, before, "10.9.0.100 is also claimed by "+thief.MAC(0).String()+" on eth0")
}

// Caches keep the last claim of a burst, so the holder must announce after it.
func TestHolderAnnouncesLastAfterABurstOfClaims(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Keepalived)
	w, _, p, before := announcer(t)
	thief := w.host("thief", "eth0", "10.9.0.66/24")
	w.keepalived(thief, quick("VI_2", 52, 100, "garp_master_delay 0", pairVIP+"/24"))
	w.eventually("five claims", func() bool { return w.announced(before, "thief", mustAddr(pairVIP)) >= 5 }, p.Output)
	w.eventually("n1 to announce last", func() bool { return w.lastAnnouncer(mustAddr(pairVIP)) == "n1" }, p.Output)
}

// A process that stalled for as long as the backups wait announces again, because a backup may have
// taken the address and released it.
func TestAnnouncedAgainAfterAStall(t *testing.T) {
	t.Parallel()
	w, a, p, _ := announcer(t)
	pid := w.family(a)["vrrp"]
	if err := a.Freeze(deadline(t, waitTimeout), pid); err != nil {
		t.Fatal(err)
	}
	frozen := lab.Now()
	w.pass(time.Second) // more than three intervals and a skew
	if err := a.Thaw(deadline(t, waitTimeout), pid); err != nil {
		t.Fatal(err)
	}
	w.again(a, p, frozen, "sending gratuitous ARP again for its addresses")
}

// A holder that was replaced during a stall processes the new master's adverts first, and announces
// nothing.
func TestReplacedDuringAStallAnnouncesNothing(t *testing.T) {
	t.Parallel()
	w, a, p, _ := announcer(t)
	pid := w.family(a)["vrrp"]
	if err := a.Freeze(deadline(t, waitTimeout), pid); err != nil {
		t.Fatal(err)
	}
	frozen := lab.Now()
	b := w.host("n2", "eth0", "10.9.0.2/24")
	w.keepmesh(b, quick("VI_1", 51, 200, "", "10.9.0.100/24"))
	w.from(t, frozen, "n2", 51, 200)
	w.pass(time.Second) // more than three intervals and a skew
	if err := a.Thaw(deadline(t, waitTimeout), pid); err != nil {
		t.Fatal(err)
	}
	w.says(p, `Entering BACKUP STATE from=MASTER`)
	w.holds(pairVIP, "n2")
	if n := w.announced(frozen, "n1", mustAddr(pairVIP)); n > 0 {
		t.Errorf("%d announcements by n1, which was replaced", n)
	}
}

// A holder that resumes after a lower-priority node replaced it finds that node's announcements
// queued in its sockets. They are not an address conflict.
func TestSuccessorDuringAStallIsNotADuplicateIP(t *testing.T) {
	t.Parallel()
	w, a, p, _ := announcer(t)
	pid := w.family(a)["vrrp"]
	b := w.host("n2", "eth0", "10.9.0.2/24")
	w.keepmesh(b, quick("VI_1", 51, 50, "", "10.9.0.100/24"))
	w.pass(time.Second) // it has heard n1
	if err := a.Freeze(deadline(t, waitTimeout), pid); err != nil {
		t.Fatal(err)
	}
	frozen := lab.Now()
	w.eventually("the successor's announcement", func() bool { return w.announced(frozen, "n2", mustAddr(pairVIP)) > 0 }, p.Output)
	w.pass(time.Second / 2)
	if err := a.Thaw(deadline(t, waitTimeout), pid); err != nil {
		t.Fatal(err)
	}
	w.eventually("n1 holds again", func() bool { return w.announced(frozen, "n1", mustAddr(pairVIP)) > 0 }, p.Output)
	w.holds(pairVIP, "n1")
	if text := p.Output(); strings.Contains(text, "address conflict") {
		t.Errorf("n1 reports its successor as a duplicate IP:\n%s", text)
	}
}

// A link flap flushes the switch's MAC table, so the addresses are announced again even if the
// interface is not tracked.
func TestAnnouncedAgainAfterALinkFlap(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a := w.host("n1", "eth0", "10.9.0.1/24")
	p := w.keepmesh(a, quick("VI_1", 51, 100, "dont_track_primary\n    garp_master_delay 0\n    garp_master_repeat 1", "10.9.0.100/24"))
	w.holds(pairVIP, "n1")
	fault, err := a.CarrierDown("eth0")
	if err != nil {
		t.Fatal(err)
	}
	w.says(p, `interface changed.*iface=eth0 up=false`)
	back := lab.Now()
	w.undo(fault)
	w.eventually("an announcement", func() bool { return w.announced(back, "n1", mustAddr(pairVIP)) > 0 }, p.Output)
	w.still(pairVIP, "n1")
}

// With vmac_garp_intvl (later renamed garp_extra_if), addresses on interfaces other than the advert
// interface are announced periodically. Addresses on the advert interface are not.
func TestAnnouncementsOnOtherInterfacesAreRepeated(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct{ program, global, own string }{
		"keepalived":        {"keepalived", "", "vmac_garp_intvl all 1"},
		"keepalived global": {"keepalived", "vrrp_vmac_garp_intvl all 1", ""},
		"old name":          {"keepmesh", "", "vmac_garp_intvl all 1"},
		"old name global":   {"keepmesh", "vrrp_vmac_garp_intvl all 1", ""},
		"new name":          {"keepmesh", "", "garp_extra_if all 1"},
		"new name global":   {"keepmesh", "vrrp_garp_extra_if all 1", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lab.Require(t, lab.Netns, lab.Keepalived)
			w := newWorld(t, "lan", "other")
			a := w.twoPorts(1)
			p := programs[x.program](w, a, "global_defs {\n    "+x.global+"\n}\n"+
				quick("VI_1", 51, 100, x.own+"\n    garp_master_delay 0\n    garp_master_repeat 1", "10.9.0.100/24", "10.8.0.100/24 dev eth1"))
			w.eventually("four announcements", func() bool { return w.announced(0, "n1", mustAddr("10.8.0.100")) >= 4 }, p.Output)
			if n := w.announced(0, "n1", mustAddr("10.9.0.100")); n != 1 && !strings.Contains(p.Output(), lateTimersMessage) {
				t.Errorf("%d announcements of the address on the instance's own interface", n)
			}
		})
	}
}

// Unsolicited neighbour advertisements are spaced by gna_interval.
func TestGapsBetweenNeighbourAdvertisements(t *testing.T) {
	t.Parallel()
	const gap = 200 * time.Millisecond
	for name, head := range map[string]string{
		"global": "global_defs {\n    vrrp_gna_interval 0.2\n}\n",
		"group":  "garp_group {\n    gna_interval 0.2\n    interfaces {\n        eth0\n    }\n}\n",
	} {
		for _, program := range []string{"keepalived", "keepmesh"} {
			t.Run(name+" "+program, func(t *testing.T) {
				t.Parallel()
				lab.Require(t, lab.Netns, lab.Keepalived, lab.Tcpdump)
				w := newWorld(t)
				a := w.dual(1)
				port, err := a.Port("eth0")
				if err != nil {
					t.Fatal(err)
				}
				dump, err := w.Switch().Start(lab.Cmd{Argv: []string{"tcpdump", "-n", "-tt", "-l", "-i", port, "icmp6 and ip6[40] == 136 and src net fd00::/8"}})
				w.started(w.Switch(), dump, err)
				w.says(dump, "listening on")
				programs[program](w, a, head+edit(t, v3{self: 1, priority: 100, interval: "0.1", six: true, extra: "garp_master_repeat 3"}.String(),
					"fd09::100/64", "fd09::100/64\n        fd09::101/64\n        fd09::102/64\n        fd09::103/64"))
				stamp := regexp.MustCompile(`(?m)^(\d+\.\d+) IP6 fd09::10[0-3] > ff02::1: ICMP6, neighbor advertisement`)
				var seen [][]string
				w.eventually("four advertisements", func() bool {
					seen = stamp.FindAllStringSubmatch(dump.Output(), -1)
					return len(seen) >= 4
				}, dump.Output)
				last := 0.0
				for _, m := range seen {
					at, err := strconv.ParseFloat(m[1], 64)
					if err != nil || at-last < gap.Seconds()*0.8 {
						t.Errorf("%.3f s between two advertisements, want %s", at-last, gap)
					}
					last = at
				}
			})
		}
	}
}

// A unicast backup announces its source address when its link returns. Otherwise a master that has
// dropped it from its ARP cache could not send to it for up to a second.
func TestUnicastSourceIsAnnouncedWhenTheLinkReturns(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.Keepalived) // keepalived runs no script in a user namespace
	for _, program := range []string{"keepalived", "keepmesh"} {
		w := newWorld(t)
		a := w.host("n1", "eth0", "10.9.0.1/24")
		w.write(a, "/etc/keepalived/note.sh", 0o755, "#!/bin/sh\necho $3 >>/etc/states\n")
		p := programs[program](w, a, "global_defs {\n    script_user root\n}\n"+
			quick("VI_1", 51, 100, "notify /etc/keepalived/note.sh\n    unicast_peer {\n        10.9.0.2\n    }", "10.9.0.100/24"))
		w.text(a, "/etc/states", "MASTER")
		fault, err := a.CarrierDown("eth0")
		if err != nil {
			t.Fatal(err)
		}
		w.text(a, "/etc/states", "FAULT")
		before := lab.Now()
		w.undo(fault)
		w.eventually(program+" to announce its own address", func() bool { return w.announced(before, "n1", mustAddr("10.9.0.1")) > 0 }, p.Output)
	}
}

// Hosts reload in a row, and an address moves between their instances. Its previous holder defends it
// meanwhile, but clients must end up at the new one.
func TestNewHolderAnnouncesLastAfterALateReload(t *testing.T) {
	t.Parallel()
	const (
		moved = "10.9.0.102"
		quiet = "garp_master_delay 0\n    garp_master_repeat 1"
	)
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	previous := w.keepmesh(a, quick("VI_1", 51, 100, quiet, "10.9.0.100/24", moved+"/24"))
	next := w.keepmesh(b, quick("VI_2", 52, 100, quiet, "10.9.0.101/24"))
	w.holds(moved, "n1")
	w.holds("10.9.0.101", "n2")
	w.reload(b, next, quick("VI_2", 52, 100, quiet, "10.9.0.101/24", moved+"/24"))
	w.says(previous, "address conflict")
	w.reload(a, previous, quick("VI_1", 51, 100, quiet, "10.9.0.100/24"))
	w.holds(moved, "n2")
	w.eventually("n2 to announce last", func() bool { return w.lastAnnouncer(mustAddr(moved)) == "n2" }, next.Output)
}
