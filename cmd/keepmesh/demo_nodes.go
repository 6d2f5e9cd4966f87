package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/phrase"
	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

var demoVIP = netip.MustParseAddr("10.99.0.100")

const (
	demoClient  = "10.99.0.50" // also the nodes' gateway, which a pair needs for a quick failover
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

var demoNodes = []demoNode{{"lb1", "10.99.0.1", 150}, {"lb2", "10.99.0.2", 100}, {"lb3", "10.99.0.3", 50}}

// skew returns Skew_Time for VRRP version 2 with one advert per second (RFC 3768, section 6.1).
func (n demoNode) skew() time.Duration { return time.Duration(256-n.priority) * time.Second / 256 }

func (n demoNode) vrrpConf() string {
	return fmt.Sprintf(`vrrp_instance VI_demo {
    interface eth0
    virtual_router_id 51
    priority %d
    advert_int 1
    #keepmesh: end_connections
    virtual_ipaddress {
        %s/24
    }
}
`, n.priority, demoVIP)
}

// meshConf returns the mesh.conf of a pair, or of three nodes under the policy quorum.
func (n demoNode) meshConf(members []demoNode) string {
	policy := phrase.Either(len(members) == pairSize, config.PolicyAvailability, config.PolicyQuorum)
	var seeds []string
	for _, m := range members {
		seeds = append(seeds, m.addr)
	}
	return fmt.Sprintf(`mesh {
    cluster_name     demo
    node_name        %s
    bind             %s
    join             { %s }
    bootstrap_expect %d
    data_dir         /var/lib/keepmesh
    encrypt_key_file %s
    failover_speed   quick
    fencing {
        policy %s
    }
}
`, n.name, n.addr, strings.Join(seeds, " "), len(members), demoKeyFile, policy)
}

type demo struct {
	out    io.Writer
	screen *screen
	timing timing

	broken   int // results that were not as expected
	unproven int // such results on a machine that was too busy to measure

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

func newTrio(ctx context.Context, name string, members []demoNode) (*trio, error) {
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
	}); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return t, nil
}

// build creates the pair of the first scene.
func (d *demo) build(ctx context.Context, compare bool) {
	key := make([]byte, keyBytes)
	rand.Read(key) // never fails
	// Use the executable's path, because /proc/self is different inside a lab host.
	d.program, d.key = script.Must(os.Executable()), base64.StdEncoding.EncodeToString(key)
	if compare {
		d.buildOther(ctx)
	}
	took := d.form(ctx, demoNodes[:pairSize])
	if d.other != nil { // keepalived needs VRRP's timeout for its first election
		waiting, cancel := context.WithTimeout(ctx, 5*demoAdvert)
		defer cancel()
		_ = d.other.lab.WaitHolders(waiting, demoVIP, demoNodes[0].name) // or nothing is compared
	}
	fmt.Fprintf(d.out, "lb1 (priority 150) and lb2 (100) formed a pair in %.1f s. They use failover_speed quick.\n", took.Seconds())
	fmt.Fprint(d.out, "The client probes the address 1000 times a second.")
	if d.screen.live {
		fmt.Fprintf(d.out, " One block is %s s.", seconds(cellTime))
	}
	fmt.Fprint(d.out, "\n\n")
}

// buildThree replaces the pair by three nodes, for the remaining scenes.
func (d *demo) buildThree(ctx context.Context) {
	pair := d.nodes
	d.nodes = nil
	script.Check(pair.lab.Close())
	took := d.form(ctx, demoNodes)
	fmt.Fprintf(d.out, "Now lb1, lb2 and lb3 (50) have formed a new cluster in %.1f s.\n", took.Seconds())
	fmt.Fprintln(d.out, "They also use fencing_policy quorum, so the address needs two of the three.")
}

// form starts a cluster and waits until lb1 holds the address. It returns how long the nodes took to
// join.
func (d *demo) form(ctx context.Context, members []demoNode) (joined time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, 2*demoTimeout)
	defer cancel()
	d.nodes = script.Must(newTrio(ctx, fmt.Sprint("demo", len(members)), members))
	began := time.Now()
	for i, h := range d.nodes.hosts {
		script.Must(h.Run(ctx, "ip", "route", "add", "default", "via", demoClient))
		d.start(i)
	}
	d.await(ctx, "the nodes did not all join", func() bool { joined = time.Since(began); return d.joined(ctx) })
	if err := d.nodes.lab.WaitHolders(ctx, demoVIP, demoNodes[0].name); err != nil {
		d.fail("lb1 did not take the address", err)
	}
	return joined
}

// buildOther starts three nodes with keepalived, where it is installed.
func (d *demo) buildOther(ctx context.Context) {
	// It is usually not in an ordinary user's PATH.
	if !slices.ContainsFunc([]string{"keepalived", "/usr/sbin/keepalived", "/usr/local/sbin/keepalived"}, func(name string) bool {
		_, err := exec.LookPath(name)
		return err == nil
	}) {
		return
	}
	t, err := newTrio(ctx, "demo-k", demoNodes)
	if err != nil {
		return
	}
	for i, n := range demoNodes {
		if t.daemons[i], err = t.hosts[i].Keepalived(n.vrrpConf()); err != nil {
			_ = t.lab.Close()
			return
		}
	}
	d.other = t
}

func (d *demo) start(i int) {
	h, n := d.nodes.hosts[i], demoNodes[i]
	script.Check(h.WriteFile(demoKeyFile, 0o600, []byte(d.key+"\n")))
	d.nodes.daemons[i] = script.Must(h.Keepmesh(d.program, n.vrrpConf(), n.meshConf(d.nodes.members)))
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

// hearsHolder reports whether a backup receives lb1's adverts on the LAN and on the peer link.
func (d *demo) hearsHolder(ctx context.Context, i int) bool {
	s := d.ask(ctx, i)
	return s != nil && len(s.Instances) == 1 && slices.ContainsFunc(s.Instances[0].Peers, func(p status.Peer) bool {
		return p.Node == demoNodes[0].name && p.HeardMS != nil && p.MeshHeardMS != nil
	})
}

// verdict returns a node's fencing verdict for the address.
func (d *demo) verdict(ctx context.Context, i int) string {
	if s := d.ask(ctx, i); s != nil && len(s.Instances) == 1 {
		return s.Instances[0].Fencing.Verdict
	}
	return ""
}

// within returns the predicted failover time if lb1 failed now. It takes a moment after startup to
// become short. If it does not, limit says why.
func (d *demo) within(ctx context.Context) (within time.Duration, limit string) {
	_ = d.wait(ctx, func() bool {
		s := d.ask(ctx, 1)
		if s == nil || len(s.Instances) != 1 || s.Instances[0].Replaced == nil {
			return false
		}
		x := s.Instances[0].Replaced
		within, limit = time.Duration(x.WithinMS)*time.Millisecond, x.Text
		return x.Stays() || x.Why == "" && within < demoAdvert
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
