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

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

var demoVIP = netip.MustParseAddr("10.99.0.100")

const (
	demoKeyFile = "/etc/keepmesh/gossip.key"
	// demoTimeout limits each wait for an expected event.
	demoTimeout = 15 * time.Second
)

// demoNode is one of the three nodes. Its configuration is derived from these fields.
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

func (n demoNode) meshConf() string {
	return fmt.Sprintf(`mesh {
    cluster_name     demo
    node_name        %s
    bind             %s
    join             { 10.99.0.1 10.99.0.2 10.99.0.3 }
    bootstrap_expect 3
    data_dir         /var/lib/keepmesh
    encrypt_key_file %s
    failover_speed   quick
    fencing {
        policy quorum
    }
}
`, n.name, n.addr, demoKeyFile)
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

type trio struct {
	lab     *lab.Lab
	hosts   []*lab.Host
	daemons []*lab.Proc
	clients []*client.Client // API clients of the daemons; none for keepalived
	client  *lab.Host        // the host that probes the address
}

func newTrio(ctx context.Context, name string) (*trio, error) {
	l, err := lab.New(ctx, lab.Options{Name: name})
	if err != nil {
		return nil, err
	}
	t := &trio{lab: l, daemons: make([]*lab.Proc, len(demoNodes)), clients: make([]*client.Client, len(demoNodes))}
	add := func(host, addr string) *lab.Host {
		return script.Must(l.Host(ctx, host, lab.HostOptions{Interfaces: []lab.Iface{{Name: "eth0", Addr: netip.MustParsePrefix(addr + "/24")}}}))
	}
	if err := script.Attempt(func() {
		for _, n := range demoNodes {
			t.hosts = append(t.hosts, add(n.name, n.addr))
		}
		t.client = add("client", "10.99.0.50")
	}); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return t, nil
}

// build creates the nodes and waits until the mesh is complete and lb1 holds the address.
func (d *demo) build(ctx context.Context, compare bool) {
	key := make([]byte, keyBytes)
	rand.Read(key) // never fails
	// Use the executable's path, because /proc/self is different inside a lab host.
	d.program, d.key = script.Must(os.Executable()), base64.StdEncoding.EncodeToString(key)
	ctx, cancel := context.WithTimeout(ctx, 2*demoTimeout)
	defer cancel()
	d.nodes = script.Must(newTrio(ctx, "demo"))
	began := time.Now()
	for i := range demoNodes {
		d.start(i)
	}
	if compare {
		d.buildOther(ctx)
	}
	var joined time.Duration
	d.await(ctx, "the nodes did not all join", func() bool { joined = time.Since(began); return d.joined(ctx) })
	if err := d.nodes.lab.WaitHolders(ctx, demoVIP, demoNodes[0].name); err != nil {
		d.fail("lb1 did not take the address", err)
	}
	fmt.Fprintf(d.out, "lb1 (priority 150), lb2 (100) and lb3 (50) formed a cluster in %.1f s.\n", joined.Seconds())
	fmt.Fprintln(d.out, "They use fencing_policy quorum and failover_speed quick, so the address needs two of the three.")
	fmt.Fprint(d.out, "The client probes the address 1000 times a second.")
	if d.screen.live {
		fmt.Fprintf(d.out, " One block is %s s.", seconds(cellTime))
	}
	fmt.Fprint(d.out, "\n\n")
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
	t, err := newTrio(ctx, "demo-k")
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
	d.nodes.daemons[i] = script.Must(h.Keepmesh(d.program, n.vrrpConf(), n.meshConf()))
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
	for i := range demoNodes {
		s := d.ask(ctx, i)
		if s == nil || !s.Quorum.Have || s.Quorum.Voters != len(demoNodes) {
			return false
		}
		alive := slices.DeleteFunc(s.Members, func(m status.Member) bool { return m.Status != status.MemberAlive })
		if len(alive) != len(demoNodes) {
			return false
		}
	}
	return true
}

// gone reports whether lb2 considers a member dead.
func (d *demo) gone(ctx context.Context, name string) bool {
	s := d.ask(ctx, 1)
	return s != nil && slices.ContainsFunc(s.Members, func(m status.Member) bool { return m.Name == name && m.Status == status.MemberDead })
}

// verdict returns a node's fencing verdict for the address.
func (d *demo) verdict(ctx context.Context, i int) string {
	if s := d.ask(ctx, i); s != nil && len(s.Instances) == 1 {
		return s.Instances[0].Fencing.Verdict
	}
	return ""
}

// within returns the predicted failover time if lb1 failed now. It takes some seconds after startup
// to become short, and never does on a machine that does not support quick failover.
func (d *demo) within(ctx context.Context) (within time.Duration) {
	var short time.Time
	_ = d.wait(ctx, func() bool {
		s := d.ask(ctx, 0)
		if s == nil || len(s.Instances) != 1 || s.Instances[0].Replaced == nil {
			return false
		}
		x := s.Instances[0].Replaced
		within = time.Duration(x.WithinMS) * time.Millisecond
		if x.Why != "" {
			short = time.Time{}
		} else if short.IsZero() {
			short = time.Now()
		}
		return x.Stays() || !short.IsZero() && time.Since(short) > longLease
	})
	return within
}

// longLease is how long voters honor the leases that they granted before the short ones began.
const longLease = 3 * demoAdvert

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
