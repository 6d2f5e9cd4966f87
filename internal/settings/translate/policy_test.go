package translate

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

const twoInstances = `%s
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    virtual_ipaddress {
        10.0.0.100/24
    }
    %s
}
vrrp_instance VI_2 {
    interface eth0
    virtual_router_id 52
    virtual_ipaddress {
        10.0.0.101/24
    }
}
`

func TestPolicyInheritance(t *testing.T) {
	available, quorum := &config.Mesh{Port: 7946}, &config.Mesh{Port: 7946}
	available.Fencing.Policy, quorum.Fencing.Policy = config.PolicyAvailability, config.PolicyQuorum
	group := func(line string) string {
		return "vrrp_sync_group G {\n group {\n VI_1\n VI_2\n }\n " + line + "\n}\n"
	}
	for name, c := range map[string]struct {
		group, line, want string
		mesh              *config.Mesh
	}{
		"the default":             {"", "", "availability availability", available},
		"the mesh":                {"", "", "quorum quorum", quorum},
		"one instance":            {"", "fencing_policy quorum", "quorum availability", available},
		"one instance opts out":   {"", "fencing_policy availability", "availability quorum", quorum},
		"a group":                 {group("fencing_policy quorum"), "", "quorum quorum", available},
		"a member of a group":     {group(""), "fencing_policy quorum", "quorum quorum", available},
		"an address owner":        {"", "priority 255", "availability quorum", quorum},
		"adverts on the LAN only": {"", "advert_transport lan\n fencing_policy quorum", "quorum availability", available},
	} {
		v, _ := VRRP(load(t, strings.Replace(strings.Replace(twoInstances, "%s", c.group, 1), "%s", c.line, 1)), c.mesh)
		if got := v.Instances[0].Policy + " " + v.Instances[1].Policy; got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		if v.Instances[0].Policy == config.PolicyQuorum && !v.Router.Instances[0].AskPermit {
			t.Errorf("%s: AskPermit is not set", name)
		}
	}
	v, notes := VRRP(load(t, strings.Replace(strings.Replace(twoInstances, "%s", "", 1), "%s", "fencing_policy quorum", 1)), nil)
	if v.Instances[0].Fault == "" || v.Instances[1].Fault != "" || len(notes) != 1 {
		t.Errorf("without a cluster: %q and %q, %q", v.Instances[0].Fault, v.Instances[1].Fault, notes)
	}
}

func TestFailoverSpeedIsInheritedFromTheMesh(t *testing.T) {
	c := load(t, plain("VI_1", "51")+plain("VI_2", "52", "failover_speed vrrp")+plain("VI_3", "53", "failover_speed quick", "cloud_address aws"))
	for _, x := range []struct {
		mesh *config.Mesh
		want [3]string
	}{
		{nil, [3]string{"auto", "vrrp", "quick"}},
		{&config.Mesh{FailoverSpeed: config.SpeedQuick}, [3]string{"quick", "vrrp", "vrrp"}}, // cloud_address needs quorum for it
	} {
		v, _ := VRRP(c, x.mesh)
		if got := [3]string{v.Instances[0].Speed, v.Instances[1].Speed, v.Instances[2].Speed}; got != x.want {
			t.Errorf("mesh %+v: %v, want %v", x.mesh, got, x.want)
		}
	}
}

func TestSpeedWithCloudAddress(t *testing.T) {
	const cloud, quorum, quick = "cloud_address aws", "fencing_policy quorum", "failover_speed quick"
	const group = "vrrp_sync_group G {\ngroup {\nVI_1\nVI_2\n}\n}\n"
	for name, c := range map[string]struct {
		text, meshSpeed string
		want            string // the speeds of the instances
		warns           bool
	}{
		"explicit under quorum":   {plain("VI_1", "51", cloud, quorum, quick), "auto", "quick", false},
		"a number":                {plain("VI_1", "51", cloud, quorum, "failover_speed 1.5"), "auto", "1.5", false},
		"from mesh.conf":          {plain("VI_1", "51", cloud, quorum), "quick", "quick", false},
		"auto":                    {plain("VI_1", "51", cloud, quorum), "auto", "vrrp", false},
		"without quorum":          {plain("VI_1", "51", cloud, quick), "auto", "vrrp", true},
		"mesh.conf without it":    {plain("VI_1", "51", cloud), "quick", "vrrp", true},
		"from the sync group":     {plain("VI_1", "51", cloud) + plain("VI_2", "52", quorum, quick) + group, "auto", "auto quick", false},
		"a group without quorum":  {plain("VI_1", "51", cloud) + plain("VI_2", "52", quick) + group, "auto", "vrrp vrrp", true},
		"a group with auto":       {plain("VI_1", "51", cloud, quorum) + plain("VI_2", "52") + group, "auto", "vrrp vrrp", false},
		"beside another instance": {plain("VI_1", "51", cloud, quorum) + plain("VI_2", "52", quorum, quick), "auto", "vrrp quick", false},
	} {
		model, mesh := load(t, c.text), &config.Mesh{FailoverSpeed: c.meshSpeed}
		v, _ := VRRP(model, mesh)
		var speeds []string
		for _, i := range v.Instances {
			speeds = append(speeds, i.Speed)
		}
		if got := strings.Join(speeds, " "); got != c.want {
			t.Errorf("%s: got the speeds %q, want %q", name, got, c.want)
		}
		if advice := SpeedAdvice(model, mesh); (len(advice) > 0) != c.warns {
			t.Errorf("%s: got the advice %v", name, advice)
		}
	}
}

func TestQuickWithoutAClusterIsNamed(t *testing.T) {
	for mesh, want := range map[*config.Mesh]int{nil: 1, {}: 0} {
		_, notes := VRRP(load(t, plain("VI_1", "51", "failover_speed quick")), mesh)
		if len(notes) != want {
			t.Errorf("with the mesh %v: got %q, want %d notes", mesh, notes, want)
		}
	}
}

// If one instance of a sync group preempted, it would move the others before their provider has
// switched.
func TestSyncGroupWithCloudAddressDoesNotPreempt(t *testing.T) {
	c := load(t, "vrrp_sync_group G {\n group {\n VI_1\n VI_2\n }\n}\n"+plain("VI_1", "51")+plain("VI_2", "52", "cloud_address aws")+plain("VI_3", "53"))
	for _, x := range []struct {
		mesh *config.Mesh
		want [3]bool
	}{{nil, [3]bool{}}, {&config.Mesh{}, [3]bool{true, true, false}}} {
		v, _ := VRRP(c, x.mesh)
		r := v.Router.Instances
		if got := [3]bool{r[0].NoPreempt, r[1].NoPreempt, r[2].NoPreempt}; got != x.want {
			t.Errorf("mesh %+v: nopreempt %v, want %v", x.mesh, got, x.want)
		}
	}
}
