package push

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/push/rollout"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

type fixedVerdict struct {
	host.Mover
	isPending bool
	refusal   error
}

func (v fixedVerdict) Verdict(string) (bool, error) { return v.isPending, v.refusal }

func TestAProvidersRefusalIsAFailingCheck(t *testing.T) {
	seen := func(v fixedVerdict, at time.Duration) []rollout.Seen {
		r := client.ConfigReport{Node: "lb1", OnTrial: at > 0}
		r.Instances = []client.ConfigInstance{{Name: "VI_1", VIPs: []string{"10.0.1.100/32"}, State: "MASTER", Causes: map[string]string{}}}
		addProviderChecks(&r, v)
		return []rollout.Seen{seenOf(&r, at)}
	}
	refused := fixedVerdict{refusal: errors.New("no free address slot")}
	for name, c := range map[string]struct {
		before, after        fixedVerdict
		isNow, isBad, awaits bool
	}{
		"a new refusal": {after: refused, isBad: true},
		"with --now":    {after: refused, isNow: true},
		"a known one":   {before: refused, after: refused},
		"no result yet": {after: fixedVerdict{isPending: true}, awaits: true},
	} {
		judge := rollout.Judge{Baseline: rollout.Before(seen(c.before, 0), rollout.Answered{}), OnlyOutages: c.isNow}
		judge.Look(time.Second, seen(c.after, time.Second), rollout.Answered{})
		bad, isBad := judge.Look(time.Minute, seen(c.after, time.Minute), rollout.Answered{})
		isExplained := strings.Contains(bad.Why, "no free address slot") && strings.Contains(bad.Why, "--now")
		if isBad != c.isBad || isExplained != c.isBad || judge.Awaits != c.awaits {
			t.Errorf("%s: got %q, and Awaits is %t", name, bad.Why, judge.Awaits)
		}
	}
}

func TestAKnownRefusalFollowsARenamedInstance(t *testing.T) {
	named := func(name string) *config.Config {
		return &config.Config{Instances: []*config.Instance{{Name: name, Cloud: &config.CloudAddress{Options: []string{"eip", "198.51.100.7"}}}}}
	}
	var got []string
	eachRenamedCheck([]effects.Router{{Name: "lb1", Now: named("old"), Next: named("new")}}, func(_, from, to string) { got = append(got, from, to) })
	if want := []string{providerCheck("old"), providerCheck("new")}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAKnownRefusalExtendsToAnAddedInstance(t *testing.T) {
	with := func(names ...string) *config.Config {
		c := &config.Config{}
		for _, name := range names {
			c.Instances = append(c.Instances, &config.Instance{Name: name, Cloud: &config.CloudAddress{}})
		}
		return c
	}
	refused := []string{providerCheck("old")}
	for name, c := range map[string]struct{ lb1, lb2, excused []string }{
		"one node is refused":   {lb1: []string{"script:web"}, lb2: refused, excused: []string{"lb2"}},
		"no node is refused":    {},
		"all nodes are refused": {lb1: refused, lb2: refused},
	} {
		seen := []rollout.Seen{{Node: "lb1", Failing: c.lb1}, {Node: "lb2", Failing: c.lb2}}
		var routers []effects.Router
		for _, n := range seen {
			routers = append(routers, effects.Router{Name: n.Node, Now: with("old"), Next: with("old", "new")})
		}
		before := rollout.Before(seen, rollout.Answered{})
		excuseRefusedNodes(&before, seen, routers)
		var excused []string
		for _, key := range before.Wrong {
			if node, isNew := strings.CutPrefix(key, "check "+providerCheck("new")+" "); isNew {
				excused = append(excused, node)
			}
		}
		if !slices.Equal(excused, c.excused) {
			t.Errorf("%s: the new instance may be refused on %q, want %q", name, excused, c.excused)
		}
	}
}

func TestAStaticAddressMayBecomeACloudAddress(t *testing.T) {
	const static, ofMesh = "203.0.113.8", "10.0.1.12"
	member := &mesh.Node{Name: "lb2", Addr: netip.MustParseAddrPort(ofMesh + ":7946")}
	for name, c := range map[string]struct {
		address            string
		onLAN, isOff, want bool
	}{
		"in a cloud":         {address: static, want: true},
		"on a LAN":           {address: static, onLAN: true},
		"not validated":      {address: static, isOff: true},
		"the mesh's address": {address: ofMesh},
	} {
		addr := netip.MustParseAddr(c.address)
		i := &config.Instance{VIPs: []config.Address{{Prefix: netip.PrefixFrom(addr, 32)}}, Cloud: &config.CloudAddress{}}
		owner := effects.Router{Name: "lb2", Now: &config.Config{}, Next: &config.Config{Instances: []*config.Instance{i}}, Keeps: effects.Reached}
		if c.onLAN {
			i.Cloud = nil
		}
		if c.isOff {
			owner.Keeps = effects.LeftOut
		}
		h := hostAddress{lan.OwnAddress{Addr: addr, Dev: "eth0"}, member}
		if got := h.mayBecome(&newAddress{}, []effects.Router{owner}); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
