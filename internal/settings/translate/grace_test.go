package translate

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/checks/grace"
	"github.com/keepmesh/keepmesh/config"
)

func TestGracedChecks(t *testing.T) {
	instance := func(name, vrid, tracks string) string {
		return "vrrp_instance " + name + " {\n interface eth0\n virtual_router_id " + vrid + "\n virtual_ipaddress {\n 10.0.0." + vrid + "\n }\n" + tracks + "}\n"
	}
	c := load(t, `
vrrp_script slow {
 script /bin/true
 interval 1
}
vrrp_script fast {
 script /bin/true
 interval 0.5
}
vrrp_script url {
 url tcp://127.0.0.1:80
}
vrrp_track_process proc {
 process haproxy
}
vrrp_sync_group G {
 group {
  A
  B
 }
 track_process {
  proc
 }
}
`+instance("A", "1", "track_script {\n url\n }\n")+instance("B", "2", "track_script {\n slow\n }\n")+
		instance("C", "3", "track_script {\n fast weight -5\n url weight 5 reverse\n }\n")+instance("D", "4", "track_script {\n slow\n }\n"))

	weighted := grace.Instance{Name: "C", Checks: []string{"script:fast"}, Weighted: true}
	ofGroup := []string{"script:url"}
	want := []grace.Instance{{Name: "A", Group: "G", Checks: ofGroup}, {Name: "B", Group: "G", Checks: ofGroup}, weighted}
	if d := cmp.Diff(want, Control(c, nil, "").Graces); d != "" {
		t.Errorf("without a cluster: %s", d)
	}
	ofGroup = []string{"process:proc", "script:url", "script:slow"}
	want = []grace.Instance{
		{Name: "A", Group: "G", Checks: ofGroup}, {Name: "B", Group: "G", Checks: ofGroup}, weighted, {Name: "D", Checks: []string{"script:slow"}},
	}
	if d := cmp.Diff(want, Control(c, &config.Mesh{}, "").Graces); d != "" {
		t.Errorf("in a cluster: %s", d)
	}
}
