package meshspeaker

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/dispute"
	"github.com/keepmesh/keepmesh/vrrp/senders"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

func announcements(log []string) int {
	return len(slices.DeleteFunc(slices.Clone(log), func(line string) bool { return line != "announce A" }))
}

// The backups may have announced the address meanwhile, and their Released may be lost.
func TestHolderAnnouncesWhenItHearsItsPeersAgain(t *testing.T) {
	for unanswered, want := range []int{0, 0, 2, 2} {
		holder, backup, atHolder, _ := takenOver(t)
		in, before := holder.lookup(0), announcements(atHolder.log)
		holder.peerLink.unanswered, holder.peerLink.pingedAt = unanswered, speaker.Now().Add(time.Minute)
		backup.sendVetoMessage(backup.lookup(0), &veto.SendDecline{To: holder.peerLink.Self})
		exchange(t, "a datagram", func() bool { return holder.peerLink.heardAt != 0 }, holder)
		if got := announcements(atHolder.log) - before; got != 0 {
			t.Errorf("after %d unanswered pings: %d announcements before a successor could object", unanswered, got)
		}
		holder.reannounceDue(speaker.Now().Add(dispute.Restraint), in)
		holder.reannounceDue(speaker.Now().Add(dispute.Restraint+reannounceGap), in)
		if got := announcements(atHolder.log) - before; got != want {
			t.Errorf("after %d unanswered pings: %d announcements, want %d", unanswered, got, want)
		}
	}
}

// keepalived sends one set of announcements for a takeover.
func TestOrderlyHandoverIsAnnouncedOnce(t *testing.T) {
	holder, previous, atHolder, _ := takenOver(t)
	holder.peerLink.peers[0].Sources = []netip.Addr{other}
	holder.lookup(0).Record(senders.Advert{Wire: vrrp.LAN, Source: other, Priority: 100, At: speaker.Now()})
	before, in := announcements(atHolder.log), holder.lookup(0)
	v, _ := holder.Instance(0)
	previous.sendReleased(previous.lookup(0))
	holder.handleMessage(v.Since, in, holder.peerLink.peers[0], &previous.peerLink.out)
	if got := announcements(atHolder.log) - before; got != 0 {
		t.Errorf("%d more announcements", got)
	}
}
