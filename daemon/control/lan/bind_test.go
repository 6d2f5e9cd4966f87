package lan

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestBindTakesAnInterfaceOrASubnet(t *testing.T) {
	floating := netip.MustParseAddr("10.0.1.100")
	own := []hostAddress{
		{floating, "eth0"},
		{netip.MustParseAddr("10.0.1.11"), "eth0"},
		{netip.MustParseAddr("10.0.2.11"), "eth1.7"},
		{netip.MustParseAddr("fd00::11"), "eth0"},
	}
	for bind, want := range map[string]string{
		"eth0":                  "[10.0.1.11]",
		"eth1.7":                "[10.0.2.11]",
		"10.0.0.0/16":           "[10.0.1.11]",
		"10.0.2.11/24":          "the length is ignored",
		"fd00::/16":             "[fd00::11]",
		"10.0.2.11 eth0":        "[10.0.2.11 10.0.1.11]",
		"10.0.0.0/16 10.0.1.11": "[10.0.2.11 10.0.1.11]",
		"eth0 10.0.0.0/16":      "[10.0.1.11 10.0.2.11]",
		"eth9":                  "no address of this host matches `bind eth9`",
		"10.0.1.100/31":         "no address of this host matches",
		"10.0.0.300":            "10.0.0.300",
		"lb1.internal.example":  "is not an address, a subnet or an interface",
		"eth0 eth0":             "is given twice",
		"eth0 eth1 10.0.0.1":    "is a third address",
	} {
		file := filepath.Join(t.TempDir(), "mesh.conf")
		if err := os.WriteFile(file, []byte("mesh {\n cluster_name a\n encrypt_key_file /k\n bind "+bind+"\n}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, problems := config.LoadMeshOn("lb1", file)
		got := fmt.Sprint(problems)
		if len(problems) == 0 {
			got = fmt.Sprint(chooseBinds(cfg, own, []netip.Addr{floating}))
		}
		if !strings.Contains(got, want) {
			t.Errorf("bind %s: got %s, want %s", bind, got, want)
		}
	}
}
