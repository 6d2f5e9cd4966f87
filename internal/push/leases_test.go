package push

import (
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/mesh"
)

func TestPlanWarnsOfACheckThatRemovesAVote(t *testing.T) {
	model := &config.Config{
		Scripts:   []*config.Script{{Name: "web", StopsDaemon: true}, {Name: "unused", StopsDaemon: true}, {Name: "exits"}},
		Instances: []*config.Instance{{TrackScripts: []config.Track{{Name: "web"}, {Name: "exits"}}}},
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

func TestPlanNamesAnAddressThatLosesItsFencing(t *testing.T) {
	play(t, 1, func(t *testing.T, w *world) {
		n := w.nodes[0]
		if err := os.WriteFile(n.ownFile(), []byte(withLeases), 0o600); err != nil {
			t.Fatal(err)
		}
		renamed := strings.NewReplacer("VI_1", "VI_2").Replace
		for next, want := range map[string][]string{
			withLeases:          nil,
			renamed(withLeases): nil,
			withMore():          {vip + " (VI_1)"},
			renamed(withMore()): {vip + " (VI_2)"},
		} {
			if got := n.push.check(&validateRequest{Packed: packed(t, next)}).Effects.Unfenced; !slices.Equal(got, want) {
				t.Errorf("got %q, want %q for\n%s", got, want, next)
			}
		}
	})
}
