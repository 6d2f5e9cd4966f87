package translate

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestSpeedAdvice(t *testing.T) {
	quorum := &config.Mesh{Fencing: config.MeshFencing{Policy: config.PolicyQuorum}}
	for _, c := range []struct {
		lines    string
		mesh     *config.Mesh
		severity config.Severity
		want     string
	}{
		{"failover_speed quick", nil, config.Warning, "has no effect"},
		{"failover_speed quick", &config.Mesh{}, 0, ""},
		{"", &config.Mesh{FailoverSpeed: config.SpeedQuick}, 0, ""},
		{"failover_speed 2\nnotify_backup /bin/true", quorum, config.Note, "a stall of 1.5 s"},
		{"failover_speed quick\nnotify_backup /bin/true", quorum, config.Note, "demotes the instance"},
		{"failover_speed quick", quorum, 0, ""},
		{"fencing_policy quorum", &config.Mesh{FailoverSpeed: config.SpeedQuick}, 0, ""},
		{"notify_backup /bin/true", quorum, 0, ""},
	} {
		text := "vrrp_instance VI_1 {\ninterface eth0\nvirtual_router_id 1\n" + c.lines + "\nvirtual_ipaddress {\n10.0.0.1/24\n}\n}\n"
		model, _ := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}, config.Options{})
		got := SpeedAdvice(model, c.mesh)
		if c.want == "" && len(got) == 0 {
			continue
		}
		if len(got) != 1 || c.want == "" || got[0].Severity != c.severity || !strings.Contains(got[0].Message, c.want) {
			t.Errorf("%q with %+v: got %v, want %q", c.lines, c.mesh, got, c.want)
		}
	}
}

func TestTooManyLeasedAddressesGetAWarning(t *testing.T) {
	for _, c := range []struct {
		policy          string
		instances, want int
	}{{"quorum", 64, 0}, {"quorum", 65, 1}, {"availability", 65, 0}} {
		var text strings.Builder
		for n := 1; n <= c.instances; n++ {
			fmt.Fprintf(&text, "vrrp_instance VI_%d {\ninterface eth0\nvirtual_router_id %[1]d\nfencing_policy %s\nvirtual_ipaddress {\n", n, c.policy)
			for k := range 128 {
				fmt.Fprintf(&text, "10.0.%d.%d\n", n, k+1)
			}
			text.WriteString("}\n}\n")
		}
		model, _ := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text.String()}}}, config.Options{})
		if got := LeaseAdvice(model, nil); len(got) != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
