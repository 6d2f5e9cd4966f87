package balance

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// finds checks that the printed inspection has all texts, and lacks those that begin with "!".
func (r *rig) finds(texts ...string) {
	r.t.Helper()
	x := r.Inspect(r.t.Context())
	got := fmt.Sprintf("%+v %v notes %q", *x.Director, x.Alarms, x.Notes)
	for _, a := range x.Alarms {
		got += " " + string(a.Severity)
	}
	for _, text := range texts {
		if unwanted, isNegated := strings.CutPrefix(text, "!"); strings.Contains(got, unwanted) == isNegated {
			r.t.Errorf("want %q in: %s", text, got)
		}
	}
}

func TestNATNeedsForwarding(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	const forwarding = "ipv6/conf/all/forwarding"
	conf := func(method string) string {
		return instance("A", "1", "2001:db8::1") + strings.ReplaceAll(farm("2001:db8::1 80", "protocol TCP", "lvs_method "+method), "192.0.2.", "2001:db8:1::")
	}
	_ = r.kernel.SetSysctl(forwarding, "0")
	r.load(conf("DR"))
	r.VRRP("A", false)
	r.finds("!forwarding")
	r.load(conf("NAT"))
	r.finds("`sysctl -w net.ipv6.conf.all.forwarding=1`", "Instances:[A] Reason:net.ipv6.conf.all.forwarding is 0", "warning")
	r.VRRP("A", true)
	r.finds("critical")
	_ = r.kernel.SetSysctl(forwarding, "1")
	r.finds("!forwarding")
}

func TestConnectionsToADeadServerHang(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a, b := newServer(t), newServer(t)
	r.kernel.count(0, 0, map[ipvs.Flow]uint32{{Protocol: lvs.TCP, Virtual: netip.MustParseAddrPort("10.0.0.1:80"), Real: netip.MustParseAddrPort(a.addr)}: 4})
	r.load(instance("A", "1", "10.0.0.1") + service(a.checked(), b.checked()))
	r.VRRP("A", true)
	r.finds("will hang", "!warning")
	a.end()
	r.table(b.addr + " 1")
	r.finds("4 connections to the failed real server "+a.addr+" hang", "net.ipv4.vs.expire_nodest_conn=1", "!reaches none")
	_ = r.kernel.SetSysctl(ipvs.ExpireNodestConn, "1")
	b.end()
	r.table([]string{}...)
	r.finds("!hang", "it reaches none of the real servers of [10.0.0.1]:tcp:80")
}

func TestADirectorThatIsARealServerRebalances(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conf := func(name string) string { // 127.0.0.0/8 is on lo
		return instance("A", "1", "127.0.0.80") + strings.Replace(farm(name, "protocol TCP", "lvs_method DR"), "192.0.2.1", "127.0.0.1", 1)
	}
	r.load(conf("127.0.0.80 80"))
	r.VRRP("A", false)
	r.finds("Rebalances:true")
	r.load(conf("fwmark 7"))
	r.finds("Rebalances:false")
}

func TestRemovingABusyServerIsNamed(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a, b := newServer(t), newServer(t)
	r.kernel.count(4, 0, map[ipvs.Flow]uint32{{Protocol: lvs.TCP, Virtual: netip.MustParseAddrPort("10.0.0.1:80"), Real: netip.MustParseAddrPort(a.addr)}: 4})
	conf := func(servers ...string) string { return instance("A", "1", "10.0.0.1") + service(servers...) }
	r.load(conf(a.checked(), b.checked()))
	<-r.Settle()
	r.VRRP("A", true)
	if got := r.Risks(t.Context(), r.read(conf(b.checked(), a.checked()))); len(got) != 0 {
		t.Errorf("reordering the servers has the risks %q, want none", got)
	}
	want := "4 open connections. To avoid that, run `keepmesh lvs drain " + a.addr
	if got := r.Risks(t.Context(), r.read(conf(b.checked()))); len(got) != 1 || !strings.Contains(got[0], want) {
		t.Errorf("removing a server has the risks %q, want %q", got, want)
	}
	r.load(conf(b.checked()))
	r.finds("4 connections to the removed real server " + a.addr + " hang")
	r.load(conf(a.checked(), b.checked()))
	r.finds("!removed")
}

func TestPersistenceToAnInhibitedServerIsNamed(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := newServer(t)
	r.kernel.persistent = 3
	r.load(instance("A", "1", "10.0.0.1") + service("persistence_timeout 60", a.checked("inhibit_on_failure")))
	r.VRRP("A", true)
	r.finds("expire_quiescent_template=1", "!warning")
	a.end()
	r.table(a.addr + " 0")
	r.finds("sends 3 clients to the failed real server "+a.addr, "warning")
	_ = r.kernel.SetSysctl(ipvs.ExpireQuiescentTemplate, "1")
	r.finds("!expire_quiescent_template")
}
