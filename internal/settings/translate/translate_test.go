package translate

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
)

func load(t *testing.T, text string) *config.Config {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keepalived.conf")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	c, problems := config.Load(config.File(path), config.Options{})
	for _, p := range problems {
		if p.Severity == config.Error {
			t.Fatalf("invalid test configuration: %s", p)
		}
	}
	return c
}

const basic = `
vrrp_instance VI_1 {
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority 100
    advert_int 2
    authentication {
        auth_type PASS
        auth_pass 123789
    }
    track_interface {
        eth1 weight -20
    }
    virtual_ipaddress {
        10.0.0.100
        10.0.1.5/24 brd + dev eth1 label eth1:vip scope link
    }
    virtual_ipaddress_excluded {
        10.0.0.101/32
    }
    virtual_routes {
        default via 10.0.0.254
        192.168.0.0/16 via 10.0.0.1 dev eth1 metric 5
    }
    %s
}
`

func TestTutorialInstanceIsTranslated(t *testing.T) {
	v, notes := VRRP(load(t, strings.Replace(basic, "%s", "", 1)), nil)
	if len(notes) > 0 {
		t.Errorf("notes %q", notes)
	}
	r, s := v.Router.Instances[0], v.Instances[0]
	if r.Key.VRID != 51 || r.Priority != 100 || r.AdvertInterval != 2*time.Second || r.Version != 2 || r.AskPermit {
		t.Errorf("router %+v", r)
	}
	if d := cmp.Diff("123789\x00\x00", string(s.AuthPass)); d != "" {
		t.Errorf("password is not padded: %s", d)
	}
	if s.Group.String() != "224.0.0.18" || s.Peers != nil {
		t.Errorf("group %s, peers %v", s.Group, s.Peers)
	}
	want := []string{"10.0.0.100/32 dev eth0", "10.0.1.5/24 dev eth1"}
	for n, a := range s.VIPs {
		if a.String() != want[n] {
			t.Errorf("address %s, want %s", a, want[n])
		}
	}
	if a := s.VIPs[1]; a.Broadcast.String() != "10.0.1.255" || a.Label != "eth1:vip" || a.Scope != 253 {
		t.Errorf("attributes %+v", a)
	}
	if len(s.Excluded) != 1 || len(s.Routes) != 2 || s.Routes[1].Metric != 5 {
		t.Errorf("excluded %v, routes %v", s.Excluded, s.Routes)
	}
	if d := cmp.Diff([]string{"eth0", "eth1"}, s.WatchLinks); d != "" {
		t.Error(d)
	}
	ids := map[vrrp.TrackerID]int{}
	for _, k := range r.Trackers {
		ids[k.ID] = k.Weight
	}
	if d := cmp.Diff(map[vrrp.TrackerID]int{"link:eth0": 0, "source:VI_1": 0, "link:eth1": 0, "kernel:VI_1": 0}, ids); d != "" {
		t.Error(d)
	}
}

func TestDontTrackPrimaryLeavesItsInterfaceOut(t *testing.T) {
	v, _ := VRRP(load(t, strings.Replace(basic, "%s", "dont_track_primary", 1)), nil)
	for _, k := range v.Router.Instances[0].Trackers {
		if k.ID == "link:eth0" {
			t.Error("the instance's own interface is tracked")
		}
	}
}

func TestTakeoverInAMeshNeedsPermission(t *testing.T) {
	v, _ := VRRP(load(t, strings.Replace(basic, "%s", "", 1)), &config.Mesh{})
	r := v.Router.Instances[0]
	if !r.AskPermit || !v.Mesh {
		t.Errorf("AskPermit %v, Mesh %v", r.AskPermit, v.Mesh)
	}
	if r.Trackers[len(r.Trackers)-2].ID != "mute:VI_1" && r.Trackers[2].ID != "mute:VI_1" {
		t.Errorf("the veto's mute tracker is missing: %v", r.Trackers)
	}
}

func TestUnicast(t *testing.T) {
	v, _ := VRRP(load(t, strings.Replace(basic, "%s", "unicast_src_ip 10.0.0.1\nunicast_peer {\n10.0.0.2\n10.0.0.3 min_ttl 5 max_ttl 9\n}", 1)), nil)
	r, s := v.Router.Instances[0], v.Instances[0]
	if !r.Key.Unicast || r.Source.String() != "10.0.0.1" || s.Group.IsValid() || !s.CheckUnicastSrc {
		t.Errorf("key %+v, source %s, group %v, check %v", r.Key, r.Source, s.Group, s.CheckUnicastSrc)
	}
	if len(s.Peers) != 2 || !s.Peers[1].HasTTL || s.Peers[1].MinTTL != 5 || s.Peers[1].MaxTTL != 9 {
		t.Errorf("peers %+v", s.Peers)
	}
}

func TestMembersOfAGroupKeepTheirInterfaceWeights(t *testing.T) {
	c := load(t, strings.NewReplacer("%s", "", "eth1 weight", "eth2 weight").Replace(basic)+"vrrp_sync_group G { group { VI_1 } }\n")
	v, _ := VRRP(c, nil)
	for _, k := range v.Router.Instances[0].Trackers {
		if k.ID == "link:eth2" && (k.Weight != -20 || !k.Grouped) {
			t.Errorf("%+v: keepalived says that it ignores the weight, and counts it", k)
		}
	}
	if len(v.Router.Groups) != 1 || v.Router.Groups[0].Members[0] != "VI_1" {
		t.Errorf("groups %+v", v.Router.Groups)
	}
}

func TestRouterAcceptsTranslatedTutorials(t *testing.T) {
	files, err := filepath.Glob("../../../config/testdata/tutorials/*.conf")
	if err != nil || len(files) < 5 {
		t.Fatalf("%d tutorials found, err %v", len(files), err)
	}
	for _, f := range files {
		c, _ := config.Load(config.File(f), config.Options{})
		if c == nil {
			t.Errorf("%s is not loaded", f)
			continue
		}
		v, _ := VRRP(c, nil)
		if len(v.Instances) != len(v.Router.Instances) {
			t.Errorf("%s: %d instances, %d settings", f, len(v.Router.Instances), len(v.Instances))
		}
		if _, err := vrrp.New().Prepare(v.Router); err != nil {
			t.Errorf("%s: %v", f, err)
		}
	}
}

func TestUntranslatableRouteIsLeftOutAndNamed(t *testing.T) {
	v, notes := VRRP(load(t, strings.NewReplacer("default via 10.0.0.254", "10.7.0.0/16 via 10.0.0.254 table nowhere", "%s", "").Replace(basic)), nil)
	if len(notes) != 1 || !strings.Contains(notes[0], "10.7.0.0/16") {
		t.Errorf("notes %q", notes)
	}
	for _, r := range v.Instances[0].Routes {
		if strings.HasPrefix(r.String(), "10.7") {
			t.Error("half a route was translated")
		}
	}
}

const scripts = `
vrrp_script used { 
    script "/bin/true"
    interval 3
    weight -7
    rise 2
    fall 4
}
vrrp_script unused { 
    script "/bin/false"
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 1
    virtual_ipaddress { 
        10.0.0.100
    }
    track_script {
        used weight -9 
    }
    notify_master "/bin/echo master"
    notify "/bin/echo any"
}
`

func TestUntrackedScriptsAreNotRun(t *testing.T) {
	c := load(t, scripts)
	out := Control(c, nil, "lb1")
	if len(out.Scripts) != 1 {
		t.Fatalf("%d scripts, want the tracked one", len(out.Scripts))
	}
	s := out.Scripts[0]
	if s.ID != "script:used" || s.Interval != 3*time.Second || s.Timeout != 3*time.Second || s.Rise != 2 || s.Fall != 4 {
		t.Errorf("%+v", s)
	}
	v, _ := VRRP(c, nil)
	for _, k := range v.Router.Instances[0].Trackers {
		if k.ID == "script:used" && k.Weight != -9 {
			t.Errorf("weight %d, want that of the track_script line", k.Weight)
		}
	}
	want := settings.Hooks{
		Kind: "INSTANCE", Name: "VI_1", Priority: 100,
		Master: &settings.Command{Args: []string{"/bin/echo", "master"}, Line: "/bin/echo ..."},
		Any:    &settings.Command{Args: []string{"/bin/echo", "any"}, Line: "/bin/echo ..."},
	}
	if d := cmp.Diff(want, out.Hooks[0]); d != "" {
		t.Error(d)
	}
}

func TestDefaultRouteIsTranslated(t *testing.T) {
	v, _ := VRRP(load(t, strings.Replace(basic, "%s", "", 1)), nil)
	if got := v.Instances[0].Routes[0].String(); got != "default via 10.0.0.254" {
		t.Errorf("route %q", got)
	}
}

// A route without an address has the family that is named.
func TestRouteWithoutAnAddressUsesTheGivenFamily(t *testing.T) {
	c := load(t, plain("VI_1", "51", "virtual_routes {", "inet6 default dev eth0", "inet default dev eth0", "default inet6 dev eth1", "}"))
	var got []bool
	v, notes := VRRP(c, nil)
	for _, r := range v.Instances[0].Routes {
		got = append(got, r.V6)
	}
	if want := []bool{true, false, true}; !slices.Equal(got, want) || len(notes) > 0 {
		t.Errorf("IPv6 %v, want %v; %q", got, want, notes)
	}
}

func TestPerInstanceMulticastProbeAndFileSettings(t *testing.T) {
	text := "track_file f {\n file /run/f\n weight 3\n}\n" + strings.Replace(basic, "%s",
		"mcast_dst_ip 224.0.1.9\n    lan_probe off\n    track_src_ip\n    mcast_src_ip 10.0.0.1\n    track_file {\n        f\n    }", 1)
	v, _ := VRRP(load(t, text), &config.Mesh{})
	r, s := v.Router.Instances[0], v.Instances[0]
	if s.Group.String() != "224.0.1.9" || s.LANProbe != config.Off || !s.TrackSrc || r.Source.String() != "10.0.0.1" {
		t.Errorf("group %s, probe %v, track_src_ip %v, source %s", s.Group, s.LANProbe, s.TrackSrc, r.Source)
	}
	want := vrrp.Track{ID: "file:f", Weight: 3, Value: true}
	if !slices.Contains(r.Trackers, want) {
		t.Errorf("%+v is not among %+v", want, r.Trackers)
	}
}

func TestTrackLineOverridesReverse(t *testing.T) {
	c := load(t, `
vrrp_script down {
    script /bin/true
    weight 5 reverse
}
track_file level {
    file /tmp/level
    weight 2 reverse
}
vrrp_instance A {
    interface eth0
    virtual_router_id 1
    track_script {
        down weight 7
    }
    track_file {
        level weight 3 noreverse
    }
    virtual_ipaddress {
        10.0.0.100
    }
}
`)
	v, _ := VRRP(c, nil)
	want := map[vrrp.TrackerID]vrrp.Track{
		"script:down": {ID: "script:down", Weight: 7, Reverse: true, Late: true},
		"file:level":  {ID: "file:level", Weight: 3, Value: true},
	}
	for _, k := range v.Router.Instances[0].Trackers {
		if w, ok := want[k.ID]; ok && w != k {
			t.Errorf("%+v, want %+v", k, w)
		}
		delete(want, k.ID)
	}
	if len(want) != 0 {
		t.Errorf("not tracked: %v", want)
	}
}

// keepalived accepts alternative spellings, and reads numbers with leading zeros as decimal.
func TestAlternativeSpellingsInRoutesAndRules(t *testing.T) {
	c := load(t, plain("VI_1", "51", "virtual_routes {", "2001:db8::/32 dev eth0 pref 1 mtu 01400", "default dev eth0 pref 3", "}",
		"virtual_rules {", "from 10.0.0.7 table 5 dport 080-090 preference 0x10", "}"))
	v, notes := VRRP(c, nil)
	if len(v.Instances[0].Routes) != 2 || len(notes) > 0 {
		t.Fatalf("%v; %q", v.Instances[0].Routes, notes)
	}
	if rule := v.Instances[0].Rules[0]; rule.DPort != [2]uint16{80, 90} || rule.Priority != 16 {
		t.Errorf("%+v", rule)
	}
	r, d := v.Instances[0].Routes[0], v.Instances[0].Routes[1]
	if r.Pref != netif.PrefHigh || !slices.Equal(r.Metrics, []netif.Metric{{Kind: unix.RTAX_MTU, Value: 1400}}) {
		t.Errorf("%+v", r)
	}
	if d.Pref != netif.PrefLow || !d.V6 {
		t.Errorf("%+v", d)
	}
}
