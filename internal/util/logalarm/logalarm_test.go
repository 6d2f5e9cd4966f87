package logalarm

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestMarkIsReadableButNotPrinted(t *testing.T) {
	addr := netip.MustParseAddrPort("10.0.0.1:7946")
	r := slog.NewRecord(time.Time{}, slog.LevelWarn, "rejected", 0)
	r.Add("before", 1, Rejected(addr, "uuid"), "after", 2)
	if m := Of(&r); !m.Raise || m.Rejection == nil || m.Rejection.Addr != addr {
		t.Errorf("the mark is %+v", m)
	}
	var line strings.Builder
	if err := slog.NewTextHandler(&line, nil).Handle(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	if want := "level=WARN msg=rejected before=1 after=2\n"; line.String() != want {
		t.Errorf("printed %q, want %q", line.String(), want)
	}
}
