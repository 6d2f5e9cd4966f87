package e2e

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// turnoverTimeout bounds each wait of a turnover. It covers several changes of the voters.
const turnoverTimeout = 2 * time.Minute

// scalingGroup is a cluster whose machines all boot from the same files, with a new name each. A
// host that was terminated is used again, with an empty disk.
type scalingGroup struct {
	*cloudFleet
	rnd      *rand.Rand
	size     int       // 2, or 3 under fencing_policy quorum
	provider string    // the arguments of cloud_address
	live     []*member // oldest first
	free     []*member
	services map[*member]net.Listener // of the machines whose service runs
	launched int
	pushes   int    // attempts so far
	active   string // the marker of the last acknowledged push
}

func newScalingGroup(t *testing.T, provider string, size int, seed uint64) *scalingGroup {
	t.Helper()
	g := &scalingGroup{rnd: rand.New(rand.NewPCG(seed, uint64(size))), size: size, services: map[*member]net.Listener{}}
	opt := fleetOptions{nodes: 2*size + 1, expect: size}
	var metadata func(n int) http.Handler
	if provider == "aws" {
		c, e := newAWSFleet(t, opt)
		g.cloudFleet, g.provider = c, "aws "+options(0, 80, "")
		metadata = func(n int) http.Handler { return e.Metadata(fmt.Sprint("eni-0", n)) }
	} else {
		c, h := newHetznerFleet(t, opt)
		g.cloudFleet, g.provider = c, "hetzner "+options(0, 80, "/v1")
		metadata = func(n int) http.Handler { return h.Metadata(4711000 + n) }
	}
	handlers := map[string]http.Handler{} // by the address of the machine
	for n, m := range g.nodes {
		handlers[g.addr(m)] = metadata(n + 1)
	}
	g.listen(8000, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handlers[netip.MustParseAddrPort(r.RemoteAddr).Addr().String()].ServeHTTP(w, r)
	}))
	g.free = slices.Clone(g.nodes)
	g.launch(size)
	g.awaitReady()
	g.mustCLI(g.live[0], "cluster", "put", "origin", "first")
	g.mustPush(g.live[0])
	return g
}

// configuration has an address in the cloud, and one on the LAN whose holders a prober can count.
func (g *scalingGroup) configuration(marker string) string {
	const instance = "vrrp_instance %s {\n    interface eth0\n    virtual_router_id %d\n    nopreempt\n    %s\n    virtual_ipaddress {\n        %s\n    }\n}\n"
	if g.size == 2 {
		marker += "\n    failover_speed quick" // as in the README
	}
	return fmt.Sprintf(instance, fleetName, fleetVRID, marker, fleetVIP+"/24") +
		fmt.Sprintf(instance, "VI_cloud", fleetVRID+1, "cloud_address "+g.provider, cloudVIP+"/32")
}

func (g *scalingGroup) addr(m *member) string { return g.meshAddr(slices.Index(g.nodes, m) + 1) }

// launch starts machines, and returns the last one.
func (g *scalingGroup) launch(count int) *member {
	g.t.Helper()
	added := slices.Clone(g.free[:count])
	g.free, g.live = g.free[count:], append(g.live, added...)
	var seeds []string
	for _, m := range g.live {
		seeds = append(seeds, g.addr(m))
	}
	for _, m := range added {
		g.launched++
		m.conf = g.configuration("")
		m.mesh = fmt.Sprintf("mesh {\n    cluster_name edge\n    node_name m%d\n    bind %s\n    join { %s }\n    bootstrap_expect %d\n"+
			"    data_dir /var/lib/keepmesh\n    encrypt_key_file %s\n}\n", g.launched, g.addr(m), strings.Join(seeds, " "), g.size, gossipKey)
		if g.size > 2 {
			m.mesh = underQuorum("")(0, m.mesh)
		}
		if !m.Alive() {
			g.boot(m)
			g.wipe(m)
		}
		g.startService(m)
		g.start(m)
	}
	return added[count-1]
}

// signalStop signals all processes of a daemon and stops the service, as systemd does at a shutdown.
func (g *scalingGroup) signalStop(m *member) {
	g.t.Helper()
	children := []int{g.pid(m, pidVRRP), g.pid(m, pidMesh)}
	g.signal(m.proc, syscall.SIGTERM)
	_ = m.Signal(syscall.SIGTERM, children...) // they may have ended already
	g.stopService(m)
}

func stillRuns(m *member) string {
	if m.running() {
		return "it runs"
	}
	return ""
}

// other returns the oldest machine except m.
func (g *scalingGroup) other(m *member) *member {
	return g.live[slices.IndexFunc(g.live, func(x *member) bool { return x != m })]
}

// terminate shuts machines down together. Clients must not have to wait for the votes to move.
func (g *scalingGroup) terminate(machines ...*member) {
	g.t.Helper()
	defer g.watchClients()()
	for _, m := range machines {
		g.signalStop(m)
	}
	for _, m := range machines {
		g.await(m.Name()+" to stop", func() string { return stillRuns(m) })
	}
	for _, m := range machines {
		g.crash(m)
	}
}

func (g *scalingGroup) crash(m *member) {
	g.t.Helper()
	g.stopService(m)
	g.powerOff(m)
	g.live = slices.DeleteFunc(slices.Clone(g.live), func(x *member) bool { return x == m })
	g.free = append(g.free, m)
}

// await polls until pending returns "".
func (g *scalingGroup) await(what string, pending func() string) {
	g.t.Helper()
	for end := time.Now().Add(turnoverTimeout); ; time.Sleep(250 * time.Millisecond) {
		reason := pending()
		if reason == "" {
			return
		}
		if time.Now().After(end) {
			noteTimeout(g.t)
			g.t.Fatalf("timed out waiting for %s: %s", what, reason)
		}
	}
}

func (g *scalingGroup) awaitStatus(m *member, what string, ok func(*status.Status) bool) {
	g.t.Helper()
	g.await(m.Name()+" to "+what, func() string {
		if s, err := g.ask(m); err != nil || !ok(&s) {
			return fmt.Sprintf("%v %s %q", err, brief(&s), s.Pending())
		}
		return ""
	})
}

func isReady(s *status.Status) bool {
	return s.Quorum.Have && s.Quorum.Settling == "" && len(s.MissingVotes()) == 0
}

// awaitReady waits until all machines are members of a cluster without dead voters.
func (g *scalingGroup) awaitReady() {
	g.t.Helper()
	for _, m := range g.live {
		g.awaitStatus(m, "be ready", func(s *status.Status) bool {
			return isReady(s) && s.Quorum.Alive == s.Quorum.Voters && s.Quorum.Voters >= g.size
		})
	}
}

func (g *scalingGroup) nextMarker() string {
	g.pushes++
	return fmt.Sprint("garp_master_refresh ", 1000+g.pushes)
}

// mustPush repeats a push until it is acknowledged. One that overlaps a change of the members may be refused.
func (g *scalingGroup) mustPush(m *member) {
	g.t.Helper()
	marker := g.nextMarker()
	g.await("a push on "+m.Name(), func() string {
		if code, out := g.push(m, g.configuration(marker), "--now"); code != 0 {
			return "it fails: " + out
		}
		return ""
	})
	g.active = marker
}

// verify checks that all machines are in the first cluster and run the last push, and that both
// addresses are served.
func (g *scalingGroup) verify() {
	g.t.Helper()
	for _, m := range g.live {
		g.await(m.Name()+" to have the first cluster's values and the last push", func() string {
			if _, out := g.cli(m, "cluster", "get", "origin"); !strings.Contains(out, "first") {
				return "the value is " + out
			}
			s, err := g.ask(m)
			if err != nil {
				return err.Error()
			}
			if _, out := g.cli(m, "config", "show", fmt.Sprint(s.Config.Version)); !strings.Contains(out, g.active) || hasConflict(&s) {
				return fmt.Sprintf("it runs version %d, %q: %s", s.Config.Version, s.Warnings, out)
			}
			return ""
		})
	}
	g.await("the addresses to be served", func() string {
		if holders, _ := g.Holders(vipOf(fleetVIP)); len(holders) != 1 || !g.isServed(fleetVIP) || !g.isServed(cloudVIP) {
			return fmt.Sprint("holders ", holders, "; ", g.moved())
		}
		return ""
	})
}

// verifyExpiry checks that the replaced machines leave the status, and that no file lists them all.
func (g *scalingGroup) verifyExpiry() {
	g.t.Helper()
	const maxIdentities = 30 // the members, and the 16 that stay barred
	for _, m := range g.live {
		g.awaitStatus(m, "forget the replaced machines", func(s *status.Status) bool { return len(s.Members) == g.size && len(s.Pending()) == 0 })
		if names := g.text(m.Host, "/var/lib/keepmesh/member_names", "."); strings.Count(names, ":") > maxIdentities {
			g.t.Errorf("%s still knows %s", m.Name(), names)
		}
	}
}
