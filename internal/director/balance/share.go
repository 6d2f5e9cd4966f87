package balance

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/checks/probe"
	"github.com/keepmesh/keepmesh/checks/share"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Cluster is the state of the mesh that shared checks depend on.
type Cluster struct {
	Self       string        // name of this node
	Others     []ClusterNode // those that are alive
	Quorum     bool          // the replicated log can be written
	Leader     bool          // this node is the Raft leader
	LeaderName string
	Down       []share.ID // the checks that the log has as down
}

// ClusterNode is another node and what it published last.
type ClusterNode struct {
	Name  string
	Found map[uint8][]byte
}

// sharing is this node's part in sharing results; board is nil without a mesh.
type sharing struct {
	board   *share.Board
	self    string // this node's name on the board
	numbers map[share.ID]checks.Number
	nodes   map[string]map[uint8][]byte // the other nodes' results, as passed to the board
	publish map[uint8][]byte            // this node's published results
	ids     []share.ID                  // by checks.Number
	result  *checks.Changed             // the change that settle is processing, or nil
}

// Mesh updates the state of the mesh. The first call starts sharing results.
func (b *Balancer) Mesh(c *Cluster) { b.later(func() { b.mesh(c) }) }

func (b *Balancer) mesh(c *Cluster) {
	s := &b.share
	if s.board == nil {
		s.board, s.nodes, s.publish = share.New(c.Self), map[string]map[uint8][]byte{}, map[uint8][]byte{}
		s.self = c.Self
		b.shareAll()
	}
	b.shared(s.board.Step(b.shareNow(), &share.Verdicts{Down: c.Down}))
	members := &share.Members{Quorum: c.Quorum, Leader: c.Leader, LeaderName: c.LeaderName}
	for _, n := range c.Others {
		members.Alive = append(members.Alive, n.Name)
		b.heard(n)
	}
	b.shared(s.board.Step(b.shareNow(), members))
}

// heard passes the changes in another node's results to the board.
func (b *Balancer) heard(n ClusterNode) {
	s := &b.share
	before := s.nodes[n.Name]
	s.nodes[n.Name] = n.Found
	for i := range share.Buckets {
		if at := uint8(i); !slices.Equal(before[at], n.Found[at]) {
			b.shared(s.board.Step(b.shareNow(), &share.Seen{Node: n.Name, Bucket: at, Data: n.Found[at]}))
		}
	}
}

// Heard processes a datagram that another node sent with Options.Beat.
func (b *Balancer) Heard(node string, data []byte) {
	b.later(func() {
		if b.share.board != nil {
			b.shared(b.share.board.Step(b.shareNow(), &share.Heard{Node: node, Data: data}))
		}
	})
}

func (b *Balancer) shareNow() share.Instant { return share.Instant(b.now()) }

// shareAll passes the active checks and their results to the board.
func (b *Balancer) shareAll() {
	s := &b.share
	if s.board == nil || !b.started {
		return
	}
	list := make([]share.Check, len(b.plan.checks.Numbers))
	s.numbers = make(map[share.ID]checks.Number, len(list))
	s.ids = make([]share.ID, len(b.slots))
	reals := map[owner]int32{}
	for i, n := range b.plan.checks.Numbers {
		o := b.slots[n].owner
		key := owner{vs: o.vs, real: o.real}
		if _, known := reals[key]; !known {
			reals[key] = int32(len(reals))
		}
		k, sharded := b.plan.setup.Model.SharingOf(b.plan.made.Virtual[o.vs].Model)
		id, target := share.IDOf(b.slots[n].sharedID), b.slots[n].target
		list[i] = share.Check{ID: id, Service: o.vs, Real: reals[key], K: uint8(k), Sharded: sharded && canShard(target)}
		if st, ok := b.machine.State(n); ok {
			list[i].Every, list[i].Confirm = st.Delay, confirmTime(&st, target)
		}
		s.numbers[id], s.ids[n] = n, id
	}
	b.shared(s.board.Configure(b.shareNow(), list))
	for _, n := range b.plan.checks.Numbers {
		if st, ok := s.board.State(s.ids[n]); ok {
			b.slots[n].elsewhere = !st.Runs
		}
		b.found(n)
	}
}

// canShard reports whether another node may run a check for this one. The weight from a
// misc_dynamic script is known only where it runs.
func canShard(t probe.Target) bool {
	m, script := t.(*probe.Misc)
	return t != nil && !(script && m.Dynamic)
}

// gossipTime is ample for a result to reach the other nodes.
const gossipTime = time.Second

// confirmTime returns how long another node may take to reach the same result.
func confirmTime(st *checks.State, t probe.Target) time.Duration {
	if t == nil {
		return gossipTime
	}
	tries := time.Duration(st.Retry + 1)
	return st.Delay + tries*(st.RetryDelay+t.Limit()) + gossipTime
}

// found passes this node's result of a check to the board.
func (b *Balancer) found(n checks.Number) {
	s := &b.share
	if s.board == nil || !b.started || int(n) >= len(s.ids) {
		return
	}
	st, ok := b.machine.State(n)
	if !ok {
		return
	}
	r := share.Result{Unable: st.Suspended || st.Skipped}
	if st.HasRun && st.Fresh && !r.Unable {
		r.Ran, r.Up = true, st.Up
	}
	b.shared(s.board.Step(b.shareNow(), &share.Local{ID: s.ids[n], Result: r}))
}

// shared carries out the board's actions.
func (b *Balancer) shared(actions []share.Action) {
	publish := false
	for _, a := range actions {
		switch a := a.(type) {
		case *share.Assign:
			n := b.share.numbers[a.ID]
			b.slots[n].elsewhere = !a.On
			b.suspendCheck(n)
		case *share.Tell:
			b.agreed(b.share.numbers[a.ID], a)
		case *share.Publish:
			publish = true
			if a.Data == nil {
				delete(b.share.publish, a.Bucket)
			} else {
				b.share.publish[a.Bucket] = a.Data
			}
		case *share.Outvoted:
			b.opt.Outvoted(a.Checks)
		case *share.Beat:
			b.opt.Beat(a.Data)
		case *share.Propose:
			b.log.Debug("verdicts proposed", "changed", a.Changed, "down", len(a.Down))
			b.opt.Propose(a.Down, func(err error) {
				if err != nil {
					b.log.Warn("agreement on check results failed, proposing them again", "changed", a.Changed, "err", err)
				}
				b.later(func() { b.shared(b.share.board.Step(b.shareNow(), &share.Proposed{OK: err == nil})) })
			})
		}
	}
	if publish {
		b.opt.Publish(maps.Clone(b.share.publish))
	}
}

// suspendCheck suspends or resumes a checker, as ha_suspend and check_sharding require.
func (b *Balancer) suspendCheck(n checks.Number) {
	s := &b.slots[n]
	if s.target == nil {
		return
	}
	vs := &b.plan.made.Config.VirtualServers[s.owner.vs]
	on := s.elsewhere || vs.HASuspend && !b.isHere(vs)
	if st, ok := b.machine.State(n); ok && st.Suspended != on {
		b.carryOut(b.machine.Step(b.now(), &checks.Suspend{Checker: n, On: on}))
	}
	b.found(n)
}

// agreed passes a state from the board to the planner.
func (b *Balancer) agreed(n checks.Number, t *share.Tell) {
	st, ok := b.machine.State(n)
	if !ok {
		return
	}
	if t.Up != st.Up || t.Why != share.OwnResult {
		vs, real := b.names(b.slots[n].owner)
		word := phrase.Either(t.Up, "up", "down")
		b.log.Info("check settled", "vs", vs, "rs", real, "check", b.kind(n), "to", word, "by", t.Why.String())
		b.opt.Event(reasoncode.CheckShared, real, fmt.Sprintf("%s of %s is %s: %s", b.kind(n), vs, word, t.Why))
	}
	reason, quiet := st.Reason, false
	if t.Why != share.OwnResult {
		reason = t.Why.String()
	} else if r := b.share.result; r != nil && r.Checker == n {
		quiet = r.Quiet
	}
	b.updatePlanner(n, t.Up, quiet, reason)
}

// updatePlanner passes the state of a check to the planner. A weight counts only if this node's own
// check returned it.
func (b *Balancer) updatePlanner(n checks.Number, up, quiet bool, reason string) {
	st, ok := b.machine.State(n)
	if !ok {
		return
	}
	w := lvs.Weight{Kind: lvs.WeightReset}
	if up && st.Up {
		w = weightOf(&checks.Changed{Up: true, Weight: st.Weight})
	}
	b.cause = cause{active: true, number: n, reason: reason}
	b.act(b.planner.Step(time.Now(), lvs.CheckerChanged{ID: b.slots[n].id, Up: up, Quiet: quiet, Weight: w}))
	b.cause = cause{}
}

// settle passes a change of this node's result to the planner, through the board if there is one.
func (b *Balancer) settle(a *checks.Changed) {
	up := a.Up
	if b.share.board != nil {
		b.share.result = a
		b.found(a.Checker)
		b.share.result = nil
		st, ok := b.share.board.State(b.share.ids[a.Checker])
		if !ok || !st.Told {
			return
		}
		up = st.Up
	}
	b.updatePlanner(a.Checker, up, a.Quiet, a.Reason)
}

// shareDeadline returns the board's deadline, or zero.
func (b *Balancer) shareDeadline() (due time.Time) {
	if b.share.board != nil {
		if at, ok := b.share.board.Deadline(); ok {
			due = b.when(checks.Instant(at))
		}
	}
	return due
}

// maxOutvoteDelay bounds the time that the other nodes get to confirm a failure before this node
// counts as outvoted. On a holder, clients are affected meanwhile.
const maxOutvoteDelay = 5 * time.Second

// sharedStatus returns nil if only this node's result counts.
func (b *Balancer) sharedStatus(n checks.Number) *status.SharedCheck {
	if b.share.board == nil || int(n) >= len(b.share.ids) {
		return nil
	}
	st, ok := b.share.board.State(b.share.ids[n])
	if !ok || st.Need == 0 {
		return nil
	}
	out := &status.SharedCheck{State: status.HealthUnknown, Why: st.Why.String(), Here: st.Runs, Nodes: st.Fresh, Down: st.Downs, Need: st.Need}
	if own, ok := b.machine.State(n); ok && st.Told && st.Up && own.HasRun && !own.Up && !own.Suspended {
		out.Outvoted = time.Since(b.when(own.Since)) > min(confirmTime(&own, b.slots[n].target), maxOutvoteDelay)
	}
	if st.Told {
		out.State = phrase.Either(st.Up, status.HealthUp, status.HealthDown)
	}
	return out
}
