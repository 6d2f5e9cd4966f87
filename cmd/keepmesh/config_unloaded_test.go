package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/confmerge"
)

func TestMergeRefusesEditsOfOnlySomeFiles(t *testing.T) {
	const loaded = "vrrp_instance VI {\n interface eth0\n virtual_router_id 5\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n"
	with := func(line string) string { return strings.Replace(loaded, " interface", line+"\n interface", 1) }
	bundle := func(text string) *config.Bundle {
		return &config.Bundle{Name: "k.conf", Dir: "/etc", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}
	}
	packed, err := versions.Pack(bundle(loaded))
	if err != nil {
		t.Fatal(err)
	}
	edit, comment := with("advert_int 2"), with("\n# a remark")
	for name, c := range map[string]struct {
		texts     []string
		isRefused bool
	}{
		"one file":               {[]string{edit, loaded}, true},
		"beside a comment":       {[]string{edit, comment}, true},
		"a setting in a comment": {[]string{with("#keepmesh: fencing_policy quorum"), loaded}, true},
		"a line for the other":   {[]string{with("@lb2 priority 5"), loaded}, true},
		"comments alone":         {[]string{comment, loaded}, false},
		"all files":              {[]string{edit, edit}, false},
		"all but an empty one":   {[]string{edit, edit, ""}, false},
	} {
		var own nodeFiles
		for n, text := range c.texts {
			node := fmt.Sprint("lb", n+1)
			file := confmerge.File{Node: node, ID: node, Bundle: bundle(text)}
			own.files = append(own.files, file)
			if hasUnloadedEdit(&client.ConfigFile{Edited: text != loaded && text != "", Loaded: packed}, &file) {
				own.unloaded = append(own.unloaded, node)
			}
		}
		said := fmt.Sprint(own.refusePartialEdit())
		namesBoth := strings.Contains(said, "`keepmesh reload` on lb1") && strings.Contains(said, "`keepmesh config push /etc/k.conf` on lb1")
		if namesBoth != c.isRefused {
			t.Errorf("%s: %s", name, said)
		}
	}
}
