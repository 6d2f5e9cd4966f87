package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/monitor/alerting"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/lab"
)

// setups is a set of the clusters on which the acceptance test runs.
type setups uint8

const (
	threeFenced setups = 1 << iota // the README's three nodes
	quickPair                      // the README's pair
	threeRouted                    // three subnets, with adverts by UDP and a provider
	classicPair                    // a MASTER and a BACKUP with unicast_peer and a weighted check

	fencedSetups = threeFenced | threeRouted
	pairSetups   = quickPair | classicPair
	allSetups    = fencedSetups | pairSetups
)

var setupNames = map[setups]string{threeFenced: "three", quickPair: "pair", threeRouted: "routed", classicPair: "classic"}

// trialSite is a cluster with a gateway, which is also its provider and its webhook. A node that is cut
// off can therefore deliver no message.
type trialSite struct {
	*fleet
	setup setups

	mu       sync.Mutex
	assigned string            // the machine at which the provider has the address
	notices  []alerting.Notice // not yet taken
}

const (
	brokenFile = "/run/service-is-broken"
	postAlarm  = "#!/bin/sh\nexec curl -sf --noproxy '*' --connect-timeout 0.5 --data-binary @- http://" + cloudRouter + "/alarm\n"
)

func newTrialSite(t *testing.T, setup setups) *trialSite {
	t.Helper()
	lab.Require(t, lab.Nftables)
	size := 3
	if setup&pairSetups != 0 {
		size = 2
	}
	w := newWorld(t, lab.LAN, "s1", "s2", "s3")
	s := &trialSite{fleet: &fleet{world: w, opt: fleetOptions{expect: size}}, setup: setup, assigned: "-"}
	ports := []lab.Iface{{Name: "eth0", Addr: netip.MustParsePrefix(cloudRouter + "/24")}}
	var seeds []string
	for n := 1; n <= size; n++ {
		seeds = append(seeds, s.address(n, n).String())
	}
	for n := 1; n <= size; n++ {
		own := lab.Iface{Name: "eth0", Addr: netip.PrefixFrom(s.address(n, n), 24)}
		if setup == threeRouted {
			own.Switch = fmt.Sprint("s", n)
			ports = append(ports, lab.Iface{Name: fmt.Sprint("eth", n), Addr: netip.PrefixFrom(s.address(n, 250), 24), Switch: own.Switch})
		}
		m := &member{Host: s.hostWith(fmt.Sprint("n", n), lab.HostOptions{Interfaces: []lab.Iface{own}, Gateway: s.address(n, 250)})}
		m.conf = s.file(n)
		m.mesh = edit(t, s.meshConf(n), "bind "+s.meshAddr(n), "bind "+seeds[n-1], "10.7.0.1 10.7.0.2 10.7.0.3", strings.Join(seeds, " "))
		s.write(m.Host, gossipKey, 0o600, keyText)
		s.write(m.Host, "/etc/keepmesh/alarm", 0o755, postAlarm)
		s.write(m.Host, "/etc/keepmesh/move", 0o755, strings.Replace(moveAddress, "NODE", m.Name(), 1))
		s.nodes = append(s.nodes, m)
	}
	gateway := s.hostWith("gateway", lab.HostOptions{Interfaces: ports, Sysctls: map[string]string{"net.ipv4.ip_forward": "1"}})
	l, err := gateway.Listen("tcp", cloudRouter+":80")
	s.must(err)
	server := &http.Server{Handler: s, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return s
}

func (s *trialSite) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// address returns an address in the subnet of node n.
func (s *trialSite) address(n, host int) netip.Addr {
	if s.setup != threeRouted {
		n = 0
	}
	return mustAddr(fmt.Sprintf("10.7.%d.%d", n, host))
}

// file returns the keepalived.conf of node n. failover_speed is 2 and not quick, so that a busy machine
// moves nothing.
func (s *trialSite) file(n int) string {
	lines, vip := "nopreempt\nend_connections\nfailover_speed 2\n", fleetVIP+"/24"
	weight := 0
	if s.setup&fencedSetups != 0 {
		lines += "fencing_policy quorum\n"
	}
	if s.setup == threeRouted {
		lines += "advert_transport udp\ncloud_address exec /etc/keepmesh/move\n"
		vip = cloudVIP + "/32"
	}
	if s.setup == classicPair {
		lines = fmt.Sprintf("state %s\npriority %d\nunicast_src_ip 10.7.0.%d\nunicast_peer {\n10.7.0.%d\n}\n", []string{"MASTER", "BACKUP"}[n-1], 102-n, n, 3-n)
		weight = 2
	}
	return fmt.Sprintf(`global_defs {
    enable_script_security
    script_user root
    notify_alarm /etc/keepmesh/alarm root
}
vrrp_script service {
    script "/usr/bin/test ! -e %s"
    interval 2
    weight %d
}
vrrp_instance %s {
    interface eth0
    virtual_router_id %d
    %s
    virtual_ipaddress {
        %s
    }
    track_script {
        service
    }
}
`, brokenFile, weight, fleetName, fleetVRID, lines, vip)
}

// ServeHTTP answers postAlarm and moveAddress.
func (s *trialSite) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch words := strings.Split(strings.Trim(r.URL.Path, "/"), "/"); {
	case words[0] == "alarm":
		var n alerting.Notice
		if err := json.NewDecoder(r.Body).Decode(&n); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		s.notices = append(s.notices, n)
	case words[1] == "self":
		fmt.Fprintf(w, "0\nvm-%s\n", words[0])
	case words[1] == "move":
		s.assigned = words[2]
		fmt.Fprintln(w, "0")
	default:
		fmt.Fprintf(w, "0\n%s %s\n", cloudVIP, s.assigned)
	}
}

func (s *trialSite) takeNotices() []alerting.Notice {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := s.notices
	s.notices = nil
	return list
}

// filter drops packets in a node's firewall.
func (s *trialSite) filter(m *member, input, output string) (repair func()) {
	s.run(m.Host, "nft", fmt.Sprintf("table inet cut { chain i { type filter hook input priority 0; %s drop; }; "+
		"chain o { type filter hook output priority 0; %s drop; }; }", input, output))
	return func() { s.run(m.Host, "nft", "delete table inet cut") }
}

// ordinaryFault is a step of an acceptance test.
type ordinaryFault struct {
	endsDaemon bool // the node's daemon cannot be queried until the repair
	inject     func(s *trialSite, m *member) (repair func())
}

var ordinaryFaults = map[string]ordinaryFault{
	"stop": {true, func(s *trialSite, m *member) func() {
		s.stop(m.proc)
		return func() { s.start(m) }
	}},
	"kill": {true, func(s *trialSite, m *member) func() {
		s.must(m.proc.Crash(deadline(s.t, waitTimeout)))
		return func() { s.start(m) }
	}},
	"power": {true, func(s *trialSite, m *member) func() {
		s.powerOff(m)
		return func() { s.powerOn(m) }
	}},
	"freeze": {true, func(s *trialSite, m *member) func() {
		pids := []int{s.pid(m, pidVRRP), s.pid(m, pidMesh)}
		_, guardian := m.proc.PID()
		s.must(m.Freeze(deadline(s.t, waitTimeout), append(pids, guardian)...))
		return func() { s.must(m.Thaw(deadline(s.t, waitTimeout), append(pids, guardian)...)) }
	}},
	"service": {false, func(s *trialSite, m *member) func() {
		s.write(m.Host, brokenFile, 0o600, "")
		return func() { s.must(m.Remove(brokenFile)) }
	}},
	"link": {false, func(s *trialSite, m *member) func() {
		fault, err := m.CarrierDown("eth0")
		s.must(err)
		return func() { s.undo(fault) }
	}},
	"port": {false, func(s *trialSite, m *member) func() {
		fault, err := m.Blackhole(deadline(s.t, waitTimeout), "eth0")
		s.must(err)
		return func() { s.undo(fault) }
	}},
	"firewall": {false, func(s *trialSite, m *member) func() {
		others := xslices.Map(slices.DeleteFunc(slices.Clone(s.nodes), func(x *member) bool { return x == m }), bindOf)
		set := "{ " + strings.Join(others, ", ") + " }"
		return s.filter(m, "ip saddr "+set, "ip daddr "+set)
	}},
	"vrrp": {false, func(s *trialSite, m *member) func() {
		if s.setup == threeRouted {
			return s.filter(m, "udp dport 7947", "udp dport 7947")
		}
		return s.filter(m, "ip protocol 112", "ip protocol 112")
	}},
	"maintenance": {false, func(s *trialSite, m *member) func() {
		s.mustCLI(m, "maintenance", "on", "--for", "1h")
		return func() { s.mustCLI(m, "maintenance", "off") }
	}},
}
