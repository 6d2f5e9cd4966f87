package effects

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/vrrp"
)

// trackerKinds has the tracking block and the definition of each kind of tracker.
var trackerKinds = []struct{ kind, block, definition string }{
	{"script", "track_script", "vrrp_script %s {\nscript /bin/true\n%s\n}\n"},
	{"process", "track_process", "vrrp_track_process %s {\nprocess nginx\n%s\n}\n"},
	{"bfd", "track_bfd", "bfd_instance %s {\nneighbor_ip 10.0.0.%[3]d\n%[2]s\n}\n"},
	{"file", "track_file", "track_file %s {\nfile /run/%[1]s\n%s\n}\n"},
	{"link", "track_interface", ""},
}

const (
	trackersPerKind = 2
	randomInstances = 3
)

func randomWeight(r *rand.Rand) string {
	weight := []string{"", "weight 0", "weight 10", "weight 60", "weight 200", "weight -20", "weight -150"}[r.IntN(7)]
	if weight != "" && r.IntN(4) == 0 {
		weight += " reverse"
	}
	return weight
}

func randomTracking(r *rand.Rand) string {
	var b strings.Builder
	for _, k := range trackerKinds {
		if r.IntN(3) == 0 {
			fmt.Fprintf(&b, "%s {\n%s%d %s\n}\n", k.block, k.kind, r.IntN(trackersPerKind), randomWeight(r))
		}
	}
	return b.String()
}

// randomConfig returns instances with random priorities and trackers, some of them in a sync group.
func randomConfig(r *rand.Rand) (*config.Config, string) {
	var b strings.Builder
	for _, k := range trackerKinds {
		for n := 0; n < trackersPerKind && k.definition != ""; n++ {
			text := fmt.Sprintf(k.definition, fmt.Sprint(k.kind, n), randomWeight(r), 200+n)
			text, _, _ = strings.Cut(text, "%!") // not every definition uses the last argument
			b.WriteString(text)
		}
	}
	for n := 1; n <= randomInstances; n++ {
		priority := []int{2, 50, 100, 150, 250, 255}[r.IntN(6)]
		fmt.Fprintf(&b, "vrrp_instance V%d {\ninterface eth0\nvirtual_router_id %[1]d\npriority %d\n%svirtual_ipaddress {\n10.0.0.%[1]d\n}\n}\n", n, priority, randomTracking(r))
	}
	if r.IntN(4) > 0 {
		weights := []string{"", "sync_group_tracking_weight\n"}[r.IntN(2)]
		fmt.Fprintf(&b, "vrrp_sync_group G {\ngroup {\nV1\nV2\n}\n%s%s}\n", weights, randomTracking(r))
	}
	c, _ := config.Load(config.Bundle{Name: "k", Files: []config.BundleFile{{Path: "k", Text: b.String()}}}, config.Options{NodeID: "a"})
	return c, b.String()
}

// runningRouter is a started Router that is reloaded as the vrrp process does it.
type runningRouter struct {
	*vrrp.Router
	now  vrrp.Instant
	down map[vrrp.TrackerID]bool
}

func (r *runningRouter) step(event vrrp.Event) {
	r.now++
	r.Step(r.now, event)
}

// reload commits a configuration, and reports the state of each tracker. A new one is up.
func (r *runningRouter) reload(t *testing.T, c *config.Config, fails func(vrrp.TrackerID) bool) {
	t.Helper()
	translated, _ := translate.VRRP(c, &config.Mesh{})
	plan, err := r.Prepare(translated.Router)
	if err != nil {
		t.Fatal(err)
	}
	r.now++
	r.Commit(r.now, plan)
	for _, view := range r.Instances() {
		r.step(&vrrp.SourceChanged{Instance: view.ID, Source: netip.MustParseAddr("10.0.0.254")})
		for _, x := range view.Contributions {
			if _, known := r.down[x.ID]; !known {
				r.down[x.ID] = fails(x.ID)
			}
			event := &vrrp.TrackerChanged{ID: x.ID, State: vrrp.Up}
			if r.down[x.ID] {
				event.State = vrrp.Down
			}
			r.step(event)
		}
	}
}

func TestForecastMatchesARunningRouter(t *testing.T) {
	compared := 0
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		now, nowText := randomConfig(random)
		next, nextText := randomConfig(random)
		router := &runningRouter{Router: vrrp.New(), down: map[vrrp.TrackerID]bool{}}
		router.reload(t, now, func(id vrrp.TrackerID) bool {
			kind, _, _ := strings.Cut(string(id), ":")
			return slices.Contains([]string{"script", "process", "bfd", "link"}, kind) && random.IntN(3) == 0
		})
		router.step(&vrrp.Start{})
		states := map[string]State{}
		for _, view := range router.Instances() {
			// An override that the limits of the priority hide cannot be known.
			if view.Effective > 20 && view.Effective < 240 && random.IntN(3) == 0 {
				router.step(&vrrp.Adjusted{Instance: view.ID, Amount: random.IntN(21) - 10})
				view, _ = router.Instance(view.ID)
			}
			state := State{Holds: true, Priority: int(view.Effective)}
			for _, x := range view.Contributions {
				if x.State == vrrp.Down {
					state.Failing = append(state.Failing, string(x.ID))
				}
			}
			states[view.Name] = state
		}
		forecast := NewForecast([]Router{{Name: "a", Now: now, Next: next}}, States{"a": states}, translate.Router)
		router.reload(t, next, func(vrrp.TrackerID) bool { return false })
		for _, x := range forecast.held {
			views := router.Instances()
			view := views[slices.IndexFunc(views, func(v vrrp.InstanceView) bool { return v.Name == x.holder.next.Name })]
			if got := x.holder.after.priority; got != int(view.Effective) {
				t.Fatalf("seed %d: %s: the forecast has priority %d, the Router %d\nstates: %+v\n%s\nbecomes\n%s", seed, view.Name, got, view.Effective, states, nowText, nextText)
			}
			compared++
		}
	}
	if compared != 300*randomInstances {
		t.Errorf("only %d instances were compared", compared)
	}
}
