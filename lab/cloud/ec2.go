package cloud

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"
)

// Interface describes an elastic network interface of the mock.
type Interface struct {
	ID     string // eni-0a
	MAC    string
	Subnet string
	V4, V6 netip.Prefix // the subnet's networks
	First  netip.Addr   // the primary private address
	Slots  int          // maximum number of IPv4 addresses, including the first; 0 means 60
}

// EC2 is a mock of the API calls that move private addresses. Its role credentials are temporary.
type EC2 struct {
	Fabric
	Region string
	Role   string // of all instances; "" is none

	interfaces []Interface
	keys       keys
	denied     []string
}

// NewEC2 returns a mock of the EC2 API in which each interface has its primary address.
func NewEC2(interfaces ...Interface) *EC2 {
	e := &EC2{Region: "eu-central-1", Role: "keepmesh", interfaces: interfaces}
	e.keys.renew(time.Hour)
	for _, i := range interfaces {
		e.moves = append(e.moves, Move{Address: i.First, To: i.ID}) // assigned from the start
	}
	return e
}

// Deny revokes the permission for the given calls.
func (e *EC2) Deny(calls ...string) { e.mu.Lock(); e.denied = calls; e.mu.Unlock() }

// Renew gives the role new credentials that are valid for lasts, and invalidates the previous ones.
func (e *EC2) Renew(lasts time.Duration) { e.mu.Lock(); e.keys.renew(lasts); e.mu.Unlock() }

type ec2Error struct {
	status        int
	code, message string
}

func (e *ec2Error) Error() string { return e.code + ": " + e.message }

func refuse(code, format string, args ...any) error {
	return &ec2Error{http.StatusBadRequest, code, fmt.Sprintf(format, args...)}
}

func (e *ec2Error) answer() (int, string) {
	return e.status, fmt.Sprintf("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Response><Errors><Error><Code>%s</Code><Message>%s</Message></Error></Errors><RequestID>ea966190-f9aa-478e-9ede-example00001</RequestID></Response>", escaped(e.code), escaped(e.message))
}

func escaped(s string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(s)) // writing to a Builder cannot fail
	return b.String()
}

// ServeHTTP is the endpoint of EC2's query API.
func (e *EC2) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
	if err != nil {
		return // the client has left
	}
	form, err := url.ParseQuery(string(body))
	if err != nil {
		form = url.Values{}
	}
	w.Header().Set("Content-Type", "text/xml;charset=UTF-8")
	action := form.Get("Action")
	e.serve(w, r, action, func(f Fault) (int, string) {
		return (&ec2Error{f.Status, f.Code, f.Message}).answer()
	}, func() (int, string) {
		text, err := e.call(r, string(body), action, form)
		said := new(ec2Error)
		if errors.As(err, &said) {
			return said.answer()
		}
		return http.StatusOK, fmt.Sprintf("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<%sResponse xmlns=\"http://ec2.amazonaws.com/doc/2016-11-15/\"><requestId>59dbff89-35bd-4eac-99ed-be587EXAMPLE</requestId>%s</%[1]sResponse>", action, text)
	})
}

// call executes a call, with e.mu held.
func (e *EC2) call(r *http.Request, body, action string, form url.Values) (string, error) {
	if err := e.keys.verify(r, body, e.Region, "ec2"); err != nil {
		return "", err
	}
	describes := action == "DescribeNetworkInterfaces"
	do, known := changes[action]
	switch {
	case !known && !describes:
		return "", refuse("InvalidAction", "The action %s is not valid for this web service.", action)
	case form.Get("Version") != "2016-11-15":
		return "", refuse("InvalidParameterValue", "The version %q is not known here", form.Get("Version"))
	case slices.Contains(e.denied, action):
		return "", &ec2Error{http.StatusForbidden, "UnauthorizedOperation", "You are not authorized to perform this operation. User: arn:aws:sts::123456789012:assumed-role/" + e.Role + "/i-0a1b is not authorized to perform: ec2:" + action + " on resource: arn:aws:ec2:" + e.Region + ":123456789012:network-interface/* because no identity-based policy allows the ec2:" + action + " action. Encoded authorization failure message: " + strings.Repeat("Zm9v", 200)}
	case form.Get("DryRun") == "true":
		return "", &ec2Error{http.StatusPreconditionFailed, "DryRunOperation", "Request would have succeeded, but DryRun flag is set."}
	case describes:
		return e.describe(form)
	}
	return e.change(do, form)
}

// list reads the parameters NAME.1, NAME.2 and so on. Other parameters are an error, as in EC2.
func list(form url.Values, name string) (values []string) {
	for i := 1; form.Has(fmt.Sprintf("%s.%d", name, i)); i++ {
		values = append(values, form.Get(fmt.Sprintf("%s.%d", name, i)))
	}
	return values
}

func only(form url.Values, names ...string) error {
	for name := range form {
		base, _, _ := strings.Cut(name, ".")
		if !slices.Contains(append(names, "Action", "Version", "DryRun"), base) {
			return refuse("UnknownParameter", "The parameter %s is not recognized", name)
		}
	}
	return nil
}

// named returns the interface and the addresses that a call refers to. options are its other
// allowed parameters.
func (e *EC2) named(form url.Values, parameter string, options ...string) (*Interface, []netip.Addr, error) {
	if err := only(form, append(options, "NetworkInterfaceId", parameter)...); err != nil {
		return nil, nil, err
	}
	id := form.Get("NetworkInterfaceId")
	at := slices.IndexFunc(e.interfaces, func(i Interface) bool { return i.ID == id })
	if at < 0 {
		return nil, nil, refuse("InvalidNetworkInterfaceID.NotFound", "The networkInterface ID '%s' does not exist", id)
	}
	var addresses []netip.Addr
	for _, text := range list(form, parameter) {
		a, err := netip.ParseAddr(text)
		if err != nil {
			return nil, nil, refuse("InvalidParameterValue", "Value (%s) for parameter %s is invalid.", text, parameter)
		}
		addresses = append(addresses, a)
	}
	if len(addresses) == 0 {
		return nil, nil, refuse("MissingParameter", "Either %s or a count must be specified", parameter)
	}
	return &e.interfaces[at], addresses, nil
}

func (e *EC2) primary(a netip.Addr) bool {
	return slices.ContainsFunc(e.interfaces, func(i Interface) bool { return i.First == a })
}

// take assigns addresses of one family to an interface, all or none.
func (e *EC2) take(to *Interface, addresses []netip.Addr, subnet netip.Prefix, reassign bool) error {
	count := 0
	for _, a := range e.addresses(to.ID, e.assigned) {
		if a.Is4() == subnet.Addr().Is4() && !slices.Contains(addresses, a) {
			count++
		}
	}
	if count+len(addresses) > cmp.Or(to.Slots, 60) {
		return refuse("PrivateIpAddressLimitExceeded", "Number of private addresses will exceed limit.")
	}
	for _, a := range addresses {
		at := e.assigned(a)
		switch {
		case !subnet.Contains(a):
			return refuse("InvalidParameterValue", "Address does not fall within the subnet's address range")
		case at != "" && at != to.ID && (!reassign || e.primary(a)):
			return refuse("InvalidParameterValue", "[%s] is already assigned to another network interface", a)
		}
	}
	for _, a := range addresses {
		e.put(a, to.ID)
	}
	return nil
}

// release takes addresses away from an interface that has them, all or none.
func (e *EC2) release(from *Interface, addresses []netip.Addr) error {
	for _, a := range addresses {
		if e.assigned(a) != from.ID || e.primary(a) {
			return refuse("InvalidParameterValue", "Some of the specified addresses are not assigned to interface %s", from.ID)
		}
	}
	for _, a := range addresses {
		e.put(a, "")
	}
	return nil
}

// change describes a call that assigns or unassigns an interface's addresses. In its reply
// template, ID stands for the interface and ITEMS for the addresses.
type change struct {
	assigns      bool
	parameter    string
	option       string
	answer, item string
}

var changes = map[string]change{
	"AssignPrivateIpAddresses": {true, "PrivateIpAddress", "AllowReassignment",
		"<networkInterfaceId>ID</networkInterfaceId><assignedPrivateIpAddressesSet>ITEMS</assignedPrivateIpAddressesSet>", "<privateIpAddress>%s</privateIpAddress>"},
	"UnassignPrivateIpAddresses": {false, "PrivateIpAddress", "", "<return>true</return>", ""},
	"AssignIpv6Addresses": {true, "Ipv6Addresses", "",
		"<assignedIpv6Addresses>ITEMS</assignedIpv6Addresses><networkInterfaceId>ID</networkInterfaceId>", "%s"},
	"UnassignIpv6Addresses": {false, "Ipv6Addresses", "",
		"<networkInterfaceId>ID</networkInterfaceId><unassignedIpv6Addresses>ITEMS</unassignedIpv6Addresses>", "%s"},
}

func (e *EC2) change(c change, form url.Values) (string, error) {
	i, addresses, err := e.named(form, c.parameter, c.option)
	switch {
	case err != nil:
		return "", err
	case !c.assigns:
		err = e.release(i, addresses)
	case c.parameter == "Ipv6Addresses":
		err = e.take(i, addresses, i.V6, false)
	default:
		err = e.take(i, addresses, i.V4, form.Get(c.option) == "true")
	}
	return strings.NewReplacer("ID", i.ID, "ITEMS", items(addresses, c.item)).Replace(c.answer), err
}

func items(addresses []netip.Addr, format string) string {
	var b strings.Builder
	for _, a := range addresses {
		fmt.Fprintf(&b, "<item>"+format+"</item>", a)
	}
	return b.String()
}

func (e *EC2) describe(form url.Values) (string, error) {
	if err := only(form, "Filter", "NetworkInterfaceId"); err != nil {
		return "", err
	}
	ids := list(form, "NetworkInterfaceId")
	var b strings.Builder
	for _, i := range e.interfaces {
		fits := len(ids) == 0 || slices.Contains(ids, i.ID)
		for n := 1; form.Has(fmt.Sprintf("Filter.%d.Name", n)); n++ {
			values := list(form, fmt.Sprintf("Filter.%d.Value", n))
			has, err := e.attribute(i, form.Get(fmt.Sprintf("Filter.%d.Name", n)))
			if err != nil {
				return "", err
			}
			fits = fits && slices.ContainsFunc(has, func(v string) bool { return slices.Contains(values, v) })
		}
		if fits {
			b.WriteString(e.description(i))
		}
	}
	return "<networkInterfaceSet>" + b.String() + "</networkInterfaceSet>", nil
}

// attribute returns the values that a filter is compared with.
func (e *EC2) attribute(i Interface, name string) (values []string, err error) {
	switch name {
	case "subnet-id":
		return []string{i.Subnet}, nil
	case "network-interface-id":
		return []string{i.ID}, nil
	case "addresses.private-ip-address", "ipv6-addresses.ipv6-address":
		for _, a := range e.addresses(i.ID, e.shown) {
			if a.Is4() == (name == "addresses.private-ip-address") {
				values = append(values, a.String())
			}
		}
		return values, nil
	}
	return nil, refuse("InvalidParameterValue", "The filter '%s' is invalid", name)
}

func (e *EC2) description(i Interface) string {
	var v4, v6 strings.Builder
	for _, a := range e.addresses(i.ID, e.shown) {
		if a.Is4() {
			fmt.Fprintf(&v4, "<item><privateIpAddress>%s</privateIpAddress><primary>%t</primary></item>", a, a == i.First)
		} else {
			fmt.Fprintf(&v6, "<item><ipv6Address>%s</ipv6Address></item>", a)
		}
	}
	return fmt.Sprintf("<item><networkInterfaceId>%s</networkInterfaceId><subnetId>%s</subnetId><vpcId>vpc-0a</vpcId><macAddress>%s</macAddress><privateIpAddress>%s</privateIpAddress><status>in-use</status><privateIpAddressesSet>%s</privateIpAddressesSet><ipv6AddressesSet>%s</ipv6AddressesSet></item>",
		i.ID, i.Subnet, i.MAC, i.First, v4.String(), v6.String())
}
