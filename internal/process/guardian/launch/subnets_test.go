package launch

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/netif"
)

func TestRefreshIgnoresAnEditedFile(t *testing.T) {
	text := strings.Replace(fmt.Sprintf(instance, "priority 77"), "lo9", "2001:db8:77::/64", 1)
	l := loaderFor(t, "global_defs {\n reload_check_config\n}\n"+text, "")
	running, err := l.load(nil)
	if err != nil || running.CheckSubnets().IsStale {
		t.Fatalf("the version is stale at once, or fails with %v", err)
	}
	if err := os.WriteFile(l.opt.ConfigFile, fmt.Appendf(nil, instance, "priority 88"), 0o644); err != nil {
		t.Fatal(err)
	}
	next, err := l.refresh(running)
	if err != nil {
		t.Fatal(err)
	}
	if got := next.VRRP.Router.Instances[0].Priority; got != 77 {
		t.Errorf("got priority %d, want 77", got)
	}
}

func TestRecordedAddressesAreNotTheHosts(t *testing.T) {
	added, own := netif.VIP(netip.MustParsePrefix("10.0.0.100/24"), "eth0"), netif.VIP(netip.MustParsePrefix("10.0.0.1/24"), "eth0")
	h := holdings{Addresses: []netif.Address{added, own}, Own: []netif.Address{own}, Virtuals: []netif.Virtual{{Name: "v1"}}}
	for a, want := range map[config.HostAddress]bool{
		{Interface: "eth0", Addr: added.Prefix.Addr()}: true,
		{Interface: "eth0", Addr: own.Prefix.Addr()}:   false,
		{Interface: "v1", Addr: own.Prefix.Addr()}:     true,
	} {
		if got := h.isVirtual(a); got != want {
			t.Errorf("%v: got %t, want %t", a, got, want)
		}
	}
}

func TestRefreshDoesNotBringBackAnEndedTrial(t *testing.T) {
	l := loaderFor(t, fmt.Sprintf(instance, ""), "")
	running, err := l.load(nil)
	if err != nil {
		t.Fatal(err)
	}
	running.Loaded.Mesh = &config.Mesh{DataDir: t.TempDir()}
	running.Loaded.Mark = versions.Mark{Version: 2, Trial: "push"}
	for want, trial := range map[string]*configstore.Trial{"push": {Push: "push"}, "": nil} {
		err := configstore.In(running.Loaded.Mesh.DataDir).Update(func(j *configstore.Journal) error {
			j.Version, j.Trial = 2, trial
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		next, err := l.refresh(running)
		if err != nil {
			t.Fatal(err)
		}
		if got := next.Control.InForce.Trial; got != want {
			t.Errorf("got the trial %q, want %q", got, want)
		}
	}
}
