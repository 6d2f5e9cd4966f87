package snmp

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/monitor/agentx"
	"github.com/keepmesh/keepmesh/internal/notify"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
)

// cacheTime is how long a tree is reused. A state change invalidates it at once.
const cacheTime = time.Second

// refreshTimeout is how long a request waits for a new tree before it uses the old one. snmpd
// itself waits for a second.
const refreshTimeout = 300 * time.Millisecond

// Subagent serves a node's objects and sends its traps. Its methods are safe for concurrent use and
// never wait for the master agent. The event methods of a nil Subagent do nothing.
type Subagent struct {
	agent    *agentx.Agent
	snapshot func() *View
	history  *History
	end      context.CancelFunc
	done     chan struct{}

	mu   sync.Mutex
	view *View // the latest view
	tree *tree
	made time.Time
	// generation counts state changes; treeGeneration is its value when the tree was started.
	generation, treeGeneration int
	making                     chan struct{} // closed when the next tree is ready; nil if none is being built
	// waiting queues the changes whose traps have not been sent; wake signals that there are some.
	waiting []change
	wake    wakeup.Bell
	ending  bool
}

// change is the cause of a trap: a state change, a server change, a rejected advert or, if none is
// set, the end of load balancing.
type change struct {
	state   *ipc.State
	reason  MasterReason
	server  *notify.Server
	refused *ipc.Refused
}

// subtrees returns the subtrees to register, and keepalived's description of each.
func subtrees(g *settings.SNMP) (roots []oid, caps []agentx.Capability) {
	serve := func(on bool, root oid, text string) {
		if on {
			roots = append(roots, root)
			caps = append(caps, agentx.Capability{ID: root, Text: text})
		}
	}
	serve(g.VRRP || g.Checker, keepalived.Add(1), "The MIB module for Keepalived")
	serve(g.VRRP, keepalived.Add(2), "The MIB module for KEEPALIVED-VRRP")
	serve(g.Checker, keepalived.Add(3), "The MIB module for Healthchecker")
	serve(g.RFCv2, vrrpMIB, "The MIB module for VRRP")
	serve(g.RFCv3, vrrpv3MIB, "The MIB module for VRRPV3")
	return roots, caps
}

// Start connects to the master agent, and stays connected until Stop. snapshot returns the node's
// current state; it may block, and returns nil if that is unavailable.
func Start(g *settings.SNMP, history *History, snapshot func() *View, log *slog.Logger) (*Subagent, error) {
	s := &Subagent{snapshot: snapshot, history: history, done: make(chan struct{}), wake: wakeup.New()}
	roots, caps := subtrees(g)
	var err error
	s.agent, err = agentx.New(agentx.Options{
		Address: g.Socket, ID: oid{1, 3, 6, 1, 4, 1, 8072, 3, 2, 10}, Description: "keepmesh AgentX sub-agent",
		Subtrees: roots, Capabilities: caps, Handler: s, Log: log,
	})
	if err != nil {
		return nil, err
	}
	ctx, end := context.WithCancel(context.Background())
	s.end = end
	served := make(chan struct{})
	go func() {
		defer close(served)
		s.agent.Run(ctx)
	}()
	go func() {
		defer close(s.done)
		s.sendTraps(ctx)
		<-served
	}()
	return s, nil
}

// Stop sends the queued traps and closes the session, within the limit.
func (s *Subagent) Stop(limit time.Duration) {
	if s == nil {
		return
	}
	s.mu.Lock()
	s.ending = true
	s.mu.Unlock()
	s.poke()
	select {
	case <-s.done:
	case <-time.After(limit):
		s.end()
	}
}

func (s *Subagent) poke() { s.wake.Ring() }

// Changed records a state change and queues its traps.
func (s *Subagent) Changed(c *ipc.State) {
	if s != nil {
		s.add(change{state: c, reason: s.history.Changed(c)})
	}
}

// ServerChanged queues the trap for a real or virtual server.
func (s *Subagent) ServerChanged(c *notify.Server) {
	if s != nil {
		s.add(change{server: c})
	}
}

// ServersStopped queues the shutdown traps of all virtual servers.
func (s *Subagent) ServersStopped() {
	if s != nil {
		s.add(change{})
	}
}

// Refused records a rejected advert and queues its traps.
func (s *Subagent) Refused(r *ipc.Refused) {
	if s != nil {
		s.history.refuse(r)
		s.add(change{refused: r})
	}
}

// maxQueued limits the queued changes. Further ones are dropped, as datagrams would be.
const maxQueued = 10000

func (s *Subagent) add(c change) {
	s.mu.Lock()
	s.generation++
	if len(s.waiting) < maxQueued {
		s.waiting = append(s.waiting, c)
	}
	s.mu.Unlock()
	s.poke()
}

// sendTraps sends the traps of the queued changes until Stop. One snapshot serves a whole batch.
func (s *Subagent) sendTraps(ctx context.Context) {
	defer s.end()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		}
		s.mu.Lock()
		list, ending := s.waiting, s.ending
		s.waiting = nil
		s.mu.Unlock()
		for len(list) > 0 && !s.traps(list) && !ending {
			select { // there is no snapshot yet
			case <-ctx.Done():
				return
			case <-time.After(refreshTimeout):
			}
		}
		if ending {
			return
		}
	}
}

// traps sends the traps of a batch. It returns false if there is no snapshot.
func (s *Subagent) traps(list []change) bool {
	v := s.latestView()
	if v == nil {
		return false
	}
	if !v.Serves.Traps {
		return true
	}
	sc := newScope(*v)
	for _, c := range list {
		var list [][]varBind
		switch {
		case c.state != nil:
			list = sc.stateTraps(c.state, c.reason)
		case c.refused != nil:
			list = sc.refusedTraps(c.refused)
		case v.Serves.Checker && c.server == nil:
			list = sc.shutdownTraps()
		case v.Serves.Checker:
			list = sc.serverTrap(c.server)
		}
		for _, t := range list {
			s.agent.Notify(t)
		}
	}
	return true
}

// latestView takes a snapshot, and falls back to the previous one.
func (s *Subagent) latestView() *View {
	v := s.snapshot()
	s.mu.Lock()
	defer s.mu.Unlock()
	if v != nil {
		s.view = v
	}
	return s.view
}

// current returns the tree to serve from. If the snapshot is slow it returns the previous tree,
// because the master agent drops a subagent that is late.
func (s *Subagent) current() *tree {
	s.mu.Lock()
	old := s.tree
	if old != nil && s.treeGeneration == s.generation && time.Since(s.made) < cacheTime {
		s.mu.Unlock()
		return old
	}
	if s.making == nil {
		s.making = make(chan struct{})
		go s.refresh(s.making, s.generation)
	}
	made := s.making
	s.mu.Unlock()
	wait := refreshTimeout
	if old == nil {
		wait = 10 * refreshTimeout
	}
	select {
	case <-made:
	case <-time.After(wait):
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tree == nil {
		return &tree{}
	}
	return s.tree
}

func (s *Subagent) refresh(made chan struct{}, turn int) {
	begun := time.Now()
	var t *tree
	if v := s.latestView(); v != nil {
		t = build(*v)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if t != nil {
		s.tree, s.made, s.treeGeneration = t, begun, turn
	}
	s.making = nil
	close(made)
}

// Get implements agentx.Handler.
func (s *Subagent) Get(name agentx.OID) agentx.Value { return s.current().Get(name) }

// Next implements agentx.Handler.
func (s *Subagent) Next(start agentx.OID, include bool, end agentx.OID) (agentx.VarBind, bool) {
	return s.current().Next(start, include, end)
}

// Test implements agentx.Handler.
func (s *Subagent) Test(vars []agentx.VarBind) (agentx.Error, int) {
	_, code, at := s.current().writes(vars)
	return code, at
}

// Commit implements agentx.Handler.
func (s *Subagent) Commit(vars []agentx.VarBind) agentx.Error {
	do, code, _ := s.current().writes(vars)
	if code != agentx.NoError {
		return agentx.CommitFailed
	}
	for _, change := range do {
		change()
	}
	s.mu.Lock()
	s.generation++
	s.mu.Unlock()
	return agentx.NoError
}
