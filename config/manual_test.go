package config

import (
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// around maps each section to a configuration in which %s is replaced by a statement.
var around = map[string]string{
	"root":            "%s",
	"mesh":            "mesh {\n%s\n}\n",
	"mesh/tls":        "mesh {\ntls {\n%s\n}\n}\n",
	"mesh/http_tls":   "mesh {\nhttp_tls {\n%s\n}\n}\n",
	"mesh/fencing":    "mesh {\nfencing {\n%s\n}\n}\n",
	"global_defs":     "global_defs {\n%s\n}\n",
	"vrrp_instance":   "vrrp_instance VI {\ninterface eth0\nvirtual_router_id 5\nvirtual_ipaddress {\n10.0.0.5/24\n}\n%s\n}\n",
	"vrrp_sync_group": "vrrp_sync_group G {\ngroup {\nVI\n}\n%s\n}\nvrrp_instance VI {\ninterface eth0\nvirtual_router_id 5\nvirtual_ipaddress {\n10.0.0.5/24\n}\n}\n",
	"vrrp_script":     "vrrp_script s {\nurl https://127.0.0.1/\n%s\n}\n",
	"virtual_server":  "virtual_server 10.0.0.5 80 {\nprotocol TCP\n%s\nreal_server 10.0.1.5 80 {\n}\n}\n",
}

// complaints returns the errors and warnings about a statement. In keepalived.conf, the statement
// is written as a "#keepmesh:" comment.
func complaints(k *Keyword, statement string) string {
	var problems []Problem
	if strings.HasPrefix(around[k.Section], "mesh") || k.Section == "root" && k.Name == "mesh" {
		_, problems = loadMesh(files("mesh.conf", strings.Replace(around[k.Section], "%s", statement, 1)), Options{})
	} else {
		opt := bench()
		if strings.HasPrefix(k.Name, "cloud_") && k.Name != "cloud_address" {
			statement += "\n#keepmesh: cloud_address aws"
		}
		if k.Name == "key" {
			statement += "\n#keepmesh: certificate /client.pem"
		}
		if k.Section == "vrrp_script" && k.Args == "FILE" || k.Name == "notify_alarm" {
			opt.Scripts = nil // the example's file need not exist
		}
		_, problems = Load(bundleOf(strings.Replace(around[k.Section], "%s", "#keepmesh: "+statement, 1)), opt)
	}
	var b strings.Builder
	for _, p := range problems {
		if p.Severity != Note && p.Keyword == k.Name {
			b.WriteString(p.String() + "\n")
		}
	}
	return b.String()
}

func TestEachKeepmeshKeywordIsDocumented(t *testing.T) {
	explained := 0
	for _, k := range append(Keywords(), MeshKeywords()...) {
		if !k.Ours {
			continue
		}
		if k.Doc == nil || k.Doc.Meaning == "" || k.Doc.Values == "" || k.Doc.Default == "" || k.Doc.Example == "" {
			t.Errorf("%s %s has no meaning, values, default or example: %+v", k.Section, k.Name, k.Doc)
			continue
		}
		explained++
		if around[k.Section] == "" || !strings.HasPrefix(k.Doc.Example+" ", k.Name+" ") {
			t.Errorf("%s %s: the example is another statement: %s", k.Section, k.Name, k.Doc.Example)
		}
		if got := complaints(&k, k.Doc.Example); got != "" {
			t.Errorf("%s %s: the example is not accepted:\n%s", k.Section, k.Name, got)
		}
		if value, ok := defaultValue(&k); ok && complaints(&k, k.Name+" "+value) != "" {
			t.Errorf("%s %s: the default %s is not accepted", k.Section, k.Name, value)
		}
	}
	if explained < 30 {
		t.Errorf("only %d keywords are explained", explained)
	}
	for section, name := range map[string]string{"mesh": "port", "vrrp_instance": "lan_probe"} {
		if complaints(&Keyword{Section: section, Name: name}, name+" none") == "" {
			t.Errorf("%s none is accepted", name)
		}
	}
}

var inBackquotes = regexp.MustCompile("^`([^`]+)`")

func defaultValue(k *Keyword) (string, bool) {
	if m := inBackquotes.FindStringSubmatch(k.Doc.Default); m != nil {
		return m[1], true
	}
	return "", false
}

// Each documented default of mesh.conf is equivalent to omitting the statement, and each example
// differs from the default.
func TestMeshDefaultsMatchTheManual(t *testing.T) {
	mesh := func(k *Keyword, statement string) *Mesh {
		m, _ := loadMesh(files("mesh.conf", strings.Replace(around[k.Section], "%s", statement, 1)), Options{})
		return m
	}
	same := cmp.Options{cmpopts.IgnoreTypes(Block{}), cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{})}
	compared := 0
	for _, k := range MeshKeywords() {
		value, ok := defaultValue(&k)
		if !ok {
			continue
		}
		compared++
		if diff := cmp.Diff(mesh(&k, ""), mesh(&k, k.Name+" "+value), same); diff != "" {
			t.Errorf("%s is not the default of %s (-without +with):\n%s", value, k.Name, diff)
		}
		if cmp.Equal(mesh(&k, ""), mesh(&k, k.Doc.Example), same) {
			t.Errorf("%s: the example means the default", k.Name)
		}
	}
	if compared < 7 {
		t.Errorf("only %d defaults were compared", compared)
	}
}
