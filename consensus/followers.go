package consensus

import (
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/keepmesh/keepmesh/mesh/link"
)

// maxBatch limits one AppendEntries message, in bytes, unless a single entry is larger. Raft gives
// every message the same deadline and resends it unchanged after an error, so a large one would
// never get through a slow path.
const maxBatch = 256 << 10

// shorten truncates a message to maxBatch. Raft continues after the last entry that was sent
// (updateLastAppended in hashicorp/raft's replication.go).
func shorten(q *raft.AppendEntriesRequest) {
	size := 0
	for n, e := range q.Entries {
		if size += len(e.Data); n > 0 && size > maxBatch {
			q.Entries = q.Entries[:n]
			return
		}
	}
}

// slowConn is a connection whose deadline is an idle timeout. It is extended while data flows, so
// that a single large entry can also arrive.
type slowConn struct {
	net.Conn
	patience time.Duration
}

const (
	// sendBuffer limits how much unsent data the kernel accepts, because the reply must arrive
	// within one deadline after the last write.
	sendBuffer = 64 << 10
	sendPiece  = 16 << 10
)

func withIdleTimeout(conn net.Conn) net.Conn {
	if tcp, ok := link.Under[*net.TCPConn](conn); ok {
		_ = tcp.SetWriteBuffer(sendBuffer) // on failure, slow paths merely need more time
	}
	return &slowConn{Conn: conn}
}

func (c *slowConn) SetDeadline(t time.Time) error {
	if c.patience = 0; !t.IsZero() {
		c.patience = time.Until(t)
	}
	return c.Conn.SetDeadline(t)
}

func (c *slowConn) Write(b []byte) (n int, err error) {
	for len(b) > 0 {
		m, err := c.Conn.Write(b[:min(len(b), sendPiece)])
		n += m
		if err != nil {
			return n, err
		}
		if b = b[m:]; c.patience > 0 {
			if err := c.Conn.SetDeadline(time.Now().Add(c.patience)); err != nil {
				return n, err
			}
		}
	}
	return n, nil
}

type lag struct {
	index uint64    // index of the last entry that it has accepted
	since time.Time // when it fell behind; zero while it is up to date
}

// recordProgress records a server's reply to AppendEntries.
func (t *transport) recordProgress(id raft.ServerID, sent []*raft.Log, err error) {
	r := t.raft.Load()
	if r == nil || len(sent) == 0 {
		return
	}
	var now lag
	if was, ok := t.lags.Load(id); ok {
		now = was.(lag)
	}
	if err == nil {
		now.index = sent[len(sent)-1].Index
	}
	if err == nil && now.index >= r.CommitIndex() {
		now.since = time.Time{}
	} else if now.since.IsZero() {
		now.since = time.Now()
	}
	t.lags.Store(id, now)
}

const lagTime = 10 * time.Second // how long a voter may lag before status warns

// lagging returns a warning for each live voter that does not keep up with the log. The cluster
// counts on such a voter although it lacks recent writes.
func (n *Node) lagging(inst *instance, s *Status) []string {
	var out []string
	for _, srv := range s.Servers {
		if !srv.Alive {
			inst.trans.lags.Delete(raft.ServerID(srv.UUID)) // an outage is no lag
		}
		v, ok := inst.trans.lags.Load(raft.ServerID(srv.UUID))
		if !ok || !srv.Voter || srv.UUID == n.cfg.ServerID {
			continue
		}
		if l := v.(lag); !l.since.IsZero() && time.Since(l.since) > lagTime && l.index < s.CommitIndex {
			out = append(out, fmt.Sprintf("%s (%s) lags behind because its disk or the path from %s is slow; it adds no failure tolerance until it has caught up", srv.Name, srv.Addr, n.cfg.Name))
		}
	}
	return out
}

const manyNodes = 8 // cluster size above which per-node work is batched

// how long a large cluster batches commit notifications
const commitBatchDelay = 100 * time.Millisecond

// commitNotifier notifies followers of commits promptly. Followers learn of a commit with the next entry,
// so if none follows, the leader appends a barrier instead of waiting for its timer. A barrier is a
// write to every disk, so a large cluster uses one for several commits.
type commitNotifier struct {
	node  *Node
	timer <-chan time.Time // nil if no notification is pending
	told  time.Time
	last  uint64 // last log index at the time of the commit
}

func (t *commitNotifier) came() {
	inst, err := t.node.running()
	if err != nil {
		return
	}
	t.last = inst.raft.LastIndex()
	switch rest := commitBatchDelay - time.Since(t.told); {
	case len(t.node.members()) <= manyNodes || rest <= 0:
		t.tell()
	case t.timer == nil:
		t.timer = time.After(rest)
	}
}

func (t *commitNotifier) tell() {
	t.timer = nil
	inst, err := t.node.running()
	if err != nil || inst.raft.State() != raft.Leader || inst.raft.LastIndex() > t.last {
		return // a later entry has already carried the commit index
	}
	t.told = time.Now()
	inst.raft.Barrier(time.Second)
}
