package operator

import (
	"sync/atomic"

	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// MaintenanceFlag shows whether this node is in maintenance. The Operator keeps it current for the
// services that it calls, which therefore need no reference to the Operator. The zero value is off,
// and it is safe for concurrent use.
type MaintenanceFlag struct {
	current atomic.Pointer[maintenance] // nil without a maintenance; it may have expired
}

// IsOn reports whether the node is in maintenance now.
func (f *MaintenanceFlag) IsOn(now clock.Time) bool {
	m := f.current.Load()
	return m != nil && !m.over(now)
}

// setStateLocked replaces the state. Nothing else may assign it.
func (o *Operator) setStateLocked(s state) {
	o.state = s
	o.set.Maintenance.current.Store(s.Maintenance)
}
