package e2e

import (
	"regexp"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// misleadClient points the client's ARP cache at the rival, ends the conflict, and waits for the holder to
// correct the cache. The client sends nothing, so only an announcement can do that.
func (f *fleet) misleadClient(rival *lab.Host, endConflict func()) {
	f.t.Helper()
	client, holder := f.hostNamed("client"), f.node(1)
	f.shell(client, "ip neigh replace "+fleetVIP+" dev eth0 nud stale lladdr "+rival.MAC(0).String())
	endConflict()
	f.eventually("the client to learn the holder", func() bool {
		return f.sees(client, "ip neigh show "+fleetVIP, holder.MAC(0).String())
	}, holder.proc.Output)
}

func withOneAnnouncement(t *testing.T) func(int, string) string {
	return func(_ int, text string) string {
		return edit(t, text, "state BACKUP", "garp_master_delay 0\n garp_master_repeat 1\n garp_lower_prio_repeat 0\n garp_lower_prio_delay 0")
	}
}

func TestHolderAnnouncesAfterKeepalivedHasLetGo(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Keepalived)
	f := newFleet(t, fleetOptions{nodes: 2, plain: true, advert: fast, conf: withOneAnnouncement(t)})
	holder, rival := f.node(1), f.node(2)
	f.start(holder)
	f.holds(fleetVIP, "n1")
	hearAgain := f.dropInput(rival, "eth0")
	f.keepalived(rival.Host, rival.conf)
	f.says(holder.proc, "address conflict")
	f.pass(4 * time.Second) // all answers to its announcement have been sent
	f.misleadClient(rival.Host, hearAgain)
}

func TestHolderAnnouncesAfterADuplicateIPHasGone(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, advert: fast, conf: withOneAnnouncement(t)})
	f.startAll()
	rival := f.host("other", "eth0", "10.7.0.66/24")
	f.shell(rival, "ip addr add "+fleetVIP+"/24 dev eth0")
	f.withinAMinute("the holder to find the duplicate", func() bool {
		_, events := f.cli(f.node(1), "events")
		return regexp.MustCompile(`n1 .*duplicate IP`).MatchString(events)
	})
	f.misleadClient(rival, func() { f.shell(rival, "ip addr del "+fleetVIP+"/24 dev eth0") })
}

// Each advert that keepalived rejects restarts its timer, so that it holds without sending adverts of its own.
func TestHolderAnnouncesAfterARivalWithoutAdvertsHasLetGo(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Keepalived)
	f := newFleet(t, fleetOptions{nodes: 2, plain: true, advert: fast, conf: withOneAnnouncement(t)})
	holder, rival := f.node(1), f.node(2)
	f.start(holder)
	f.holds(fleetVIP, "n1")
	f.shell(rival.Host, `nft 'add table ip mute; add chain ip mute in { type filter hook input priority 0; }; add rule ip mute in ip protocol 112 drop'`)
	f.keepalived(rival.Host, rival.conf)
	f.says(holder.proc, "address conflict")
	f.shell(rival.Host, `nft 'add chain ip mute out { type filter hook output priority 0; }; add rule ip mute out ip protocol 112 drop'`)
	f.pass(6 * time.Second) // the end of its adverts has been answered
	f.misleadClient(rival.Host, func() { f.shell(rival.Host, "nft flush chain ip mute in") })
}
