package ipvs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"sync"
	"syscall"

	"github.com/keepmesh/keepmesh/lvs"
)

// Recorder is a Kernel that keeps its table in memory and writes down what it
// was asked. It refuses what the kernel would refuse for the state of the table:
// entries that are missing or there already.
type Recorder struct {
	mu      sync.Mutex
	table   lvs.Table
	at      map[lvs.Key]int
	dests   []map[netip.AddrPort]int // of each entry of the table
	daemons []lvs.SyncDaemon
	sysctls map[Sysctl]string
	to      io.Writer // nil: nobody reads along
}

// NewRecorder returns an empty table with the kernel's default timeouts.
func NewRecorder() *Recorder {
	return &Recorder{
		at:      make(map[lvs.Key]int),
		sysctls: map[Sysctl]string{ExpireQuiescentTemplate: "0", ExpireNodestConn: "0", BackupOnly: "0"},
		table:   lvs.Table{Timeouts: lvs.Timeouts{TCP: 900, TCPFin: 120, UDP: 300}},
	}
}

// Record has each operation written when it is carried out, as a command line of
// ipvsadm.
func (r *Recorder) Record(w io.Writer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.to = w
}

func (r *Recorder) note(line string) {
	if r.to != nil {
		fmt.Fprintln(r.to, line)
	}
}

// Read returns a copy of the table.
func (r *Recorder) Read(context.Context) (*lvs.Table, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := &lvs.Table{Timeouts: r.table.Timeouts, Entries: slices.Clone(r.table.Entries)}
	for i := range t.Entries {
		t.Entries[i].Dests = slices.Clone(t.Entries[i].Dests)
	}
	return t, nil
}

// Apply changes the table as the kernel would, and records each successful operation.
func (r *Recorder) Apply(_ context.Context, ops []lvs.Op) ([]lvs.OpError, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var errs []lvs.OpError
	for _, op := range ops {
		if err := r.apply(op); err != nil {
			errs = append(errs, lvs.OpError{Op: op, Err: err})
			continue
		}
		r.note(op.String())
	}
	return errs, nil
}

func (r *Recorder) apply(op lvs.Op) error {
	switch op.Kind {
	case lvs.OpFlush:
		r.table.Entries, r.dests = nil, nil
		clear(r.at)
	case lvs.OpSetTimeouts:
		to, t := &r.table.Timeouts, op.Timeouts
		*to = lvs.Timeouts{TCP: cmp.Or(t.TCP, to.TCP), TCPFin: cmp.Or(t.TCPFin, to.TCPFin), UDP: cmp.Or(t.UDP, to.UDP)}
	case lvs.OpNewService, lvs.OpSetService:
		if i, there := r.at[op.Service.Key]; there {
			r.table.Entries[i].Service = *op.Service
			return nil
		}
		r.at[op.Service.Key] = len(r.table.Entries)
		r.table.Entries = append(r.table.Entries, lvs.Entry{Service: *op.Service})
		r.dests = append(r.dests, make(map[netip.AddrPort]int))
	case lvs.OpDelService:
		if i, there := r.at[op.Service.Key]; there {
			r.table.Entries = slices.Delete(r.table.Entries, i, i+1)
			r.dests = slices.Delete(r.dests, i, i+1)
			clear(r.at)
			for j := range r.table.Entries {
				r.at[r.table.Entries[j].Key] = j
			}
		}
	case lvs.OpNewDest, lvs.OpSetDest, lvs.OpDelDest:
		return r.applyDest(op)
	}
	return nil
}

func (r *Recorder) applyDest(op lvs.Op) error {
	i, there := r.at[op.Service.Key]
	if !there {
		return fmt.Errorf("service not found: %w", syscall.ESRCH)
	}
	e, at := &r.table.Entries[i], r.dests[i]
	key := netip.AddrPortFrom(op.Dest.Addr, op.Dest.Port)
	j, there := at[key]
	switch {
	case op.Kind != lvs.OpDelDest && there:
		e.Dests[j] = op.Dest
	case op.Kind != lvs.OpDelDest:
		at[key] = len(e.Dests)
		e.Dests = append(e.Dests, op.Dest)
	case there:
		last := len(e.Dests) - 1
		e.Dests[j] = e.Dests[last]
		at[netip.AddrPortFrom(e.Dests[j].Addr, e.Dests[j].Port)] = j
		e.Dests = e.Dests[:last]
		delete(at, key)
	}
	return nil
}

// AllCounters returns every service and destination with zero counters.
func (r *Recorder) AllCounters(context.Context) ([]Counters, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make([]Counters, len(r.table.Entries))
	for i, e := range r.table.Entries {
		all[i].Key = e.Key
		for _, d := range e.Dests {
			all[i].Dests = append(all[i].Dests, DestCounters{Real: netip.AddrPortFrom(d.Addr, d.Port), Weight: d.Weight})
		}
	}
	return all, nil
}

// Flows returns no connections.
func (r *Recorder) Flows(context.Context) (map[Flow]uint32, error) { return map[Flow]uint32{}, nil }

// Sysctl returns a setting. Only those that this package names or that were set exist.
func (r *Recorder) Sysctl(name Sysctl) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	value, exists := r.sysctls[name]
	if !exists {
		return "", fmt.Errorf("%s: %w", name, syscall.ENOENT)
	}
	return value, nil
}

// SetSysctl changes a setting in memory.
func (r *Recorder) SetSysctl(name Sysctl, value string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sysctls[name] = value
	return nil
}

// StartSync records a sync daemon. It fails with EEXIST if one with that role is running.
func (r *Recorder) StartSync(_ context.Context, a lvs.SyncDaemon) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.ContainsFunc(r.daemons, func(d lvs.SyncDaemon) bool { return d.Role == a.Role }) {
		return fmt.Errorf("sync daemon: %w", syscall.EEXIST)
	}
	r.daemons = append(r.daemons, a)
	r.note(fmt.Sprintf("--start-daemon %s --mcast-interface %s --syncid %d", a.Role, a.Sync.Interface, a.Sync.ID))
	return nil
}

// StopSync removes a sync daemon. It fails with ESRCH if none with that role is running.
func (r *Recorder) StopSync(_ context.Context, a lvs.SyncDaemon) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := len(r.daemons)
	r.daemons = slices.DeleteFunc(r.daemons, func(d lvs.SyncDaemon) bool { return d.Role == a.Role })
	if len(r.daemons) == n {
		return fmt.Errorf("sync daemon: %w", syscall.ESRCH)
	}
	r.note("--stop-daemon " + a.Role.String())
	return nil
}

// Daemons returns the recorded sync daemons.
func (r *Recorder) Daemons(context.Context) ([]lvs.SyncDaemon, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.daemons), nil
}

// Close does nothing.
func (r *Recorder) Close() error { return nil }

// RemoveServices implements [Kernel].
func (r *Recorder) RemoveServices(ctx context.Context, selected func(lvs.Key) bool) (int, error) {
	table, err := r.Read(ctx)
	if err != nil {
		return 0, err
	}
	ops := lvs.Diff(table, &lvs.Table{}, selected)
	failed, err := r.Apply(ctx, ops)
	for n := range failed {
		err = errors.Join(err, &failed[n])
	}
	removed := 0
	for _, op := range ops {
		if op.Kind == lvs.OpDelService {
			removed++
		}
	}
	return max(removed-len(failed), 0), err
}
