package aws

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/lab/cloud"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// vpc mocks the calls for routes and Elastic IPs. The test against moto in test/e2e checks the
// same calls against an independent implementation.
type vpc struct {
	sync.Mutex
	routes      map[string]string // targets by "TABLE PREFIX"
	eip         string            // the interface that has the Elastic IP
	sourceCheck bool
	denied      string // an action
	slots       int
	dryRuns     map[string]int // by action, unless nil
	unavailable string         // a table for which ReplaceRoute gets a 503
	replaced    int            // counts the successful calls of ReplaceRoute
}

func (v *vpc) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	v.Lock()
	defer v.Unlock()
	refuse := func(code string) {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, "<Response><Errors><Error><Code>%s</Code></Error></Errors></Response>", code)
	}
	action, body := r.FormValue("Action"), ""
	switch {
	case action == v.denied:
		refuse("UnauthorizedOperation")
		return
	case r.FormValue("DryRun") == "true":
		if v.dryRuns != nil {
			v.dryRuns[action]++
		}
		refuse("DryRunOperation")
		return
	case action == "DescribeNetworkInterfaces":
		body = fmt.Sprintf("<networkInterfaceSet><item><networkInterfaceId>eni-01</networkInterfaceId><sourceDestCheck>%t</sourceDestCheck><privateIpAddressesSet>"+
			"<item><privateIpAddress>10.0.1.11</privateIpAddress></item></privateIpAddressesSet></item></networkInterfaceSet>", v.sourceCheck)
	case action == "DescribeInstanceTypes":
		body = fmt.Sprintf("<instanceTypeSet><item><networkInfo><ipv4AddressesPerInterface>%d</ipv4AddressesPerInterface></networkInfo></item></instanceTypeSet>", v.slots)
	case action == "DescribeRouteTables":
		for _, table := range []string{"rtb-a", "rtb-b"} {
			body += "<item><routeTableId>" + table + "</routeTableId><routeSet>"
			for key, to := range v.routes {
				if prefix, ok := strings.CutPrefix(key, table+" "); ok {
					body += "<item><destinationCidrBlock>" + prefix + "</destinationCidrBlock><networkInterfaceId>" + to + "</networkInterfaceId></item>"
				}
			}
			body += "</routeSet></item>"
		}
		body = "<routeTableSet>" + body + "</routeTableSet>"
	case action == "ReplaceRoute" && r.FormValue("RouteTableId") == v.unavailable:
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprint(w, "<Response><Errors><Error><Code>Unavailable</Code></Error></Errors></Response>")
		return
	case action == "ReplaceRoute":
		v.replaced++
		v.routes[r.FormValue("RouteTableId")+" "+r.FormValue("DestinationCidrBlock")] = r.FormValue("NetworkInterfaceId")
	case action == "DescribeAddresses":
		body = "<addressesSet><item><publicIp>198.51.100.7</publicIp><allocationId>eipalloc-1</allocationId><networkInterfaceId>" + v.eip + "</networkInterfaceId></item></addressesSet>"
	case action == "AssociateAddress" && r.FormValue("AllocationId") == "eipalloc-1":
		v.eip = r.FormValue("NetworkInterfaceId")
	default:
		refuse("InvalidAction")
		return
	}
	fmt.Fprintf(w, "<%sResponse>%s</%[1]sResponse>", action, body)
}

func (v *vpc) change(f func()) {
	v.Lock()
	defer v.Unlock()
	f()
}

func (v *vpc) node(t *testing.T, options ...string) *Provider {
	mux := http.NewServeMux()
	mux.Handle("/", region().Metadata("eni-01"))
	mux.HandleFunc("/latest/meta-data/instance-type", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "t3.nano") })
	api, metadata := virtual.NewServer(t, v, false), virtual.NewServer(t, mux, false)
	t.Cleanup(api.Close)
	t.Cleanup(metadata.Close)
	// The instance's interface substitutes for one that EC2 does not know.
	p, err := New(provider.Settings{
		Options:  append(options, "endpoint", api.URL, "metadata", metadata.URL),
		Hardware: net.HardwareAddr{2, 0, 0, 0, 9, 9}, Substitute: net.HardwareAddr{2, 0, 0, 0, 0, 1},
	})
	must(t, err)
	return p.(*Provider)
}

func natGateway(t *testing.T) (*vpc, *Provider, []netip.Addr) {
	v := &vpc{routes: map[string]string{"rtb-a 0.0.0.0/0": "eni-01", "rtb-b 0.0.0.0/0": "eni-09", "rtb-a 10.9.0.0/16": "eni-09"}}
	return v, v.node(t, "route", "rtb-a,rtb-b", "destination", "0.0.0.0/0", "eip", "198.51.100.7"), addresses("0.0.0.0", "198.51.100.7")
}

func TestRoutesAndAnElasticIPMove(t *testing.T) {
	v, p, all := natGateway(t)
	expect := func(want string) {
		t.Helper()
		if places, err := p.Read(soon(t), all); err != nil || fmt.Sprint(places) != want {
			t.Errorf("got %v, %v; want %s", places, err, want)
		}
	}
	expect("[{0.0.0.0 eni-09 true} {198.51.100.7  true}]") // one table is wrong
	for _, to := range []provider.Target{"eni-01", "eni-02"} {
		must(t, p.Move(soon(t), all, to))
		expect(fmt.Sprintf("[{0.0.0.0 %s true} {198.51.100.7 %[1]s true}]", to))
	}
	v.change(func() {
		if got := fmt.Sprint(v.routes, v.eip); got != "map[rtb-a 0.0.0.0/0:eni-02 rtb-a 10.9.0.0/16:eni-09 rtb-b 0.0.0.0/0:eni-02]eni-02" {
			t.Error(got)
		}
		v.denied = "AssociateAddress"
	})
	if e := provider.As(p.Move(soon(t), all, "eni-01"), true); e == nil || e.Kind != provider.Denied || !e.Partly {
		t.Errorf("a partial move returned %+v", e)
	}
}

func TestPartialMoveOfRoutesIsContinued(t *testing.T) {
	virtual.Test(t, testPartialMoveOfRoutesIsContinued)
}

func testPartialMoveOfRoutesIsContinued(t *testing.T) {
	v := &vpc{routes: map[string]string{"rtb-a 0.0.0.0/0": "eni-01", "rtb-b 0.0.0.0/0": "eni-01"}, unavailable: "rtb-b"}
	p, all := v.node(t, "route", "rtb-a,rtb-b", "destination", "0.0.0.0/0"), addresses("0.0.0.0")
	if e := provider.As(p.Move(soon(t), all, "eni-02"), true); e == nil || !e.IsServerError {
		t.Fatalf("a 503 gives %+v", e)
	}
	if places, err := p.Read(soon(t), all); err != nil || places[0].Known {
		t.Errorf("after one of two tables, the place is %v (%v)", places, err)
	}
	v.change(func() { v.unavailable = "" })
	for _, calls := range []int{2, 4} { // only a retry skips routes
		must(t, p.Move(soon(t), all, "eni-02"))
		v.change(func() {
			if v.replaced != calls {
				t.Errorf("%d routes were replaced, want %d", v.replaced, calls)
			}
		})
	}
}

func expectCheck(t *testing.T, p *Provider, all []netip.Addr, want string) {
	t.Helper()
	must(t, p.Ready(soon(t)))
	if err := p.Check(soon(t), all); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%v: got %v, want %q", all, err, want)
	}
}

func TestCheckAcrossZones(t *testing.T) {
	for want, breakIt := range map[string]func(*vpc){
		"":                                 func(*vpc) {},
		"source/destination check":         func(v *vpc) { v.sourceCheck = true },
		"rtb-b has no route for 0.0.0.0/0": func(v *vpc) { delete(v.routes, "rtb-b 0.0.0.0/0") },
		"ec2:ReplaceRoute is missing":      func(v *vpc) { v.denied = "ReplaceRoute" },
		"ec2:AssociateAddress is missing":  func(v *vpc) { v.denied = "AssociateAddress" },
	} {
		v, p, all := natGateway(t)
		v.change(func() { breakIt(v) })
		expectCheck(t, p, all, want)
		v.change(func() {
			if v.eip != "" || len(v.routes) > 3 {
				t.Errorf("the check has changed something: %v %s", v.routes, v.eip)
			}
		})
	}
}

func TestCheckOfSecondaryAddresses(t *testing.T) {
	virtual.Test(t, testCheckOfSecondaryAddresses)
}

func testCheckOfSecondaryAddresses(t *testing.T) {
	p := (&vpc{slots: 2}).node(t)
	expectCheck(t, p, addresses("10.0.1.100"), "")
	expectCheck(t, p, addresses("10.0.1.100", "10.0.1.101"), "no free address slot")
	expectCheck(t, p, addresses("10.0.2.100"), "not in this node's subnet")

	// Without the instance type, a refused move shows the limit.
	e := cloud.NewEC2(cloud.Interface{
		ID: "eni-01", MAC: "02:00:00:00:00:01", Subnet: "subnet-0a", V4: netip.MustParsePrefix(subnet4), First: netip.MustParseAddr("10.0.1.11"), Slots: 2,
	})
	other, wanted := netip.MustParseAddr("10.0.1.50"), addresses("10.0.1.100")
	e.Put(other, "eni-01")
	p = node(t, e, 1, false)
	expectCheck(t, p, wanted, "")
	if p.Move(soon(t), wanted, "eni-01") == nil {
		t.Fatal("a full interface took an address")
	}
	expectCheck(t, p, wanted, "no free address slot")
	e.Put(other, "")
	expectCheck(t, p, wanted, "")
}

func TestAGrantedPermissionIsNoticed(t *testing.T) {
	virtual.Test(t, testAGrantedPermissionIsNoticed)
}

func testAGrantedPermissionIsNoticed(t *testing.T) {
	e := region()
	p := node(t, e, 1, false)
	must(t, p.Ready(soon(t)))
	e.Deny("AssignPrivateIpAddresses")
	denied, before := provider.As(p.Move(soon(t), addresses("10.0.1.100"), "eni-01"), true), len(e.Moves())
	if p.Granted(soon(t), denied) {
		t.Error("it counts as granted too early")
	}
	if e.Deny(); !p.Granted(soon(t), denied) || len(e.Moves()) != before {
		t.Errorf("it does not count as granted, or something moved: %v", e.Moves())
	}
}

// CloudTrail records each dry run.
func TestRoutineChecksMakeNoDryRun(t *testing.T) {
	v, p, all := natGateway(t)
	v.change(func() { v.dryRuns = map[string]int{} })
	for range 3 {
		expectCheck(t, p, all, "")
	}
	v.change(func() {
		if n := v.dryRuns["ReplaceRoute"]; n != 2 {
			t.Errorf("%d dry runs for two tables", n)
		}
		if n := v.dryRuns["AssociateAddress"]; n != 1 {
			t.Errorf("%d dry runs for the Elastic IP", n)
		}
		v.denied = "ReplaceRoute"
	})
	p.Granted(soon(t), provider.As(p.Move(soon(t), all, "eni-02"), true))
	expectCheck(t, p, all, "ec2:ReplaceRoute is missing")
	v.change(func() { v.denied = "" })
	expectCheck(t, p, all, "")
}
