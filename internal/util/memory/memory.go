// Package memory has the system provide much memory before it counts.
//
// A process that builds a thousand instances touches thousands of fresh pages, each
// with a fault of its own. In a virtual machine such a fault may cost ten
// microseconds: more than all that is done with the page.
package memory

import (
	"os"
	"runtime"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

const (
	page = 4 << 10
	// least is what is worth a run of the collector.
	least = 2 << 20
	// most is enough for a thousand instances: a container may not have much more.
	most = 16 << 20
)

// Ready has the next allocations, size bytes in all, find their pages in place. It
// takes some microseconds for each and stops when enough says so; then it runs the
// collector.
func Ready(size int, enough func() bool) {
	size = min(size, most)
	if size < least {
		return
	}
	room := make([]byte, size)
	for part := range slices.Chunk(room, 64*page) {
		if enough() {
			break
		}
		_ = unix.Madvise(part, unix.MADV_POPULATE_WRITE) // since Linux 5.14: one fault for all
		for n := 0; n < len(part); n += page {
			part[n] = 0 // the host of a virtual machine may still have to be asked
		}
	}
	runtime.KeepAlive(room)
	runtime.GC() // the heap keeps what it gets back
}

// expected is the environment variable that tells a child what it will need.
const expected = "KEEPMESH_MEMORY"

// Environ gives the variable for a child that will allocate so many bytes.
func Environ(size int) []string { return []string{expected + "=" + strconv.Itoa(size)} }

// Expected is what Environ told this process, 0 without. Scripts shall not see it.
func Expected() int {
	size, _ := strconv.Atoi(os.Getenv(expected))
	_ = os.Unsetenv(expected)
	return size
}
