package ipvs

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lvs"
)

// maxBytes is the most that goes into one send; the kernel's limit is its send
// buffer, 208 KiB unless changed.
const maxBytes = 64 << 10

// apply carries operations out in batches, and then once more what failed only
// because an entry was there or was not.
func (s *session) apply(ctx context.Context, ops []lvs.Op) ([]lvs.OpError, error) {
	failed, err := s.round(ctx, ops)
	if err != nil {
		return withoutOrphans(failed), err
	}
	again, left := secondTry(failed)
	failed, err = s.round(ctx, again)
	for _, f := range failed {
		if !gone(f) {
			left = append(left, lvs.OpError{Op: f.Op, Err: explain(f.Op, f.Err)})
		}
	}
	return withoutOrphans(left), err
}

// withoutOrphans omits the destinations of rejected services, so that one typo does not log ten
// thousand lines.
func withoutOrphans(failed []lvs.OpError) []lvs.OpError {
	refused := make(map[lvs.Key]bool)
	for i := range failed {
		if k := failed[i].Op.Kind; k == lvs.OpNewService || k == lvs.OpSetService {
			refused[failed[i].Op.Service.Key] = true
		}
	}
	return slices.DeleteFunc(failed, func(f lvs.OpError) bool {
		return f.Op.Dest.Addr.IsValid() && errors.Is(f.Err, unix.ESRCH) && refused[f.Op.Service.Key]
	})
}

// round sends every operation once. The kernel answers a message without the
// flag ACK only if it refuses it, so that a whole batch costs one send and one
// acknowledgement.
func (s *session) round(ctx context.Context, ops []lvs.Op) ([]lvs.OpError, error) {
	var failed []lvs.OpError
	libraryBudget := maxLibraryOps
	for len(ops) > 0 {
		if err := ctx.Err(); err != nil {
			return failed, err
		}
		if _, batched := commands[ops[0].Kind]; !batched {
			if err := s.applyByLibrary(ctx, &ops[0]); err != nil {
				failed = append(failed, lvs.OpError{Op: ops[0], Err: err})
			}
			ops = ops[1:]
			continue
		}
		done, err := s.applyServices(ctx, ops, &libraryBudget)
		if err != nil {
			return failed, err
		}
		if done > 0 {
			ops = ops[done:]
			continue
		}
		n, errs, err := s.batch(ops)
		failed = append(failed, errs...)
		if err != nil {
			return failed, err
		}
		ops = ops[n:]
	}
	return failed, nil
}

// batch sends as many operations as fit and says how many.
func (s *session) batch(ops []lvs.Op) (int, []lvs.OpError, error) {
	for again := false; ; again = true {
		n := 0
		first := s.seq + 1
		s.out.reset()
		for n < len(ops) && n < s.opt.Batch && len(s.out.b) < maxBytes {
			if _, batched := commands[ops[n].Kind]; !batched {
				break
			}
			s.seq++
			s.out.op(s.family, s.seq, &ops[n])
			n++
		}
		s.out.askAck()
		var errs []lvs.OpError
		lost := false
		note := func(seq uint32, err error) {
			if i := seq - first; i < uint32(n) {
				errs = append(errs, lvs.OpError{Op: ops[i], Err: err})
				lost = lost || errors.Is(err, unix.ENOENT)
			}
		}
		if err := s.exchange(s.seq, nil, note); err != nil {
			if _, ok := errors.AsType[*connError](err); ok {
				return n, errs, err
			}
			note(s.seq, err)
		}
		if again || !lost || !s.moved() {
			return n, errs, nil
		}
		if s.family == 0 {
			return n, nil, &Unavailable{Why: errors.New("the module ip_vs was unloaded")}
		}
	}
}

// secondTry adapts operations to a table that was not as expected. An addition of an existing entry
// becomes a change, and a change of a missing entry an addition. Removing a missing entry counts as
// success.
func secondTry(failed []lvs.OpError) (again []lvs.Op, left []lvs.OpError) {
	remade := make(map[lvs.Key]bool)
	for _, f := range failed {
		op := f.Op
		switch {
		case errors.Is(f.Err, unix.EEXIST) && op.Kind == lvs.OpNewService:
			op.Kind = lvs.OpSetService
		case errors.Is(f.Err, unix.EEXIST) && op.Kind == lvs.OpNewDest:
			op.Kind = lvs.OpSetDest
		case errors.Is(f.Err, unix.ESRCH) && op.Kind == lvs.OpSetService:
			op.Kind = lvs.OpNewService
			remade[op.Service.Key] = true
		case errors.Is(f.Err, unix.ENOENT) && op.Kind == lvs.OpSetDest:
			op.Kind = lvs.OpNewDest
		case errors.Is(f.Err, unix.ESRCH) && op.Service != nil && remade[op.Service.Key] && op.Kind != lvs.OpDelDest:
			op.Kind = lvs.OpNewDest
		case gone(f):
			continue
		default:
			left = append(left, lvs.OpError{Op: op, Err: explain(op, f.Err)})
			continue
		}
		again = append(again, op)
	}
	return again, left
}

// gone tells a removal of something that is not there.
func gone(f lvs.OpError) bool {
	dest := f.Op.Kind == lvs.OpDelDest
	return (dest || f.Op.Kind == lvs.OpDelService) && errors.Is(f.Err, unix.ESRCH) || dest && errors.Is(f.Err, unix.ENOENT)
}

// explain adds to the kernel's number what it most likely means.
func explain(op lvs.Op, err error) error {
	switch {
	case errors.Is(err, unix.ENOENT) && (op.Kind == lvs.OpNewService || op.Kind == lvs.OpSetService):
		what := "the module ip_vs_" + op.Service.Scheduler
		if op.Service.Engine != "" {
			what += " or ip_vs_pe_" + op.Service.Engine
		}
		return fmt.Errorf("%w, because %s cannot be loaded; install the kernel's modules or choose another scheduler", err, what)
	case errors.Is(err, unix.EINVAL) && op.Service != nil && op.Dest.Addr.IsValid() &&
		lvs.FamilyOf(op.Dest.Addr) != op.Service.Family:
		return fmt.Errorf("%w; a real server of the other address family needs lvs_method TUN and no running sync daemon", err)
	case errors.Is(err, unix.EPERM):
		return fmt.Errorf("%w; changing IPVS needs CAP_NET_ADMIN", err)
	}
	return err
}

// read gets the table: one dump of the services, one for each service's
// destinations, and the timeouts.
func (s *session) read(ctx context.Context) (*lvs.Table, error) {
	t := &lvs.Table{}
	err := s.ask(cmdGetService, true, nil, func(payload []byte) error {
		svc, _, err := decodeService(payload)
		if err != nil {
			return err
		}
		t.Entries = append(t.Entries, lvs.Entry{Service: svc})
		return nil
	})
	if err != nil {
		return nil, err
	}
	for i := range t.Entries {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		e := &t.Entries[i]
		err := s.dests(&e.Service, func(d *lvs.Dest, _ *attrs) { e.Dests = append(e.Dests, *d) })
		if err != nil {
			return nil, err
		}
		// The kernel puts new ones first; the order in which they were
		// made is the one that compares quickly.
		slices.Reverse(e.Dests)
	}
	err = s.ask(cmdGetConfig, false, nil, func(payload []byte) error {
		a := replied(payload)
		a.timeouts(&t.Timeouts)
		return nil
	})
	return t, err
}

// dests gives each destination of a service to f, with all its attributes. A service that has gone in the
// meantime has none.
func (s *session) dests(svc *lvs.Service, f func(*lvs.Dest, *attrs)) error {
	return s.ask(cmdGetDest, true,
		func(m *buffer) { m.service(svc, false) },
		func(payload []byte) error {
			d, a, err := decodeDest(payload, svc.Family)
			if err == nil {
				f(&d, &a)
			}
			return err
		})
}

func (s *session) counters(ctx context.Context) ([]Counters, error) {
	var all []Counters
	err := s.ask(cmdGetService, true, nil, func(payload []byte) error {
		svc, a, err := decodeService(payload)
		if err == nil {
			all = append(all, Counters{Key: svc.Key, Stats: a.stats(svcStats, svcStats64)})
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for i := range all {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		c := &all[i]
		err := s.dests(&lvs.Service{Key: c.Key}, func(d *lvs.Dest, a *attrs) {
			x := DestCounters{Real: netip.AddrPortFrom(d.Addr, d.Port), Weight: d.Weight, Stats: a.stats(dstStats, dstStats64)}
			number(a, dstActive, 4, &x.Active)
			number(a, dstInactive, 4, &x.Inactive)
			number(a, dstPersistent, 4, &x.Persistent)
			c.Dests = append(c.Dests, x)
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (s *session) daemons() ([]lvs.SyncDaemon, error) {
	var all []lvs.SyncDaemon
	err := s.ask(cmdGetDaemon, true, nil, func(payload []byte) error {
		a, err := within(payload, attrDaemon)
		if err == nil {
			all = append(all, lvs.SyncDaemon{})
			a.daemon(&all[len(all)-1])
		}
		return err
	})
	return all, err
}
