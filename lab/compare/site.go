package compare

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

// setupTimeout bounds the start of a site. It is not part of any measurement.
const setupTimeout = 2 * time.Minute

// newHolderTime exceeds garp_master_delay. The announcements that a new holder repeats after that
// delay must not fall into an event.
const newHolderTime = 5500 * time.Millisecond

// layout describes a site. Samples with the same layout can share one.
type layout struct {
	system   System
	holder   Node
	topology Topology
	wiring   wiring
}

// site is one system in a network of its own.
type site struct {
	*network
	layout  layout
	bin     string
	journal *journal
	ends    *serverEnds
	dialer  *idleDialer

	holder, backup *node // by their roles before the event
	gateway        *lab.Host
	witness        *lab.Proc      // nil unless the system has one
	broadcasts     net.PacketConn // the client's socket for frames that a fault must drop

	failoverTime time.Duration // as status promises it; 0 for keepalived
	settledAt    time.Duration // by lab.Now; no event begins earlier
	modified     bool          // an event has left a change that the journal does not show
}

// newSite builds a site, and returns when the layout's holder serves and the backup is ready.
func newSite(ctx context.Context, bin string, l layout) (*site, error) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	s := &site{layout: l, bin: bin, ends: &serverEnds{}}
	err := script.Attempt(func() {
		s.network = newNetwork(ctx, l.topology, l.wiring)
		s.build(ctx)
		s.start(ctx)
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("setting up: %w", err), s.close())
	}
	return s, nil
}

func (s *site) build(ctx context.Context) {
	s.cable(ctx)
	s.gateway = s.add(ctx, gatewayMachine)
	s.client = s.add(ctx, clientMachine)
	s.dialer = &idleDialer{inNetwork: s.client.InNetwork}
	s.broadcasts = script.Must(s.client.ListenPacket("udp4", "0.0.0.0:0"))
	s.journal = openJournal(s.lab.Dir())
	for _, name := range Nodes() {
		n := s.newNode(ctx, name)
		if name == s.layout.holder {
			s.holder = n
		} else {
			s.backup = n
		}
	}
	go s.journal.follow(s.obey)
}

// start brings the backup's service up last, so that either node can be the holder without a move.
func (s *site) start(ctx context.Context) {
	if s.layout.system == Witnessed {
		h := s.add(ctx, witnessMachine)
		script.Check(h.WriteFile(keyFile, 0o600, []byte(clusterKey)))
		s.witness = script.Must(h.Keepmesh(s.bin, "", Witnessed.meshConf(witnessMachine, s.wiring)))
	}
	script.Check(s.holder.service.start())
	s.holder.startDaemon()
	s.backup.startDaemon()
	s.awaitState(ctx, s.holder, stateMaster)
	s.settledAt = lab.Now() + newHolderTime
	script.Check(s.backup.service.start())
	s.awaitState(ctx, s.backup, stateBackup)
	if s.layout.system != Keepalived {
		s.holder.push(ctx)
	}
	s.awaitReady(ctx)
}

func (s *site) awaitState(ctx context.Context, n *node, want action) {
	until(ctx, func() error {
		if got := lastState(s.journal.since(0), n.name); got != want {
			return fmt.Errorf("the last script of %s is %q, not %s; its log ends with %q", n.name, got, want, n.logTail())
		}
		return nil
	})
}

// awaitReady waits until only the holder has the address, and both nodes promise the configured
// failover time.
func (s *site) awaitReady(ctx context.Context) {
	until(ctx, func() error {
		if holders := s.holders(); !slices.Equal(holders, []Node{s.holder.name}) {
			return fmt.Errorf("the address is on %v, not on %s", holders, s.holder.name)
		}
		if s.layout.system == Keepalived {
			return nil
		}
		_, backupErr := s.backup.failoverTime(ctx)
		promised, holderErr := s.holder.failoverTime(ctx)
		s.failoverTime = promised
		return errors.Join(backupErr, holderErr)
	})
}

func (s *site) nodes() []*node {
	return slices.DeleteFunc([]*node{s.holder, s.backup}, func(n *node) bool { return n == nil })
}

// holders returns the nodes whose kernel has the address.
func (s *site) holders() (names []Node) {
	for _, n := range s.nodes() {
		if script.Must(n.host.Holds(floating)) {
			names = append(names, n.name)
		}
	}
	return names
}

// obey stops or starts a service for a notify script.
func (s *site) obey(e entry) error {
	n := s.holder
	if e.node != n.name {
		n = s.backup
	}
	switch e.action {
	case serviceStops:
		n.service.stop()
	case serviceStarts:
		return n.service.start()
	default:
	}
	return nil
}

func (s *site) close() error {
	if s.network == nil {
		return nil
	}
	if s.journal != nil {
		s.journal.close()
	}
	if s.broadcasts != nil {
		s.broadcasts.Close()
	}
	err := s.lab.Close()
	for _, n := range s.nodes() {
		n.service.shutDown()
	}
	s.ends.closeOn(Nodes()...)
	return err
}

// until polls until check succeeds. On a timeout, the script aborts with check's last error.
func until(ctx context.Context, check func() error) {
	for {
		err := check()
		if err == nil {
			return
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			script.Check(fmt.Errorf("%w: %w", ctx.Err(), err))
		}
	}
}
