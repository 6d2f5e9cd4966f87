package e2e

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lab"
)

// busConf is a system bus with the policy that is shipped.
const busConf = `<!DOCTYPE busconfig PUBLIC "-//freedesktop//DTD D-BUS Bus Configuration 1.0//EN" "http://www.freedesktop.org/standards/dbus/1.0/busconfig.dtd">
<busconfig>
  <type>system</type>
  <listen>unix:path=/run/dbus/system_bus_socket</listen>
  <auth>EXTERNAL</auth>
  <policy context="default">
    <allow user="*"/>
    <deny own="*"/>
    <deny send_type="method_call"/>
    <allow send_type="signal"/>
    <allow send_requested_reply="true" send_type="method_return"/>
    <allow send_requested_reply="true" send_type="error"/>
    <allow receive_type="method_call"/>
    <allow receive_type="method_return"/>
    <allow receive_type="error"/>
    <allow receive_type="signal"/>
    <allow send_destination="org.freedesktop.DBus"/>
  </policy>
  <include>/run/policy.conf</include>
</busconfig>
`

// bus is a host with a system bus, and the signals on it.
type bus struct {
	*world
	h       *lab.Host
	signals *lab.Proc
}

// newBus starts a bus on which the service may have this name.
func newBus(t *testing.T, name string) *bus {
	t.Helper()
	lab.Require(t, lab.Netns, lab.Root, lab.DBus)
	w := newWorld(t)
	b := &bus{world: w, h: w.hostWith("n1", lab.HostOptions{Interfaces: []lab.Iface{{Name: "eth0", Addr: mustPrefix("10.9.0.1/24")}}, PrivateTmp: true})}
	policy, err := os.ReadFile("../../deploy/dbus/org.keepalived.Vrrp1.conf")
	if err != nil {
		t.Fatal(err)
	}
	w.write(b.h, "/run/policy.conf", 0o644, strings.ReplaceAll(string(policy), busName, name))
	w.write(b.h, "/run/bus.conf", 0o644, busConf)
	w.run(b.h, "mkdir", "-p", "/run/dbus")
	server := b.start("dbus-daemon", "--config-file=/run/bus.conf", "--nofork", "--nopidfile", "--print-address")
	b.says(server, `unix:path=`) // the socket exists before it accepts connections
	b.signals = b.start("dbus-monitor", "--system", "type='signal',path_namespace='/org/keepalived'")
	b.says(b.signals, `NameLost`) // the monitor is now listening
	return b
}

func (b *bus) start(argv ...string) *lab.Proc {
	b.t.Helper()
	p, err := b.h.Start(lab.Cmd{Argv: argv})
	return b.started(b.h, p, err)
}

func (b *bus) ctl(argv ...string) string {
	b.t.Helper()
	_, out := b.code(b.h, append([]string{"busctl", "--system"}, argv...)...)
	return out
}

// ofPeer matches an error whose text depends on the library. Only its name is compared.
var ofPeer = regexp.MustCompile(`(Peer\.Nothing: .*Error\.UnknownMethod): [^\n]*`)

// gdbus runs the client of GLib, the library that keepalived uses for D-Bus.
func (b *bus) gdbus(command, path string, argv ...string) string {
	b.t.Helper()
	_, out := b.code(b.h, append([]string{"gdbus", command, "--system", "--dest", busName, "--object-path", path}, argv...)...)
	return command + " " + path + " " + strings.Join(argv, " ") + ": " + out
}

const (
	busName     = "org.keepalived.Vrrp1"
	busVRRP     = "/org/keepalived/Vrrp1/Vrrp"
	busInstance = "/org/keepalived/Vrrp1/Instance/eth0/51/IPv4"
	busGone     = "/org/keepalived/Vrrp1/Instance/eth0/99/IPv4" // there is no such instance
)

// The objects, interfaces, values and signals match from startup through a reload to shutdown.
func TestDBusEqualsKeepalived(t *testing.T) {
	t.Parallel()
	seen := map[string][]string{}
	signal := regexp.MustCompile(`(?m)path=(\S+); interface=\S+; member=(\S+)(?:\n\s+(uint32 \d+))?`)
	for _, program := range []string{"keepalived", "keepmesh"} {
		b := newBus(t, busName)
		p := programs[program](b.world, b.h, "global_defs {\n    enable_dbus\n}\n"+quick("VI", 51, 100, "", "10.9.0.100/24")+quick("V2", 52, 100, "notify_deleted", "10.9.0.101/24"))
		b.says(b.signals, `(?s)eth0/51/IPv4;[^\n]*StatusChange\n\s+uint32 2`)
		b.says(b.signals, `(?s)eth0/52/IPv4;[^\n]*StatusChange\n\s+uint32 2`)
		// 2.2.7 declares the name as a string but returns a structure. 2.2.8 fixed that.
		corrected := func(text, was, is string) string {
			if program == "keepalived" {
				return strings.ReplaceAll(text, was, is)
			}
			return text
		}
		got := []string{
			b.ctl("tree", busName), b.ctl("introspect", busName, busVRRP), corrected(b.ctl("introspect", busName, busInstance), "property  s  ", "property  (s)"),
			b.ctl("get-property", busName, busInstance, busName+".Instance", "Name"), b.ctl("get-property", busName, busInstance, busName+".Instance", "State"),
			b.ctl("set-property", busName, busInstance, busName+".Instance", "Name", "s", "x"),
		}
		for _, path := range []string{"/", busVRRP, busInstance, busGone, "/org/keepalived/Vrrp1"} {
			lines := strings.Split(corrected(b.gdbus("introspect", path, "--recurse"), "readonly s Name", "readonly (s) Name"), "\n")
			slices.Sort(lines) // objects and interfaces have no order
			got = append(got, strings.Join(lines, "\n"))
		}
		for _, call := range []struct{ path, method, args string }{
			{busInstance, "org.freedesktop.DBus.Properties.GetAll", busName + ".Instance"},
			{busInstance, "org.freedesktop.DBus.Properties.GetAll", "org.example"},
			{busInstance, "org.freedesktop.DBus.Properties.Get", busName + ".Instance State"},
			{busInstance, "org.freedesktop.DBus.Properties.Get", busName + ".Instance Nothing"},
			{busInstance, "org.freedesktop.DBus.Properties.Get", "org.example State"},
			{busInstance, "org.freedesktop.DBus.Peer.Ping", ""},
			{busInstance, busName + ".Instance.Nothing", ""},
			{busInstance, busName + ".Instance.SendGarp", ""},
			{busInstance, busName + ".Instance.SendGarp", "more"},
			{busInstance, "org.example.Nothing", ""},
			{busInstance, "org.freedesktop.DBus.Properties.Nothing", ""},
			{busInstance, "org.freedesktop.DBus.Introspectable.Nothing", ""},
			{busInstance, "org.freedesktop.DBus.Peer.Nothing", ""},
			{busInstance, "org.freedesktop.DBus.Properties.Set", busName + ".Instance Nothing <'x'>"},
			{busInstance, "org.freedesktop.DBus.Properties.Set", "org.example State <'x'>"},
			{busGone, busName + ".Instance.SendGarp", ""},
			{busGone, "org.freedesktop.DBus.Properties.GetAll", busName + ".Instance"},
			{busGone, "org.freedesktop.DBus.Properties.Get", busName + ".Instance State"},
			{busGone, "org.freedesktop.DBus.Peer.Ping", ""},
			{"/org/keepalived", "org.freedesktop.DBus.Properties.GetAll", busName + ".Instance"},
			{"/", busName + ".Vrrp.PrintData", ""},
			{"/org/example", busName + ".Vrrp.PrintData", ""},
			{busVRRP, busName + ".Instance.SendGarp", ""},
			{busVRRP, "org.freedesktop.DBus.Properties.GetAll", busName + ".Vrrp"},
			{busVRRP, busName + ".Vrrp.PrintStats", ""},
		} {
			said := b.gdbus("call", call.path, append([]string{"--method", call.method}, strings.Fields(call.args)...)...)
			said = stateFirst.ReplaceAllString(said, "{$2, $1}")
			got = append(got, ofPeer.ReplaceAllString(said, "$1"))
		}
		// busctl shows only the text of an error.
		got = append(got, strconv.FormatBool(strings.Contains(b.ctl("get-property", busName, busGone, busName+".Instance", "State"), "rror")))
		for _, method := range []string{"PrintStats", "PrintData", "PrintStatsClear"} {
			b.run(b.h, "rm", "-f", "/tmp/keepalived.stats", "/tmp/keepalived.data")
			got = append(got, b.ctl("call", busName, busVRRP, busName+".Vrrp", method))
			b.text(b.h, map[bool]string{true: "/tmp/keepalived.data", false: "/tmp/keepalived.stats"}[method == "PrintData"], "V2")
		}
		got = append(got, b.ctl("call", busName, busInstance, busName+".Instance", "SendGarp"))
		b.write(b.h, lab.KeepalivedConf, 0o644, "global_defs {\n    enable_dbus\n}\n"+quick("VI", 51, 100, "", "10.9.0.100/24"))
		got = append(got, b.ctl("call", busName, busVRRP, busName+".Vrrp", "ReloadConfig"))
		b.says(b.signals, `member=VrrpReloaded`)
		got = append(got, b.ctl("tree", busName))
		b.stop(p)
		b.says(b.signals, `member=VrrpStopped`)
		order := map[string][]string{} // signals by object path
		for _, m := range signal.FindAllStringSubmatch(b.signals.Output(), -1) {
			// keepalived signals INIT if it connected to the bus before the instance started.
			if strings.HasPrefix(m[1], "/org/keepalived") && m[3] != "uint32 0" {
				order[m[1]] = append(order[m[1]], m[2]+" "+m[3])
			}
		}
		for _, path := range []string{busVRRP, busInstance, strings.Replace(busInstance, "51", "52", 1)} {
			got = append(got, path+": "+strings.Join(order[path], ", "))
		}
		seen[program] = got
	}
	if d := cmp.Diff(seen["keepalived"], seen["keepmesh"]); d != "" {
		t.Errorf("(-keepalived +keepmesh):\n%s", d)
	}
}

// The service's name and paths follow the configuration; everybody may read, only root
// may call.
func TestDBusNamesAndRights(t *testing.T) {
	t.Parallel()
	const name = "org.example.Second"
	b := newBus(t, name)
	b.keepmesh(b.h, "instance other\nglobal_defs {\n    enable_dbus\n    dbus_service_name "+name+"\n    dbus_no_interface_name nowhere\n}\n"+
		quick("VI", 51, 100, "", "10.9.0.100/24")+
		"vrrp_instance VR {\n    virtual_router_id 52\n    unicast_src_ip 10.9.0.1\n    unicast_peer {\n        10.9.0.2\n    }\n    virtual_ipaddress {\n        10.9.0.101 dev eth0\n    }\n}\n")
	b.says(b.signals, `path=/org/keepalived/Vrrp1/other/Vrrp;[^\n]*member=VrrpStarted`)
	b.says(b.signals, `nowhere/52/IPv4;[^\n]*StatusChange`) // the instances are exported after that signal
	path := "/org/keepalived/Vrrp1/other/Instance/eth0/51/IPv4"
	if out := b.ctl("get-property", name, "/org/keepalived/Vrrp1/other/Instance/nowhere/52/IPv4", busName+".Instance", "Name"); !strings.Contains(out, `"VR"`) {
		t.Errorf("an instance without an interface: %s", out)
	}
	as := func(argv ...string) string {
		_, out := b.code(b.h, append([]string{"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "busctl", "--system"}, argv...)...)
		return out
	}
	if out := as("get-property", name, path, busName+".Instance", "Name"); !strings.Contains(out, `"VI"`) {
		t.Errorf("an ordinary user reads: %s", out)
	}
	if out := as("call", name, path, busName+".Instance", "SendGarp"); !strings.Contains(out, "denied") {
		t.Errorf("an ordinary user calls: %s", out)
	}
}

// A service that starts after an instance's last transition reports the current state.
func TestDBusStartsLate(t *testing.T) {
	t.Parallel()
	const enable = "global_defs {\n    enable_dbus\n}\n"
	b := newBus(t, busName)
	instance := quick("VI", 51, 100, "", "10.9.0.100/24")
	p := b.keepmesh(b.h, instance)
	b.says(p, `Entering MASTER STATE`)
	reportsMaster := func(starts int) {
		t.Helper()
		b.says(b.signals, `(?s)(member=VrrpStarted.*StatusChange\n\s+uint32 2.*){`+strconv.Itoa(starts)+`}`)
		if got := b.ctl("get-property", busName, busInstance, busName+".Instance", "State"); !strings.Contains(got, `2 "Master"`) {
			t.Errorf("start %d: got %s", starts, got)
		}
	}
	b.reload(b.h, p, enable+instance)
	reportsMaster(1)
	b.run(b.h, binary, "restart")
	reportsMaster(2)
	b.reload(b.h, p, instance)
	b.says(b.signals, `member=VrrpStopped`)
	b.reload(b.h, p, enable+instance)
	reportsMaster(3)
}

// stateFirst matches an instance's properties in reverse order, since dictionaries are unordered.
var stateFirst = regexp.MustCompile(`\{('State': <[^>]*>), ('Name': <[^>]*>)\}`)
