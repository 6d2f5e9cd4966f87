package main

import (
	"context"
	"errors"
	"os"
	"slices"

	"github.com/keepmesh/keepmesh/lab/compare"
)

// maxRingLabs limits -labs. A ring has more daemons and clients than a pair, and more rings would stall two cores.
const maxRingLabs = 4

// rings compares keepmesh with keepalived on the files that people bring. It prints its own table.
func rings(ctx context.Context, b *bench, _ setup) {
	events := slices.DeleteFunc(compare.RingEvents(), func(e compare.RingEvent) bool { return !b.fault.MatchString(e.Name) })
	if len(events) == 0 {
		check(errors.New("no event matches -fault"))
	}
	samples := b.times(2, compare.RingSamples, 2*compare.RingSamples)
	rows := compare.RunRings(ctx, events, compare.RingOptions{
		Bin: b.bin, Labs: min(b.labs, maxRingLabs) * len(compare.RingSystems()), Samples: samples, Logs: b.logs,
		Progress: func(row *compare.RingRow, system compare.System, s compare.Series) {
			b.progress("%s, %s: %s", row, system, s)
		},
	})
	check(errors.Join(compare.WriteRingJSON(b.file, rows), compare.WriteRingTable(os.Stdout, rows)))
	for _, row := range rows {
		for system, series := range row.Series {
			checkf(series.Err, "%s, %s", row, system)
		}
	}
}
