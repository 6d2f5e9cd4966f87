package main

import (
	"context"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// memoryOfOne measures the memory of the holder of one instance, with and without a cluster.
func memoryOfOne(ctx context.Context, b *bench, s setup) {
	withoutHugePages(func() {
		for range b.times(1, 3, 5) {
			atOnce([]string{keepalived, keepmesh, meshed}, func(name string) {
				b.with(ctx, name, s, []int{150, 100, 50}, func(y *system) {
					y.runFromTmpfs()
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
			y.runFromTmpfs()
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

// runFromTmpfs gives each node a copy of the executable in its own /run. A disk's file system may
// cache a file in blocks of 2 MiB, and the kernel then maps and counts a whole block for each page in
// use.
func (y *system) runFromTmpfs() {
	if y.isKeepalived() {
		return
	}
	program := must(os.ReadFile(y.bin))
	for _, n := range y.nodes {
		n.bin = "/run/bin/keepmesh"
		check(n.host.WriteFile(n.bin, 0o755, program))
	}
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
