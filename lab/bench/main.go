package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

type options struct {
	bin   string
	out   string
	logs  string // the directory for the daemons' output; empty: it is discarded
	only  *regexp.Regexp
	fault *regexp.Regexp // selects among a measure's faults
	scale int            // 0: quick, 1: default, 2: full
	selection
}

// times picks a number of repetitions by how thorough the run is.
func (o *options) times(quick, usual, full int) int { return [...]int{quick, usual, full}[o.scale] }

type measure struct {
	name  string
	run   func(context.Context, *bench, setup)
	setup setup
}

var measures = []measure{
	{"takeover-1s", takeover, setup{version: 2, interval: time.Second}},
	{"takeover-100ms", takeover, setup{version: 3, interval: 100 * time.Millisecond}},
	{"takeover-10ms", takeover, setup{version: 3, interval: 10 * time.Millisecond}},
	{"term", term, setup{version: 2, interval: time.Second}},
	{"moves", moves, setup{version: 3, interval: time.Second}},
	{"waiting", waiting, setup{version: 2, interval: time.Second, endConnections: true}},
	{"connections-50000", listing, setup{version: 3, interval: 100 * time.Millisecond, endConnections: true}},
	{"idle-1s", idle, setup{version: 2, interval: time.Second}},
	{"idle-100ms", idle, setup{version: 3, interval: 100 * time.Millisecond}},
	{"idle-floor", idleFloor, setup{version: 3, interval: 100 * time.Millisecond}},
	{"idle-pair", idlePair, setup{version: 2, interval: time.Second, gateway: true, noPreempt: true}},
	{"changeover", changeover, setup{version: 2, interval: time.Second}},
	{"reload-1000", change, setup{version: 3, interval: 100 * time.Millisecond, instances: 1000}},
	{"memory-1", memoryOfOne, setup{version: 2, interval: time.Second}},
	{"memory-1000", memoryOfMany, setup{version: 3, interval: 100 * time.Millisecond, instances: 1000}},
	{"many-255", many, setup{version: 3, interval: 100 * time.Millisecond, instances: 255}},
	{"mass-1000", mass, setup{version: 3, interval: 100 * time.Millisecond, instances: 1000}},
	{"many-1000", many, setup{version: 3, interval: 100 * time.Millisecond, instances: 1000}},
	{"outage-1s", outages, setup{version: 2, interval: time.Second}},
	{"pair", pairs, setup{version: 2, interval: time.Second, gateway: true}},
	{"ordinary", ordinary, setup{}},
	{"rings", rings, setup{}},
	{"tenth", tenth, setup{version: 2, interval: time.Second}},
	{"after-events", afterEvents, setup{version: 2, interval: time.Second, noPreempt: true}},
	{"service-1s", serviceDies, setup{version: 2, interval: time.Second}},
	{"upgrade", upgrade, setup{version: 2, interval: time.Second}},
	{"url-cost", checkCost, setup{version: 2, interval: time.Second}},
	{"leases-1", renewing, setup{version: 3, interval: time.Second}},
	{"leases-1000", renewing, setup{version: 3, interval: time.Second, instances: 1000}},
	{"faults-1s", faults, setup{version: 2, interval: time.Second}},
	{"faults-100ms", faults, setup{version: 3, interval: 100 * time.Millisecond}},
	{"balanced-1s", balanced, setup{version: 2, interval: time.Second}},
	{"providers", provided, setup{version: 3, interval: 300 * time.Millisecond}},
	{"fenced-cloud", fencedCloud, setup{version: 3, interval: time.Second, noPreempt: true}},
	{"push", pushNow, setup{version: 3, interval: time.Second}},
	{"push-1000", pushNow, setup{version: 3, interval: time.Second, instances: 1000}},
	{"push-servers", pushNow, setup{version: 3, interval: time.Second, servers: 40000}},
	{"status-50", statusLatency, setup{version: 3, interval: time.Second}},
	{"pages-100", pages, setup{version: 3, interval: time.Second}},
	{"simulate", simulated, setup{version: 3, interval: time.Second, instances: 100}},
	{"begin", begin, setup{version: 3, interval: time.Second}},
	{"alarms-1", alarmPolls(40 * time.Second), setup{version: 3, interval: time.Second}},
	{"alarms-1000", alarmPolls(30 * time.Minute), setup{version: 3, interval: time.Second, instances: 1000}},
	{"nodes-50", together(meshed), setup{version: 3, interval: time.Second}},
	{"nodes-50-quick", together(speedQuick), setup{version: 3, interval: time.Second}},
	{"pool-12", pooled(speedQuick, 3), setup{version: 3, interval: time.Second, instances: 12}},
	{"pool-250", pooled(speedQuick, 10), setup{version: 3, interval: time.Second, instances: 250}},
	// The short leases of 50 holders would need more than two cores.
	{"pool-50-nodes", pooled(speedVRRP, manyNodes), setup{version: 3, interval: time.Second, instances: 50}},
	{"checks-1000", checked, setup{interval: time.Second, servers: 1000}},
	{"checks-5000", checked, setup{interval: time.Second, servers: 5000}},
	{"checks-floor", checksFloor, setup{interval: time.Second, servers: 5000}},
	{"checks-40000", checked, setup{interval: 20 * time.Second, servers: 40000}},
}

func main() {
	lab.Main()
	program := run
	if os.Getenv(minimalVariable) != "" {
		program = runMinimal
	}
	if err := attempt(program); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run() {
	var o options
	flag.StringVar(&o.bin, "bin", "bin/keepmesh", "the keepmesh binary to measure")
	flag.StringVar(&o.out, "out", "bench.jsonl", "file for the rows, one JSON object a line")
	flag.StringVar(&o.logs, "logs", "", "write the output of each daemon to a file in this directory")
	only := flag.String("only", "", "run only the measures whose name matches this expression")
	fault := flag.String("fault", "", "of outage-1s, balanced-1s, ordinary and rings, run only the faults whose name matches this expression")
	quick := flag.Bool("quick", false, "take few samples: a rough check, not a measurement")
	full := flag.Bool("full", false, "60 takeovers each instead of 20")
	awake := flag.Bool("awake", false, "keep the processors from halting, if the hypervisor's stolen time spoils most samples")
	o.defineFlags()
	flag.Parse()
	var err error
	o.only, err = regexp.Compile(*only)
	checkf(err, "-only")
	o.fault, err = regexp.Compile(*fault)
	checkf(err, "-fault")
	switch {
	case *quick:
		o.scale = 0
	case *full:
		o.scale = 2
	default:
		o.scale = 1
	}
	o.bin = must(filepath.Abs(o.bin))
	if _, err := os.Stat(o.bin); err != nil {
		check(fmt.Errorf("%w: build it with `make build`, or name it with -bin", err))
	}
	checkf(lab.Keepalived.Probe(), "nothing to compare with")
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if *awake {
		keepAwake(ctx)
	}
	b := &bench{options: o, began: time.Now(), file: must(os.OpenFile(o.out, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644))}
	for _, m := range measures {
		if o.only.MatchString(m.name) && ctx.Err() == nil {
			b.progress("%s", m.name)
			b.part(m.name, func() { m.run(ctx, b, m.setup) })
		}
	}
	if len(b.rows) > 0 {
		table(os.Stdout, b.rows)
	}
	check(errors.Join(append(b.failed, b.file.Close())...))
}

// A measure is a script (see package script). These shorthands appear in most of its lines.
func check(err error)                             { script.Check(err) }
func checkf(err error, doing string, args ...any) { script.Checkf(err, doing, args...) }
func must[T any](v T, err error) T                { return script.Must(v, err) }
func attempt(part func()) error                   { return script.Attempt(part) }

// atOnce runs a part for each system at the same time.
func atOnce(names []string, part func(name string)) {
	errs := make([]error, len(names))
	var all sync.WaitGroup
	for n, name := range names {
		all.Go(func() { errs[n] = attempt(func() { part(name) }) })
	}
	all.Wait()
	check(errors.Join(errs...))
}

// within runs a part with a timeout.
func within(ctx context.Context, limit time.Duration, part func(context.Context)) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	part(ctx)
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
		check(ctx.Err())
	}
}

// until polls until look returns true. On a timeout, the error includes what look saw last.
func until(ctx context.Context, every time.Duration, look func() (yes bool, seen string)) {
	for {
		yes, seen := look()
		if yes {
			return
		}
		checkf(attempt(func() { sleep(ctx, every) }), "%s", seen)
	}
}
