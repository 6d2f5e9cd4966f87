package translate_test

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/netif"
)

// With nftables_ipvs, a group becomes one fwmark service per protocol and family. Groups with their
// own marks are unchanged.
func TestGroupsUseNftablesMarks(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keepalived.conf")
	text := `
virtual_server_group web {
    10.0.0.1 80
    10.0.0.5-7 80
}
virtual_server_group own { fwmark 9
}
virtual_server group web { protocol TCP
    lvs_sched rr
    lvs_method NAT
    persistence_timeout 50
    persistence_granularity 255.255.255.0
    real_server 192.0.2.1 8080 { }
}
virtual_server group web { protocol UDP
    lvs_sched rr
    lvs_method DR
    real_server 192.0.2.1 80 { }
}
virtual_server group own {
    lvs_sched rr
    lvs_method DR
    real_server 192.0.2.1 { }
}
`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, problems := config.Load(config.File(file), config.Options{})
	if c == nil {
		t.Fatal(problems)
	}
	made := translate.LVS(c, translate.Host{Mark: lvs.NewMarks(0).Mark})
	mark := func(p lvs.Protocol, first, last string, mark uint32) netif.ServiceMark {
		return netif.ServiceMark{First: netip.MustParseAddr(first), Last: netip.MustParseAddr(last), Port: 80, Protocol: uint8(p), Mark: mark}
	}
	want := []netif.ServiceMark{
		mark(lvs.TCP, "10.0.0.1", "10.0.0.1", 1000), mark(lvs.TCP, "10.0.0.5", "10.0.0.7", 1000),
		mark(lvs.UDP, "10.0.0.1", "10.0.0.1", 1001), mark(lvs.UDP, "10.0.0.5", "10.0.0.7", 1001),
	}
	if diff := cmp.Diff(want, made.Marks, cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); diff != "" {
		t.Errorf("marks (-want +got):\n%s", diff)
	}
	p := lvs.New()
	plan, err := p.Prepare(made.Config)
	if err != nil {
		t.Fatal(err)
	}
	var got string
	for _, a := range append(p.Commit(time.Now(), plan), p.Step(time.Now(), lvs.Start{})...) {
		if k, ok := a.(lvs.Kernel); ok {
			for _, op := range k.Ops {
				got += op.String() + "\n"
			}
		}
	}
	const table = `-A -f 1000 -s rr -p 50 -M 255.255.255.0
-A -f 1001 -s rr
-A -f 9 -s rr
-a -f 1000 -r 192.0.2.1:8080 -m -w 1
-a -f 1001 -r 192.0.2.1:0 -g -w 1
-a -f 9 -r 192.0.2.1:0 -g -w 1
`
	if diff := cmp.Diff(table, got); diff != "" {
		t.Errorf("table (-keepalived +ours):\n%s", diff)
	}
}
