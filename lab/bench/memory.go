package main

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"
)

// memoryOfOne measures the memory of the holder of one instance, without a cluster, and in one
// without and with leases.
func memoryOfOne(ctx context.Context, b *bench, s setup) {
	withoutHugePages(func() {
		for range b.times(1, 3, 5) {
			atOnce([]string{keepalived, keepmesh, unfenced, meshed}, func(name string) {
				b.with(ctx, name, s, []int{150, 100, 50}, func(y *system) {
					y.loadOnDemand(ctx, y.nodes[0])
					y.settled(ctx)
					y.noteMemory(ctx, y.nodes[0])
				})
			})
		}
	})
}

// memoryOfMany measures the memory of a single holder of many instances.
func memoryOfMany(ctx context.Context, b *bench, s setup) {
	withoutHugePages(func() {
		b.inTurn(ctx, s, b.times(1, 3, 5), []int{150}, func(ctx context.Context, y *system) {
			y.loadOnDemand(ctx, y.nodes[0])
			y.allMaster(ctx, y.nodes[0])
			y.noteMemory(ctx, y.nodes[0])
		})
	})
}

// withoutHugePages disables transparent huge pages for the processes that part starts.
func withoutHugePages(part func()) {
	check(unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0))
	defer func() { check(unix.Prctl(unix.PR_SET_THP_DISABLE, 0, 0, 0, 0)) }()
	part()
}

// loadOnDemand gives a node a copy of the executable on a file system without read-ahead, so that
// only the pages in use are loaded and counted. Otherwise the kernel also maps the cached neighbours
// of each page, in blocks of 64 KiB to 2 MiB that depend on its version and the file system.
func (y *system) loadOnDemand(ctx context.Context, n *node) {
	if y.isKeepalived() {
		return
	}
	// mount detaches the loop device when the host's mount namespace ends.
	const script = `set -e
mkdir /run/contents /run/bin
cp "$0" /run/contents/keepmesh
mkfs.ext4 -q -b 4096 -d /run/contents /run/disk 100M
mount -o loop,ro /run/disk /run/bin
blockdev --setra 0 "$(findmnt -n -o SOURCE /run/bin)"`
	result, err := n.host.Run(ctx, "sh", "-c", script, y.bin)
	checkf(err, "putting the executable on a loop device: %s", result.Stderr)
	n.bin = "/run/bin/keepmesh"
}

// noteMemory lets a node settle, and records its memory.
func (y *system) noteMemory(ctx context.Context, n *node) {
	sleep(ctx, calm)
	y.row("holder: PSS", "MiB").note(n.memory(proportional))
	y.row("holder: anonymous memory", "MiB").note(n.memory(anonymous))
}

// memoryKind is the key of a line in /proc/PID/smaps_rollup.
type memoryKind string

const (
	proportional memoryKind = "Pss:"      // includes code, which the kernel can read again from its file
	anonymous    memoryKind = "Pss_Anon:" // the heap and the stacks
)

// memory returns the sum over a node's processes, in MiB.
func (n *node) memory(kind memoryKind) float64 {
	kib := 0
	for _, pid := range n.pids() {
		kib += field(fmt.Sprintf("/proc/%d/smaps_rollup", pid), string(kind), 0)
	}
	return float64(kib) / 1024
}
