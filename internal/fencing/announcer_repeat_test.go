package fencing

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/twoholders"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

func announcements(log []string) int {
	return len(slices.DeleteFunc(slices.Clone(log), func(line string) bool { return line != "announce A" }))
}

// The backups may have announced the address meanwhile, and their Released may be lost.
func TestHolderAnnouncesWhenItHearsItsPeersAgain(t *testing.T) {
	for unanswered, want := range []int{0, 0, 2, 2} {
		holder, backup, atHolder, _ := takenOver(t)
		in, before := holder.instances.lookup(0), announcements(atHolder.log)
		awaitDatagrams(t, backup, holder) // answers the ping of the takeover's advert
		in.reannounce = reannouncement{}
		for n := range unanswered {
			holder.link.CheckSilence(speaker.Now().Add(time.Hour + time.Duration(n)*time.Minute))
		}
		awaitDatagrams(t, backup, holder)
		if got := announcements(atHolder.log) - before; got != 0 {
			t.Errorf("after %d unanswered pings: %d announcements before a successor could object", unanswered, got)
		}
		holder.Announcer.reannounceDue(speaker.Now().Add(twoholders.Restraint), in)
		holder.Announcer.reannounceDue(speaker.Now().Add(twoholders.Restraint+reannounceGap), in)
		if got := announcements(atHolder.log) - before; got != want {
			t.Errorf("after %d unanswered pings: %d announcements, want %d", unanswered, got, want)
		}
	}
}

// keepalived sends one set of announcements for a takeover.
func TestOrderlyHandoverIsAnnouncedOnce(t *testing.T) {
	holder, previous, atHolder, _ := takenOver(t)
	holder.link.Routers()[0].Sources = []netip.Addr{other}
	holder.instances.lookup(0).Record(senders.Advert{Wire: vrrp.LAN, Source: other, Priority: 100, At: speaker.Now()})
	before, in := announcements(atHolder.log), holder.instances.lookup(0)
	v, _ := holder.Instance(0)
	age := previous.instances.lookup(0).release.Age(v.Since)
	released := wire.Message{Type: wire.TypeReleased, Nonce: uint64(age)}
	holder.handleMessage(v.Since, in, holder.link.Routers()[0], &released)
	if got := announcements(atHolder.log) - before; got != 0 {
		t.Errorf("%d more announcements", got)
	}
}
