package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/mesh/link"
)

const (
	resolveTimeout = 3 * time.Second
	dialTimeout    = 5 * time.Second
	holdMost       = time.Second
)

// joinLoop keeps trying every seed whose node is not a member, and the last address of every dead
// member. The backoff doubles from RetryMin to RetryMax, and is reset when a member is lost.
func (m *Mesh) joinLoop() {
	if m.cfg.Hold != nil {
		select {
		case <-m.ctx.Done():
			return
		case <-m.cfg.Hold:
		case <-time.After(holdMost):
		}
		m.announceMeta()
	}
	pause := m.cfg.RetryMin
	for {
		missing := m.joinOnce()
		wait := m.cfg.RetryMax
		if missing {
			wait = pause/2 + rand.N(pause)
			pause = backoff.Double(pause, m.maxJoinPause())
		} else {
			pause = m.cfg.RetryMin
		}
		select {
		case <-m.ctx.Done():
			return
		case <-m.kick:
			pause = m.cfg.RetryMin
			// A network that has just failed rarely works again at once, so wait first.
			select {
			case <-m.ctx.Done():
				return
			case <-time.After(pause/2 + rand.N(pause)):
			}
		case <-time.After(wait):
		}
	}
}

// maxJoinPause limits the backoff. A node that is alone keeps trying often, because it may serve
// with an outdated configuration until it has found the others.
func (m *Mesh) maxJoinPause() time.Duration {
	if m.alive.Load() <= 1 {
		return min(4*m.cfg.RetryMin, m.cfg.RetryMax)
	}
	return m.cfg.RetryMax
}

// joinOnce tries each missing node once, and reports whether any is still missing. All are dialled in
// parallel, because an address of a terminated machine takes seconds to time out.
func (m *Mesh) joinOnce() bool {
	var missing atomic.Bool
	var tries sync.WaitGroup
	for n, seed := range m.cfg.Seeds {
		tries.Go(func() {
			err := m.joinSeed(seed)
			if m.ctx.Err() != nil {
				return
			}
			if errors.Is(err, errOnlySelf) {
				missing.Store(true)
				err = nil // the first machine of a cluster is in this state
			} else if err != nil {
				missing.Store(true)
			}
			m.noteSeed(n, seed, err)
		})
	}
	if m.alive.Load() <= 1 { // one member is enough, as it knows the others
		tries.Go(func() {
			if err := m.joinAny(slices.DeleteFunc(slices.Clone(m.cfg.Known), m.isOwn)); err != nil {
				m.log.Debug("the members from the previous run are unreachable", "err", err)
				missing.Store(true)
			}
		})
	}
	tries.Wait()
	return m.ctx.Err() != nil || m.rejoinDead() || missing.Load()
}

// maxRejoins is how many dead members are rejoined in one round. Each costs an exchange of the whole
// state, and any of them spreads the news that makes the others refute their deaths.
const maxRejoins = 3

// rejoinDead tries the last addresses of dead members, and reports whether any may still be missing.
func (m *Mesh) rejoinDead() (missing bool) {
	joined := 0
	for _, addr := range m.deadAddrs() {
		if joined == maxRejoins || m.ctx.Err() != nil {
			return true
		}
		if _, err := m.list.Join([]string{addr.String()}); err != nil {
			m.log.Debug("dead member is still unreachable", "addr", addr, "err", err)
			missing = true
			if m.IsRefusedBy(addr.String()) {
				m.watchers.Notify()
			}
		} else {
			joined++
		}
	}
	return missing
}

// errOnlySelf says that a node is alone, and a host name lists no other. Their records may follow.
var errOnlySelf = errors.New("the seed lists only this node")

// joinSeed joins the nodes behind a seed. This node's own addresses do not count, because all nodes
// usually have the same seed list.
func (m *Mesh) joinSeed(seed string) error {
	addrs, err := m.resolve(seed)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(addrs, m.isOwn)
	if len(others) == 0 && m.alive.Load() <= 1 && !isAddress(seed) {
		return errOnlySelf
	}
	return m.joinAny(others)
}

// isAddress reports whether a seed is an IP address, with or without a port.
func isAddress(seed string) bool {
	_, err := netip.ParseAddr(seed)
	_, withPort := netip.ParseAddrPort(seed)
	return err == nil || withPort == nil
}

// joinAny joins the nodes at these addresses in parallel, and fails only if none is a member afterwards.
func (m *Mesh) joinAny(addrs []netip.AddrPort) error {
	errs := make([]error, len(addrs))
	var tries sync.WaitGroup
	for n, addr := range addrs {
		tries.Go(func() { errs[n] = m.joinAddr(addr) })
	}
	tries.Wait()
	if slices.Contains(errs, nil) {
		return nil
	}
	if at := slices.IndexFunc(errs, isRefusal); at >= 0 {
		return errs[at] // it says more than the timeout of a terminated machine
	}
	return cmp.Or(errs...)
}

func isRefusal(err error) bool {
	_, ok := errors.AsType[*link.RefusedError](err)
	return ok
}

// isConflict reports whether a rejected node claims to belong to this cluster.
func isConflict(err error) bool {
	return isRefusal(err) && !errors.Is(err, link.ErrOtherCluster) && !errors.Is(err, link.ErrNoIdentity)
}

// joinAddr joins the node at an address, unless it is already a member.
func (m *Mesh) joinAddr(addr netip.AddrPort) error {
	if m.isMember(addr) {
		return nil
	}
	// Dial first, because this error says which side rejects the other, and why.
	ctx, cancel := context.WithTimeout(m.ctx, dialTimeout)
	defer cancel()
	conn, err := m.cfg.Link.Dial(ctx, link.Gossip, addr.String())
	m.transport.refusals.note(addr.String(), err)
	if errors.Is(err, link.ErrOtherKey) {
		m.refusedAt.Store(new(time.Now()))
		m.watchers.Notify()
	}
	if err != nil {
		return err
	}
	m.joining.Lock()
	defer m.joining.Unlock()
	if m.isMember(addr) { // another node has introduced it meanwhile
		conn.Close()
		return nil
	}
	s := &stream{Conn: conn, to: addr.String()} // memberlist reuses the connection
	m.transport.ready.Store(s)
	_, err = m.list.Join([]string{s.to})
	if m.transport.ready.CompareAndSwap(s, nil) {
		conn.Close()
	}
	return err
}

func (m *Mesh) resolve(seed string) ([]netip.AddrPort, error) {
	host, port := seed, m.cfg.Link.Addrs()[0].Port()
	if h, p, err := net.SplitHostPort(seed); err == nil {
		n, err := strconv.ParseUint(p, 10, 16)
		if err != nil || n == 0 {
			return nil, fmt.Errorf("seed %q has the invalid port %q; use 1 to 65535 in the join list of mesh.conf", seed, p)
		}
		host, port = h, uint16(n)
	}
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.AddrPort{netip.AddrPortFrom(addr.Unmap(), port)}, nil
	}
	ctx, cancel := context.WithTimeout(m.ctx, resolveTimeout)
	defer cancel()
	ips, err := m.cfg.Resolve(ctx, host)
	if err != nil || len(ips) == 0 {
		return nil, fmt.Errorf("seed %q does not resolve (%w); will retry; check DNS and the join list in mesh.conf", seed, cmp.Or(err, errors.New("no address")))
	}
	var out []netip.AddrPort
	for _, ip := range ips {
		out = append(out, netip.AddrPortFrom(ip.Unmap(), port))
	}
	return out, nil
}

func (m *Mesh) isOwn(addr netip.AddrPort) bool { return slices.Contains(m.cfg.Link.Addrs(), addr) }

func (m *Mesh) isMember(addr netip.AddrPort) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, mem := range m.members {
		if mem.addr == addr && mem.status == Alive {
			return true
		}
	}
	return false
}

func (m *Mesh) deadAddrs() []netip.AddrPort {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []netip.AddrPort
	for uuid, mem := range m.members {
		if mem.status == Dead && !m.table.left(uuid, mem.Boot) {
			out = append(out, mem.addr)
			if mem.moved.IsValid() {
				out = append(out, mem.moved)
			}
		}
	}
	return out
}

// describeJoinError returns a failure to join as one line that does not change between attempts,
// and whether the seed could not be reached at all.
func describeJoinError(err error) (text string, unreachable bool) {
	if err == nil {
		return "", false
	}
	if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
		return fmt.Sprintf("reaching %s: %v", dial.Addr, dial.Err), true
	}
	// memberlist returns a multi-line list with one error for each address.
	if list, ok := errors.AsType[interface {
		error
		WrappedErrors() []error
	}](err); ok && len(list.WrappedErrors()) > 0 {
		err = list.WrappedErrors()[0]
	}
	return err.Error(), false
}

func (m *Mesh) noteSeed(n int, seed string, err error) {
	m.mu.Lock()
	s := &m.seeds[n]
	was := s.OK
	s.OK = err == nil
	s.Err, s.Unreachable = describeJoinError(err)
	s.Conflicts = isConflict(err)
	level := slog.LevelWarn
	isSilent := s.Unreachable || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
	if isSilent && len(m.members) > 1 {
		level = slog.LevelDebug // the list may cover a whole subnet, and a lost member has been logged
	}
	text := s.Err
	if was != s.OK {
		s.Since = time.Now()
	}
	m.mu.Unlock()
	switch {
	case err != nil:
		m.quiet.Log(m.log, level, "seed "+seed+text, "cannot join seed, will retry", "seed", seed, "err", text)
	case !was:
		m.log.Debug("joined a seed", "seed", seed)
	}
}
