package push

import (
	"net/netip"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/mesh"
)

func TestPlanWarnsOfACheckThatRemovesAVote(t *testing.T) {
	model := &config.Config{
		Scripts:   []*config.Script{{Name: "web", StopsDaemon: true}, {Name: "unused", StopsDaemon: true}, {Name: "exits"}},
		Instances: []*config.Instance{{Tracking: config.Tracking{TrackScripts: []config.Track{{Name: "web"}, {Name: "exits"}}}}},
	}
	for _, c := range []struct {
		isLeased bool
		role     mesh.Role
		want     int
	}{{true, mesh.Voter, 1}, {false, mesh.Voter, 0}, {true, mesh.Observer, 0}} {
		p := &Pusher{set: Settings{Leased: func(*config.Config) map[netip.Addr]bool { return map[netip.Addr]bool{{}: c.isLeased} }}}
		if got := p.voteWarnings(model, c.role); len(got) != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
