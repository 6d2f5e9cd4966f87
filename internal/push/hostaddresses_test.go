package push

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/mesh"
)

func (n *node) hostAddresses(map[netip.Addr]bool) ([]lan.OwnAddress, error) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return slices.Clone(n.own), nil
}

func TestPushTakesNoAddressOfAMember(t *testing.T) {
	const address = "10.0.9.3"
	second := func(lines string) string {
		return "global_defs {\ndynamic_interfaces\n}\n" + withMore() +
			"\nvrrp_instance VI_2 {\ninterface absent0\nvirtual_router_id 52\n" + lines + "\nvirtual_ipaddress {\n" + address + "\n}\n}\n"
	}
	static := func(id string) string { return withMore() + "\nstatic_ipaddress {\n" + id + address + " dev lo\n}\n" }
	for name, c := range map[string]struct {
		text                         string
		isLeftover, isOff, isRefused bool
	}{
		"a virtual address":                  {text: second(""), isRefused: true},
		"of a member that is off":            {text: second(""), isOff: true, isRefused: true},
		"a static address":                   {text: static(""), isRefused: true},
		"its own static address":             {text: static("@lb3 ")},
		"an address owner":                   {text: second("@lb3 priority 255")},
		"another address owner":              {text: second("@lb1 priority 255"), isRefused: true},
		"a leftover":                         {text: second(""), isLeftover: true},
		"an alias in a running instance":     {text: withMore(address), isLeftover: true, isRefused: true},
		"an address that is virtual already": {text: withMore()},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, func(t *testing.T, w *world) {
				w.mu.Lock()
				w.nodes[2].own = []lan.OwnAddress{
					{Addr: netip.MustParseAddr(address), Dev: "eth1", MayBeLeftover: c.isLeftover}, {Addr: netip.MustParsePrefix(vip).Addr(), Dev: "eth0"},
				}
				w.mu.Unlock()
				if c.isOff {
					time.Sleep(2 * LearnSoon)
					w.nodes[2].power(false)
				}
				var plan client.ConfigAnswer
				err := w.nodes[0].ask("POST", "/v1/config/plan", &client.ConfigPush{Packed: packed(t, c.text)}, &plan)
				if err != nil || plan.Checks[0].Refuses() || strings.Contains(plan.Blocked, "host address of lb3") != c.isRefused {
					t.Errorf("got %+v, with the error %v", plan, err)
				}
			})
		})
	}
}

func TestStoppedMemberIsListed(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		n := w.nodes[0]
		set := n.push.set
		set.View = func() mesh.View { return mesh.View{Nodes: []mesh.Node{{Name: "lb2", Status: mesh.Left}}} }
		got, err := New(n, set).overview(new(http.Request))
		if err != nil || !slices.Contains(got.Members, "lb2") {
			t.Errorf("got %+v, with the error %v", got, err)
		}
	})
}
