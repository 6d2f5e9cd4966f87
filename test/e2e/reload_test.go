package e2e

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lab"
)

// reloadCase is a holder's configuration before and after a reload, and the expected adverts: the
// priorities for each VRID, without repetitions.
type reloadCase struct {
	before, after string
	want          map[uint8][]string
	// stays means that the instance keeps its identity and is not restarted.
	stays bool
}

const (
	once   = "garp_master_delay 0" // no second set of announcements
	kept   = "10.9.0.100/24"
	gone   = "10.9.0.101/24"
	gained = "10.9.0.102/24"
)

var reloadCases = map[string]reloadCase{
	"renamed": {
		quick("VI_1", 51, 100, once, kept), quick("VI_renamed", 51, 100, once, kept),
		map[uint8][]string{51: {"n1 100"}}, true,
	},
	"another list of addresses": {
		quick("VI_1", 51, 100, once, kept, gone), quick("VI_1", 51, 100, once, kept, gained),
		map[uint8][]string{51: {"n1 100"}}, true,
	},
	"another priority": {
		quick("VI_1", 51, 100, once, kept), quick("VI_1", 51, 120, once, kept),
		map[uint8][]string{51: {"n1 100", "n1 120"}}, true,
	},
	"another VRID": {
		quick("VI_1", 51, 100, once, kept), quick("VI_1", 52, 100, once, kept),
		map[uint8][]string{51: {"n1 100", "n1 0"}, 52: {"n1 100"}}, false,
	},
	"a source address of its own": {
		quick("VI_1", 51, 100, once, kept), quick("VI_1", 51, 100, once+"\n    mcast_src_ip 10.9.0.7", kept),
		map[uint8][]string{51: {"n1 100"}}, true,
	},
	"multicast to unicast": {
		quick("VI_1", 51, 100, once, kept), quick("VI_1", 51, 100, once+"\n    unicast_peer {\n        10.9.0.2\n    }", kept),
		map[uint8][]string{51: {"n1 100", "n1 0", "n1 100"}}, false,
	},
}

// A reload identifies an instance by VRID, family, interface and multicast or unicast, not by name.
// A matching instance continues silently. Any other resigns with priority 0 and starts again.
func TestReloadMatchesInstancesAsKeepalived(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.Keepalived)
	for name, c := range reloadCases {
		for program, start := range programs {
			t.Run(name+"/"+program, func(t *testing.T) {
				t.Parallel()
				w := newWorld(t)
				// A host must have the peer's address, or no unicast adverts are sent.
				h := w.host("n1", "eth0", "10.9.0.1/24")
				w.host("n2", "eth0", "10.9.0.2/24")
				p := start(w, h, c.before)
				began := w.from(t, 0, "n1", 51, 100).At
				stays := mustAddr(strings.TrimSuffix(kept, "/24"))
				w.holds(stays.String(), "n1")
				// The takeover's own announcements are over before the reload.
				w.eventually("the announcements of the takeover", func() bool { return w.announced(0, "n1", stays) >= 5 }, p.Output)
				reloaded := lab.Now()
				w.reload(h, p, c.after)
				for vrid, sequence := range c.want {
					w.eventually("the adverts "+strings.Join(sequence, ", "), func() bool {
						return cmp.Equal(w.sequence(began-time.Millisecond, vrid), sequence)
					}, func() string { return strings.Join(w.sequence(0, vrid), ", ") })
				}
				if strings.Contains(c.after, gained) {
					w.holds(strings.TrimSuffix(gained, "/24"), "n1")
					w.holds(strings.TrimSuffix(gone, "/24"))
				}
				w.holds(strings.TrimSuffix(kept, "/24"), "n1")
				// Ten more adverts change nothing.
				for vrid, sequence := range c.want {
					if sequence[len(sequence)-1] == "n1 0" {
						continue
					}
					from := lab.Now()
					w.eventually("more adverts", func() bool { return len(w.between(from, 0, "n1", vrid)) >= 10 }, p.Output)
					if diff := cmp.Diff(sequence, w.sequence(began-time.Millisecond, vrid)); diff != "" {
						t.Errorf("VRID %d (-want +got):\n%s", vrid, diff)
					}
				}
				// keepalived announces all addresses of a list that has changed.
				if n := w.announced(reloaded, "n1", stays); program == "keepmesh" && c.stays && n > 0 && !strings.Contains(p.Output(), lateTimersMessage) {
					t.Errorf("the address that stayed was announced %d times", n)
				}
			})
		}
	}
}

// What a reload adds to a holder is announced at once and again after
// garp_master_delay, as after a takeover.
func TestAddedAddressIsAnnouncedAgainAfterTheDelay(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	const twice = "garp_master_repeat 1\n    garp_master_delay 1"
	p := w.keepmesh(h, quick("VI_1", 51, 100, twice, kept))
	w.eventually("both announcements of the takeover", func() bool { return w.announced(0, "n1", mustAddr("10.9.0.100")) == 2 }, p.Output)
	w.reload(h, p, quick("VI_1", 51, 100, twice, kept, gained))
	w.eventually("both announcements of the new address", func() bool { return w.announced(0, "n1", mustAddr("10.9.0.102")) == 2 }, p.Output)
}

// A renamed instance keeps its state, its addresses and its start time, and no notification is
// sent. Queries find it under the new name.
func TestRenamedInstanceKeepsItsState(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	note := `notify "/etc/keepalived/notify.sh"`
	w.notifyLog(h)
	conf := func(name string) string {
		return quick(name, 51, 100, note, kept) + quick("VI_other", 52, 100, "", gone)
	}
	p := w.keepmesh(h, conf("VI_1"))
	w.holds("10.9.0.100", "n1")
	w.holds("10.9.0.101", "n1")
	w.text(h, "/run/notify.log", `VI_1 MASTER`)
	before := w.inState(h, "VI_1", "MASTER")
	begin := w.from(t, 0, "n1", 51, 100).At

	w.reload(h, p, conf("VI_new"))
	w.says(p, "configuration reloaded")
	after := w.inState(h, "VI_new", "MASTER")
	if after.Since.Sub(before.Since).Abs() > time.Second {
		t.Errorf("since %s before and %s after", before.Since, after.Since)
	}
	if w.instance(h, "VI_1") != nil {
		t.Error("the old name is still there")
	}
	w.from(t, lab.Now(), "n1", 51, 100)
	w.advertisesAlone(t, begin, lab.Now(), "n1", 51)
	w.advertisesAlone(t, begin, lab.Now(), "n1", 52)
	if diff := cmp.Diff([]string{"n1 100"}, w.sequence(begin-time.Millisecond, 51)); diff != "" {
		t.Errorf("adverts (-want +got):\n%s", diff)
	}
	w.still("10.9.0.100", "n1")
	if log := w.text(h, "/run/notify.log", `VI_1 MASTER`); strings.Contains(log, "VI_new") || strings.Contains(log, "FAULT") || strings.Contains(log, "DELETED") {
		t.Errorf("the rename ran notify scripts:\n%s", log)
	}
	// The stop notification uses the new name.
	w.stop(p)
	w.text(h, "/run/notify.log", `VI_new STOP`)
}

// A backup's timer keeps running through a reload. It does not take over from a live holder, and
// the reload does not delay the takeover from a silent one.
func TestReloadOfABackupMovesNoTimerBesideKeepalived(t *testing.T) {
	lab.Require(t, lab.Root, lab.Keepalived)
	t.Parallel()
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	holder := w.keepalived(a, quick("VI_1", 51, 150, "", kept))
	w.from(t, 0, "n1", 51, 150)
	p := w.keepmesh(b, quick("VI_1", 51, 100, "", kept))
	w.inState(b, "VI_1", "BACKUP")
	for n, name := range []string{"VI_2", "VI_3", "VI_4"} {
		w.reload(b, p, quick(name, 51, 100, "", kept))
		w.eventually("the reload", func() bool { return strings.Count(p.Output(), "configuration reloaded") == n+1 }, p.Output)
	}
	w.inState(b, "VI_4", "BACKUP")
	if got := w.sequence(0, 51); len(got) != 1 {
		t.Errorf("somebody took over: %v", got)
	}
	w.stop(holder)
	w.from(t, 0, "n2", 51, 100)
	w.holds("10.9.0.100", "n2")
}

// The vrrp process is stalled when a reload reaches it, and then dies. Its replacement gets the new
// configuration at once, and nothing of the old one is left.
func TestVRRPProcessDiesDuringAReload(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h, _, killed := w.diesDuringAReload()
	w.holds(strings.TrimSuffix(gained, "/24"), "n1")
	atMost(t, elapsed(killed, lab.Now()), 3*time.Second, "the successor got its configuration late")
	w.still(strings.TrimSuffix(gone, "/24"))
	w.inState(h, "VI_1", "MASTER")
}

// With -R such a crash stops the daemon, as at any other time.
func TestDeathDuringAReloadEndsADaemonThatMayNotRespawn(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	_, p, _ := w.diesDuringAReload("-R")
	if status, err := p.Wait(deadline(t, waitTimeout)); err != nil || status.Code == 0 {
		t.Errorf("the daemon exited with %+v, %v", status, err)
	}
	w.still(strings.TrimSuffix(gone, "/24"))
}

// diesDuringAReload starts a holder and kills its vrrp process while a reload is pending.
func (w *world) diesDuringAReload(flags ...string) (h *lab.Host, p *lab.Proc, killed time.Duration) {
	w.t.Helper()
	h = w.host("n1", "eth0", "10.9.0.1/24")
	p = w.keepmesh(h, quick("VI_1", 51, 100, once, gone), flags...)
	w.holds(strings.TrimSuffix(gone, "/24"), "n1")
	pid, err := strconv.Atoi(strings.TrimSpace(w.text(h, "/run/keepalived/vrrp.pid", `^\d+\n$`)))
	if err != nil {
		w.t.Fatal(err)
	}
	if err := h.Freeze(deadline(w.t, waitTimeout), pid); err != nil {
		w.t.Fatal(err)
	}
	w.reload(h, p, quick("VI_1", 51, 100, once, gained))
	w.pass(500 * time.Millisecond) // the control process has accepted the reload
	killed = lab.Now()
	if err := h.Signal(sigKILL, pid); err != nil {
		w.t.Fatal(err)
	}
	return h, p, killed
}

// An instance that a reload removes is notified as FAULT with its last priority, unless it was
// already in FAULT. With notify_deleted it is always notified as DELETED.
func TestRemovedInstancesAreNotifiedAsByKeepalived(t *testing.T) {
	compared(t, func(t *testing.T, program string) []string {
		lab.Require(t, lab.Root) // keepalived runs no script in a user namespace
		w := newWorld(t)
		h := w.host("n1", "eth0", "10.9.0.1/24")
		w.write(h, "/etc/keepalived/note.sh", 0o755, "#!/bin/sh\necho \"$*\" >>/etc/notes\n")
		w.write(h, "/etc/flag", 0o644, "1\n")
		note := "notify /etc/keepalived/note.sh\n    "
		base := "track_file flag {\n    file /etc/flag\n    weight 0\n}\n" + quick("VI_1", 51, 100, "", "10.9.0.100/24")
		p := programs[program](w, h, base+
			quick("VI_2", 52, 100, note+"track_file {\n        flag\n    }", "10.9.0.102/24")+
			quick("VI_3", 53, 100, note+"track_file {\n        flag weight 5\n    }", "10.9.0.103/24")+
			quick("VI_4", 54, 100, note+"notify_deleted\n    track_file {\n        flag\n    }", "10.9.0.104/24"))
		w.holds("10.9.0.103", "n1")
		w.text(h, "/etc/notes", `VI_3 MASTER 105`)
		w.reload(h, p, base)
		w.holds("10.9.0.103")
		w.text(h, "/etc/notes", `VI_4 DELETED`)
		w.text(h, "/etc/notes", `VI_3 FAULT`)
		w.stop(p)
		lines := strings.Split(strings.TrimSpace(w.text(h, "/etc/notes", "")), "\n")
		slices.Sort(lines)
		return lines
	})
}

// A reload adds addresses and a route to a holder, puts it into FAULT, and removes another
// instance. None of the additions may remain.
func TestReloadAddsNothingToAnInstanceThatItPutsIntoFault(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "lan", "other")
	h := w.twoPorts(1)
	p := w.keepmesh(h, quick("VI_1", 51, 100, "", kept)+quick("VI_2", 52, 100, "track_interface {\n        eth1 weight 5\n    }", gone))
	w.holds(strings.TrimSuffix(kept, "/24"), "n1")
	w.holds(strings.TrimSuffix(gone, "/24"), "n1")
	w.run(h, "ip", "link", "set", "eth1", "down")
	w.says(p, "Changing effective priority from 105 to 100") // its state is known when the reload comes
	more := "track_interface {\n        eth1\n    }\n    virtual_routes {\n        172.20.0.0/16 dev eth0\n    }\n    virtual_ipaddress_excluded {\n        10.9.0.103/24\n    }"
	w.reload(h, p, quick("VI_1", 51, 100, more, kept, gained))
	w.inState(h, "VI_1", "FAULT")
	w.says(p, "configuration reloaded")
	if got := w.addresses(h); slices.ContainsFunc(got, func(a string) bool { return strings.Contains(a, "10.9.0.10") }) || w.sees(h, "ip route", "172.20") {
		t.Errorf("left: %v\n%s", got, w.run(h, "ip", "route").Stdout)
	}
}

// An instance that gets another VRID is a new instance with the same name. The old one's end is
// notified before the new one's start.
func TestReloadNotifiesTheOldInstanceBeforeTheNew(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a := w.host("n1", "eth0", "10.9.0.1/24")
	w.write(a, "/etc/fifo.sh", 0o755, "#!/bin/sh\ncat \"$1\" >>/etc/lines\n")
	conf := func(vrid int) string {
		return "global_defs {\n    vrrp_notify_fifo /run/fifo\n    vrrp_notify_fifo_script /etc/fifo.sh\n}\n" +
			quick("VI_1", vrid, 100, "mcast_src_ip 10.9.0.1", "10.9.0.100/24")
	}
	p := w.keepmesh(a, conf(51))
	w.text(a, "/etc/lines", "MASTER")
	w.reload(a, p, conf(61))
	got := w.text(a, "/etc/lines", "(?s)MASTER.*MASTER")
	want := ""
	for _, state := range []string{"BACKUP", "MASTER", "FAULT", "BACKUP", "MASTER"} {
		want += "INSTANCE \"VI_1\" " + state + " 100\n"
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}
