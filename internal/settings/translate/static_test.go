package translate

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/vrrp"
)

func weights(trackers []vrrp.Track) map[vrrp.TrackerID]int {
	out := map[vrrp.TrackerID]int{}
	for _, x := range trackers {
		out[x.ID] = x.Weight
	}
	return out
}

func TestStaticObjectsOfATrackGroup(t *testing.T) {
	got, notes := VRRP(load(t, `
track_group G {
  group {
    A
  }
}
static_ipaddress {
  10.9.0.50/24 dev eth0 no_track
  10.9.1.50/24 dev eth1 track_group G
}
static_routes {
  192.168.9.0/24 via 10.9.1.1 dev eth1 track_group G
  192.168.8.0/24 via 10.9.0.1
  192.168.5.0/24 via 10.9.0.1 no_track
}
static_rules {
  from 10.9.1.50 table 100 priority 700 track_group G
  from 10.9.1.51 table 100 priority 701 no_track
}
vrrp_instance A {
  interface eth0
  virtual_router_id 51
  dont_track_primary
  virtual_ipaddress {
    10.9.0.100 no_track
    10.9.2.100 dev eth2
    10.9.3.100 dev eth3 no_track
  }
  virtual_routes {
    192.168.7.0/24 dev eth4
    192.168.6.0/24 via 10.9.0.1 no_track
    192.168.4.0/24 via 10.9.0.1
  }
  virtual_rules {
    iif eth5 table 100 priority 702
  }
}
vrrp_instance B {
  interface eth0
  virtual_router_id 52
  virtual_ipaddress { 10.9.0.101 }
}
`), nil)
	if len(notes) != 0 {
		t.Fatalf("notes %v", notes)
	}
	s := got.Static
	if len(s.Addresses) != 2 || len(s.Routes) != 3 || len(s.Rules) != 2 {
		t.Fatalf("static objects %+v", s)
	}
	if d := cmp.Diff(settings.Places{Addresses: []int{0}, Routes: []int{2}, Rules: []int{1}}, s.Loose); d != "" {
		t.Errorf("not tracked (-want +got):\n%s", d)
	}
	want := []settings.StaticGroup{{Name: "G", Of: settings.Places{Addresses: []int{1}, Routes: []int{0}, Rules: []int{0}}, Devs: []string{"eth1"}}}
	if d := cmp.Diff(want, s.Groups); d != "" {
		t.Errorf("groups (-want +got):\n%s", d)
	}
	a := map[vrrp.TrackerID]int{"source:A": 0, "link:eth2": 0, "link:eth4": 0, "link:eth5": 0, "kernel:A": 0, "static:G": 0}
	if d := cmp.Diff(a, weights(got.Router.Instances[0].Trackers)); d != "" {
		t.Errorf("trackers of A (-want +got):\n%s", d)
	}
	if d := cmp.Diff(settings.Places{Addresses: []int{0, 2}, Routes: []int{1}}, got.Instances[0].Loose); d != "" {
		t.Errorf("A does not track (-want +got):\n%s", d)
	}
	if d := cmp.Diff(map[vrrp.TrackerID]int{"link:eth0": 0, "source:B": 0}, weights(got.Router.Instances[1].Trackers)); d != "" {
		t.Errorf("trackers of B (-want +got):\n%s", d)
	}
}

// Like keepalived 2.2.7, the daemon shortens delays that the backups would not wait for.
func TestLinkDelaysEndBeforeTheBackupsTimeOut(t *testing.T) {
	const text = `
interface_up_down_delays {
  eth0 5 5
  eth1 1.5 7
  eth2 0 3
}
vrrp_instance A {
  interface eth0
  virtual_router_id 51
  advert_int 1
  virtual_ipaddress { 10.9.0.100 }
}
vrrp_instance B {
  interface eth1
  virtual_router_id 51
  advert_int 1
  virtual_ipaddress { 10.9.1.100 }
}
`
	got, notes := VRRP(load(t, text), nil)
	maxDelay := 2*time.Second - time.Second/256
	want := []settings.LinkDelay{
		{Dev: "eth0", Down: maxDelay, Up: maxDelay}, {Dev: "eth1", Down: 1500 * time.Millisecond, Up: 7 * time.Second}, {Dev: "eth2", Up: 3 * time.Second},
	}
	if d := cmp.Diff(want, got.Delays); d != "" || len(notes) != 1 {
		t.Errorf("notes %q, delays (-want +got):\n%s", notes, d)
	}
}

// Names are resolved in all of iproute2's directories. The administrator's files override the
// system's.
func TestIproute2NamesAreResolved(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keepalived.conf")
	const text = `
vrrp_instance A {
  interface eth0
  virtual_router_id 5
  use_vmac group servers
  virtual_ipaddress { 10.0.0.1 scope room }
  virtual_routes {
    10.7.0.0/16 encap ip dst 10.0.0.8 tos voice via 10.0.0.9 table blue protocol mine tos voice scope room realms shop/8 no_track
  }
  virtual_rules { from 10.0.0.1 table green priority 9 realms shop suppress_ifgroup servers }
}
`
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	files := fstest.MapFS{
		"etc/iproute2/rt_tables":                 {Data: []byte("# names\n255 local\n200\tblue # of ours\n")},
		"usr/share/iproute2/rt_tables":           {Data: []byte("201 blue\n")},
		"etc/iproute2/rt_tables.d/a.conf":        {Data: []byte("202 green\n")},
		"usr/share/iproute2/rt_tables.d/a.conf":  {Data: []byte("203 green\n")},
		"usr/share/iproute2/rt_protos.d/b.conf":  {Data: []byte("77 mine\n")},
		"usr/share/iproute2/rt_protos.d/ignored": {Data: []byte("78 mine\n")},
		"usr/share/iproute2/rt_dsfield":          {Data: []byte("0xb8 voice\n")},
		"usr/lib/iproute2/rt_scopes":             {Data: []byte("100 room\n")},
		"etc/iproute2/rt_realms":                 {Data: []byte("7 shop\n")},
		"etc/iproute2/group":                     {Data: []byte("300 servers\n")},
	}
	c, problems := config.Load(config.File(path), config.Options{Names: files})
	for _, p := range problems {
		if p.Severity == config.Error {
			t.Errorf("%s", p)
		}
	}
	got, notes := VRRP(c, nil)
	if len(notes) != 0 || len(got.Instances) != 1 || len(got.Instances[0].Routes) != 1 || len(got.Instances[0].Rules) != 1 {
		t.Fatalf("notes %q, %+v", notes, got.Instances)
	}
	i := got.Instances[0]
	if i.VIPs[0].Scope != 100 || i.Virtuals[0].Group != 300 {
		t.Errorf("address with scope %d, interface in group %d", i.VIPs[0].Scope, i.Virtuals[0].Group)
	}
	if r := i.Routes[0]; r.Table != 200 || r.Proto != 77 || r.TOS != 0xb8 || r.Scope != 100 || r.Realms != 7<<16|8 || r.Encap.TOS != 0xb8 {
		t.Errorf("route %+v", r)
	}
	if r := i.Rules[0]; r.Table != 202 || r.Realms != 7 || r.Suppress.Group != 300 {
		t.Errorf("rule %+v", r)
	}
}

func TestLostAddressIsInheritedFromTheDaemon(t *testing.T) {
	got, notes := VRRP(load(t, `
global_defs {
  #keepmesh: lost_address yield
}
vrrp_instance A {
  interface eth0
  virtual_router_id 51
  virtual_ipaddress { 10.9.0.100 }
}
vrrp_instance B {
  interface eth0
  virtual_router_id 52
  #keepmesh: lost_address restore
  virtual_ipaddress { 10.9.0.101 }
}
`), nil)
	if len(notes) != 0 || !got.Instances[0].YieldLost || got.Instances[1].YieldLost {
		t.Errorf("notes %v, A yields %t, B %t", notes, got.Instances[0].YieldLost, got.Instances[1].YieldLost)
	}
}

func TestIproute2Directories(t *testing.T) {
	const text = "vrrp_instance A {\n interface eth0\n virtual_router_id 5\n virtual_ipaddress {\n  10.0.0.1\n }\n virtual_routes {\n  10.7.0.0/16 via 10.0.0.9 table blue\n }\n}\n"
	files := fstest.MapFS{
		"etc/iproute2/rt_tables":       {Data: []byte("200 blue\n")},
		"usr/share/iproute2/rt_tables": {Data: []byte("201 blue\n")},
		"opt/etc/rt_tables":            {Data: []byte("202 blue\n")},
		"opt/usr/rt_tables":            {Data: []byte("203 blue\n")},
	}
	path := filepath.Join(t.TempDir(), "keepalived.conf")
	for globals, want := range map[string]uint32{
		"": 200, "iproute_etc_dir /opt/etc": 202, "iproute_etc_dir /none\n iproute_usr_dir /opt/usr/": 203, "iproute_etc_dir /none": 201,
	} {
		if err := os.WriteFile(path, []byte("global_defs {\n "+globals+"\n}\n"+text), 0o644); err != nil {
			t.Fatal(err)
		}
		c, _ := config.Load(config.File(path), config.Options{Names: files})
		got, _ := VRRP(c, nil)
		if len(got.Instances) != 1 || len(got.Instances[0].Routes) != 1 || uint32(got.Instances[0].Routes[0].Table) != want {
			t.Errorf("%q: %+v, want table %d", globals, got.Instances, want)
		}
	}
}

// With a seed, ${_RANDOM} expands to the same values on every load, including that of the process
// that does load balancing.
func TestSeedMakesRandomValuesRepeatable(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keepalived.conf")
	drawn := func(globals string) string {
		text := "global_defs {\n " + globals + "\n}\n"
		for range 8 {
			text += "static_ipaddress {\n 10.${_RANDOM 0 255}.${_RANDOM 0 255}.1 dev eth0\n}\n"
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		c, _ := config.Load(config.File(path), config.Options{})
		got, _ := VRRP(c, nil)
		if len(got.Static.Addresses) != 8 {
			t.Fatalf("%+v", got.Static.Addresses)
		}
		return fmt.Sprint(got.Static.Addresses)
	}
	if one, two := drawn("random_seed 7"), drawn("random_seed 7"); one != two {
		t.Errorf("two loads differ:\n%s\n%s", one, two)
	}
	if one, two := drawn("random_seed 7"), drawn("random_seed 8"); one == two {
		t.Errorf("two seeds give the same result: %s", one)
	}
	if one, two := drawn(""), drawn(""); one == two {
		t.Errorf("without a seed two loads are the same: %s", one)
	}
}
