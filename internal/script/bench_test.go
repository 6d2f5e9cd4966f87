package script

import (
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// BenchmarkStart compares the two ways to create a process, for several sizes of the heap.
func BenchmarkStart(b *testing.B) {
	// Huge pages would hide the cost of copying the page tables.
	if err := unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0); err != nil {
		b.Fatal(err)
	}
	defer func() { cloneFast = cloneShared }()
	for _, mebibytes := range []int{32, 256} {
		heap := make([]byte, mebibytes<<20)
		for at := 0; at < len(heap); at += os.Getpagesize() {
			heap[at] = 1
		}
		cloneFast = cloneShared
		b.Run(fmt.Sprintf("%d MiB shared", mebibytes), benchmarkTrue)
		cloneFast = cloneCopy
		b.Run(fmt.Sprintf("%d MiB copied", mebibytes), benchmarkTrue)
		runtime.KeepAlive(heap)
	}
}

// benchmarkTrue runs /bin/true, and reports the CPU time of the parent and the child.
func benchmarkTrue(b *testing.B) {
	e := newExecutor(b, slog.New(slog.DiscardHandler))
	command := resolved(b, "/bin/true")
	before := processorTime(b)
	for b.Loop() {
		<-e.Start(command, nil, 0, nil).Ended()
	}
	b.ReportMetric(float64(processorTime(b)-before)/float64(time.Millisecond)/float64(b.N), "cpu-ms/script")
}

func processorTime(b *testing.B) (total time.Duration) {
	b.Helper()
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var usage syscall.Rusage
		if err := syscall.Getrusage(who, &usage); err != nil {
			b.Fatal(err)
		}
		total += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	return total
}
