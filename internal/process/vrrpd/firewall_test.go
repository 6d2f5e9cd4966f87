package vrrpd

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/keepmesh/keepmesh/reasoncode"
)

func TestFirewallFailureIsReportedAgainWhenItReturns(t *testing.T) {
	reports := 0
	f := firewall{log: slog.New(slog.DiscardHandler), event: func(reasoncode.Code, string, string) { reports++ }}
	denied := errors.New("operation not permitted")
	for n, step := range []struct {
		err     error
		reports int
	}{{denied, 1}, {denied, 1}, {nil, 1}, {denied, 2}} {
		f.check(step.err)
		if reports != step.reports {
			t.Errorf("step %d: %d reports, want %d", n, reports, step.reports)
		}
	}
}
