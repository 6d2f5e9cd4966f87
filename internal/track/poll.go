package track

import (
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// readEvery is the polling interval for files that inotify cannot watch.
const readEvery = time.Second

// watchable lists the file systems on which inotify sees every change. It misses those in /proc and
// /sys, and those that other hosts make on network file systems. Unknown file systems are polled.
var watchable = map[int64]bool{
	unix.EXT4_SUPER_MAGIC: true, unix.XFS_SUPER_MAGIC: true, unix.BTRFS_SUPER_MAGIC: true, unix.TMPFS_MAGIC: true,
	unix.RAMFS_MAGIC: true, unix.F2FS_SUPER_MAGIC: true, unix.OVERLAYFS_SUPER_MAGIC: true, unix.REISERFS_SUPER_MAGIC: true,
	unix.MSDOS_SUPER_MAGIC: true, unix.EXFAT_SUPER_MAGIC: true,
	0x2fc12fc1: true, // ZFS
	0x3153464a: true, // JFS
	0xca451a4e: true, // bcachefs
}

// needsPolling reports whether inotify may miss changes of the file, or of the directory where it
// would appear.
func needsPolling(path string) bool {
	var fs unix.Statfs_t
	if unix.Statfs(path, &fs) != nil && unix.Statfs(filepath.Dir(path), &fs) != nil {
		return false // decide once the directory exists
	}
	return !watchable[int64(uint32(fs.Type))]
}
