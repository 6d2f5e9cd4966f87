package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// What every fleet has in common.
const (
	fleetVIP  = "10.7.0.100"
	fleetVRID = 51
	fleetName = "VI_1"
	meshLAN   = "mesh" // the second switch
	gossipKey = "/etc/keepmesh/gossip.key"
	keyText   = "q83vASNFZ4mrze8BI0VniavN7wEjRWeJq83vASNFZ4k=\n"
	pidVRRP   = lab.RunDir + "/vrrp.pid"
	pidMesh   = lab.RunDir + "/cluster.pid"
)

// fleet is a set of nodes and a client on one LAN. With the option apart, the mesh has its own
// switch.
type fleet struct {
	*world
	opt   fleetOptions
	nodes []*member
}

// step runs a subtest with a view of the fleet whose helpers fail that subtest. Steps share the
// nodes and build on each other, so a failed step ends the test.
func (f *fleet) step(name string, run func(t *testing.T, f *fleet)) {
	f.t.Helper()
	if f.t.Failed() {
		f.t.FailNow() // the repeat of a later step would hide this failure
	}
	if !f.t.Run(name, func(t *testing.T) {
		w, view := *f.world, *f
		w.t, view.world = t, &w
		run(t, &view)
	}) {
		f.t.FailNow()
	}
}

// member is one node of a fleet, whether it runs or not.
type member struct {
	*lab.Host
	conf, mesh string
	proc       *lab.Proc
	moved      string // an address that was added after the host was created
}

type fleetOptions struct {
	nodes    int    // default 3
	apart    bool   // the mesh on the second switch
	unfenced bool   // mesh.conf names the policy availability, for a test about that policy
	plain    bool   // no mesh at all
	advert   string // seconds; "1" (default) is version 2, a fraction version 3
	expect   int    // bootstrap_expect; default: nodes
	ipvs     bool   // the daemons keep an IPVS table in memory
	more     []lab.Iface
	conf     func(n int, text string) string // n counts from 1
	mesh     func(n int, text string) string
}

// newFleet creates the hosts without starting a daemon.
func newFleet(t *testing.T, opt fleetOptions) *fleet {
	t.Helper()
	lab.Require(t, lab.Nftables)
	opt.nodes = cmp.Or(opt.nodes, 3)
	if opt.advert == "" {
		opt.advert = "1"
	}
	if opt.expect == 0 {
		opt.expect = opt.nodes
	}
	switches := []string{lab.LAN}
	if opt.apart {
		switches = append(switches, meshLAN)
	}
	f := &fleet{world: newWorld(t, switches...), opt: opt}
	for n := 1; n <= opt.nodes; n++ {
		f.add(n)
	}
	f.host("client", "eth0", "10.7.0.200/24")
	return f
}

// add creates the host of node n. The priorities are 250, 200, 150, ...
func (f *fleet) add(n int) *member {
	f.t.Helper()
	ifaces := []lab.Iface{{Name: "eth0", Addr: netip.MustParsePrefix(fmt.Sprintf("10.7.0.%d/24", n))}}
	if f.opt.apart {
		ifaces = append(ifaces, lab.Iface{Name: "eth1", Addr: netip.MustParsePrefix(fmt.Sprintf("10.8.0.%d/24", n)), Switch: meshLAN})
	}
	m := &member{Host: f.hostWith(fmt.Sprintf("n%d", n), lab.HostOptions{Interfaces: append(ifaces, f.opt.more...)})}
	m.conf, m.mesh = f.vrrpConf(n), f.meshConf(n)
	if f.opt.conf != nil {
		m.conf = f.opt.conf(n, m.conf)
	}
	if f.opt.plain {
		m.mesh = ""
	} else if f.opt.mesh != nil {
		m.mesh = f.opt.mesh(n, m.mesh)
	}
	f.write(m.Host, gossipKey, 0o600, keyText)
	f.nodes = append(f.nodes, m)
	return m
}

func fleetPriority(n int) uint8 { return uint8(300 - 50*n) }

func (f *fleet) vrrpConf(n int) string {
	version := ""
	if f.opt.advert != "1" {
		version = "global_defs {\n    vrrp_version 3\n}\n"
	}
	return fmt.Sprintf(`%svrrp_instance %s {
    state BACKUP
    interface eth0
    virtual_router_id %d
    priority %d
    advert_int %s
    virtual_ipaddress {
        %s/24
    }
}
`, version, fleetName, fleetVRID, fleetPriority(n), f.opt.advert, fleetVIP)
}

func (f *fleet) meshAddr(n int) string {
	if f.opt.apart {
		return fmt.Sprintf("10.8.0.%d", n)
	}
	return fmt.Sprintf("10.7.0.%d", n)
}

func (f *fleet) meshConf(n int) string {
	var fencing string
	if f.opt.unfenced {
		fencing = "    fencing {\n        policy availability\n    }\n"
	}
	return fmt.Sprintf(`mesh {
    cluster_name edge
    node_name n%d
    bind %s
    join { %s %s %s }
    bootstrap_expect %d
    data_dir /var/lib/keepmesh
    encrypt_key_file %s
%s}
`, n, f.meshAddr(n), f.meshAddr(1), f.meshAddr(2), f.meshAddr(3), f.opt.expect, gossipKey, fencing)
}

// interval returns the advert interval.
func (f *fleet) interval() time.Duration {
	s, err := strconv.ParseFloat(f.opt.advert, 64)
	if err != nil {
		f.t.Fatal(err)
	}
	return time.Duration(s * float64(time.Second))
}

// down returns the Master_Down_Interval of node n.
func (f *fleet) down(n int) time.Duration {
	a := f.interval()
	return 3*a + a*time.Duration(256-int(fleetPriority(n)))/256
}

// node returns node n, counted from 1.
func (f *fleet) node(n int) *member { return f.nodes[n-1] }

func (f *fleet) hostNamed(name string) *lab.Host {
	f.t.Helper()
	for _, h := range f.Hosts() {
		if h.Name() == name {
			return h
		}
	}
	f.t.Fatalf("no host %q", name)
	return nil
}

// start starts the daemon of a node.
func (f *fleet) start(m *member) *lab.Proc {
	f.t.Helper()
	program := binary
	if f.opt.ipvs {
		program = "/run/with-ipvs"
		f.write(m.Host, program, 0o700, "#!/bin/sh\nKEEPMESH_IPVS=memory exec "+binary+" \"$@\"\n")
	}
	p, err := m.Keepmesh(program, m.conf, m.mesh)
	m.proc = f.started(m.Host, p, err)
	return m.proc
}

// startAll starts every node and waits until n1 is the holder. With a mesh it also waits for
// joined.
func (f *fleet) startAll() {
	f.t.Helper()
	for _, m := range f.nodes {
		f.start(m)
	}
	f.holds(fleetVIP, "n1")
	if !f.opt.plain {
		f.joined()
		f.awaitSources()
	}
}

// joined waits until the running nodes form one cluster with a leader, and hear the holder on both
// the LAN and the peer link.
func (f *fleet) joined() {
	f.t.Helper()
	for _, m := range f.nodes {
		if m.running() {
			f.cluster(m, "be joined and hear the holder on the LAN and the peer link", f.settled)
		}
	}
}

func (m *member) running() bool {
	if m.proc == nil || !m.Alive() {
		return false
	}
	select {
	case <-m.proc.Exited():
		return false
	default:
		return true
	}
}

func (f *fleet) settled(s *status.Status) bool {
	running := 0
	for _, m := range f.nodes {
		if m.running() {
			running++
			if memberStatus(s, m.Name()) != "alive" {
				return false
			}
		}
	}
	if s.DefaultFence.State == status.FencePending {
		return false // or the policy would change in the middle of a test
	}
	return s.Quorum.Have && s.Quorum.Leader != "" && s.Quorum.Voters == f.opt.expect && both(s, running)
}

// both reports whether the node is the only holder, or is a backup that hears the holder on both
// the LAN and the peer link.
func both(s *status.Status, running int) bool {
	i := found(s)
	if i == nil || i.Owner == "" || len(i.Owners) > 1 || len(i.Peers) < running-1 {
		return false
	}
	if i.Owner == s.Node {
		return true
	}
	for _, p := range i.Peers {
		if p.Node == i.Owner {
			return p.HeardMS != nil && p.MeshHeardMS != nil && i.Fencing.Verdict == ""
		}
	}
	return false
}

// found returns the fleet's instance in a status, or nil.
func found(s *status.Status) *status.Instance {
	for i := range s.Instances {
		if s.Instances[i].Name == fleetName {
			return &s.Instances[i]
		}
	}
	return nil
}

func memberStatus(s *status.Status, name string) string {
	for _, m := range s.Members {
		if m.Name == name {
			return m.Status
		}
	}
	return ""
}

// ask queries a node for the status of the whole cluster.
func (f *fleet) ask(m *member) (status.Status, error) {
	dir, err := m.Outside(lab.RunDir)
	if err != nil {
		return status.Status{}, err
	}
	ctx, cancel := context.WithTimeout(f.t.Context(), 5*time.Second)
	defer cancel()
	return client.New(dir).Status(ctx)
}

// cluster waits until a node's status satisfies ok.
func (f *fleet) cluster(m *member, what string, ok func(*status.Status) bool) status.Status {
	f.t.Helper()
	var s status.Status
	var err error
	f.eventually(m.Name()+" to "+what, func() bool {
		s, err = f.ask(m)
		return err == nil && ok(&s)
	}, func() string { return fmt.Sprintf("%v %s", err, brief(&s)) })
	return s
}

// brief formats a status for failure messages.
func brief(s *status.Status) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s quorum %+v members", s.Node, s.Quorum)
	for _, m := range s.Members {
		fmt.Fprintf(&b, " %s=%s", m.Name, m.Status)
	}
	for _, i := range s.Instances {
		fmt.Fprintf(&b, "; %s %s owner %q %v verdict %q (%s) reason %q", i.Name, i.State, i.Owner, i.Owners, i.Fencing.Verdict, i.Fencing.Text, i.Reason)
		for _, p := range i.Peers {
			fmt.Fprintf(&b, " [%s %s live %v lan %s mesh %s %s]", p.Node, p.State, p.Live, ms(p.HeardMS), ms(p.MeshHeardMS), p.Verdict)
		}
	}
	for _, w := range s.Warnings {
		fmt.Fprintf(&b, " ! %s", w)
	}
	return b.String()
}

func ms(v *int64) string {
	if v == nil {
		return "-"
	}
	return strconv.FormatInt(*v, 10)
}

// verdict waits until a node's own status has a verdict, "" for none.
func (f *fleet) verdict(m *member, want string) *status.Instance {
	f.t.Helper()
	return f.reports(m.Host, fleetName, "to have the verdict "+strconv.Quote(want), func(i *status.Instance) bool { return i.Fencing.Verdict == want })
}

// happened waits for an event on a node that matches expr.
func (f *fleet) happened(m *member, expr string) string {
	f.t.Helper()
	re := regexp.MustCompile(expr)
	var match string
	var all []string
	f.eventually("an event of "+m.Name()+" like "+expr, func() bool {
		all = f.history(m)
		for _, text := range all {
			if re.MatchString(text) {
				match = text
				return true
			}
		}
		return false
	}, func() string { return "\n" + strings.Join(all, "\n") })
	return match
}

// history returns a node's event log, oldest first.
func (f *fleet) history(m *member) []string {
	dir, err := m.Outside(lab.RunDir)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(f.t.Context(), 5*time.Second)
	defer cancel()
	var out []string
	_ = client.New(dir).NodeEvents(ctx, time.Time{}, false, func(e events.Event) error {
		out = append(out, e.Kind+" "+e.Instance+" "+e.Text)
		return nil
	})
	return out
}

// cli runs keepmesh on a node as an operator would, and returns its exit code and output.
func (f *fleet) cli(m *member, args ...string) (int, string) {
	f.t.Helper()
	return f.code(m.Host, append([]string{binary}, append(args, "--run-dir", lab.RunDir)...)...)
}

// pid reads one of a node's pid files.
func (f *fleet) pid(m *member, file string) int {
	f.t.Helper()
	text := f.text(m.Host, file, `^\d+\n$`)
	n, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil {
		f.t.Fatal(err)
	}
	return n
}

func (f *fleet) freeze(m *member, pid int) {
	f.t.Helper()
	if err := m.Freeze(deadline(f.t, waitTimeout), pid); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) thaw(m *member, pid int) {
	f.t.Helper()
	if err := m.Thaw(deadline(f.t, waitTimeout), pid); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) killPID(m *member, pid int) {
	f.t.Helper()
	if err := m.Signal(sigKILL, pid); err != nil {
		f.t.Fatal(err)
	}
}

// powerOff kills a host at once and returns the time.
func (f *fleet) powerOff(m *member) time.Duration {
	f.t.Helper()
	if err := m.Kill(); err != nil {
		f.t.Fatal(err)
	}
	return lab.Now()
}

// powerOn boots a host and starts its daemon.
func (f *fleet) powerOn(m *member) {
	f.t.Helper()
	f.boot(m)
	f.start(m)
}

func (f *fleet) boot(m *member) {
	f.t.Helper()
	if err := m.Boot(deadline(f.t, time.Minute)); err != nil {
		f.t.Fatal(err)
	}
	if m.moved != "" {
		f.run(m.Host, "ip", "addr", "add", m.moved+"/24", "dev", "eth0")
	}
}

// drop makes the switch drop an IP protocol on the given paths.
func (f *fleet) drop(protocol uint8, paths ...lab.Path) *lab.Fault {
	f.t.Helper()
	x, err := f.DropProtocol(deadline(f.t, waitTimeout), protocol, paths...)
	if err != nil {
		f.t.Fatal(err)
	}
	return x
}

// cutMesh drops all traffic between the nodes except VRRP: gossip, Raft and the peer link.
func (f *fleet) cutMesh() []*lab.Fault {
	f.t.Helper()
	return []*lab.Fault{f.cutPort(7946), f.cutPort(7947)}
}

func (f *fleet) cutPort(port uint16) *lab.Fault {
	f.t.Helper()
	x, err := f.DropPort(deadline(f.t, waitTimeout), port)
	if err != nil {
		f.t.Fatal(err)
	}
	return x
}

// heal checks that each fault has matched frames, and undoes it.
func (f *fleet) heal(faults ...*lab.Fault) {
	f.t.Helper()
	for _, x := range faults {
		if hits, err := x.Hits(); err != nil || hits == 0 {
			f.t.Errorf("the fault %q matched %d frames, %v", x, hits, err)
		}
		f.undo(x)
	}
}

// dropInput drops all frames to one interface of a host. Frames from it still pass.
func (f *fleet) dropInput(m *member, iface string) (undo func()) {
	f.t.Helper()
	port, err := m.Port(iface)
	if err != nil {
		f.t.Fatal(err)
	}
	f.run(f.Switch(), "nft", "table bridge deaf { chain c { type filter hook forward priority 0; oifname \""+port+"\" drop; }; }")
	return func() {
		f.t.Helper()
		f.run(f.Switch(), "nft", "delete table bridge deaf")
	}
}

// alone uses the tape and the kernels to check that only host has advertised and held the address
// since the given time. It first waits until atLeast has passed.
func (f *fleet) alone(since time.Duration, host string, atLeast time.Duration) {
	f.t.Helper()
	if left := since + atLeast - lab.Now(); left > 0 {
		f.pass(left)
	}
	to := lab.Now()
	for _, a := range f.between(since, to, "", fleetVRID) {
		if a.Host != host {
			violated(f.t, "while %s was to hold, %s advertised priority %d", host, a.Host, a.Priority)
			break
		}
	}
	f.still(fleetVIP, host)
	atMost(f.t, f.longestGap(since, to, host, fleetVRID), f.interval()*3/2+timingMargin, "%s was silent", host)
}

// takeover returns how much later than its own timer the successor sent its first advert after the
// given time. The timer started with the previous holder's last advert before that time.
func (f *fleet) takeover(after time.Duration, from string, to int) time.Duration {
	f.t.Helper()
	name := f.node(to).Name()
	first := f.next(f.t, after, waitTimeout, name+" takes over", func(a heard) bool { return a.Host == name && a.VRID == fleetVRID })
	last := f.between(0, after, from, fleetVRID)
	if len(last) == 0 {
		f.t.Fatalf("%s has sent no advert before %s took over", from, name)
	}
	return first.At - last[len(last)-1].At - f.down(to)
}

// names lists the nodes' names.
func (f *fleet) names() []string {
	var out []string
	for _, m := range f.nodes {
		out = append(out, m.Name())
	}
	slices.Sort(out)
	return out
}

// Short names for the daemon's status types.
type (
	statusOf   = status.Status
	instanceOf = status.Instance
	memberOf   = status.Member
	pathOf     = ipc.WirePath
	peerOf     = status.Peer
)

func vipOf(text string) netip.Addr { return netip.MustParseAddr(text) }

// contains reports whether any line contains text.
func contains(lines []string, text string) bool {
	return slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, text) })
}
