package hetzner

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/outbound"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/lab/cloud"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestMain(m *testing.M) { os.Exit(cloud.Trusting(m.Run)) }

// project returns a project with two servers, 60 IPv4 floating IPs and one IPv6 floating IP.
func project() *cloud.Hetzner {
	var ips []cloud.FloatingIP
	for n := range 60 {
		ips = append(ips, cloud.FloatingIP{ID: 100 + n, IP: netip.PrefixFrom(netip.AddrFrom4([4]byte{203, 0, 113, byte(100 + n)}), 32)})
	}
	return cloud.NewHetzner([]int{42, 43}, append(ips, cloud.FloatingIP{ID: 7, IP: netip.MustParsePrefix("2001:db8:1::/64")})...)
}

// server returns the Provider of one of the project's servers.
func server(t testing.TB, h *cloud.Hetzner, number int, secure bool, token string) *Provider {
	t.Helper()
	api, metadata := virtual.NewServer(t, h, secure), virtual.NewServer(t, h.Metadata(number), false)
	t.Cleanup(api.Close)
	t.Cleanup(metadata.Close)
	file := filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(file, []byte(token+"\n"), 0o600))
	p, err := New(provider.Settings{Options: []string{"endpoint", api.URL + "/v1", "metadata", metadata.URL, "token", file}})
	must(t, err)
	return p.(*Provider)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func within(t testing.TB, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func addresses(text ...string) (out []netip.Addr) {
	for _, a := range text {
		out = append(out, netip.MustParseAddr(a))
	}
	return out
}

func count(h *cloud.Hetzner, call string) (n int) {
	for _, c := range h.Calls() {
		if c.Name == call {
			n++
		}
	}
	return n
}

func TestAddressesMove(t *testing.T) {
	virtual.Test(t, testAddressesMove)
}

func testAddressesMove(t *testing.T) {
	for _, secure := range []bool{false, true} {
		h := project()
		p := server(t, h, 42, secure, h.Token)
		if self, err := p.Self(within(t, 10*time.Second)); err != nil || self != "42" {
			t.Fatal(self, err)
		}
		must(t, p.Ready(within(t, 10*time.Second)))
		lists := count(h, "GET floating_ips")
		// The last IPv4 address is on the second page, and both IPv6 addresses are in one network.
		all := addresses("203.0.113.100", "203.0.113.159", "2001:db8:1::1", "2001:db8:1::2")
		for n, to := range []provider.Target{"42", "43", "42"} {
			must(t, p.Move(within(t, 10*time.Second), all, to))
			if lists != count(h, "GET floating_ips") || count(h, "POST assign") != 3*(n+1) {
				t.Errorf("%v", h.Calls())
			}
			places, err := p.Read(within(t, 10*time.Second), all)
			if err != nil || len(places) != len(all) {
				t.Fatal(places, err)
			}
			for _, at := range places {
				if !at.Known || at.At != to {
					t.Errorf("TLS %v: after a move to %s: %+v", secure, to, at)
				}
			}
			lists = count(h, "GET floating_ips")
		}
		// The API refuses to assign an address to the server that already has it.
		must(t, p.Move(within(t, 10*time.Second), all, "42"))
	}
}

// A completed action overrides a possibly stale list, until the list agrees with it.
func TestCompletedActionOverridesStaleList(t *testing.T) {
	virtual.Test(t, testCompletedActionOverridesStaleList)
}

func testCompletedActionOverridesStaleList(t *testing.T) {
	h := project()
	p := server(t, h, 42, false, h.Token)
	vip := addresses("203.0.113.100")
	must(t, p.Move(within(t, 10*time.Second), vip, "43"))
	for _, c := range []struct {
		listed string
		at     provider.Target
	}{{"42", "43"}, {"43", "43"}, {"42", "42"}} {
		h.Put(vip[0], c.listed)
		if places, err := p.Read(within(t, 10*time.Second), vip); err != nil || !places[0].Known || places[0].At != c.at {
			t.Errorf("where the list says %s: %+v, %v", c.listed, places, err)
		}
	}
	// An address that was moved here may have been taken by another server since.
	_, err := p.Self(within(t, 10*time.Second))
	must(t, err)
	h.Put(vip[0], "43")
	must(t, p.Move(within(t, 10*time.Second), vip, "42"))
	h.Put(vip[0], "43")
	if places, err := p.Read(within(t, 10*time.Second), vip); err != nil || places[0].At != "43" {
		t.Errorf("after a move here: %+v, %v", places, err)
	}
}

// An action may outlast the caller's timeout, and fail after that.
func TestASlowMove(t *testing.T) {
	virtual.Test(t, testASlowMove)
}

func testASlowMove(t *testing.T) {
	h := project()
	p := server(t, h, 42, false, h.Token)
	vip := addresses("203.0.113.100")
	must(t, p.Ready(within(t, 10*time.Second)))
	h.Slow(500 * time.Millisecond)
	must(t, p.Move(within(t, 50*time.Millisecond), vip, "42"))
	places, err := p.Read(within(t, 10*time.Second), vip)
	if err != nil || places[0].Known {
		t.Errorf("while it moves: %+v, %v", places, err)
	}
	if err := p.Move(within(t, 10*time.Second), vip, "43"); err == nil || provider.As(err, true).Kind != provider.Busy || !strings.Contains(err.Error(), "locked by another action") {
		t.Errorf("a second move: %v", err)
	}
	for deadline := time.Now().Add(20 * time.Second); !places[0].Known && time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if places, err = p.Read(within(t, 10*time.Second), vip); err != nil {
			t.Fatal(err)
		}
	}
	if places[0].At != "42" {
		t.Errorf("in the end: %+v", places)
	}

	for _, moveTimeout := range []time.Duration{10 * time.Second, 50 * time.Millisecond} {
		h.Break(cloud.Fault{Call: "action", Times: 1, Code: "action_failed", Message: "Server is being rebuilt"})
		err := p.Move(within(t, moveTimeout), vip, "43")
		for deadline := time.Now().Add(20 * time.Second); err == nil && time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
			_, err = p.Read(within(t, 10*time.Second), vip)
		}
		if err == nil || provider.As(err, true).Kind != provider.Refused || !strings.Contains(err.Error(), "Server is being rebuilt (action_failed)") {
			t.Errorf("%v", err)
		}
		if places, err := p.Read(within(t, 10*time.Second), vip); err != nil || !places[0].Known || places[0].At != "42" {
			t.Errorf("after a failure: %+v, %v", places, err)
		}
	}
}

func TestAPIErrorsAreClassified(t *testing.T) {
	vip := addresses("203.0.113.100")
	for _, c := range []struct {
		name  string
		spoil func(*cloud.Hetzner)
		token func(*cloud.Hetzner) string
		move  []netip.Addr
		to    provider.Target
		kind  provider.Kind
		says  string
	}{
		{"read only", nil, func(h *cloud.Hetzner) string { return h.ReadOnly }, vip, "42", provider.Denied, "the permission to read and write is missing: The token is only allowed to perform GET requests"},
		{"wrong token", nil, func(*cloud.Hetzner) string { return "another" }, vip, "42", provider.Expired, "unable to authenticate"},
		{"two lines", nil, func(*cloud.Hetzner) string { return "one\ntwo" }, vip, "42", provider.Expired, "contains more than a token"},
		{"no requests left", func(h *cloud.Hetzner) { h.Limit(0) }, nil, vip, "42", provider.Throttled, "limit of 3600 requests"},
		{"another project", nil, nil, addresses("198.51.100.1"), "42", provider.Misplaced, "198.51.100.1 is not a floating IP of the token's project"},
		{"no server", nil, nil, vip, "99", provider.Refused, "invalid input in field 'server'"},
		{"no number", nil, nil, vip, "lb1", provider.Misplaced, "a server ID is a number, not lb1"},
		{"applied, then a bad gateway", func(h *cloud.Hetzner) {
			h.Break(cloud.Fault{Call: "POST assign", Made: true, Status: 502})
		}, nil, vip, "42", provider.Uncertain, "Bad Gateway"},
		{"applied, then no response", func(h *cloud.Hetzner) { h.Break(cloud.Fault{Call: "POST assign", Made: true, Mute: true}) }, nil, vip, "42", provider.Uncertain, "no response"},
	} {
		virtual.Run(t, c.name, func(t *testing.T) {
			h := project()
			token := h.Token
			if c.token != nil {
				token = c.token(h)
			}
			p := server(t, h, 42, false, token)
			if c.token == nil {
				must(t, p.Ready(within(t, 10*time.Second)))
			}
			if c.spoil != nil {
				c.spoil(h)
			}
			err := p.Move(within(t, 300*time.Millisecond), c.move, c.to)
			if err == nil {
				t.Fatal("no error")
			}
			if got := provider.As(err, true); got.Kind != c.kind || !strings.Contains(err.Error(), c.says) || strings.Contains(err.Error(), token) {
				t.Errorf("%v: %v; want %v with %q", got.Kind, err, c.kind, c.says)
			}
			if got := provider.As(err, true).IsServerError; got != (c.says == "Bad Gateway") {
				t.Errorf("%v: IsServerError is %t", err, got)
			}
		})
	}
}

// A token file that other users can read is rejected.
func TestATokenThatOthersCanRead(t *testing.T) {
	virtual.Test(t, testATokenThatOthersCanRead)
}

func testATokenThatOthersCanRead(t *testing.T) {
	h := project()
	p := server(t, h, 42, false, h.Token)
	must(t, os.Chmod(p.file, 0o644))
	if err := p.Ready(within(t, 10*time.Second)); err == nil || !strings.Contains(err.Error(), "chmod 0600 "+p.file) || count(h, "GET floating_ips") > 0 {
		t.Error(err)
	}
}

// The backoff is the time until the rate limit allows one more request.
func TestRateLimitBackoff(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	for _, c := range []struct {
		limit, remaining, reset string
		want                    time.Duration
	}{
		{"3600", "0", "1800003600", time.Second},
		{"3600", "0", "1800007200", 2 * time.Second},
		{"10", "0", "1800003600", 6 * time.Minute},
		{"", "", "", time.Second},
		{"3600", "0", "1700000000", time.Second},
		{"1", "0", "9223372036854775807", 24 * time.Hour},
		{"-9223372036854775808", "1", "x", time.Second},
	} {
		header := http.Header{"Ratelimit-Limit": {c.limit}, "Ratelimit-Remaining": {c.remaining}, "Ratelimit-Reset": {c.reset}}
		if got := rest(header, now); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestProbe(t *testing.T) {
	virtual.Test(t, testProbe)
}

func testProbe(t *testing.T) {
	h := project()
	h.Put(netip.MustParseAddr("203.0.113.100"), "43")
	found := server(t, h, 42, false, h.Token).Probe(within(t, 10*time.Second), addresses("203.0.113.100", "203.0.113.101", "198.51.100.1"))
	var states []provider.State
	for _, f := range found {
		states = append(states, f.State)
	}
	if !slices.Equal(states, []provider.State{provider.Good, provider.Untestable, provider.Good, provider.Good, provider.Bad}) {
		t.Errorf("%+v", found)
	}
	if found := server(t, h, 42, false, "another").Probe(within(t, 10*time.Second), nil); len(found) != 1 || found[0].State != provider.Bad {
		t.Errorf("%+v", found)
	}
}

// Whatever the API or a proxy responds, the resulting error is short, printable and free of the
// token.
func FuzzAnswers(f *testing.F) {
	const token = "s3cret"
	f.Add([]byte(`{"floating_ips": [{"id": 1, "ip": "203.0.113.7", "server": 42}, {"id": 2, "ip": "2001:db8::/64", "server": null}], "meta": {"pagination": {"next_page": null}}}`), 200)
	f.Add([]byte(`{"error": {"code": "locked", "message": "`+token+`", "details": {}}}`), 423)
	f.Add([]byte(`{"action": {"id": 1, "status": "error", "error": {"code": "x", "message": "y"}}}`), 201)
	f.Add([]byte(`<html>`), 502)
	f.Fuzz(func(t *testing.T, body []byte, status int) {
		for _, changes := range []bool{false, true} {
			e := refusal(&outbound.Answer{Status: status, Header: http.Header{}, Body: body}, changes, token)
			if len(e.Words) > 500 || strings.ContainsAny(e.Words, "\n\x00\x1b") || strings.Contains(e.Words, token) {
				t.Errorf("%q", e.Words)
			}
			if !changes && e.Kind == provider.Uncertain {
				t.Error("a read-only call is classified as uncertain")
			}
		}
		var ip floating
		if err := ip.UnmarshalJSON(body); err == nil && !ip.ip.IsValid() {
			t.Errorf("%+v", ip)
		}
	})
}

// BenchmarkMove shows what a move costs beyond the provider's own time: the fake takes none.
func BenchmarkMove(b *testing.B) {
	for _, secure := range []bool{false, true} {
		b.Run(fmt.Sprintf("TLS=%v", secure), func(b *testing.B) {
			h := project()
			p := server(b, h, 42, secure, h.Token)
			for b.Loop() {
				b.StopTimer()
				h.Put(netip.MustParseAddr("203.0.113.100"), "43")
				must(b, p.Ready(within(b, 10*time.Second)))
				b.StartTimer()
				must(b, p.Move(within(b, 10*time.Second), addresses("203.0.113.100"), "42"))
			}
		})
	}
}
