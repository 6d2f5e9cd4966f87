package alarms

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// RunDir returns an alarm if the run directory is not writable. Nothing that is running needs it,
// but the next start would miss what could not be recorded.
func RunDir(dir string) []status.Alarm {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil || unwritableReason(&fs) == "" {
		return nil
	}
	return []status.Alarm{status.NewAlarm(status.OfStore,
		fmt.Sprintf("%s is not writable because it is %s; what a reload adds to the kernel is not recorded and may be left behind if the daemon is killed", dir, unwritableReason(&fs))).
		WithTry(status.Try(status.AboutDisk, "DIRECTORY", dir))}
}

// unwritableReason returns "" if a file system accepts writes. One without a size limit reports
// zero blocks.
func unwritableReason(fs *unix.Statfs_t) string {
	switch {
	case fs.Flags&unix.ST_RDONLY != 0:
		return "read-only"
	case fs.Blocks > 0 && fs.Bfree == 0, fs.Files > 0 && fs.Ffree == 0:
		return "full"
	}
	return ""
}

// NeighbourTables returns an alarm for each full neighbour table. The kernel then cannot reply to
// new hosts. The tables belong to the whole host and are not visible in a container.
func NeighbourTables() (out []status.Alarm) {
	for family, file := range map[string]string{"ipv4": "arp_cache", "ipv6": "ndisc_cache"} {
		limit := "net." + family + ".neigh.default.gc_thresh3"
		table, _ := os.ReadFile("/proc/net/stat/" + file)
		threshold, _ := os.ReadFile("/proc/sys/" + strings.ReplaceAll(limit, ".", "/"))
		if isFull(string(table), string(threshold)) {
			out = append(out, status.NewAlarm(status.OfLog, fmt.Sprintf(
				"the kernel's neighbour table is full, so new hosts cannot reach this node; raise %s", limit)).
				Because(status.CauseHostLimit))
		}
	}
	return out
}

// isFull parses /proc/net/stat/arp_cache or ndisc_cache: a header and one line per CPU, each with
// the size of the whole table. Permanent entries may exceed the limit harmlessly, so the table must
// also have overflowed.
func isFull(table, limit string) bool {
	threshold, err := strconv.ParseUint(strings.TrimSpace(limit), 10, 64)
	lines := strings.Split(strings.TrimSpace(table), "\n")
	head := strings.Fields(lines[0])
	entries, refused := slices.Index(head, "entries"), slices.Index(head, "table_fulls")
	if err != nil || entries < 0 || refused < 0 {
		return false
	}
	size, overflowed := uint64(0), false
	for _, line := range lines[1:] {
		row := strings.Fields(line)
		if len(row) != len(head) {
			return false
		}
		size, _ = strconv.ParseUint(row[entries], 16, 64)
		overflowed = overflowed || strings.Trim(row[refused], "0") != ""
	}
	return overflowed && size >= threshold
}

// ConntrackTable returns an alarm if the connection tracking table is full. proc is the /proc directory.
func ConntrackTable(proc fs.FS) []status.Alarm {
	read := func(name string) int64 {
		text, _ := fs.ReadFile(proc, "sys/net/netfilter/"+name) // there is none without connection tracking
		n, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		return n
	}
	count, limit := read("nf_conntrack_count"), read("nf_conntrack_max")
	// Entries expire all the time, so a table that drops packets is often just below its limit.
	if limit == 0 || count < limit-limit/50 {
		return nil
	}
	return []status.Alarm{status.NewAlarm(status.OfConntrack, fmt.Sprintf(
		"the kernel's conntrack table is full (limit %d), so new connections of clients, checks and the cluster are dropped; raise net.netfilter.nf_conntrack_max", limit))}
}
