package vmtest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// BenchmarkTable loads ten thousand real servers into the kernel in batches of different sizes, and
// compares that with ipvsadm -R. Run it once: -benchtime 1x.
func BenchmarkTable(b *testing.B) {
	const n = 10000
	want := &lvs.Table{Entries: []lvs.Entry{{Service: service(tcp("10.0.0.1", 80), "wlc")}}}
	for _, r := range pool(n).VirtualServers[0].Reals {
		want.Entries[0].Dests = append(want.Entries[0].Dests, lvs.Dest{Addr: r.Addr, Port: 80, Weight: 1})
	}
	ops := lvs.Diff(&lvs.Table{}, want, nil)
	flush := []lvs.Op{{Kind: lvs.OpFlush}}
	ctx := context.Background()
	for _, size := range []int{1, 10, 100, 400} {
		b.Run(fmt.Sprintf("batch=%d", size), func(b *testing.B) {
			c := ipvs.Open(ipvs.Options{Batch: size})
			defer c.Close()
			for range b.N {
				b.StopTimer()
				if _, err := c.Apply(ctx, flush); err != nil {
					b.Fatal(err)
				}
				b.StartTimer()
				if failed, err := c.Apply(ctx, ops); err != nil || failed != nil {
					b.Fatal(failed, err)
				}
			}
		})
	}
	b.Run("ipvsadm", func(b *testing.B) {
		c := ipvs.Open(ipvs.Options{})
		defer c.Close()
		saved := want.String()
		var sum time.Duration
		for range b.N {
			if _, err := c.Apply(ctx, flush); err != nil {
				b.Fatal(err)
			}
			took, err := restore(saved)
			if err != nil {
				b.Fatal(err)
			}
			sum += took
		}
		b.ReportMetric(float64(sum.Nanoseconds())/float64(b.N), "ns/op")
	})
}
