package vrrpd

import (
	"runtime/debug"
	"testing"
)

// No commit follows a configuration that the control process rejects.
func TestCollectorReturnsToNormalWithoutACommit(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))
	var h heap
	h.beginReload(1)
	if h.dueAt == 0 {
		t.Error("no collection is scheduled")
	}
	h.tidy(0)
	if got := debug.SetGCPercent(gcPercent); got != gcPercent {
		t.Errorf("GOGC is %d after the collection, want %d", got, gcPercent)
	}
}
