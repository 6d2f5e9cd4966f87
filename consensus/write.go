package consensus

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// Errors of reads and writes, for use with errors.Is.
var (
	// ErrNoLeader means that nothing was written, and nothing can be until a majority of the voters
	// is back.
	ErrNoLeader = errors.New("no leader")
	// ErrUnknownOutcome means that the write may or may not have happened.
	ErrUnknownOutcome = errors.New("outcome unknown")
	// ErrConflict means that the key has another revision than the caller expected.
	ErrConflict = errors.New("conflict")
	ErrNotFound = errors.New("not found")
)

const (
	defaultTimeout = 10 * time.Second
	leaderPoll     = 20 * time.Millisecond
	maxForward     = 2 << 20
	// applyTimeout limits the wait for a committed write to reach this node. ownRemovalTimeout is short because
	// the leader stops replicating to a removed node, so that this write may never arrive.
	applyTimeout      = 2 * time.Second
	ownRemovalTimeout = 250 * time.Millisecond
)

// Value is the result of a read.
type Value struct {
	Data     []byte
	Revision uint64    // revision at which it was set; for CompareAndSwap
	AsOf     time.Time // the value is at least as new as this; zero if never in contact
}

// Put sets a key, from any node, and returns its revision. When it returns
// without error the value is committed, and Get on this node sees it. A value that
// would take the store beyond MaxStore fails with ErrFull.
func (n *Node) Put(ctx context.Context, key string, value []byte) (uint64, error) {
	r, err := n.write(ctx, Command{Version: 1, Op: OpPut, Key: key, Value: value})
	return r.Entry.Revision, err
}

// CompareAndSwap sets a key that has the expected revision; 0 expects that it
// does not exist. Otherwise it fails with ErrConflict.
func (n *Node) CompareAndSwap(ctx context.Context, key string, expect uint64, value []byte) (uint64, error) {
	r, err := n.write(ctx, Command{Version: 1, Op: OpPut, Key: key, Value: value, Expect: &expect})
	return r.Entry.Revision, err
}

// Delete removes a key; ErrNotFound if there is none.
func (n *Node) Delete(ctx context.Context, key string) error {
	_, err := n.write(ctx, Command{Version: 1, Op: OpDelete, Key: key})
	return err
}

// CompareAndDelete removes a key that has the expected revision. Otherwise it fails with
// ErrConflict.
func (n *Node) CompareAndDelete(ctx context.Context, key string, expect uint64) error {
	_, err := n.write(ctx, Command{Version: 1, Op: OpDelete, Key: key, Expect: &expect})
	return err
}

// Remove permanently removes a node from the cluster. Status.Losses predicts the effect. Removal is
// idempotent, so it is retried if the outcome is unknown. A node that removes itself may never see that in
// its own State or Status.
func (n *Node) Remove(ctx context.Context, uuid string) error {
	ctx, cancel := bounded(ctx)
	defer cancel()
	var unsure error
	for {
		_, err := n.write(ctx, Command{Version: 1, Op: OpRemove, Key: uuid})
		switch {
		case errors.Is(err, ErrUnknownOutcome):
			unsure = err
		case errors.Is(err, ErrNoLeader) && unsure != nil:
			return unsure
		default:
			return err
		}
		select {
		case <-ctx.Done():
			return unsure
		case <-time.After(leaderPoll):
		}
	}
}

// Get reads a key from the local copy. It works without a leader; AsOf says how stale the value may
// be.
func (n *Node) Get(key string) (Value, bool) {
	e, ok := n.state.Load().get(key)
	return Value{Data: e.Value, Revision: e.Revision, AsOf: n.asOf()}, ok
}

// GetLinearizable reads a key through the log, so it sees every write that was acknowledged before
// it began. It costs as much as a write.
func (n *Node) GetLinearizable(ctx context.Context, key string) (Value, error) {
	r, err := n.write(ctx, Command{Version: 1, Op: OpGet, Key: key})
	if err != nil {
		return Value{}, err
	}
	return Value{Data: r.Entry.Value, Revision: r.Entry.Revision, AsOf: time.Now()}, nil
}

// CaughtUp reports whether the local state includes everything that was acknowledged before this
// node started. That is known once one of its own operations has passed through the log;
// GetLinearizable forces it.
func (n *Node) CaughtUp() bool { return n.caught.Load() }

func (n *Node) asOf() time.Time {
	inst, err := n.running()
	if err != nil {
		return time.Time{}
	}
	if inst.raft.State() == raft.Leader {
		return time.Now()
	}
	return inst.lastContact()
}

type answer struct {
	Result
	Index uint64 `json:"i,omitempty"`
	Retry bool   `json:"again,omitempty"` // the node is not the leader and did nothing
	Err   string `json:"err,omitempty"`   // outcome unknown
}

func (n *Node) write(ctx context.Context, c Command) (Result, error) {
	if err := c.Check(); err != nil {
		return Result{}, err
	}
	ctx, cancel := bounded(ctx)
	defer cancel()
	raw, _ := json.Marshal(c) // encoding a Command cannot fail
	var last error
	for pause := leaderPoll; ; pause = n.nextRetry(pause) {
		a, err := n.attempt(ctx, &c, raw)
		switch {
		case err == nil && a.Outcome == full:
			_ = n.awaitApplied(ctx, &c, a.Index) // only the size in the message depends on it
			return Result{}, n.withUsage(outcomeError(c, a.Result))
		case err == nil && !a.Retry:
			if err := n.awaitApplied(ctx, &c, a.Index); err == nil {
				n.caught.Store(true)
			} else if c.Op == OpGet {
				return Result{}, fmt.Errorf("%s %s: %w", c.Op, c.Key, err)
			}
			return a.Result, outcomeError(c, a.Result)
		case errors.Is(err, ErrUnknownOutcome):
			return Result{}, fmt.Errorf("%s %s: %w; read the key before you write it again", c.Op, c.Key, err)
		case err != nil:
			last = err
		}
		select {
		case <-ctx.Done():
			return Result{}, n.noLeader(c, last)
		case <-n.ctx.Done():
			return Result{}, n.noLeader(c, errors.New("this node is shutting down"))
		case <-time.After(pause):
		}
	}
}

// maxForwardPause is the longest pause between two attempts to forward a command.
const maxForwardPause = 250 * time.Millisecond

// nextRetry returns the pause after the next failed attempt. It grows while a leader is known, because each
// attempt then costs a TLS handshake, and a non-voter remembers a deposed leader for many seconds.
func (n *Node) nextRetry(pause time.Duration) time.Duration {
	if !n.Led() {
		return leaderPoll
	}
	return backoff.Double(pause, maxForwardPause)
}

// bounded adds the default timeout to a context that has no deadline.
func bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, defaultTimeout)
}

func outcomeError(c Command, r Result) error {
	switch r.Outcome {
	case OK:
		return nil
	case Missing:
		return fmt.Errorf("%s %s: %w", c.Op, c.Key, ErrNotFound)
	case Conflict:
		return fmt.Errorf("%s %s: %w, the key has revision %d", c.Op, c.Key, ErrConflict, r.Entry.Revision)
	case Unknown:
		return fmt.Errorf("%s %s: the leader does not know this command; upgrade every node to the same release", c.Op, c.Key)
	case full:
		return ErrFull
	case Invalid:
		return fmt.Errorf("%s %s: the leader rejected the command as invalid", c.Op, c.Key)
	}
	return fmt.Errorf("%s %s: %s", c.Op, c.Key, r.Outcome)
}

// noLeader returns an ErrNoLeader that names the voters that must come back.
func (n *Node) noLeader(c Command, last error) error {
	s, reason := n.Status(), cmp.Or(last, errors.New("an election is in progress; try again"))
	switch {
	case s.Failure != "":
		reason = errors.New("raft is down on this node: " + s.Failure)
	case s.Waiting != "":
		reason = errors.New(s.Waiting)
	case s.Alive < s.Needed:
		var gone []string
		for _, v := range s.Servers {
			if v.Voter && !v.Alive {
				gone = append(gone, v.Name)
			}
		}
		reason = fmt.Errorf("%d of %d voters are alive and %d are needed; bring back %s", s.Alive, s.Voters, s.Needed, strings.Join(gone, " or "))
	}
	// nested, so that callers can unwrap the error without the command
	return fmt.Errorf("%s %s: %w", c.Op, c.Key, fmt.Errorf("%w: %w", ErrNoLeader, reason))
}

// attempt tries a command once, locally or on the leader. Any error but ErrUnknownOutcome means
// that nothing was written.
func (n *Node) attempt(ctx context.Context, c *Command, raw []byte) (answer, error) {
	inst, err := n.running()
	if err != nil {
		return answer{}, err
	}
	if inst.raft.State() == raft.Leader {
		return n.applyHere(ctx, inst, c, raw)
	}
	addr, id := inst.leader()
	if id == "" {
		return answer{Retry: true}, nil
	}
	if now, err := (addresses{n.members}).ServerAddr(id); err == nil {
		addr = now
	}
	uuid, at := splitAddress(addr)
	conn, err := n.cfg.Link.DialNode(ctx, link.Forward, at, uuid)
	if err != nil {
		return answer{}, fmt.Errorf("forwarding to the leader %s: %w", n.nameOf(string(id)), err)
	}
	defer conn.Close()
	if d, ok := ctx.Deadline(); ok {
		conn.SetDeadline(d)
	}
	var a answer
	var out []byte
	if err = link.WriteMessage(conn, raw); err == nil {
		out, err = link.ReadMessage(conn, maxForward)
	}
	if err == nil {
		err = json.Unmarshal(out, &a)
	}
	if err != nil {
		return answer{}, fmt.Errorf("%w, the connection to the leader %s was lost (%w)", ErrUnknownOutcome, n.nameOf(string(id)), err)
	}
	if a.Err != "" {
		return answer{}, fmt.Errorf("%w: %s", ErrUnknownOutcome, a.Err)
	}
	return a, nil
}

func (n *Node) applyHere(ctx context.Context, inst *instance, c *Command, raw []byte) (answer, error) {
	timeout := defaultTimeout
	if d, ok := ctx.Deadline(); ok {
		timeout = max(time.Until(d), time.Millisecond)
	}
	f, refusal := n.submit(ctx, inst, c, raw, timeout)
	if f == nil {
		return refusal, nil
	}
	if err := inst.await(ctx, f, timeout); err != nil {
		if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrEnqueueTimeout) || errors.Is(err, raft.ErrLeadershipTransferInProgress) || failedOnFullDisk(err) {
			return answer{Retry: true}, nil
		}
		return answer{}, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	n.commit.Ring()
	r, ok := f.Response().(Result)
	if !ok {
		return answer{}, fmt.Errorf("%w: no result", ErrUnknownOutcome)
	}
	return answer{Result: r, Index: f.Index()}, nil
}

// propose tries one of the leader's own writes once. The next round retries it.
func (n *Node) propose(inst *instance, c Command) {
	raw, _ := json.Marshal(c)
	ctx, cancel := context.WithTimeout(n.ctx, changeTimeout)
	defer cancel()
	if _, err := n.applyHere(ctx, inst, &c, raw); err != nil {
		n.log.Debug("write of the leader failed, will retry", "op", c.Op, "err", err)
	}
	n.Wake()
}

// awaitApplied waits until this node has applied a command at its index, so that a writer reads its own
// write. If it fails, the write is still committed, but local reads may be stale.
func (n *Node) awaitApplied(ctx context.Context, c *Command, index uint64) error {
	timeout := applyTimeout
	if c.Op == OpRemove && c.Key == n.cfg.ServerID {
		timeout = ownRemovalTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		changed := *n.changed.Load()
		p := n.state.Load()
		if p.Index >= index {
			return nil
		}
		if p.Halted {
			return errHalted
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("this node is behind the cluster (at entry %d of %d); try again", p.Index, index)
		}
	}
}

// serveForwards executes the writes that other nodes forward while this node leads. Each stream
// carries one write.
func (n *Node) serveForwards(l net.Listener) {
	stop := context.AfterFunc(n.ctx, func() { l.Close() })
	defer stop()
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		n.wg.Go(func() { n.serveForward(conn) })
	}
}

func (n *Node) serveForward(conn net.Conn) {
	defer conn.Close()
	ctx, cancel := context.WithTimeout(n.ctx, defaultTimeout)
	defer cancel()
	stop := context.AfterFunc(n.ctx, func() { conn.Close() })
	defer stop()
	conn.SetDeadline(time.Now().Add(defaultTimeout + time.Second))
	raw, err := link.ReadMessage(conn, maxForward)
	if err != nil {
		return
	}
	a := answer{Retry: true}
	var c Command
	if err := json.Unmarshal(raw, &c); err != nil || c.Version > CommandVersion {
		a = answer{Outcome: Unknown}
	} else if (c.Op == OpPut || c.Op == OpDelete) && c.Expect == nil && n.cfg.Guarded(c.Key) {
		a = answer{Outcome: Invalid}
	} else if inst, err := n.running(); err == nil && inst.raft.State() == raft.Leader {
		if a, err = n.applyHere(ctx, inst, &c, raw); err != nil {
			a = answer{Err: err.Error()}
		}
	}
	out, _ := json.Marshal(a)
	_ = link.WriteMessage(conn, out)
}
