package cloud

import (
	"encoding/json"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"reflect"
	"testing"

	"github.com/keepmesh/keepmesh/lab/testnet"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// region is a subnet with two interfaces.
func region() *EC2 {
	of := func(id, mac, first string) Interface {
		return Interface{
			ID: id, MAC: mac, Subnet: "subnet-0a", First: netip.MustParseAddr(first), Slots: 3,
			V4: netip.MustParsePrefix("10.0.1.0/24"), V6: netip.MustParsePrefix("2001:db8:1::/64"),
		}
	}
	return NewEC2(of("eni-01", "02:00:00:00:00:01", "10.0.1.11"), of("eni-02", "02:00:00:00:00:02", "10.0.1.12"))
}

type call []any

// botocore's service model validates the mock: the mock accepts its requests, and it parses the
// mock's replies as expected.
func TestBotocoreAcceptsTheEC2Mock(t *testing.T) {
	slow.Test(t)
	if !testnet.Alone(t) {
		return
	}
	e := region()
	api, metadata := httptest.NewServer(e), httptest.NewServer(e.Metadata("eni-01"))
	defer api.Close()
	defer metadata.Close()
	assign := func(id, address string, again bool) call {
		return call{"assign_private_ip_addresses", map[string]any{"NetworkInterfaceId": id, "PrivateIpAddresses": []string{address}, "AllowReassignment": again}}
	}
	v6 := func(name, id string) call {
		return call{name, map[string]any{"NetworkInterfaceId": id, "Ipv6Addresses": []string{"2001:db8:1::100"}}}
	}
	no := func(status float64, code, message string) map[string]any {
		return map[string]any{"Status": status, "Error": map[string]any{"Code": code, "Message": message}}
	}
	read := func(filter, value string) call {
		return call{"describe_network_interfaces", map[string]any{"Filters": []any{map[string]any{"Name": filter, "Values": []string{value}}}}}
	}
	card := map[string]any{"NetworkInterfaces": []any{map[string]any{
		"NetworkInterfaceId": "eni-01", "SubnetId": "subnet-0a", "VpcId": "vpc-0a", "MacAddress": "02:00:00:00:00:01", "Status": "in-use", "PrivateIpAddress": "10.0.1.11",
		"PrivateIpAddresses": []any{map[string]any{"PrivateIpAddress": "10.0.1.11", "Primary": true}, map[string]any{"PrivateIpAddress": "10.0.1.100", "Primary": false}},
		"Ipv6Addresses":      []any{map[string]any{"Ipv6Address": "2001:db8:1::100"}},
	}}}
	got4 := func(id, address string) map[string]any {
		return map[string]any{"NetworkInterfaceId": id, "AssignedPrivateIpAddresses": []any{map[string]any{"PrivateIpAddress": address}}}
	}
	script := []struct {
		call call
		want map[string]any
	}{
		{assign("eni-02", "10.0.1.100", false), no(503, "RequestLimitExceeded", "Request limit exceeded.")},
		{assign("eni-02", "10.0.1.100", false), got4("eni-02", "10.0.1.100")},
		{assign("eni-01", "10.0.1.100", false), no(400, "InvalidParameterValue", "[10.0.1.100] is already assigned to another network interface")},
		{assign("eni-01", "10.0.1.100", true), got4("eni-01", "10.0.1.100")},
		{assign("eni-01", "10.0.1.12", true), no(400, "InvalidParameterValue", "[10.0.1.12] is already assigned to another network interface")},
		{assign("eni-01", "10.0.2.1", true), no(400, "InvalidParameterValue", "Address does not fall within the subnet's address range")},
		{assign("eni-09", "10.0.1.100", true), no(400, "InvalidNetworkInterfaceID.NotFound", "The networkInterface ID 'eni-09' does not exist")},
		{v6("assign_ipv6_addresses", "eni-01"), map[string]any{"NetworkInterfaceId": "eni-01", "AssignedIpv6Addresses": []any{"2001:db8:1::100"}}},
		{v6("assign_ipv6_addresses", "eni-02"), no(400, "InvalidParameterValue", "[2001:db8:1::100] is already assigned to another network interface")},
		{read("addresses.private-ip-address", "10.0.1.100"), card},
		{read("ipv6-addresses.ipv6-address", "2001:db8:1::100"), card},
		{call{"describe_network_interfaces", map[string]any{"DryRun": true}}, no(412, "DryRunOperation", "Request would have succeeded, but DryRun flag is set.")},
		{v6("unassign_ipv6_addresses", "eni-01"), map[string]any{"NetworkInterfaceId": "eni-01", "UnassignedIpv6Addresses": []any{"2001:db8:1::100"}}},
		{v6("unassign_ipv6_addresses", "eni-01"), no(400, "InvalidParameterValue", "Some of the specified addresses are not assigned to interface eni-01")},
		{call{"unassign_private_ip_addresses", map[string]any{"NetworkInterfaceId": "eni-01", "PrivateIpAddresses": []string{"10.0.1.100"}}}, map[string]any{}},
		{read("network-interface-id", "eni-09"), map[string]any{"NetworkInterfaces": []any{}}},
	}
	e.Break(Fault{Call: "AssignPrivateIpAddresses", Times: 1, Status: 503, Code: "RequestLimitExceeded", Message: "Request limit exceeded."})
	var calls []call
	for _, s := range script {
		calls = append(calls, s.call)
	}
	for n, got := range botocore(t, api.URL, metadata.URL, calls...) {
		if !reflect.DeepEqual(got, script[n].want) {
			t.Errorf("%v\ngot  %v\nwant %v", script[n].call, got, script[n].want)
		}
	}
	commandLine(t, e, api.URL, metadata.URL)
}

// commandLine moves an address with Amazon's own CLI, as keepalived's users do. The CLI bundles
// another botocore and is ten times as large as the one above, so CI does not install it.
func commandLine(t *testing.T, e *EC2, api, metadata string) {
	t.Helper()
	const program = "/usr/bin/aws"
	if _, err := os.Stat(program); err != nil {
		t.Log("not tried: ", err)
		return
	}
	cmd := exec.Command(program, "--endpoint-url", api, "--region", e.Region, "ec2", "assign-private-ip-addresses",
		"--network-interface-id", "eni-02", "--private-ip-addresses", "10.0.1.100", "--allow-reassignment")
	cmd.Env = []string{"PATH=/usr/bin:/bin", "HOME=" + t.TempDir(), "AWS_EC2_METADATA_SERVICE_ENDPOINT=" + metadata + "/", "AWS_PAGER="}
	out, err := cmd.CombinedOutput()
	if vip := netip.MustParseAddr("10.0.1.100"); err != nil || e.Holder(vip) != "eni-02" {
		t.Errorf("%v, %s has it: %s", err, e.Holder(vip), out)
	}
}

func botocore(t *testing.T, api, metadata string, calls ...call) (answers []map[string]any) {
	t.Helper()
	text, err := json.Marshal(calls)
	if err != nil {
		t.Fatal(err)
	}
	env := []string{"AWS_EC2_METADATA_SERVICE_ENDPOINT=" + metadata}
	out := testnet.Python(t, "botocore", "testdata/ec2.py", env, api, string(text))
	if err := json.Unmarshal(out, &answers); err != nil || len(answers) != len(calls) {
		t.Fatalf("%v: %s", err, out)
	}
	return answers
}
