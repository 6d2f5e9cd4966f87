package balance

import (
	"context"
	"strings"
	"sync"

	"github.com/keepmesh/keepmesh/lab/testlog"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// fakeKernel is an in-memory IPVS table that can be unavailable or reject operations. It outlives
// the Balancers of its rig.
type fakeKernel struct {
	*ipvs.Recorder
	written *testlog.Log
	before  func([]lvs.Op) // optional hook, called before each Apply

	mu     sync.Mutex
	refuse func(lvs.Op) error
	absent error

	readOnly         error // the result of SetSysctl, if not nil
	persistent       uint32
	active, inactive uint32
	flows            map[ipvs.Flow]uint32
}

// count sets the connections that every destination has, and the kernel's listing of flows.
func (k *fakeKernel) count(active, inactive uint32, flows map[ipvs.Flow]uint32) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.active, k.inactive, k.flows = active, inactive, flows
}

func (k *fakeKernel) Flows(context.Context) (map[ipvs.Flow]uint32, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.flows, nil
}

func (k *fakeKernel) SetSysctl(name ipvs.Sysctl, value string) error {
	if k.readOnly != nil {
		return k.readOnly
	}
	return k.Recorder.SetSysctl(name, value)
}

func newFakeKernel() *fakeKernel {
	k := &fakeKernel{Recorder: ipvs.NewRecorder(), written: new(testlog.Log)}
	k.Record(k.written)
	return k
}

// log returns the applied operations as ipvsadm command lines.
func (k *fakeKernel) log() []string {
	return strings.FieldsFunc(k.written.String(), func(r rune) bool { return r == '\n' })
}

// refusing sets the function that decides which operations are rejected.
func (k *fakeKernel) refusing(f func(lvs.Op) error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.refuse = f
}

// without makes IPVS unavailable for the given reason, or available again if it is nil.
func (k *fakeKernel) without(reason error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.absent = reason
}

func (k *fakeKernel) missing() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.absent == nil {
		return nil
	}
	return &ipvs.Unavailable{Why: k.absent}
}

func (k *fakeKernel) refused(op lvs.Op) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.refuse == nil {
		return nil
	}
	return k.refuse(op)
}

func (k *fakeKernel) Read(ctx context.Context) (*lvs.Table, error) {
	if err := k.missing(); err != nil {
		return nil, err
	}
	return k.Recorder.Read(ctx)
}

func (k *fakeKernel) Apply(ctx context.Context, ops []lvs.Op) (failed []lvs.OpError, err error) {
	if k.before != nil {
		k.before(ops)
	}
	if err := k.missing(); err != nil {
		return nil, err
	}
	var rest []lvs.Op
	for _, op := range ops {
		if err := k.refused(op); err != nil {
			failed = append(failed, lvs.OpError{Op: op, Err: err})
		} else {
			rest = append(rest, op)
		}
	}
	more, err := k.Recorder.Apply(ctx, rest)
	return append(failed, more...), err
}

func (k *fakeKernel) AllCounters(ctx context.Context) ([]ipvs.Counters, error) {
	if err := k.missing(); err != nil {
		return nil, err
	}
	all, err := k.Recorder.AllCounters(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := range all {
		for j := range all[i].Dests {
			all[i].Dests[j].Active, all[i].Dests[j].Inactive = k.active, k.inactive
			all[i].Dests[j].Persistent = k.persistent
		}
	}
	return all, err
}

func (k *fakeKernel) StartSync(ctx context.Context, a lvs.SyncDaemon) error {
	if err := k.missing(); err != nil {
		return err
	}
	return k.Recorder.StartSync(ctx, a)
}

func (k *fakeKernel) StopSync(ctx context.Context, a lvs.SyncDaemon) error {
	if err := k.missing(); err != nil {
		return err
	}
	return k.Recorder.StopSync(ctx, a)
}

func (k *fakeKernel) Daemons(ctx context.Context) ([]lvs.SyncDaemon, error) {
	if err := k.missing(); err != nil {
		return nil, err
	}
	return k.Recorder.Daemons(ctx)
}

// Close keeps the table for the next Balancer.
func (k *fakeKernel) Close() error { return nil }
