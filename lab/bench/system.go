package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

const (
	keepalived = "keepalived"
	keepmesh   = "keepmesh"
	meshed     = "keepmesh+mesh" // its files name no policy and no speed, so three nodes fence
	unfenced   = "keepmesh, availability"
)

// waitTimeout is the timeout for every wait. It is not part of any measurement.
const waitTimeout = 30 * time.Second

// perInterface is how many virtual routers share an interface where there are more than fit on one.
const perInterface = 250

// setup is the VRRP configuration of a measure.
type setup struct {
	version   int
	interval  time.Duration
	instances int                // 0 is one
	extra     map[int]netip.Addr // one more address of an instance
	apart     bool               // the mesh has a network of its own
	probed    uint16             // the port of probe_listen; 0: there is none
	addresses int                // of the first instance; 0 is one
	servers   int                // real servers in a pushed configuration, without checkers
	check     string             // a vrrp_script named chk, which every instance tracks; empty: none

	alsoTracked []string // the names of further scripts in check

	lines   string // more lines for every instance
	gateway bool   // the nodes have a default route to the client

	endConnections bool
	noPreempt      bool
	spread         bool // the instances form a pool
	rotate         int  // the number of nodes over which the priorities rotate; 0: they do not
}

func (s setup) String() string {
	text := fmt.Sprintf("v%d %s", s.version, s.interval)
	if s.instances > 1 {
		text = fmt.Sprintf("%d x %s", s.instances, text)
	}
	return text
}

func (s setup) count() int { return max(s.instances, 1) }

func (s setup) interfaces() int {
	if s.count() <= 255 {
		return 1
	}
	return (s.count() + perInterface - 1) / perInterface
}

// on returns the interface and VRID of the n-th instance.
func (s setup) on(n int) router {
	if s.interfaces() == 1 {
		return router{"eth0", uint8(n + 1)}
	}
	return router{fmt.Sprintf("eth%d", n/perInterface), uint8(n%perInterface + 1)}
}

// vip is the address of the n-th instance.
func vip(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 100, byte(n / 200), byte(n%200 + 1)}) }

// skew is Skew_Time (RFC 3768 section 6.1, RFC 9568 section 6.1).
func (s setup) skew(priority int) time.Duration {
	base := s.interval
	if s.version == 2 {
		base = time.Second
	}
	return time.Duration(256-priority) * base / 256
}

// down returns the Master_Down_Interval.
func (s setup) down(priority int) time.Duration { return 3*s.interval + s.skew(priority) }

// tracked returns the names of the scripts in check.
func (s setup) tracked() []string { return append([]string{"chk"}, s.alsoTracked...) }

func (s setup) conf(priority int) string {
	var b strings.Builder
	b.WriteString(s.check)
	track := ""
	if s.check != "" {
		track = " track_script {\n  " + strings.Join(s.tracked(), "\n  ") + "\n }\n"
	}
	if s.endConnections {
		b.WriteString("global_defs {\n #keepmesh: end_connections\n}\n")
	}
	for n := range s.count() {
		r := s.on(n)
		var vips strings.Builder
		vips.WriteString(vip(n).String() + "/32")
		for k := 1; n == 0 && k < s.addresses; k++ {
			vips.WriteString("\n  " + vip(k).String() + "/32")
		}
		if more, ok := s.extra[n]; ok {
			vips.WriteString("\n  " + more.String() + "/32")
		}
		fmt.Fprintf(&b, "vrrp_instance VI_%d {\n state BACKUP\n interface %s\n virtual_router_id %d\n version %d\n %s\n advert_int %g\n virtual_ipaddress {\n  %s\n }\n%s}\n",
			n+1, r.iface, r.vrid, s.version, s.placement(n, priority), s.interval.Seconds(), vips.String(), track+s.lines)
	}
	return b.String()
}

// system is one product in a lab of its own.
type system struct {
	*bench
	name  string
	setup setup
	lab   *lab.Lab
	tape  *tape
	nodes []*node
	env   []string // of the daemons
}

type node struct {
	host     *lab.Host
	addr     string
	priority int
	bin      string
	cloud    string // its cloud_address; empty: it has none
	proc     *lab.Proc
	started  []*lab.Proc // every daemon that has run on the host, proc last
}

// side creates systems side by side, each in a lab with one host per priority, without starting any
// daemon. They are closed when part returns.
func (b *bench) side(ctx context.Context, names []string, s setup, priorities []int, part func([]*system)) {
	var all []*system
	err := attempt(func() {
		for _, name := range names {
			y := &system{bench: b, name: name, setup: s.forSystem(name), tape: &tape{}}
			y.lab = must(lab.New(ctx, lab.Options{Name: "bench", Switches: s.switches()}))
			all = append(all, y)
			y.build(ctx, priorities)
		}
		part(all)
	})
	for _, y := range all {
		err = errors.Join(err, y.close())
	}
	checkf(err, "%s", strings.Join(names, ", "))
}

// with is side for a single system.
func (b *bench) with(ctx context.Context, name string, s setup, priorities []int, part func(*system)) {
	b.side(ctx, []string{name}, s, priorities, func(all []*system) { part(all[0]) })
}

func (s setup) switches() (names []string) {
	for i := range s.interfaces() {
		names = append(names, fmt.Sprintf("lan%d", i))
	}
	if s.apart {
		names = append(names, "mesh")
	}
	return names
}

func (y *system) build(ctx context.Context, priorities []int) {
	for i, priority := range priorities {
		n := &node{priority: priority, addr: fmt.Sprintf("10.77.0.%d", i+1), bin: y.bin}
		var opts lab.HostOptions
		if y.setup.gateway {
			opts.Gateway = netip.MustParseAddr(clientAddress)
		}
		for j, sw := range y.setup.switches() {
			opts.Interfaces = append(opts.Interfaces, lab.Iface{
				Name: fmt.Sprintf("eth%d", j), Switch: sw, Addr: netip.MustParsePrefix(fmt.Sprintf("10.77.%d.%d/24", j, i+1)),
			})
		}
		n.host = must(y.lab.Host(ctx, fmt.Sprintf("n%d", i+1), opts))
		if len(priorities) <= sharedBinary && !y.isKeepalived() {
			n.bin = filepath.Join(y.lab.Dir(), fmt.Sprintf("keepmesh%d", i+1))
			check(os.WriteFile(n.bin, must(os.ReadFile(y.bin)), 0o755))
		}
		y.nodes = append(y.nodes, n)
	}
	y.tape.record(ctx, y.lab)
}

// sharedBinary is the largest cluster in which each node gets its own copy of the binary.
const sharedBinary = 10

// close closes the lab, and returns an error if its figures are invalid.
func (y *system) close() error {
	var err error
	if y.tape.sniffer != nil {
		err = y.tape.pause()
	}
	return errors.Join(err, y.saveLogs(), y.lab.Close())
}

// saveLogs writes the output of the daemons to the directory given with -logs.
func (y *system) saveLogs() error {
	if y.logs == "" {
		return nil
	}
	if err := os.MkdirAll(y.logs, 0o755); err != nil {
		return err
	}
	prefix := time.Now().Format("150405-") + strings.ReplaceAll(y.name, ", ", "-")
	for _, n := range y.nodes {
		var output strings.Builder
		for _, p := range n.started {
			output.WriteString(p.Output())
		}
		if err := os.WriteFile(filepath.Join(y.logs, prefix+"-"+n.host.Name()+".log"), []byte(output.String()), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func (y *system) row(measure, unit string) *series {
	return y.bench.row(measure, y.setup, y.name, unit)
}

// key is the cluster key, 32 bytes in base64. It protects nothing.
const key = "a2VlcG1lc2gtYmVuY2gta2V5LW9mLTMyLWJ5dGVzISE=\n"

func (y *system) start(nodes ...*node) {
	for _, n := range nodes {
		y.launch(n)
	}
}

func (y *system) launch(n *node) {
	h := n.host
	text := y.setup.conf(n.priority)
	if n.cloud != "" {
		text = strings.ReplaceAll(text, " virtual_ipaddress", " cloud_address "+n.cloud+"\n virtual_ipaddress")
	}
	check(h.WriteFile(lab.KeepalivedConf, 0o644, []byte(text)))
	argv := []string{"keepalived", "-n", "-l", "-D", "-G", "-f", lab.KeepalivedConf,
		"-p", "/run/keepalived.pid", "-r", "/run/vrrp.pid", "-c", "/run/checkers.pid"}
	if !y.isKeepalived() {
		argv = []string{n.bin, "run", "-D", "-f", lab.KeepalivedConf, "--run-dir", lab.RunDir}
	}
	if y.meshed() {
		check(h.WriteFile("/etc/keepmesh/gossip.key", 0o600, []byte(key)))
		// In a large cluster, three nodes bootstrap and the others join them.
		first := y.nodes
		if len(first) > sharedBinary {
			first = first[:3]
		}
		var join []string
		for _, m := range first {
			join = append(join, y.bind(m))
		}
		more := ""
		if y.setup.probed != 0 {
			more = fmt.Sprintf(" probe_listen 0.0.0.0:%d %s\n", y.setup.probed, vip(0))
		}
		if v := y.speed(); v != "" {
			more += " failover_speed " + v + "\n fencing {\n  policy quorum\n }\n"
		}
		if y.name == unfenced {
			more += " fencing {\n  policy availability\n }\n"
		}
		conf := fmt.Sprintf("mesh {\n cluster_name bench\n node_name %s\n bind %s\n port 7946\n join { %s }\n bootstrap_expect %d\n data_dir /var/lib/keepmesh\n encrypt_key_file /etc/keepmesh/gossip.key\n%s}\n",
			h.Name(), y.bind(n), strings.Join(join, " "), len(first), more)
		check(h.WriteFile(lab.MeshConf, 0o600, []byte(conf)))
		argv = append(argv, "--mesh", lab.MeshConf)
	}
	n.proc = must(h.Start(lab.Cmd{Argv: argv, Env: y.env}))
	n.started = append(n.started, n.proc)
}

// tuned is keepalived as an expert would set it up: VRRPv3 with adverts every 0.1 s.
const tuned = "keepalived, tuned"

// forSystem returns the setup that a system runs in place of a measure's.
func (s setup) forSystem(name string) setup {
	switch name {
	case tuned:
		s.version, s.interval = 3, 100*time.Millisecond
	case tunedFastest:
		s.version, s.interval = 3, 30*time.Millisecond
	case tunedForLoss:
		s.version, s.interval = 3, 20*time.Millisecond
		s.lines = " down_timer_adverts 12\n"
	case equalTimers:
		return s.withEqualTimers()
	case recommendedPair:
		return s.asRecommended()
	case quickPair:
		s.lines = " failover_speed quick\n"
	}
	return s
}

func (y *system) isKeepalived() bool { return strings.HasPrefix(y.name, keepalived) }

func (y *system) meshed() bool { return !y.isKeepalived() && y.name != keepmesh }

// speed returns the failover_speed of a mesh under the policy quorum, or "".
func (y *system) speed() string {
	return map[string]string{speedVRRP: "vrrp", speedQuick: "quick", speedTenth: "0.1"}[y.name]
}

// bind is a node's address in the mesh.
func (y *system) bind(n *node) string {
	if !y.setup.apart {
		return n.addr
	}
	return strings.Replace(n.addr, "10.77.0.", fmt.Sprintf("10.77.%d.", y.setup.interfaces()), 1)
}

// isBackup matches what each daemon logs once it has started.
var isBackup = regexp.MustCompile(`(?i)entering backup|to=backup|VI_1.*BACKUP`)

// ready starts nodes beside a holder and waits until they are backups; in a mesh
// until they hear the holder by the peer link too.
func (y *system) ready(ctx context.Context, nodes ...*node) {
	y.start(nodes...)
	for _, n := range nodes {
		must(n.proc.WaitOutput(ctx, isBackup))
		y.hearsMesh(ctx, n)
	}
}

// hearsMesh waits until a node hears adverts by the peer link.
func (y *system) hearsMesh(ctx context.Context, n *node) {
	if !y.meshed() {
		return
	}
	until(ctx, 100*time.Millisecond, func() (bool, string) {
		s, err := n.status(ctx)
		heard := len(s.Instances) > 0 && slices.ContainsFunc(s.Instances[0].Peers, func(p peer) bool {
			return p.MeshHeardMS != nil && time.Duration(*p.MeshHeardMS)*time.Millisecond < max(3*y.setup.interval, time.Second)
		})
		return heard, fmt.Sprintf("%s hears nothing by the peer link: %v %+v", n.host.Name(), err, s)
	})
}

// settled starts all nodes. The first runs alone until it holds the address, except under the
// policy quorum, where a single node never does. A cluster that fences by default then does so.
func (y *system) settled(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*waitTimeout)
	defer cancel()
	if y.speed() != "" {
		y.start(y.nodes...)
		y.steady(ctx)
		return
	}
	y.holds(ctx, y.nodes[0])
	y.ready(ctx, y.nodes[1:]...)
	y.awaitDefaultFence(ctx)
}

// holds starts nodes, waits until the first of them advertises every instance, and returns when it
// was started.
func (y *system) holds(ctx context.Context, nodes ...*node) (from time.Duration) {
	n := nodes[0]
	from = lab.Now()
	y.start(nodes...)
	err := y.tape.await(ctx, func(all []advert) bool {
		seen := map[router]bool{}
		for _, a := range all {
			if a.at >= from && a.host == n.host.Name() && a.priority != 0 {
				seen[a.router] = true
			}
		}
		return len(seen) == y.setup.count()
	})
	checkf(err, "waiting for %s of %s to be master; its output ends with %q", n.host.Name(), y.name, tail(n.proc.Output()))
	return from
}

func (y *system) node(host string) *node {
	if at := slices.IndexFunc(y.nodes, func(n *node) bool { return n.host.Name() == host }); at >= 0 {
		return y.nodes[at]
	}
	return nil
}

func (n *node) pids() []int {
	outside, _ := n.proc.PID()
	return tree(outside)
}

func tail(s string) string { return s[max(0, len(s)-600):] }
