package config_test

import (
	"fmt"

	"github.com/keepmesh/keepmesh/config"
)

// Load returns what it could read together with the problems. [File] reads from the disk instead of a
// Bundle, and [Machine] gives Options that also check this host's interfaces, users and scripts.
func ExampleLoad() {
	const text = `vrrp_instance VI_web {
    interface eth0
    virtual_router_id 51
    @lb1 priority 150
    nopremept
    virtual_ipaddress {
        10.0.0.100/24
    }
}
`
	source := config.Bundle{Name: "keepalived.conf", Files: []config.BundleFile{{Path: "keepalived.conf", Text: text}}}
	cfg, problems := config.Load(source, config.Options{NodeID: "lb1"})
	for _, p := range problems {
		if p.Severity == config.Error {
			fmt.Println("error in line", p.Pos.Line, "at", p.Keyword)
		}
	}
	if cfg == nil {
		return // the file is unreadable
	}
	for _, i := range cfg.Instances {
		fmt.Println(i.Name, i.Priority, i.VIPs[0].Prefix)
	}
	// Output:
	// error in line 5 at nopremept
	// VI_web 150 10.0.0.100/24
}
