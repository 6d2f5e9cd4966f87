package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

const probePort = "61000"

// balancer starts a load balancer that probes like the named example, but ten times as often. A probe
// may take a second, as with Google: the balancer is a part of this process, which is often 0.1 s late.
func (f *fleet) balancer(name, address string) *lab.Balancer {
	f.t.Helper()
	p, err := lab.ReadProbing("../../deploy/examples/load-balancer/" + name + ".sh")
	if err != nil || strconv.Itoa(int(p.Port)) != probePort {
		f.t.Fatalf("%s.sh: %+v, %v", name, p, err)
	}
	p.Interval /= 10
	p.Timeout = time.Second
	var nodes []netip.Addr
	for n := range f.nodes {
		nodes = append(nodes, mustAddr(f.meshAddr(n+1)))
	}
	b, err := f.host(name, "eth0", address).Balance(f.t.Context(), p, mustAddr(fleetVIP), nodes...)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() {
		b.Close()
		if f.t.Failed() {
			f.t.Logf("%s: %s", name, strings.Join(b.Changes(), ", "))
		}
	})
	return b
}

// pageBehind returns the page that a client behind a balancer receives.
func pageBehind(ctx context.Context, h *lab.Host) string {
	ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	var text strings.Builder
	if err := h.Get(ctx, "http://"+fleetVIP+"/", &text); err != nil {
		return ""
	}
	return text.String()
}

// serveEverywhere starts a web server on each node and adds the address to each, as clouds do.
func (f *fleet) serveEverywhere() {
	f.t.Helper()
	for _, m := range f.nodes {
		f.run(m.Host, "ip", "addr", "add", fleetVIP+"/32", "dev", "lo")
		l := f.listen(m, "0.0.0.0:80")
		s := &http.Server{Handler: http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) { fmt.Fprint(out, m.Name()) })}
		go s.Serve(l)
		f.t.Cleanup(func() { s.Close() })
	}
}

// onlyAt routes a client to each node in turn. A node that is not the holder must stay silent,
// although the address is configured on it, and must refuse probes.
func (f *fleet) onlyAt(holder string) {
	f.t.Helper()
	client := f.hostNamed("client")
	for n, m := range f.nodes {
		f.run(client, "ip", "route", "replace", fleetVIP+"/32", "via", f.meshAddr(n+1))
		ctx, cancel := context.WithTimeout(f.t.Context(), time.Second)
		var text strings.Builder
		err := client.Get(ctx, "http://"+fleetVIP+"/", &text)
		if there := m.Name() == holder; there != (err == nil) || there && text.String() != holder {
			f.t.Errorf("behind %s a client gets %q, %v", m.Name(), text.String(), err)
		}
		cancel()
		c, err := client.DialContext(f.t.Context(), "tcp", net.JoinHostPort(f.meshAddr(n+1), probePort))
		if err == nil {
			c.Close()
		}
		if (m.Name() == holder) != (err == nil) || err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
			f.t.Errorf("a probe of %s: %v", m.Name(), err)
		}
	}
}

// A balancer finds the holder by its probe port, however the previous holder failed. Clients reach
// the new holder and no other node.
func TestBalancerFollowsTheHolder(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, advert: fast, conf: func(_ int, text string) string {
		return edit(t, text, "    advert_int", "    nopreempt\n    advert_int")
	}, mesh: func(_ int, text string) string {
		return edit(t, text, "    data_dir", "    probe_listen 0.0.0.0:"+probePort+" "+fleetVIP+"\n    data_dir")
	}})
	f.serveEverywhere()
	f.start(f.node(1))
	f.inState(f.node(1).Host, fleetName, "MASTER")
	f.start(f.node(2))
	f.start(f.node(3))
	f.joined()
	all := []*lab.Balancer{f.balancer("azure", "10.7.0.210/24"), f.balancer("google", "10.7.0.211/24")}
	reach := func(after string, names ...string) string {
		t.Helper()
		first := ""
		for _, b := range all {
			got := ""
			f.eventually(fmt.Sprintf("clients behind %s to reach one of %v after %s", b.Host.Name(), names, after), func() bool {
				if now := pageBehind(t.Context(), b.Host); now != "" {
					got = now
				}
				return slices.Contains(names, got)
			}, func() string { return got })
			if first == "" {
				first = got
			} else if got != first {
				t.Errorf("after %s clients reach %s and %s", after, first, got)
			}
		}
		return first
	}
	reach("the start", "n1")
	f.onlyAt("n1")

	// The probe port does not depend on the control process.
	changes := len(all[1].Changes())
	f.killPID(f.node(1), f.pid(f.node(1), pidMesh))
	f.pass(time.Second)
	if more := all[1].Changes()[changes:]; len(more) > 0 {
		t.Errorf("the balancer saw changes after the control process died: %v", more)
	}

	f.joined()
	f.moved(f.node(1), "failover", fleetName, "--to", "n2")
	reach("a failover", "n2")

	tree, err := f.node(2).proc.Tree()
	if err != nil {
		t.Fatal(err)
	}
	if err := f.node(2).Freeze(deadline(t, waitTimeout), tree...); err != nil {
		t.Fatal(err)
	}
	reach("its daemon stalls", "n1", "n3")
	if err := all[0].Probe(t.Context(), mustAddr(f.meshAddr(2))); err == nil {
		t.Error("a frozen daemon completes handshakes")
	}
	if err := f.node(2).Thaw(deadline(t, waitTimeout), tree...); err != nil {
		t.Fatal(err)
	}
	f.joined()
	// The successor stays if its probes have already shown that it serves. Otherwise n2 outranks it.
	settled := f.cluster(f.node(2), "know the only holder", f.settled)
	holder := found(&settled).Owner
	reach("it resumes", holder)
	f.onlyAt(holder)
	if holder != "n2" {
		f.moved(f.node(1), "failover", fleetName, "--to", "n2")
		reach("another failover", "n2")
	}

	port, err := f.node(2).CarrierDown("eth0")
	if err != nil {
		t.Fatal(err)
	}
	reach("its port is dead", "n1")
	f.undo(port)
	f.joined()

	f.stop(f.node(1).proc)
	reach("an orderly stop", "n2")
	if err := f.node(2).proc.Crash(deadline(t, waitTimeout)); err != nil {
		t.Fatal(err)
	}
	reach("the last of its peers was killed", "n3")
}

// While a cloud moves an address, the other nodes get no reply from it on the LAN, although the
// holder's neighbours reply. On an ordinary LAN that would cause a takeover
// (TestPeerLinkUnheardHolderYieldsToAMajority). Here it must not, even if only the holder is configured
// for the cloud.
func TestSlowMovesChangeNoHolder(t *testing.T) {
	for name, know := range map[string]int{"all know the cloud": 3, "the holder knows it": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{unfenced: true, advert: fast, apart: true, mesh: func(n int, text string) string {
				if n > know {
					return text
				}
				return edit(t, text, "    data_dir", "    probe_listen 0.0.0.0:"+probePort+"\n    data_dir")
			}})
			f.startAll()
			// Other nodes may have been MASTER briefly at startup.
			held := func() (all []string) {
				for _, m := range f.nodes {
					i := f.reports(m.Host, fleetName, "to be known", func(*status.Instance) bool { return true })
					all = append(all, fmt.Sprintf("%s %s, %d times MASTER", m.Name(), i.State, i.Stats.BecameMaster))
				}
				return all
			}
			before := held()
			f.silenceVIP(f.node(1))
			f.pass(20 * f.interval())
			if after := held(); !slices.Equal(before, after) {
				t.Errorf("%q, then %q", before, after)
			}
		})
	}
}

// A probe port that cannot be gated, or that another program uses, stays closed, and status gives
// the reason.
func TestPortForBalancersThatStaysClosed(t *testing.T) {
	t.Parallel()
	const ungated = "global_defs {\n    #keepmesh: gate_on_stall off\n}\n"
	f := newFleet(t, fleetOptions{advert: fast, conf: func(_ int, text string) string { return ungated + text }, mesh: func(_ int, text string) string {
		return edit(t, text, "    data_dir", "    probe_listen 0.0.0.0:"+probePort+" "+fleetName+"\n    data_dir")
	}})
	m := f.node(1)
	f.start(m)
	f.inState(m.Host, fleetName, "MASTER")
	says := func(expr string) {
		t.Helper()
		f.cluster(m, "say "+expr, func(s *statusOf) bool { return regexp.MustCompile(expr).MatchString(strings.Join(s.Warnings, "\n")) })
	}
	open := func(port string, want bool) {
		t.Helper()
		f.eventually(fmt.Sprintf("port %s to be open: %t", port, want), func() bool {
			c, err := f.hostNamed("client").DialContext(t.Context(), "tcp", net.JoinHostPort(f.meshAddr(1), port))
			if err == nil {
				c.Close()
			}
			return (err == nil) == want
		}, func() string { return m.proc.Output() })
	}
	says("probe_listen 0.0.0.0:61000 stays closed: .*gate_on_stall is off")
	open(probePort, false)

	reload := func(file, text string) {
		t.Helper()
		f.write(m.Host, file, 0o644, text)
		if code, out := f.cli(m, "reload"); code != 0 {
			t.Fatalf("the reload exits with %d:\n%s", code, out)
		}
	}
	reload(lab.KeepalivedConf, strings.TrimPrefix(m.conf, ungated))
	open(probePort, true)

	taken := f.listen(m, "0.0.0.0:61001")
	reload(lab.MeshConf, edit(t, m.mesh, probePort, "61001"))
	says("probe_listen 0.0.0.0:61001 stays closed: .*address already in use")
	open(probePort, false)
	if err := taken.Close(); err != nil {
		t.Fatal(err)
	}
	open("61001", true)
	if _, text := f.cli(m, "status"); !strings.Contains(text, "probe_listen 0.0.0.0:61001 is open on n1") {
		t.Errorf("status prints\n%s", text)
	}
}

// If the load balancer's address is a host's only address, a closed gate would cut the host off.
func TestOnlyAddressOfAHostIsNotSilenced(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, apart: true, advert: fast, mesh: func(_ int, text string) string {
		return edit(t, text, "    data_dir", "    probe_listen 0.0.0.0:"+probePort+"\n    data_dir")
	}})
	own, other, client := f.node(2), f.node(3), f.hostNamed("client")
	f.shell(own.Host, "ip addr flush dev eth0 && ip addr add "+fleetVIP+"/24 dev eth0")
	f.shell(other.Host, "ip addr add "+fleetVIP+"/32 dev lo")
	for _, m := range f.nodes {
		f.start(m)
	}
	f.inState(f.node(1).Host, fleetName, "MASTER")
	f.joined()
	f.happened(own, "ALARM .*"+fleetVIP+" is the only address of interface eth0")
	answers := func(m *member) bool {
		f.run(client, "ip", "neigh", "replace", fleetVIP, "lladdr", m.MAC(0).String(), "dev", "eth0", "nud", "permanent")
		code, _ := f.code(client, "ping", "-n", "-c1", "-W1", fleetVIP)
		return code == 0
	}
	if !answers(own) || answers(other) {
		t.Error("the host's only address is silent, or that of another backup is not")
	}
}
