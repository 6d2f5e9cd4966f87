package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// gaps returns the intervals between a host's announcements, across all addresses.
func (p *tape) gaps(host string) []time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	var out []time.Duration
	last := time.Duration(-1)
	for _, g := range p.garps {
		if g.Host != host {
			continue
		}
		if last >= 0 {
			out = append(out, g.At-last)
		}
		last = g.At
	}
	return out
}

// Announcements are spaced by the configured gap: per interface for the global setting, and across
// the interfaces of a garp_group.
func TestGapsBetweenAnnouncements(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Keepalived)
	const gap = 200 * time.Millisecond
	for name, head := range map[string]string{
		"global": "global_defs {\n    vrrp_garp_interval 0.2\n}\n",
		"group":  "garp_group {\n    garp_interval 0.2\n    interfaces {\n        eth0\n    }\n}\n",
		"single": "garp_group {\n    garp_interval 0.2\n    interface eth0\n}\n",
	} {
		for _, program := range []string{"keepalived", "keepmesh"} {
			t.Run(name+" "+program, func(t *testing.T) {
				t.Parallel()
				w := newWorld(t)
				h := w.host("n1", "eth0", "10.9.0.1/24")
				programs[program](w, h, head+alertInstance(1, "garp_master_repeat 3\n    virtual_ipaddress_excluded {\n        10.9.0.201\n    }"))
				var seen []time.Duration
				w.eventually("six announcements", func() bool {
					seen = w.gaps("n1")
					return len(seen) >= 5
				}, func() string { return fmt.Sprint(seen) })
				for _, g := range seen[:5] {
					if g < gap*8/10 {
						t.Errorf("%s between two announcements, want %s: %v", g, gap, seen)
					}
				}
			})
		}
	}
}

// A startup or shutdown script that hangs is killed after its timeout, and the daemon continues.
func TestStartupAndShutdownScriptsTimeOut(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.write(h, "/etc/keepalived/life.sh", 0o755, "#!/bin/sh\necho $1 >>/etc/life\nexec sleep 600\n")
	p := w.keepmesh(h, "global_defs {\n    script_user root\n    startup_script \"/etc/keepalived/life.sh up\"\n    startup_script_timeout 1\n"+
		"    shutdown_script \"/etc/keepalived/life.sh down\"\n    shutdown_script_timeout 1\n}\n"+alertInstance(1, ""))
	w.text(h, "/etc/life", "up\n")
	w.holds("10.9.0.101", "n1")
	w.stop(p)
	if d := cmp.Diff("up\ndown\n", w.text(h, "/etc/life", "down")); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

// An address without an interface is added to default_interface.
func TestAddressWithoutADeviceUsesDefaultInterface(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Keepalived)
	var seen [2]string
	for n, program := range []string{"keepalived", "keepmesh"} {
		w := newWorld(t)
		h := w.hostWith("n1", lab.HostOptions{Interfaces: []lab.Iface{
			{Name: "eth0", Addr: netip.MustParsePrefix("10.9.0.1/24")}, {Name: "eth1", Addr: netip.MustParsePrefix("10.9.1.1/24")},
		}})
		programs[program](w, h, "global_defs {\n    default_interface eth1\n}\nstatic_ipaddress {\n    10.9.7.7/32\n}\n"+alertInstance(1, ""))
		w.holds("10.9.0.101", "n1")
		seen[n] = strings.TrimSpace(w.run(h, "sh", "-c", "ip -o -4 addr show to 10.9.7.7 | cut -d ' ' -f 2").Stdout)
	}
	if seen != [2]string{"eth1", "eth1"} {
		t.Errorf("the static address is on %q, want eth1 under both programs", seen)
	}
}

// The names of virtual interfaces have the configured prefixes.
func TestPrefixesOfVirtualInterfaces(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Keepalived)
	var seen [2]string
	for n, program := range []string{"keepalived", "keepmesh"} {
		w := newWorld(t)
		h := w.host("n1", "eth0", "10.9.0.1/24")
		programs[program](w, h, "global_defs {\n    vmac_prefix front\n    vmac_addr_prefix side\n}\n"+
			alertInstance(1, "use_vmac")+alertInstance(2, "virtual_ipaddress_excluded {\n        10.9.0.202 use_vmac\n    }"))
		w.holds("10.9.0.101", "n1")
		w.holds("10.9.0.202", "n1")
		seen[n] = w.run(h, "sh", "-c", "ip -o link show type macvlan | cut -d ' ' -f 2 | sort").Stdout
	}
	if d := cmp.Diff(seen[0], seen[1]); d != "" || !strings.Contains(seen[1], "front.1@") || !strings.Contains(seen[1], "side") {
		t.Errorf("virtual interfaces (-keepalived +keepmesh):\n%s\n%s", d, seen[1])
	}
}

// use_vmac_addr puts the addresses of other interfaces, and those of the other
// family, on virtual interfaces.
func TestAddressesOnVirtualInterfaces(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Keepalived)
	var seen [2]string
	for n, program := range []string{"keepalived", "keepmesh"} {
		w := newWorld(t)
		h := w.hostWith("n1", lab.HostOptions{
			Sysctls: map[string]string{"net.ipv6.conf.default.accept_dad": "0", "net.ipv6.conf.all.disable_ipv6": "0"},
			Interfaces: []lab.Iface{
				{Name: "eth0", Addr: netip.MustParsePrefix("10.9.0.1/24")}, {Name: "eth1", Addr: netip.MustParsePrefix("10.9.1.1/24")},
			},
		})
		programs[program](w, h, alertInstance(1, "use_vmac_addr\n    virtual_ipaddress_excluded {\n        10.9.0.201/32\n        10.9.1.201/32 dev eth1\n        fd09::201/128\n    }"))
		w.holds("10.9.0.101", "n1")
		w.holds("10.9.1.201", "n1")
		w.holds("fd09::201", "n1")
		seen[n] = w.run(h, "sh", "-c", "ip -o addr show | awk '{print $2, $4}' | grep -e 10.9. -e fd09: | sort; ip -o link show type macvlan | grep -o -e 'vrrp[^:]*' -e 'link/ether [0-9a-f:]*' | sort").Stdout
	}
	if d := cmp.Diff(seen[0], seen[1]); d != "" || !strings.Contains(seen[1], "00:00:5e:00:01:01") {
		t.Errorf("addresses and MAC (-keepalived +keepmesh):\n%s\n%s", d, seen[1])
	}
}

// Only the vrrp process gets the configured nice value.
func TestNicenessOfTheVRRPProcess(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Root, lab.Keepalived)
	for _, program := range []string{"keepalived", "keepmesh"} {
		w := newWorld(t)
		h := w.host("n1", "eth0", "10.9.0.1/24")
		programs[program](w, h, "global_defs {\n    vrrp_priority -7\n}\n"+alertInstance(1, ""), "-p", "/run/k.pid", "-r", "/run/v.pid")
		w.holds("10.9.0.101", "n1")
		w.text(h, "/run/k.pid", "^[0-9]+\n") // the pid file is empty during startup
		w.text(h, "/run/v.pid", "^[0-9]+\n")
		got := w.run(h, "sh", "-c", "for f in k v; do cut -d ' ' -f 19 /proc/$(cat /run/$f.pid)/stat; done").Stdout
		if got != "0\n-7\n" {
			t.Errorf("%s: niceness of the parent and the vrrp process %q, want 0 and -7", program, got)
		}
	}
}

// A sync group sends alert mails as its members do.
func TestAlertMailsOfAGroup(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Keepalived)
	var seen [2][]string
	for n, program := range []string{"keepalived", "keepmesh"} {
		w := newWorld(t)
		h := w.host("n1", "eth0", "10.9.0.1/24")
		s := w.sink(h, "127.0.0.1:2525")
		programs[program](w, h, fmt.Sprintf(alertGlobals, "smtp_connect_timeout 3")+
			"vrrp_sync_group G1 {\n    group {\n        VI_1\n        VI_2\n    }\n    smtp_alert\n}\n"+alertInstance(1, "")+alertInstance(2, ""))
		w.holds("10.9.0.101", "n1")
		seen[n] = w.mails(s, 2)
	}
	if d := cmp.Diff(seen[0], seen[1]); d != "" || !strings.Contains(strings.Join(seen[1], ""), "G1") {
		t.Errorf("mails (-keepalived +keepmesh):\n%s\n%s", d, seen[1])
	}
}

// A session's own weight counts where the line that tracks it gives none.
func TestWeightOfABFDInstance(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns)
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	w.keepmesh(a, session(1, 2, "weight -30")+alertInstance(1, "track_bfd {\n        B1\n    }"))
	w.holds("10.9.0.101", "n1")
	w.reports(a, "VI_1", "to have priority 70", func(i *status.Instance) bool { return i.EffectivePriority == 70 })
	w.keepmesh(b, session(2, 1, ""))
	w.reports(a, "VI_1", "to have priority 100", func(i *status.Instance) bool { return i.EffectivePriority == 100 })
}

// Under vrrp_strict an address answers only where accept says so.
func TestAcceptUnderStrict(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Root, lab.Keepalived)
	for _, program := range []string{"keepalived", "keepmesh"} {
		for word, want := range map[string]bool{"no_accept": false, "accept": true} {
			w := newWorld(t)
			h := w.host("n1", "eth0", "10.9.0.1/24")
			client := w.host("c1", "eth0", "10.9.0.50/24")
			programs[program](w, h, "global_defs {\n    vrrp_strict\n    nftables\n}\n"+edit(t, alertInstance(1, word), "advert_int 0.1", "advert_int 0.2"))
			w.holds("10.9.0.101", "n1")
			code, out := w.code(client, "ping", "-c", "2", "-i", "0.2", "-W", "1", "10.9.0.101")
			if got := code == 0; got != want {
				t.Errorf("%s with %s: the address answers %v, want %v\n%s", program, word, got, want, out)
			}
		}
	}
}

// native_ipv6 sends adverts over IPv6 although no advertised address implies that, and an instance
// may advertise no address at all.
func TestIPv6WithoutAnAddressToAdvertise(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.hostWith("n1", lab.HostOptions{
		Sysctls:    map[string]string{"net.ipv6.conf.default.accept_dad": "0", "net.ipv6.conf.all.disable_ipv6": "0"},
		Interfaces: []lab.Iface{{Name: "eth0", Addr: netip.MustParsePrefix("10.9.0.1/24")}},
	})
	p := w.keepmesh(h, "vrrp_instance VI_1 {\n    native_ipv6\n    interface eth0\n    virtual_router_id 1\n    advert_int 0.1\n    no_virtual_ipaddress\n"+
		"    virtual_ipaddress_excluded {\n        10.9.0.101/24\n    }\n}\n")
	a := w.next(t, 0, waitTimeout, "an advert", func(heard) bool { return true })
	if !a.Src.Is6() || a.Version != 3 || len(a.VIPs) != 0 {
		t.Errorf("it sends %+v", a)
	}
	w.holds("10.9.0.101", "n1")
	if strings.Contains(p.Output(), "no address is given") {
		t.Error("the missing address is reported as a problem")
	}
}

// receiveBuffers returns the receive buffer sizes of the VRRP sockets of a process and its
// children.
func receiveBuffers(t *testing.T, pid int) []int { return buffersOf(t, pid, unix.SO_PROTOCOL, 112) }

// buffersOf is like receiveBuffers, for the sockets whose option has the given value.
func buffersOf(t *testing.T, pid, option, value int) []int {
	t.Helper()
	p, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(p)
	var out []int
	fds, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	for _, e := range fds {
		n, _ := strconv.Atoi(e.Name())
		fd, err := unix.PidfdGetfd(p, n, 0)
		if err != nil {
			continue // closed in the meantime
		}
		if have, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, option); err == nil && have == value {
			size, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
			out = append(out, size)
		}
		unix.Close(fd)
	}
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, thread := range threads {
		children, _ := os.ReadFile(thread)
		for child := range strings.FieldsSeq(string(children)) {
			n, _ := strconv.Atoi(child)
			out = append(out, buffersOf(t, n, option, value)...)
		}
	}
	return out
}

// A socket's buffer is the sum of what its instances request, which the kernel doubles.
func TestReceiveBufferOfTheInstances(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Keepalived)
	for _, program := range []string{"keepalived", "keepmesh"} {
		w := newWorld(t)
		h := w.host("n1", "eth0", "10.9.0.1/24")
		p := programs[program](w, h, alertInstance(1, "kernel_rx_buf_size 30000")+alertInstance(2, "kernel_rx_buf_size 20000"))
		w.holds("10.9.0.102", "n1")
		pid, _ := p.PID()
		if got := receiveBuffers(t, pid); !slices.Contains(got, 100000) {
			t.Errorf("%s: buffers of %v bytes", program, got)
		}
		if program == "keepmesh" {
			w.reload(h, p, alertInstance(1, "kernel_rx_buf_size 40000")+alertInstance(2, ""))
			w.eventually("the new size", func() bool { return slices.Contains(receiveBuffers(t, pid), 80000) }, p.Output)
		}
	}
}
