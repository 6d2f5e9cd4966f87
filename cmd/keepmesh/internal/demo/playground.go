package demo

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

//go:generate cp ../../../../deploy/examples/three-nodes.conf .

// readmeConf is the README's keepalived.conf.
//
//go:embed three-nodes.conf
var readmeConf string

// playground is a cluster of three in which the user injects the faults.
type playground struct {
	*demo
	machines []*machine // in the order of demoNodes
	caller   *caller
	pageURL  string
	permit   func(args []string) error // see Options
}

// machine is a node of the playground, with its faults.
type machine struct {
	*lab.Host
	service *http.Server              // nil while the service is down
	cut     atomic.Pointer[lab.Fault] // nil while the node reaches the others
}

func (m *machine) isConnected() bool { return m.Alive() && m.cut.Load() == nil }

// startService serves the node's name on port 80.
func (m *machine) startService() {
	listener := script.Must(m.Listen("tcp", "0.0.0.0:80"))
	m.service = &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, m.Name()) })}
	go m.service.Serve(listener)
}

func (m *machine) stopService() {
	if m.service != nil {
		m.service.Close()
		m.service = nil
	}
}

// stay runs the playground until the user quits.
func (d *demo) stay(ctx context.Context, page *os.File, permit func([]string) error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p := &playground{demo: d, permit: permit}
	took := d.form(ctx, demoNodes, withMulticast, func(demoNode) string { return "" })
	d.screen.say(fmt.Sprintf("lb1, lb2 and lb3 joined by a seed list in %s s.", seconds(took)))
	for _, h := range d.nodes.hosts {
		m := &machine{Host: h}
		m.startService()
		defer m.stopService()
		p.machines = append(p.machines, m)
	}
	if output, ok := d.pushConf(ctx, readmeConf); !ok {
		d.fail("the push failed", errors.New(output))
	}
	d.await(ctx, "no node took the address", func() bool { return d.soleHolder() >= 0 })
	p.awaitVoters(ctx)
	d.within(ctx, 0)
	d.screen.say(fmt.Sprintf("They run the README's keepalived.conf, and each has a web service. A client calls %s every %s ms.\n", demoVIP, ms(callInterval)))
	// A pushed address may be in any subnet.
	script.Must(d.nodes.client.Run(ctx, "ip", "route", "add", "default", "dev", "eth0"))
	p.caller = startCaller(ctx, d.nodes.client, demoVIP)
	defer p.servePage(page).Close()
	p.suggest()
	p.report(ctx, afterCommand)
	p.prompt(ctx)
}

// awaitVoters waits until the cluster is ready for the next fault.
func (p *playground) awaitVoters(ctx context.Context) {
	err := p.wait(ctx, func() bool {
		s := p.ask(ctx, 0)
		return s != nil && len(s.MissingVotes()) == 0 && p.joined(ctx)
	})
	script.Check(ctx.Err())
	if err != nil {
		p.screen.say("The cluster lacks a vote; `status` shows why.")
	}
}

// byPreference returns the indexes of the nodes that are on. Those that are cut off come last.
func (p *playground) byPreference() []int {
	var connected, isolated []int
	for i, m := range p.machines {
		if m.isConnected() {
			connected = append(connected, i)
		} else if m.Alive() {
			isolated = append(isolated, i)
		}
	}
	return append(connected, isolated...)
}

func (p *playground) cut(ctx context.Context, m *machine) {
	if m.cut.Load() == nil {
		m.cut.Store(p.nodes.cutOff(ctx, m.Name()))
	}
	p.screen.say(m.Name() + " is cut off from the other nodes. The client still reaches all of them.")
}

func (p *playground) powerOff(_ context.Context, m *machine) {
	script.Check(m.Kill())
	m.stopService()
	p.screen.say(m.Name() + " has lost power.")
}

func (p *playground) failService(_ context.Context, m *machine) {
	m.stopService()
	p.screen.say("The web service on " + m.Name() + " has stopped.")
}

// repair ends all faults.
func (p *playground) repair(ctx context.Context) {
	for i, m := range p.machines {
		if fault := m.cut.Swap(nil); fault != nil {
			script.Check(fault.Undo())
		}
		if !m.Alive() {
			<-p.nodes.daemons[i].Exited()
			script.Check(m.Boot(ctx))
		}
		if m.service == nil {
			m.startService()
		}
		select {
		case <-p.nodes.daemons[i].Exited():
			p.start(ctx, i)
		default:
		}
	}
	p.screen.say("All nodes are on and connected, and their web services run.")
	p.awaitVoters(ctx)
}

// followAddress lets the client call another address if a push has removed its own.
func (p *playground) followAddress(ctx context.Context) {
	s := p.ask(ctx, p.byPreference()[0])
	if s == nil {
		return
	}
	var addresses []netip.Addr
	for _, instance := range s.Instances {
		for _, vip := range instance.VIPs {
			text, _, _ := strings.Cut(vip, "/")
			if address, err := netip.ParseAddr(text); err == nil && address.Is4() {
				addresses = append(addresses, address)
			}
		}
	}
	if len(addresses) > 0 && !slices.Contains(addresses, *p.caller.address.Load()) {
		p.caller.address.Store(&addresses[0])
		p.screen.say(fmt.Sprintf("The client now calls %s.", addresses[0]))
	}
}

// How long the client's view must be stable before it is reported.
const (
	afterCommand = 100 * time.Millisecond
	afterFault   = time.Second
)

// awaitReaction waits until a node without faults serves, or until none serves if none should. After a
// timeout, the report shows what happened instead.
func (p *playground) awaitReaction(ctx context.Context) {
	connected := slices.DeleteFunc(slices.Clone(p.machines), func(m *machine) bool { return !m.isConnected() })
	var expected []string
	for _, m := range connected {
		if m.service != nil && 2*len(connected) > len(p.machines) {
			expected = append(expected, m.Name())
		}
	}
	if expected == nil {
		expected = []string{noReply}
	}
	_ = p.wait(ctx, func() bool { return slices.Contains(expected, p.caller.latest().server) })
	p.report(ctx, afterFault)
}

// report prints what the client has seen since the last report.
func (p *playground) report(ctx context.Context, stable time.Duration) {
	began := time.Now()
	_ = p.wait(ctx, func() bool { // an unstable view is reported too
		last := p.caller.latest()
		return min(last.to.Sub(last.from), last.to.Sub(began)) >= stable
	})
	script.Check(ctx.Err())
	p.screen.print("", styleBold, "The client saw: "+describe(p.caller.take())+".")
}
