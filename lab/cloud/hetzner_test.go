package cloud

import (
	"encoding/json"
	"net/http/httptest"
	"net/netip"
	"os/exec"
	"reflect"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/testnet"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// Hetzner's own clients validate the mock.
func TestHetznersClientsAcceptTheMock(t *testing.T) {
	slow.Test(t)
	if !testnet.Alone(t) {
		return
	}
	ips := []FloatingIP{{7, netip.MustParsePrefix("203.0.113.7/32")}}
	for n := range 60 { // more than a page
		ips = append(ips, FloatingIP{100 + n, netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 0, byte(n)}), 64)})
	}
	h := NewHetzner([]int{42, 43}, ips...)
	h.Slow(300 * time.Millisecond)
	api := httptest.NewServer(h)
	defer api.Close()
	var got []any
	out := testnet.Python(t, "hcloud", "testdata/hetzner.py", nil, api.URL+"/v1", h.Token, h.ReadOnly)
	if err := json.Unmarshal(out, &got); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	want := []any{
		61.0, []any{7.0, "203.0.113.7", "ipv4", nil}, []any{159.0, "2001:db8:3b::/64", "ipv6", nil},
		"assign_floating_ip", "running", "locked", "success", 42.0, "token_readonly", "unauthorized", "invalid_input", "floating_ip_assigned",
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("python-hcloud got\n%v\nwant\n%v", got, want)
	}

	program, err := exec.LookPath("hcloud")
	if err != nil {
		testnet.Missing(t, "install hcloud-cli", err)
	}
	cmd := exec.Command(program, "floating-ip", "assign", "7", "43")
	cmd.Env = []string{"HOME=" + t.TempDir(), "HCLOUD_CONFIG=" + t.TempDir() + "/cli.toml", "HCLOUD_ENDPOINT=" + api.URL + "/v1", "HCLOUD_TOKEN=" + h.Token}
	said, err := cmd.CombinedOutput()
	if at := h.Holder(ips[0].IP.Addr()); err != nil || at != "43" {
		t.Errorf("hcloud: %v, %s has it: %s", err, at, said)
	}
}
