package aws

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/lab/cloud"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestMain(m *testing.M) { os.Exit(cloud.Trusting(m.Run)) }

const subnet4, subnet6 = "10.0.1.0/24", "2001:db8:1::/64"

// region is a subnet with two nodes.
func region() *cloud.EC2 {
	node := func(n int) cloud.Interface {
		return cloud.Interface{
			ID: fmt.Sprintf("eni-0%d", n), MAC: fmt.Sprintf("02:00:00:00:00:0%d", n), Subnet: "subnet-0a",
			V4: netip.MustParsePrefix(subnet4), V6: netip.MustParsePrefix(subnet6), First: netip.MustParseAddr(fmt.Sprintf("10.0.1.1%d", n)),
		}
	}
	return cloud.NewEC2(node(1), node(2))
}

// node returns the Provider of node n.
func node(t testing.TB, e *cloud.EC2, n int, secure bool, options ...string) *Provider {
	t.Helper()
	api, metadata := virtual.NewServer(t, e, secure), virtual.NewServer(t, e.Metadata(fmt.Sprintf("eni-0%d", n)), false)
	t.Cleanup(api.Close)
	t.Cleanup(metadata.Close)
	p, err := New(provider.Settings{
		Options:  append([]string{"endpoint", api.URL, "metadata", metadata.URL}, options...),
		Hardware: net.HardwareAddr{2, 0, 0, 0, 0, byte(n)},
	})
	if err != nil {
		t.Fatal(err)
	}
	return p.(*Provider)
}

func soon(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func addresses(text ...string) (out []netip.Addr) {
	for _, a := range text {
		out = append(out, netip.MustParseAddr(a))
	}
	return out
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func names(calls []cloud.Call) (out []string) {
	for _, c := range calls {
		if c.Name != "metadata" {
			out = append(out, c.Name)
		}
	}
	return out
}

func TestAddressesMove(t *testing.T) {
	virtual.Test(t, testAddressesMove)
}

func testAddressesMove(t *testing.T) {
	for _, secure := range []bool{false, true} {
		e := region()
		p, other := node(t, e, 1, secure), node(t, e, 2, secure)
		self, err := p.Self(soon(t))
		if err != nil || self != "eni-01" {
			t.Fatal(self, err)
		}
		all := addresses("10.0.1.100", "10.0.1.101", "2001:db8:1::100", "2001:db8:1::101")
		for _, to := range []provider.Target{"eni-01", "eni-02", "eni-01", "eni-01"} {
			must(t, other.Ready(soon(t)))
			must(t, other.Move(soon(t), all, to))
			for _, from := range []*Provider{p, other} {
				places, err := from.Read(soon(t), all)
				if err != nil || len(places) != len(all) {
					t.Fatal(places, err)
				}
				for _, at := range places {
					if !at.Known || at.At != to {
						t.Errorf("TLS %v: after a move to %s: %+v", secure, to, at)
					}
				}
			}
		}
	}
}

// IPv4 addresses move in one call. IPv6 addresses take two, if their location was read before.
func TestAMoveTakesFewCalls(t *testing.T) {
	virtual.Test(t, testAMoveTakesFewCalls)
}

func testAMoveTakesFewCalls(t *testing.T) {
	e := region()
	p := node(t, e, 2, false)
	v4, v6 := addresses("10.0.1.100", "10.0.1.101"), addresses("2001:db8:1::100", "2001:db8:1::101")
	for _, a := range slices.Concat(v4, v6) {
		e.Put(a, "eni-01")
	}
	must(t, p.Ready(soon(t)))
	if _, err := p.Read(soon(t), v6); err != nil {
		t.Fatal(err)
	}
	before := len(e.Calls())
	must(t, p.Move(soon(t), v4, "eni-02"))
	must(t, p.Move(soon(t), v6, "eni-02"))
	if got := names(e.Calls()[before:]); !slices.Equal(got, []string{"AssignPrivateIpAddresses", "UnassignIpv6Addresses", "AssignIpv6Addresses"}) {
		t.Errorf("calls %v", got)
	}
}

// Soon after a move, the location is unknown until EC2 and the instance metadata agree.
func TestSuccessorAcceptsIPv6DespiteStaleReads(t *testing.T) {
	virtual.Test(t, testSuccessorAcceptsIPv6DespiteStaleReads)
}

func testSuccessorAcceptsIPv6DespiteStaleReads(t *testing.T) {
	e, vip := region(), addresses("2001:db8:1::100")
	holder, successor := node(t, e, 1, false), node(t, e, 2, false)
	must(t, holder.Move(soon(t), vip, "eni-01"))
	time.Sleep(time.Millisecond)
	e.Freeze()
	time.Sleep(time.Millisecond)
	must(t, holder.Move(soon(t), vip, "eni-02"))
	must(t, successor.Move(soon(t), vip, "eni-02"))
	if at := e.Holder(vip[0]); at != "eni-02" {
		t.Errorf("the address is at %q", at)
	}
}

func TestAStaleReadIsUnknown(t *testing.T) {
	virtual.Test(t, testAStaleReadIsUnknown)
}

func testAStaleReadIsUnknown(t *testing.T) {
	e := region()
	vip := addresses("10.0.1.100")
	e.Put(vip[0], "eni-01")
	p := node(t, e, 2, false)
	at := func() provider.Place {
		t.Helper()
		places, err := p.Read(soon(t), vip)
		if err != nil || len(places) != 1 {
			t.Fatal(places, err)
		}
		return places[0]
	}
	if got := at(); !got.Known || got.At != "eni-01" {
		t.Errorf("before the move: %+v", got)
	}
	const slow = 300 * time.Millisecond
	e.Slow(slow)
	e.Stale(time.Hour)
	begun := time.Now()
	must(t, p.Move(soon(t), vip, "eni-02"))
	if got := at(); got.Known || got.At != "" {
		t.Errorf("with a stale read: %+v", got)
	}
	e.Stale(0)
	for got := at(); got.At != "eni-02"; got = at() {
		if got.Known || time.Since(begun) > 20*time.Second {
			t.Fatalf("%v after the move: %+v", time.Since(begun), got)
		}
		time.Sleep(10 * time.Millisecond)
	}
	if took := time.Since(begun); took < slow {
		t.Errorf("known %v after the move, before the instance has it", took)
	}
	// From now on, a read that shows another interface is trusted.
	e.Slow(0)
	e.Put(vip[0], "eni-01")
	if got := at(); !got.Known || got.At != "eni-01" {
		t.Errorf("moved by somebody else: %+v", got)
	}
}

// A node that hands an address over learns from the instance metadata that it has left, however
// stale EC2's responses are.
func TestAnAddressThatHasLeftIsElsewhere(t *testing.T) {
	virtual.Test(t, testAnAddressThatHasLeftIsElsewhere)
}

func testAnAddressThatHasLeftIsElsewhere(t *testing.T) {
	e := region()
	vip := addresses("10.0.1.100")
	e.Put(vip[0], "eni-09")
	e.Freeze()
	e.Put(vip[0], "eni-01")
	p := node(t, e, 1, false)
	e.Slow(300 * time.Millisecond)
	must(t, p.Move(soon(t), vip, "eni-02"))
	for early := true; ; {
		places, err := p.Read(soon(t), vip)
		must(t, err)
		if places[0].Known {
			if early || places[0].At != "eni-02" {
				t.Errorf("got %+v", places[0])
			}
			return
		}
		early = false
	}
}

// If the address has moved again since, only EC2 knows where it is.
func TestEC2LocatesAnAddressThatMovedAgain(t *testing.T) {
	virtual.Test(t, testEC2LocatesAnAddressThatMovedAgain)
}

func testEC2LocatesAnAddressThatMovedAgain(t *testing.T) {
	e := region()
	vip := addresses("10.0.1.100")
	e.Put(vip[0], "eni-01")
	p := node(t, e, 1, false)
	must(t, p.Move(soon(t), vip, "eni-02"))
	e.Put(vip[0], "") // by somebody else
	p.mu.Lock()
	m := p.moved[vip[0]]
	m.at = m.at.Add(-2 * staleTime)
	p.moved[vip[0]] = m
	p.mu.Unlock()
	if places, err := p.Read(soon(t), vip); err != nil || !m.left || !places[0].Known || places[0].At != "" {
		t.Errorf("got %+v, %v", places, err)
	}
}

// This defines how long a response may still predate a move.
func TestHowLongAResponseMayPredateAMove(t *testing.T) {
	a := netip.MustParseAddr("10.0.1.100")
	has, not := map[netip.Addr]bool{a: true}, map[netip.Addr]bool{}
	for _, c := range []struct {
		to, at provider.Target
		here   map[netip.Addr]bool
		age    time.Duration
		want   bool
	}{
		{"eni-01", "eni-01", has, 0, true},
		{"eni-01", "eni-01", not, time.Minute, false}, // the move is slow
		{"eni-01", "eni-01", not, time.Hour, true},
		{"eni-01", "eni-02", has, 0, false},
		{"eni-01", "eni-02", not, time.Minute, true}, // somebody else has taken it
		{"eni-02", "eni-02", has, time.Minute, false},
		{"eni-02", "eni-02", not, 0, true},
		{"eni-01", "eni-01", nil, 0, false}, // without metadata
		{"eni-01", "eni-01", nil, time.Minute, true},
	} {
		if got := (move{to: c.to, at: time.Now().Add(-c.age)}).shown(c.at, "eni-01", c.here, a); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestEC2ErrorsAreClassified(t *testing.T) {
	vip := addresses("10.0.1.100")
	for _, c := range []struct {
		name  string
		spoil func(*cloud.EC2)
		move  []netip.Addr
		to    provider.Target
		kind  provider.Kind
		says  []string
	}{
		{"a permission is missing", func(e *cloud.EC2) { e.Deny("AssignPrivateIpAddresses") }, vip, "eni-02", provider.Denied,
			[]string{"the permission ec2:AssignPrivateIpAddresses is missing", "no identity-based policy allows"}},
		{"throttled", func(e *cloud.EC2) {
			e.Break(cloud.Fault{Call: "AssignPrivateIpAddresses", Status: 503, Code: "RequestLimitExceeded", Message: "Request limit exceeded."})
		}, vip, "eni-02", provider.Throttled, []string{"Request limit exceeded."}},
		{"server error after the change", func(e *cloud.EC2) {
			e.Break(cloud.Fault{Call: "AssignPrivateIpAddresses", Made: true, Status: 500, Code: "InternalError", Message: "An internal error has occurred"})
		}, vip, "eni-02", provider.Uncertain, []string{"An internal error has occurred"}},
		{"response lost", func(e *cloud.EC2) {
			e.Break(cloud.Fault{Call: "AssignPrivateIpAddresses", Mute: true, Made: true})
		}, vip, "eni-02", provider.Uncertain, []string{"no response from 127.0.0.1 in time"}},
		{"another region", func(*cloud.EC2) {}, vip, "eni-09", provider.Misplaced, []string{"'eni-09' does not exist"}},
		{"another subnet", func(*cloud.EC2) {}, addresses("10.0.2.100"), "eni-02", provider.Refused, []string{"not fall within the subnet"}},
		{"a primary address", func(*cloud.EC2) {}, addresses("10.0.1.11"), "eni-02", provider.Refused, []string{"10.0.1.11"}},
		{"the role has new credentials", func(e *cloud.EC2) { e.Renew(time.Hour) }, vip, "eni-02", provider.Expired, []string{"validate the provided access credentials"}},
	} {
		virtual.Run(t, c.name, func(t *testing.T) {
			e := region()
			p := node(t, e, 2, false)
			must(t, p.Ready(soon(t)))
			c.spoil(e)
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			err := p.Move(ctx, c.move, c.to)
			if err == nil {
				t.Fatal("no error")
			}
			if got := provider.As(err, true); got.Kind != c.kind || got.Call != "AssignPrivateIpAddresses" {
				t.Errorf("%v of %q: %v", got.Kind, got.Call, err)
			}
			for _, words := range c.says {
				if !strings.Contains(err.Error(), words) {
					t.Errorf("%v does not contain %q", err, words)
				}
			}
			if strings.Contains(err.Error(), "Encoded") || len(err.Error()) > 600 {
				t.Errorf("the error is too long: %v", err)
			}
			// The login works again after the backoff that each error causes.
			e.Mend()
			e.Deny()
			must(t, p.Ready(soon(t)))
		})
	}
}

// AWS responds to a wrong signature with everything that it expected to be signed.
func TestNoSecretInAnError(t *testing.T) {
	virtual.Test(t, testNoSecretInAnError)
}

func testNoSecretInAnError(t *testing.T) {
	e := region()
	p := node(t, e, 2, false)
	must(t, p.Ready(soon(t)))
	k := p.keys
	p.keys.secret = "wrong"
	err := p.Move(soon(t), addresses("10.0.1.100"), "eni-02")
	if err == nil || !strings.Contains(err.Error(), "signature") || strings.Contains(err.Error(), k.token) || !strings.Contains(err.Error(), "***") {
		t.Errorf("%v", err)
	}
	for _, text := range []string{fmt.Sprint(k), fmt.Sprintf("%+v", k), fmt.Sprintf("%#v", k), fmt.Sprintf("%v", &k)} {
		if strings.Contains(text, k.secret) || strings.Contains(text, k.token) {
			t.Errorf("printed credentials are %s", text)
		}
	}
}

// The recipient of a planned move requests the address once more.
func TestMoveToCurrentLocationSucceeds(t *testing.T) {
	virtual.Test(t, testMoveToCurrentLocationSucceeds)
}

func testMoveToCurrentLocationSucceeds(t *testing.T) {
	e := region()
	vip := addresses("10.0.1.100")
	p := node(t, e, 2, false)
	must(t, p.Ready(soon(t)))
	e.Break(cloud.Fault{Call: "AssignPrivateIpAddresses", Status: 400, Code: "InvalidParameterValue", Message: "[10.0.1.100] is already assigned"})
	if err := p.Move(soon(t), vip, "eni-02"); err == nil {
		t.Error("a refused move succeeded")
	}
	e.Put(vip[0], "eni-02")
	must(t, p.Move(soon(t), vip, "eni-02"))
}

// An IPv6 address has to be unassigned first. If the new assignment is refused, it is restored.
func TestAnIPv6AddressIsNotLost(t *testing.T) {
	virtual.Test(t, testAnIPv6AddressIsNotLost)
}

func testAnIPv6AddressIsNotLost(t *testing.T) {
	e := region()
	vip := addresses("2001:db8:1::100")
	e.Put(vip[0], "eni-01")
	p := node(t, e, 1, false)
	must(t, p.Ready(soon(t)))
	e.Break(cloud.Fault{Call: "AssignIpv6Addresses", Times: 1, Status: 400, Code: "PrivateIpAddressLimitExceeded", Message: "Number of private addresses will exceed limit."})
	err := p.Move(soon(t), vip, "eni-02")
	if err == nil || !strings.Contains(err.Error(), "will exceed limit") || !strings.Contains(err.Error(), "given back to eni-01") || e.Holder(vip[0]) != "eni-01" {
		t.Errorf("%v; %s has it", err, e.Holder(vip[0]))
	}
	// The cached location is wrong.
	if _, err := p.Read(soon(t), vip); err != nil {
		t.Fatal(err)
	}
	p.seen[vip[0]] = "eni-09"
	must(t, p.Move(soon(t), vip, "eni-02"))
	if e.Holder(vip[0]) != "eni-02" {
		t.Errorf("%s has it", e.Holder(vip[0]))
	}
	// An error between the two calls leaves the address unassigned, and the error says so.
	e.Break(cloud.Fault{Call: "AssignIpv6Addresses", Status: 503, Code: "RequestLimitExceeded", Message: "Request limit exceeded."})
	if err := p.Move(soon(t), vip, "eni-01"); err == nil || !strings.Contains(err.Error(), "2001:db8:1::100 is now unassigned") || !provider.As(err, true).Partly {
		t.Error(err)
	}
	// The next move completes it.
	e.Mend()
	must(t, p.Move(soon(t), vip, "eni-01"))
	if e.Holder(vip[0]) != "eni-01" {
		t.Errorf("%q has it", e.Holder(vip[0]))
	}
}

// The clock of a node may be wrong by hours just when it has to take over.
func TestClockSkewIsLearned(t *testing.T) {
	virtual.Test(t, testClockSkewIsLearned)
}

func testClockSkewIsLearned(t *testing.T) {
	e := region()
	p := node(t, e, 2, false)
	p.skew = -3 * time.Hour
	must(t, p.Ready(soon(t)))
	must(t, p.Move(soon(t), addresses("10.0.1.100"), "eni-02"))
	if p.skew != 0 {
		t.Errorf("skew %v", p.skew)
	}
}

// A new holder does not wait for the next periodic check of its login.
func TestRefusedCredentialsAreReplacedByTheNextCall(t *testing.T) {
	virtual.Test(t, testRefusedCredentialsAreReplacedByTheNextCall)
}

func testRefusedCredentialsAreReplacedByTheNextCall(t *testing.T) {
	e := region()
	p := node(t, e, 2, false)
	must(t, p.Ready(soon(t)))
	e.Renew(time.Hour)
	vip := addresses("10.0.1.100")
	if err := p.Move(soon(t), vip, "eni-02"); err == nil {
		t.Fatal("invalid credentials were accepted")
	}
	must(t, p.Move(soon(t), vip, "eni-02"))
}

func TestCredentialsAreRenewed(t *testing.T) {
	virtual.Test(t, testCredentialsAreRenewed)
}

func testCredentialsAreRenewed(t *testing.T) {
	e := region()
	p := node(t, e, 2, false)
	e.Renew(renewal - time.Second) // so that the next credentials are already available
	must(t, p.Ready(soon(t)))
	first := p.keys.id
	e.Renew(time.Hour)
	must(t, p.Ready(soon(t)))
	if p.keys.id == first {
		t.Error("the old credentials stay in use")
	}
	second := p.keys.id
	must(t, p.Ready(soon(t)))
	if p.keys.id != second {
		t.Error("valid credentials were renewed")
	}
	// Credentials that are still valid stay in use if new ones cannot be fetched.
	p.keys.until = time.Now().Add(time.Minute)
	e.Break(cloud.Fault{Call: "metadata", Status: 500})
	must(t, p.Ready(soon(t)))
	p.keys.until = time.Now().Add(-time.Minute)
	if err := p.Ready(soon(t)); err == nil || !strings.Contains(err.Error(), "instance metadata") {
		t.Error(err)
	}
}

func TestWithoutARole(t *testing.T) {
	virtual.Test(t, testWithoutARole)
}

func testWithoutARole(t *testing.T) {
	e := region()
	e.Role = ""
	err := node(t, e, 2, false).Ready(soon(t))
	if err == nil || !strings.Contains(err.Error(), "has no role; attach an instance profile") || provider.As(err, false).Kind != provider.Expired {
		t.Error(err)
	}
}

// A metadata session may expire, or belong to the machine that this one was cloned from.
func TestAnOldSessionIsRenewed(t *testing.T) {
	virtual.Test(t, testAnOldSessionIsRenewed)
}

func testAnOldSessionIsRenewed(t *testing.T) {
	e := region()
	p := node(t, e, 2, false)
	must(t, p.Ready(soon(t)))
	p.metadata.session = "of another machine"
	if here, err := p.metadata.here(soon(t), "02:00:00:00:00:02"); err != nil || !here[netip.MustParseAddr("10.0.1.12")] {
		t.Error(here, err)
	}
}

func TestAnUnknownInterface(t *testing.T) {
	virtual.Test(t, testAnUnknownInterface)
}

func testAnUnknownInterface(t *testing.T) {
	e := region()
	p := node(t, e, 2, false)
	p.metadata.hardware = net.HardwareAddr{2, 0, 0, 0, 0, 9}
	if _, err := p.Self(soon(t)); err == nil || !strings.Contains(err.Error(), "its interfaces are 02:00:00:00:00:02") {
		t.Error(err)
	}
	p.metadata.hardware = nil // the only one there is
	if self, err := p.Self(soon(t)); err != nil || self != "eni-02" {
		t.Error(self, err)
	}
}

func TestProbe(t *testing.T) {
	virtual.Test(t, testProbe)
}

func testProbe(t *testing.T) {
	e := region()
	e.Put(netip.MustParseAddr("10.0.1.100"), "eni-01")
	p := node(t, e, 2, false)
	found := p.Probe(soon(t), addresses("10.0.1.100", "10.0.1.101", "10.0.1.11", "10.0.2.1", "2001:db8:1::1"))
	var states []provider.State
	for _, f := range found {
		states = append(states, f.State)
	}
	good, bad, open := provider.Good, provider.Bad, provider.Untestable
	if !slices.Equal(states, []provider.State{good, good, open, bad, bad, open, open}) {
		t.Errorf("%+v", found)
	}
	e.Deny("DescribeNetworkInterfaces")
	if found = p.Probe(soon(t), nil); len(found) != 1 || found[0].State != bad || !strings.Contains(found[0].Words, "the permission ec2:DescribeNetworkInterfaces is missing") {
		t.Errorf("%+v", found)
	}
}

func writeSecret(name, text string) error { return os.WriteFile(name, []byte(text), 0o600) }

// BenchmarkMove shows what a move costs beyond the provider's own time: the fake takes none.
func BenchmarkMove(b *testing.B) {
	for _, secure := range []bool{false, true} {
		for _, count := range []int{1, 50} {
			b.Run(fmt.Sprintf("TLS=%v/addresses=%d", secure, count), func(b *testing.B) {
				e := region()
				p := node(b, e, 2, secure)
				var all []netip.Addr
				for n := range count {
					all = append(all, netip.AddrFrom4([4]byte{10, 0, 1, byte(100 + n)}))
				}
				for b.Loop() {
					b.StopTimer()
					for _, a := range all {
						e.Put(a, "eni-01")
					}
					must(b, p.Ready(soon(b)))
					b.StartTimer()
					must(b, p.Move(soon(b), all, "eni-02"))
				}
			})
		}
	}
}
