package dbus

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/godbus/dbus/v5"
	"github.com/godbus/dbus/v5/introspect"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/settings"
)

// Actions implement the methods. Each returns when it is done.
type Actions struct {
	PrintData, PrintStats, PrintStatsClear, Reload func()
	SendGarp                                       func(instance string)
}

// plain is a method without arguments and results.
func plain(do func()) method {
	return method{"", func([]any) ([]any, *dbus.Error) { do(); return nil, nil }}
}

// general returns the methods of the object Vrrp. As in keepalived, ReloadConfig replies before the
// reload begins.
func general(do *Actions) calls {
	return calls{"PrintData": plain(do.PrintData), "PrintStats": plain(do.PrintStats), "PrintStatsClear": plain(do.PrintStatsClear), "ReloadConfig": plain(do.Reload)}
}

// Name and State are structs on the wire, as keepalived declares them since 2.2.8. Earlier versions
// declared Name as a string, so clients that check types dropped it.
type (
	nameValue  struct{ Name string }
	stateValue struct {
		Number uint32
		Text   string
	}
)

// states are keepalived's numbers and names for the states.
var states = map[ipc.RouterState]stateValue{
	ipc.Init: {0, "Init"}, ipc.Backup: {1, "Backup"}, ipc.Master: {2, "Master"}, ipc.Fault: {3, "Fault"}, ipc.Deleted: {97, "Deleted"}, ipc.Stopped: {98, "Stop"},
}

// properties are those of one object, all read only.
type properties struct {
	of  string // the interface
	all func() map[string]dbus.Variant
}

func (p properties) calls() calls {
	return calls{
		"Get": {"ss", func(args []any) ([]any, *dbus.Error) {
			v, err := p.find(args)
			return []any{v}, err
		}},
		"GetAll": {"s", func(args []any) ([]any, *dbus.Error) {
			if err := p.unknown(args[0]); err != nil {
				return nil, err
			}
			return []any{p.all()}, nil
		}},
		"Set": {"ssv", func(args []any) ([]any, *dbus.Error) {
			if _, err := p.find(args); err != nil {
				return nil, err
			}
			return nil, failure("InvalidArgs", "Property “%s” is not writable", args[1])
		}},
	}
}

// unknown returns an error for an interface that the object does not have.
func (p properties) unknown(of any) *dbus.Error {
	if of == p.of {
		return nil
	}
	return failure("InvalidArgs", "No such interface “%s”", of)
}

// find returns a property by its interface and name.
func (p properties) find(args []any) (v dbus.Variant, err *dbus.Error) {
	if err := p.unknown(args[0]); err != nil {
		return v, err
	}
	v, ok := p.all()[args[1].(string)]
	if !ok {
		return v, failure("InvalidArgs", "No such property “%s”", args[1])
	}
	return v, nil
}

func failure(kind, format string, a ...any) *dbus.Error {
	return dbus.NewError("org.freedesktop.DBus.Error."+kind, []any{fmt.Sprintf(format, a...)})
}

func methods(names ...string) (out []introspect.Method) {
	for _, n := range names {
		out = append(out, introspect.Method{Name: n})
	}
	return out
}

// The standard interfaces as GDBus, on which keepalived's service runs, shows them.
var standard = []introspect.Interface{
	{Name: "org.freedesktop.DBus.Properties", Methods: []introspect.Method{
		{Name: "Get", Args: []introspect.Arg{{Name: "interface_name", Type: "s", Direction: "in"}, {Name: "property_name", Type: "s", Direction: "in"}, {Name: "value", Type: "v", Direction: "out"}}},
		{Name: "GetAll", Args: []introspect.Arg{{Name: "interface_name", Type: "s", Direction: "in"}, {Name: "properties", Type: "a{sv}", Direction: "out"}}},
		{Name: "Set", Args: []introspect.Arg{{Name: "interface_name", Type: "s", Direction: "in"}, {Name: "property_name", Type: "s", Direction: "in"}, {Name: "value", Type: "v", Direction: "in"}}},
	}, Signals: []introspect.Signal{{Name: "PropertiesChanged", Args: []introspect.Arg{
		{Name: "interface_name", Type: "s"}, {Name: "changed_properties", Type: "a{sv}"}, {Name: "invalidated_properties", Type: "as"},
	}}}},
	{Name: "org.freedesktop.DBus.Introspectable", Methods: []introspect.Method{{Name: "Introspect", Args: []introspect.Arg{{Name: "xml_data", Type: "s", Direction: "out"}}}}},
}

// The introspection data is built on first use.
var (
	generalNode = describe(introspect.Node{Interfaces: append([]introspect.Interface{{
		Name: interfaces + ".Vrrp", Methods: methods("PrintData", "PrintStats", "PrintStatsClear", "ReloadConfig"),
		Signals: []introspect.Signal{{Name: "VrrpStarted"}, {Name: "VrrpReloaded"}, {Name: "VrrpStopped"}},
	}}, standard...)})
	instanceNode = describe(introspect.Node{Interfaces: append([]introspect.Interface{{
		Name: interfaces + ".Instance", Methods: methods("SendGarp"),
		Signals:    []introspect.Signal{{Name: "VrrpStatusChange", Args: []introspect.Arg{{Name: "status", Type: "u"}}}},
		Properties: []introspect.Property{{Name: "Name", Type: "(s)", Access: "read"}, {Name: "State", Type: "(us)", Access: "read"}},
	}}, standard...)})
)

func describe(n introspect.Node) func() introspect.Introspectable {
	return sync.OnceValue(func() introspect.Introspectable { return introspect.NewIntrospectable(&n) })
}

// base is the first part of all paths, and of the interfaces' names.
const (
	base       = "/org/keepalived/Vrrp1"
	interfaces = "org.keepalived.Vrrp1"
)

// root returns the path prefix of a daemon's objects.
func root(c *settings.DBus) string {
	var path strings.Builder
	path.WriteString(base)
	for _, part := range []string{c.Namespace, c.Instance} {
		if part != "" {
			path.WriteString("/" + clean(part))
		}
	}
	return path.String()
}

func vrrpPath(c *settings.DBus) dbus.ObjectPath { return dbus.ObjectPath(root(c) + "/Vrrp") }

func instancePath(c *settings.DBus, r *settings.Router) dbus.ObjectPath {
	dev, family := r.Interface, "IPv4"
	dev = cmp.Or(dev, c.NoInterface)
	if r.V6 {
		family = "IPv6"
	}
	return dbus.ObjectPath(root(c) + "/Instance/" + clean(dev) + "/" + strconv.Itoa(r.VRID) + "/" + family)
}

// clean makes a path element by replacing everything but letters and digits.
func clean(s string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, s)
}
