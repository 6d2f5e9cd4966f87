package compare

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// RingSamples is how often an event is repeated by default. A loss in one of five runs is then missed
// with a probability below 5 %.
const RingSamples = 14

// RingOptions configures RunRings.
type RingOptions struct {
	Bin     string // the absolute path of keepmesh
	Labs    int    // how many rings run at once; at least 1 is used
	Samples int    // for each row and system
	Logs    string // the directory for the daemons' output; empty: it is discarded
	// Progress, if not nil, is called after each series, possibly from several goroutines at once.
	Progress func(*RingRow, System, Series)
}

// Series is the repetitions of one event on one system.
type Series struct {
	Unserved  []time.Duration // for each sample that counts, in ascending order
	Discarded int             // samples in which the machine stalled
	Err       error           // why there are fewer samples than requested
}

// RingRow is an event with the series of each system.
type RingRow struct {
	Event     RingEvent
	Transport Transport
	Series    map[System]Series
}

// String names the row.
func (r *RingRow) String() string { return fmt.Sprintf("%s (%s)", r.Event.Name, r.Transport) }

// RunRings measures the events on all systems side by side, with both transports.
func RunRings(ctx context.Context, events []RingEvent, o RingOptions) (rows []*RingRow) {
	var mu sync.Mutex // guards the series
	var running sync.WaitGroup
	labs := make(chan struct{}, max(1, o.Labs))
	for _, e := range events {
		for _, transport := range []Transport{Multicast, Unicast} {
			row := &RingRow{Event: e, Transport: transport, Series: map[System]Series{}}
			rows = append(rows, row)
			for _, system := range RingSystems() {
				labs <- struct{}{}
				running.Go(func() {
					defer func() { <-labs }()
					series := o.repeat(ctx, row, system)
					if o.Progress != nil {
						o.Progress(row, system, series)
					}
					mu.Lock()
					defer mu.Unlock()
					row.Series[system] = series
				})
				time.Sleep(stagger)
			}
		}
	}
	running.Wait()
	return rows
}

// repeat takes the samples of one system on one ring.
func (o RingOptions) repeat(ctx context.Context, row *RingRow, system System) (s Series) {
	r, err := newRing(ctx, o.Bin, ringFile{system: system, transport: row.Transport, hosts: row.Event.hosts})
	if err != nil {
		return Series{Err: err}
	}
	for turn := 0; len(s.Unserved) < o.Samples && s.Err == nil; turn++ {
		switch sample, err := r.measure(ctx, row.Event, turn); {
		case err != nil:
			s.Err = err
		case sample.stall <= MaxStall:
			s.Unserved = append(s.Unserved, sample.unserved)
		case s.Discarded < o.Samples:
			s.Discarded++
		default:
			s.Err = fmt.Errorf("the machine stalled in more than %d samples; run fewer labs at once", s.Discarded)
		}
	}
	slices.Sort(s.Unserved)
	s.Err = errors.Join(s.Err, o.saveLog(r, row), r.close())
	return s
}

func (o RingOptions) saveLog(r *ring, row *RingRow) error {
	if o.Logs == "" {
		return nil
	}
	if err := os.MkdirAll(o.Logs, 0o755); err != nil {
		return err
	}
	name := notInFileName.ReplaceAllString(fmt.Sprint(row, " ", r.file.system), "-") + time.Now().Format("-150405.log")
	return os.WriteFile(filepath.Join(o.Logs, name), []byte(r.log()), 0o644)
}
