package demo

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

var demoVIP = netip.MustParseAddr("10.0.0.100")

const (
	demoClient  = "10.0.0.1" // also the nodes' gateway, which a pair needs for a quick failover
	keyBytes    = 32
	pairSize    = 2
	demoKeyFile = "/etc/keepmesh/gossip.key"
	// demoTimeout limits each wait for an expected event.
	demoTimeout = 15 * time.Second
)

// demoNode is one of the nodes. Its configuration is derived from these fields.
type demoNode struct {
	name     string
	addr     string
	priority int
}

var demoNodes = []demoNode{{"lb1", "10.0.0.11", 150}, {"lb2", "10.0.0.12", 100}, {"lb3", "10.0.0.13", 50}}

// skew returns Skew_Time for VRRP version 2 with one advert per second (RFC 3768, section 6.1).
func (n demoNode) skew() time.Duration { return time.Duration(256-n.priority) * time.Second / 256 }

// demoConf returns a keepalived.conf with one instance, which has the given lines too.
func demoConf(lines ...string) string {
	return fmt.Sprintf(`vrrp_instance VI_demo {
    interface eth0
    virtual_router_id 51
    %s
    virtual_ipaddress {
        %s/24
    }
}
`, strings.Join(lines, "\n    "), demoVIP)
}

// pairConf returns the node's configuration in the first scene.
func (n demoNode) pairConf() string {
	return demoConf(fmt.Sprint("priority ", n.priority), "failover_speed quick")
}

// keepalivedConf returns the node's configuration for keepalived, which needs a list of its peers
// where there is no multicast.
func (n demoNode) keepalivedConf() string {
	lines := []string{fmt.Sprint("priority ", n.priority), "unicast_src_ip " + n.addr, "unicast_peer {"}
	for _, peer := range demoNodes {
		if peer != n {
			lines = append(lines, peer.addr)
		}
	}
	return demoConf(append(lines, "}")...)
}

// seedLines returns the lines of mesh.conf by which the members find each other.
func seedLines(members []demoNode) string {
	var seeds []string
	for _, m := range members {
		seeds = append(seeds, m.addr)
	}
	return fmt.Sprintf("join { %s }\nbootstrap_expect %d\n", strings.Join(seeds, " "), len(members))
}

func (n demoNode) meshConf(members []demoNode) string {
	lines := seedLines(members)
	if !lab.HasReadOnly() {
		lines += "pushed_commands none\n" // a user's scripts would change this machine's files
	}
	return fmt.Sprintf("mesh {\ncluster_name demo\nnode_name %s\nbind %s\n%sencrypt_key_file %s\n}\n",
		n.name, n.addr, lines, demoKeyFile)
}

type demo struct {
	out    io.Writer
	screen *screen
	timing timing

	broken   int // results that were not as expected
	unproven int // such results on a machine that was too busy to measure

	foreground atomic.Int32 // the process group of the command that has the terminal, or 0

	program string
	key     string
	nodes   *trio
	other   *trio // the same nodes running keepalived; nil if not compared
}

// trio is a LAN with up to three nodes and a client.
type trio struct {
	members []demoNode
	lab     *lab.Lab
	hosts   []*lab.Host
	daemons []*lab.Proc
	clients []*client.Client // API clients of the daemons; none for keepalived
	client  *lab.Host        // the host that probes the address
}

// The kinds of LAN.
const (
	withMulticast    = true
	withoutMulticast = false
)

func newTrio(ctx context.Context, name string, members []demoNode, hasMulticast bool) (*trio, error) {
	l, err := lab.New(ctx, lab.Options{Name: name})
	if err != nil {
		return nil, err
	}
	t := &trio{lab: l, members: members, daemons: make([]*lab.Proc, len(members)), clients: make([]*client.Client, len(members))}
	add := func(host, addr string) *lab.Host {
		return script.Must(l.Host(ctx, host, lab.HostOptions{Interfaces: []lab.Iface{{Name: "eth0", Addr: netip.MustParsePrefix(addr + "/24")}}}))
	}
	if err := script.Attempt(func() {
		for _, n := range members {
			t.hosts = append(t.hosts, add(n.name, n.addr))
		}
		t.client = add("client", demoClient)
		if !hasMulticast {
			script.Must(l.DropMulticast(ctx))
		}
	}); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return t, nil
}

// begin prints the introduction, and creates the cluster's key.
func (d *demo) begin(opt Options) {
	key := make([]byte, keyBytes)
	rand.Read(key) // never fails
	// Use the executable's path, because /proc/self is different inside a lab host.
	d.program, d.key = script.Must(os.Executable()), base64.StdEncoding.EncodeToString(key)
	d.screen.say("A few nodes and a client run in network namespaces on this machine.")
	d.screen.say("Press Ctrl-C to stop and clean up.\n")
	if lab.Rootless() {
		d.screen.say(opt.needsRoot(d.program) + "\n")
	}
}

// build creates the pair of the first scene.
func (d *demo) build(ctx context.Context, compare bool) {
	if compare {
		d.buildOther(ctx)
	}
	took := d.form(ctx, demoNodes[:pairSize], withMulticast, demoNode.pairConf)
	d.awaitHolder(ctx, 0)
	d.awaitOther(ctx)
	d.screen.say(fmt.Sprintf("lb1 and lb2 formed a pair in %.1f s. They use failover_speed quick.", took.Seconds()))
	d.screen.say(fmt.Sprintf("The client probes %s 1000 times a second.", demoVIP))
	if d.screen.live {
		d.screen.say(fmt.Sprintf("A node's row shows when it answers. One block is %s s.", seconds(cellTime)))
	}
	fmt.Fprintln(d.out)
}

// form starts a cluster whose nodes have the given keepalived.conf. It returns how long they took to
// join.
func (d *demo) form(ctx context.Context, members []demoNode, hasMulticast bool, conf func(demoNode) string) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, 2*demoTimeout)
	defer cancel()
	d.nodes = script.Must(newTrio(ctx, fmt.Sprint("demo", len(members)), members, hasMulticast))
	began := time.Now()
	for i, h := range d.nodes.hosts {
		script.Check(h.WriteFile(demoKeyFile, 0o600, []byte(d.key+"\n")))
		script.Check(h.WriteFile(lab.MeshConf, 0o600, []byte(members[i].meshConf(members))))
		script.Check(h.WriteFile(lab.KeepalivedConf, 0o644, []byte(conf(members[i]))))
		d.start(ctx, i)
	}
	d.await(ctx, "the nodes did not all join", func() bool { return d.joined(ctx) })
	return time.Since(began)
}

// awaitHolder waits until a node is the only holder.
func (d *demo) awaitHolder(ctx context.Context, i int) {
	d.await(ctx, demoNodes[i].name+" should be the only holder", func() bool { return d.soleHolder() == i })
}

// soleHolder returns the index of the node that has the address, or -1 unless exactly one has it.
func (d *demo) soleHolder() int {
	names := script.Must(d.nodes.lab.Holders(demoVIP))
	return slices.IndexFunc(demoNodes, func(n demoNode) bool { return slices.Equal(names, []string{n.name}) })
}

// awaitOther waits until keepalived's lb1 holds the address, which takes VRRP's timeout after a start.
// If it does not, keepalived cannot run here, and nothing more is compared.
func (d *demo) awaitOther(ctx context.Context) {
	if d.other == nil {
		return
	}
	waiting, cancel := context.WithTimeout(ctx, demoTimeout)
	defer cancel()
	if d.other.lab.WaitHolders(waiting, demoVIP, demoNodes[0].name) == nil {
		return
	}
	script.Check(ctx.Err())
	d.screen.say("keepalived did not take its address, so it is not compared.")
	failed := d.other
	d.other = nil
	script.Check(failed.lab.Close())
}

// buildOther starts three nodes with keepalived, where it is installed.
func (d *demo) buildOther(ctx context.Context) {
	if !isInstalled("keepalived") {
		d.screen.say("keepalived is not installed, so it is not compared.")
		return
	}
	t, err := newTrio(ctx, "demo-k", demoNodes, withoutMulticast)
	if err != nil {
		return
	}
	for i, n := range demoNodes {
		if t.daemons[i], err = t.hosts[i].Keepalived(n.keepalivedConf()); err != nil {
			_ = t.lab.Close()
			return
		}
	}
	d.other = t
}

// start starts a node's daemon from the files on its disk.
func (d *demo) start(ctx context.Context, i int) {
	h := d.nodes.hosts[i]
	script.Must(h.Run(ctx, "ip", "route", "replace", "default", "via", demoClient))
	d.nodes.daemons[i] = script.Must(h.Start(lab.Cmd{Argv: []string{d.program, "run"}, ReadOnly: lab.HasReadOnly()}))
	d.nodes.clients[i] = client.New(script.Must(h.Outside(lab.RunDir)))
}

// ask returns a node's status, or nil if the node does not respond.
func (d *demo) ask(ctx context.Context, i int) *status.Status {
	s, err := d.nodes.clients[i].Status(ctx)
	if err != nil {
		return nil
	}
	return &s
}

// joined reports whether each node sees the mesh complete, with a leader.
func (d *demo) joined(ctx context.Context) bool {
	for i := range d.nodes.members {
		s := d.ask(ctx, i)
		if s == nil || !s.Quorum.Have || s.Quorum.Voters != len(d.nodes.members) {
			return false
		}
		alive := slices.DeleteFunc(s.Members, func(m status.Member) bool { return m.Status != status.MemberAlive })
		if len(alive) != len(d.nodes.members) {
			return false
		}
	}
	return true
}

// command runs keepmesh on a node, and returns both of its output streams.
func (d *demo) command(ctx context.Context, i int, args ...string) (output string, succeeded bool) {
	running, cancel := context.WithTimeout(ctx, 4*demoTimeout)
	defer cancel()
	result, err := d.nodes.hosts[i].Run(running, slices.Concat([]string{d.program}, args, []string{"--run-dir", lab.RunDir})...)
	script.Check(ctx.Err())
	return result.Stdout + result.Stderr, err == nil
}

// within returns the predicted failover time as a backup sees it. It takes a moment after startup to
// become short. If it does not, limit says why.
func (d *demo) within(ctx context.Context, backup int) (within time.Duration, limit string) {
	_ = d.wait(ctx, func() bool {
		s := d.ask(ctx, backup)
		if s == nil || len(s.Instances) != 1 || s.Instances[0].Replaced == nil {
			return false
		}
		x := s.Instances[0].Replaced
		within, limit = time.Duration(x.WithinMS)*time.Millisecond, x.Text
		return x.Stays() || (x.Why == "" && within < demoAdvert)
	})
	return within, limit
}

func (d *demo) wait(ctx context.Context, yes func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, demoTimeout)
	defer cancel()
	for !yes() {
		if err := dwell(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// await waits for a condition, and ends the demo with the given message after a timeout.
func (d *demo) await(ctx context.Context, otherwise string, yes func() bool) {
	if err := d.wait(ctx, yes); err != nil {
		d.fail(otherwise, err)
	}
}

// fail ends the demo with an error and the last lines of the daemons' logs.
func (d *demo) fail(what string, err error) {
	if errors.Is(err, context.Canceled) {
		script.Check(err)
	}
	var b strings.Builder
	for i, p := range d.nodes.daemons {
		if p == nil {
			continue
		}
		lines := strings.Split(strings.TrimSpace(p.Output()), "\n")
		fmt.Fprintf(&b, "\nLast output of %s:", demoNodes[i].name)
		for _, line := range lines[max(0, len(lines)-8):] {
			b.WriteString("\n  " + line)
		}
	}
	script.Check(fmt.Errorf("%s: %w%s", what, err, b.String()))
}

func (d *demo) close() error {
	var errs []error
	for _, t := range []*trio{d.nodes, d.other} {
		if t != nil {
			errs = append(errs, t.lab.Close())
		}
	}
	d.nodes, d.other = nil, nil
	return errors.Join(errs...)
}
