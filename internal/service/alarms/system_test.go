package alarms

import (
	"testing"
	"testing/fstest"

	"golang.org/x/sys/unix"
)

func TestFullNeighbourTable(t *testing.T) {
	const head = "entries  allocs   destroys unresolved_discards table_fulls\n"
	for name, c := range map[string]struct {
		table, limit string
		want         bool
	}{
		"full":                      {head + "00000400 0000000f 00000009 00000000 00000000\n00000400 00000000 00000000 00000000 00000045\n", "1024\n", true},
		"no longer full":            {head + "00000010 0000000f 00000009 00000000 00000045\n", "1024\n", false},
		"many permanent entries":    {head + "00000400 0000000f 00000009 00000000 00000000\n", "1024\n", false},
		"a kernel without counters": {"entries allocs\n00000400 0000000f\n", "1024\n", false},
		"nothing":                   {"", "", false},
	} {
		if got := isFull(c.table, c.limit); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestUnwritableRunDirectory(t *testing.T) {
	for reason, fs := range map[string]unix.Statfs_t{
		"":          {Blocks: 9, Bfree: 1, Files: 9, Ffree: 1},
		"read-only": {Blocks: 9, Bfree: 1, Flags: unix.ST_RDONLY},
		"full":      {Blocks: 9, Files: 9, Ffree: 1},
	} {
		if got := unwritableReason(&fs); got != reason {
			t.Errorf("%+v: %q, want %q", fs, got, reason)
		}
	}
	if got := unwritableReason(&unix.Statfs_t{}); got != "" {
		t.Errorf("without any limit: %q", got)
	}
	if got := unwritableReason(&unix.Statfs_t{Blocks: 9, Bfree: 1, Files: 9}); got != "full" {
		t.Errorf("without inodes: %q", got)
	}
}

func TestFullConntrackTableIsAnAlarm(t *testing.T) {
	for usage, want := range map[[2]string]int{{"65536", "65536"}: 1, {"65500", "65536"}: 1, {"50000", "65536"}: 0, {"9", "0"}: 0, {}: 0} {
		proc := fstest.MapFS{
			"sys/net/netfilter/nf_conntrack_count": {Data: []byte(usage[0] + "\n")},
			"sys/net/netfilter/nf_conntrack_max":   {Data: []byte(usage[1] + "\n")},
		}
		if got := ConntrackTable(proc); len(got) != want {
			t.Errorf("%s of %s entries: got %v, want %d alarms", usage[0], usage[1], got, want)
		}
	}
}
