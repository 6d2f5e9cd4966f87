package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const (
	followOne = `vrrp_instance A {
    state BACKUP
    interface eth0
    virtual_router_id 51
    authentication {
        auth_type PASS
        auth_pass secret
    }
    virtual_ipaddress {
        10.0.0.1/24
        10.0.0.2/24
    }
}
`
	followTwo = `vrrp_instance B {
    interface eth1
    virtual_router_id 52
    virtual_ipaddress {
        10.1.0.1/24
    }
}
`
	followGroup  = "vrrp_sync_group G {\n    group {\n        A\n        B\n    }\n}\n"
	followServer = `virtual_server 10.0.0.1 80 {
    protocol TCP
    lvs_method NAT
    real_server 10.9.0.1 80 {
        weight 1
    }
    real_server 10.9.0.2 80 {
        weight 1
    }
}
`
)

// working summarises what a configuration would run: the usable instances with their addresses, the
// groups, and the services with their servers.
func working(c *Config, exists func(string) bool) string {
	var b strings.Builder
	for _, i := range c.Instances {
		if i.Fault != "" || !exists(i.Interface) {
			fmt.Fprintf(&b, "(%s) ", i.Name)
			continue
		}
		fmt.Fprintf(&b, "%s", i.Name)
		for _, a := range slices.Concat(i.VIPs, i.VIPsExcluded) {
			b.WriteString("," + a.Prefix.Addr().String())
		}
		b.WriteString(" ")
	}
	for _, g := range c.SyncGroups {
		fmt.Fprintf(&b, "%s=", g.Name)
		for _, m := range g.Members {
			b.WriteString(m.Name)
		}
		b.WriteString(" ")
	}
	for _, v := range c.VirtualServers {
		if len(v.RealServers) > 0 && (v.Group == "" || len(c.VirtualServerGroups) > 0) {
			fmt.Fprintf(&b, "%s/%s", v.name, v.Protocol)
			for _, r := range v.RealServers {
				b.WriteString("," + r.Addr.String())
			}
			b.WriteString(" ")
		}
	}
	for _, a := range c.StaticAddresses {
		b.WriteString("static," + a.Prefix.Addr().String() + " ")
	}
	return strings.TrimSpace(b.String())
}

var followCases = map[string]struct {
	before string
	edit   []string // pairs of old and new text
	want   string   // the result of working after the reload, or "refused"
	kept   int
}{
	"an ignored line beside a change": {followOne + followServer,
		[]string{"    state BACKUP\n", "    state BACKUP\n    nonsense 5\n", "        10.0.0.2/24\n", "", "    protocol TCP\n", "    protocol TCP\n    nat_mask 255.0.0.0\n"},
		"A,10.0.0.1 10.0.0.1 80/TCP,10.9.0.1,10.9.0.2", 0},
	"a server taken out beside an ignored line": {followServer,
		[]string{"    real_server 10.9.0.2 80 {\n        weight 1\n    }\n", "    persistence_timeout 0\n"}, "10.0.0.1 80/TCP,10.9.0.1", 0},
	"the last server taken out": {followOne + followServer,
		[]string{"    real_server 10.9.0.2 80 {\n        weight 1\n    }\n", "", "    real_server 10.9.0.1 80 {\n        weight 1\n    }\n", ""}, "A,10.0.0.1,10.0.0.2", 0},
	"an address misspelt":                    {followOne + followTwo, []string{"10.0.0.2/24", "10.0.0.2oo/24", "10.1.0.1/24", "10.1.0.3/24"}, "A,10.0.0.1,10.0.0.2 B,10.1.0.3", 1},
	"a misspelt address added":               {followOne, []string{"10.0.0.2/24", "10.0.0.2/24\n        10.0.0.3oo/24\n        10.0.0.4/24"}, "A,10.0.0.1,10.0.0.2,10.0.0.4", 0},
	"a list misspelt":                        {followOne + followTwo, []string{"virtual_ipaddress {\n        10.0", "virtual_ipadress {\n        10.0"}, "A,10.0.0.1,10.0.0.2 B,10.1.0.1", 1},
	"a placeholder for an address":           {followOne + followTwo, []string{"10.0.0.1/24", "{{ vip }}"}, "A,10.0.0.1,10.0.0.2 B,10.1.0.1", 1},
	"a placeholder for a number":             {followOne + followTwo, []string{"virtual_router_id 51", "virtual_router_id {{ id }}"}, "B,10.1.0.1 A,10.0.0.1,10.0.0.2", 1},
	"an address on no interface":             {followOne + followTwo, []string{"10.0.0.2/24", "10.0.0.2/24 dev eth9"}, "A,10.0.0.1,10.0.0.2 B,10.1.0.1", 1},
	"an interface misspelt":                  {followOne + followTwo, []string{"interface eth0", "interface eht0"}, "A,10.0.0.1,10.0.0.2 B,10.1.0.1", 1},
	"the keyword interface misspelt":         {followOne + followTwo, []string{"interface eth0", "interfce eth0"}, "B,10.1.0.1 A,10.0.0.1,10.0.0.2", 1},
	"a tracker on no interface":              {followOne + followTwo, []string{"    state BACKUP\n", "    track_interface {\n        eth9\n    }\n"}, "A,10.0.0.1,10.0.0.2 B,10.1.0.1", 1},
	"an unknown tracker":                     {followOne, []string{"    state BACKUP\n", "    track_script {\n        chk\n    }\n", "        10.0.0.2/24\n", ""}, "A,10.0.0.1", 0},
	"vrrp_instance misspelt":                 {followOne + followTwo, []string{"vrrp_instance A", "vrrp_instnce A"}, "B,10.1.0.1 A,10.0.0.1,10.0.0.2", 1},
	"an instance deleted":                    {followOne + followTwo, []string{followTwo, "", "    state BACKUP\n", "    nonsense 5\n"}, "A,10.0.0.1,10.0.0.2", 0},
	"an instance renamed":                    {followOne + followTwo, []string{"vrrp_instance A", "vrrp_instance C", "    state BACKUP\n", "    nonsense 5\n"}, "C,10.0.0.1,10.0.0.2 B,10.1.0.1", 0},
	"an address moved, and an error":         {followOne + followTwo, []string{"        10.0.0.1/24\n        10.0.0.2/24\n", "        10.0.0.1x\n", "        10.1.0.1/24\n", "        10.1.0.1/24\n        10.0.0.2/24\n"}, "A,10.0.0.1 B,10.1.0.1,10.0.0.2", 1},
	"the number given twice":                 {followTwo, []string{"vrrp_instance B", "vrrp_instance N {\n    interface eth1\n    virtual_router_id 52\n    virtual_ipaddress {\n        10.1.0.7\n    }\n}\nvrrp_instance B"}, "(N) B,10.1.0.1", 1},
	"new member without an interface":        {followOne + strings.Replace(followGroup, "        B\n", "", 1), []string{"        A\n", "        A\n        B\n", "    state BACKUP\n", "    priority 7\n", "vrrp_sync_group", strings.Replace(followTwo, "eth1", "eth9", 1) + "vrrp_sync_group"}, "A,10.0.0.1,10.0.0.2 (B) G=A", 1},
	"new member without addresses":           {followOne + strings.Replace(followGroup, "        B\n", "", 1), []string{"        A\n", "        A\n        B\n", "vrrp_sync_group", strings.Replace(followTwo, "10.1.0.1/24", "10.1.0.1o", 1) + "vrrp_sync_group"}, "A,10.0.0.1,10.0.0.2 (B) G=A", 1},
	"new member with a number in use":        {followOne + strings.Replace(followGroup, "        B\n", "", 1), []string{"        A\n", "        A\n        B\n", "vrrp_sync_group", strings.NewReplacer("eth1", "eth0", "52", "51").Replace(followTwo) + "vrrp_sync_group"}, "A,10.0.0.1,10.0.0.2 (B) G=A", 1},
	"new member with a number in use, first": {followOne + strings.Replace(followGroup, "        B\n", "", 1), []string{"        A\n", "        A\n        B\n", "vrrp_instance", strings.NewReplacer("eth1", "eth0", "52", "51").Replace(followTwo) + "vrrp_instance"}, "(B) A,10.0.0.1,10.0.0.2 G=A", 2},
	"a member misspelt":                      {followOne + followTwo + followGroup, []string{"        B\n", "        b\n"}, "A,10.0.0.1,10.0.0.2 B,10.1.0.1 G=AB", 1},
	"a member deleted, and named":            {followOne + followTwo + followGroup, []string{followTwo, ""}, "A,10.0.0.1,10.0.0.2 G=A", 0},
	"vrrp_sync_group misspelt":               {followOne + followTwo + followGroup, []string{"vrrp_sync_group", "vrrp_sync_gruop"}, "A,10.0.0.1,10.0.0.2 B,10.1.0.1 G=AB", 1},
	"a group that tracks no interface":       {followOne + followTwo + followGroup, []string{"    group {", "    track_interface {\n        eth9\n    }\n    group {"}, "A,10.0.0.1,10.0.0.2 B,10.1.0.1 G=AB", 1},
	"authentication misspelt":                {followOne + followTwo, []string{"authentication", "authentcation", "10.0.0.1/24", "10.0.0.7/24"}, "A,10.0.0.1,10.0.0.2 B,10.1.0.1", 1},
	"real_server misspelt":                   {followServer, []string{"real_server 10.9.0.2", "real_sever 10.9.0.2"}, "10.0.0.1 80/TCP,10.9.0.1,10.9.0.2", 1},
	"a real server's address misspelt":       {followServer, []string{"10.9.0.2 80", "10.9.0.2222 80"}, "10.0.0.1 80/TCP,10.9.0.1,10.9.0.2", 1},
	"virtual_server misspelt":                {followOne + followServer, []string{"virtual_server", "virtual_sever"}, "A,10.0.0.1,10.0.0.2 10.0.0.1 80/TCP,10.9.0.1,10.9.0.2", 1},
	"servers of a duplicated service":        {followOne + followServer + followServer, []string{"real_server 10.9.0.2", "real_sever 10.9.0.2", "real_server 10.9.0.2", "real_sever 10.9.0.2"}, "A,10.0.0.1,10.0.0.2 10.0.0.1 80/TCP,10.9.0.1,10.9.0.2 10.0.0.1 80/TCP,10.9.0.1,10.9.0.2", 2},
	"a service's address misspelt":           {followOne + followServer, []string{"virtual_server 10.0.0.1 ", "virtual_server 10.0.0.1111 "}, "A,10.0.0.1,10.0.0.2 10.0.0.1 80/TCP,10.9.0.1,10.9.0.2", 1},
	"the protocol misspelt":                  {followServer, []string{"protocol TCP", "protocol TPC"}, "10.0.0.1 80/TCP,10.9.0.1,10.9.0.2", 1},
	"a service deleted":                      {followOne + followServer, []string{followServer, "", "    state BACKUP\n", "    nonsense 5\n"}, "A,10.0.0.1,10.0.0.2", 0},
	"virtual_server_group misspelt": {"virtual_server_group web {\n    10.0.0.1 80\n}\n" + strings.Replace(followServer, "10.0.0.1 80", "group web", 1),
		[]string{"virtual_server_group web", "virtual_server_gruop web"}, "group web/TCP,10.9.0.1,10.9.0.2", 2},
	"a static address misspelt":                {followOne + "static_ipaddress {\n    10.7.0.1/24 dev eth0\n}\n", []string{"10.7.0.1/24", "10.7.0.1l/24"}, "A,10.0.0.1,10.0.0.2 static,10.7.0.1", 1},
	"a missing brace that changes the meaning": {followOne + followServer, []string{"        weight 1\n    }\n", "        weight 1\n"}, "refused", 0},
	"a brace too many":                         {followOne, []string{"    state BACKUP\n", "    priority 7\n", "        10.0.0.2/24\n    }\n}\n", "        10.0.0.2/24\n    }\n}\n}\n"}, "A,10.0.0.1,10.0.0.2", 0},
	"a file that is not there":                 {followOne + followTwo, []string{followTwo, "includem other.conf\n"}, "refused", 0},
	"nothing that can be used":                 {followOne, []string{"virtual_router_id 51", "virtual_router_id 300", followTwo, ""}, "refused", 0},
}

func TestConfigErrorRemovesNothingThatWorks(t *testing.T) {
	exists := func(dev string) bool { return dev == "eth0" || dev == "eth1" || dev == "" }
	read := func(text string) (*Config, []Problem) {
		return Load(bundleOf(text), Options{Interfaces: func() ([]string, error) { return []string{"lo", "eth0", "eth1"}, nil }})
	}
	for name, c := range followCases {
		t.Run(name, func(t *testing.T) {
			was, known := read(c.before)
			after := c.before
			for n := 0; n < len(c.edit); n += 2 {
				after = strings.Replace(after, c.edit[n], c.edit[n+1], 1)
			}
			now, problems := read(after)
			fresh := slices.DeleteFunc(problems, func(p Problem) bool {
				return slices.ContainsFunc(known, func(o Problem) bool { return o.Path == p.Path && o.Message == p.Message })
			})
			f := now.Follow(was, fresh, exists)
			got := "refused"
			if f.Refused == nil {
				got = working(now, exists)
			}
			if diff := cmp.Diff(c.want, got); diff != "" || len(f.Kept) != c.kept {
				t.Errorf("(-want +got):\n%s\nkept, wanted %d: %v\n%v", diff, c.kept, f.Kept, fresh)
			}
			if f.Refused != nil {
				return
			}
			// The effective configuration must mean the same when it is written and read again.
			var text strings.Builder
			if err := now.WriteEffective(&text); err != nil {
				t.Fatal(err)
			}
			again, _ := read(text.String())
			if diff := cmp.Diff(working(now, exists), working(again, exists)); diff != "" && !strings.Contains(c.want, "(") {
				t.Errorf("written and read again (-want +got):\n%s", diff)
			}
		})
	}
}
