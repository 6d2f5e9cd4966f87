package guest

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// Tests the options that decide what happens to other programs' services at startup, and to all
// services at shutdown.
func TestTableBeforeAndAfterTheDaemon(t *testing.T) {
	t.Parallel()
	f := newFarm(t)
	h := f.directorOnly()
	const (
		foreign = "TCP 10.1.0.99:99 rr\n"
		own     = "TCP 10.1.0.10:80 rr\n-> 10.2.0.11:80 Masq 1\n-> 10.2.0.12:80 Masq 1\n"
	)
	const unchecked = `virtual_server 10.1.0.10 80 {
    lb_algo rr
    lvs_method NAT
    protocol TCP
    real_server 10.2.0.11 80 {
    }
    real_server 10.2.0.12 80 {
    }
}
`
	for _, c := range []struct {
		name, globals string
		flags         []string
		during, after string
	}{
		{name: "as ever", during: own + foreign, after: foreign},
		{name: "flush", globals: "lvs_flush", during: own},
		{name: "flush on stop", globals: "lvs_flush_on_stop", during: own + foreign},
		{name: "flush on stop VS", globals: "lvs_flush_on_stop VS", during: own + foreign, after: foreign},
		{name: "leave it", flags: []string{"-I"}, during: own + foreign, after: own + foreign},
	} {
		t.Run(c.name, func(t *testing.T) {
			f.during(t).asKeepalived(func(f *farm, p program, tape *tape) {
				f.run(h, "ipvsadm", "-C")
				f.run(h, "ipvsadm", "-A", "-t", "10.1.0.99:99", "-s", "rr")
				p.start = withFlags(p, c.flags)
				proc := f.start(p, h, "global_defs {\n"+c.globals+"\n}\n"+unchecked)
				f.table(h, tape, c.during)
				f.stop(proc)
				f.table(h, tape, c.after)
			})
		})
	}
}

// withFlags returns a start function that passes extra flags to the program.
func withFlags(p program, flags []string) func(*lab.Host, string) (*lab.Proc, error) {
	if p.name == keepalived.name {
		return func(h *lab.Host, conf string) (*lab.Proc, error) { return h.Keepalived(conf, flags...) }
	}
	return func(h *lab.Host, conf string) (*lab.Proc, error) {
		return h.KeepmeshAsKeepalived(binary, conf, append([]string{"-G"}, flags...)...)
	}
}

// Clients reach a group through its nftables marks, also after a firewall restart.
func TestGroupIsReachedByItsMarks(t *testing.T) {
	t.Parallel()
	c := newCrew(t, "NAT")
	conf := "global_defs {\n    nftables_ipvs\n}\nvirtual_server_group web {\n    " + vip + " 80\n}\n" +
		strings.Replace(service("NAT", ""), "virtual_server "+vip+" 80", "virtual_server group web", 1)
	c.asKeepalived(func(f *farm, p program, tape *tape) {
		proc := f.start(p, c.director, conf)
		f.table(c.director, tape, `
			FWM 1000 rr
			-> 10.2.0.11:80 Masq 1
			-> 10.2.0.12:80 Masq 1`)
		f.answered(c.client, farmURL, map[string]int{"s1": 3, "s2": 3})
		if p.name == keepmesh.name {
			f.run(c.director, "nft", "flush", "ruleset")
			f.says(proc, "another program removed the firewall marks")
			f.answered(c.client, farmURL, map[string]int{"s1": 3, "s2": 3})
		}
		f.stop(proc)
		f.table(c.director, tape, "")
	})
}
