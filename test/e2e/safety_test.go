package e2e

import (
	"errors"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// violated fails a test for a broken safety property, such as two holders. No stall of the machine
// excuses that, so the attribute keeps .ci/test from repeating the test.
func violated(t *testing.T, format string, args ...any) {
	t.Helper()
	t.Attr("safety", "violated")
	t.Errorf(format, args...)
}

// singleHolder reports a safety violation if several hosts held the address for more than maxMS.
func (w *world) singleHolder(r lab.Report, maxMS int) {
	w.t.Helper()
	if r.DualMS > maxMS {
		violated(w.t, "two holders for %d ms (at most %d ms):\n%s", r.DualMS, maxMS, r)
	}
}

// judge is lab.Judge, and reports a conviction as singleHolder and atMost do.
func (w *world) judge(r lab.Report, b lab.Bounds) error {
	w.t.Helper()
	err := lab.Judge(r, b)
	if _, convicted := errors.AsType[*lab.Conviction](err); convicted {
		w.singleHolder(r, b.MaxDualMS)
		atMost(w.t, unheld(r), time.Duration(b.MaxNoneMS)*time.Millisecond, "the address had no holder")
	}
	return err
}

// noExtraHolder reports a safety violation if several hosts have the address, and more than expected.
func (w *world) noExtraHolder(vip string, got, want []string) {
	w.t.Helper()
	if len(got) > max(len(want), 1) {
		violated(w.t, "%s is held by %v at once, want %v", vip, got, want)
	}
}
