package translate

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/spread"
	"github.com/keepmesh/keepmesh/vrrp"
)

func poolConfig(t *testing.T) *config.Config {
	t.Helper()
	const text = `global_defs {
    @lb1 spread_weight 2
}
vrrp_script up {
    script /bin/true
    weight 20
}
$UNIT= \
vrrp_instance i${N} { \
    interface eth0 \
    virtual_router_id ${N} \
    #keepmesh: spread \
    @lb1 ${OPTION} \
    virtual_ipaddress { 10.0.0.${N}/24 } \
}
$N=1
$OPTION=track_script { up }
$UNIT
$N=2
$OPTION=nopreempt
$UNIT
$N=3
$OPTION=preempt_delay 5
$UNIT
vrrp_sync_group g {
    group { i2 i3 }
    spread
}
`
	c, problems := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}, config.Options{NodeID: "lb1"})
	if slices.ContainsFunc(problems, func(p config.Problem) bool { return p.Severity == config.Error }) {
		t.Fatal(problems)
	}
	return c
}

func TestPoolInAMesh(t *testing.T) {
	v, _ := VRRP(poolConfig(t), &config.Mesh{NodeName: "lb1"})
	group := settings.Pool{Name: "spread", Unit: "g", Weight: 2, Delay: 5 * time.Second, Manual: true}
	for n, want := range []settings.Pool{{Name: "spread", Unit: "i1", Weight: 2, Delay: 30 * time.Second}, group, group} {
		r := &v.Router.Instances[n]
		if v.Instances[n].Pool != want || r.NoPreempt || r.PreemptDelay != 0 || r.Priority != spread.HashedPriority("lb1", want.Unit) {
			t.Errorf("%s has the pool %+v and the settings %+v", r.Name, v.Instances[n].Pool, r)
		}
	}
	if !slices.ContainsFunc(v.Router.Instances[0].Trackers, func(x vrrp.Track) bool { return x.ID == "script:up" && x.Weight == -20 }) {
		t.Errorf("the positive weight has not become a penalty: %+v", v.Router.Instances[0].Trackers)
	}
	if !slices.Equal(v.Promoted, []string{"eth0"}) {
		t.Errorf("promote_secondaries is set on %q", v.Promoted)
	}
}

func TestPoolWithoutAMeshIsPlainVRRP(t *testing.T) {
	v, _ := VRRP(poolConfig(t), nil)
	if r := &v.Router.Instances[1]; v.Instances[1].Pool != (settings.Pool{}) || !r.NoPreempt || r.Priority != spread.HashedPriority("lb1", "g") {
		t.Errorf("the pool is %+v and the settings are %+v", v.Instances[1].Pool, r)
	}
}

func TestProbePortForSeveralUnitsIsRefused(t *testing.T) {
	listen := netip.MustParseAddrPort("0.0.0.0:8080")
	for of, refused := range map[string]bool{"": true, "i1 i2": true, "i2 i3": false} {
		mesh := &config.Mesh{Probes: []config.ProbePort{{Listen: listen, Of: strings.Fields(of)}}}
		v, _ := VRRP(poolConfig(t), mesh)
		if advice := PoolAdvice(poolConfig(t), mesh); (len(advice) > 0) != refused || (v.Probes[0].Fault != "") != refused {
			t.Errorf("probe_listen for %q: advice %v, fault %q", of, advice, v.Probes[0].Fault)
		}
	}
}
