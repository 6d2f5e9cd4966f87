package lab

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// addVIP gives a host the address, without any announcement.
func addVIP(t *testing.T, h *Host) {
	t.Helper()
	if _, err := h.Run(testContext(t, 20*time.Second), "ip", "addr", "add", vip.String()+"/32", "dev", "eth0"); err != nil {
		t.Fatal(err)
	}
}

func TestProberSeesWhoHoldsAndWhoIsReached(t *testing.T) {
	slow.Test(t)
	Require(t, Nftables)
	l := newTestLab(t, Options{})
	client := lanHost(t, l, "client", 200)
	a, b := lanHost(t, l, "a", 1), lanHost(t, l, "b", 2)
	addVIP(t, a)
	var (
		mu   sync.Mutex
		last Live
		news = make(chan struct{}, 1)
	)
	p, err := l.Probe(t.Context(), ProbeOptions{Client: client, VIP: vip, LiveEvery: 20 * time.Millisecond, Live: func(v Live) {
		mu.Lock()
		last = v
		mu.Unlock()
		select {
		case news <- struct{}{}:
		default:
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	// await waits until the live view shows these sets.
	await := func(what string, holders, reached []string) time.Duration {
		t.Helper()
		p.Mark(what)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		for {
			mu.Lock()
			v := last
			mu.Unlock()
			if slices.Equal(v.Holders, holders) && (reached == nil || slices.Equal(v.Reached, reached)) {
				return Now()
			}
			select {
			case <-news:
			case <-ctx.Done():
				t.Fatalf("%s: the live view stays at %+v", what, v)
			}
		}
	}
	await("a holds", []string{"a"}, []string{"a"})
	addVIP(t, b)
	await("both hold", []string{"a", "b"}, nil)
	fault, err := a.DeleteAddress("eth0", netip.PrefixFrom(vip, 32))
	if err != nil {
		t.Fatal(err)
	}
	// The client's cache still points to a: b holds, but is not reached.
	await("b holds, unreached", []string{"b"}, []string{})
	if _, err := client.Run(t.Context(), "ip", "neigh", "flush", "all"); err != nil {
		t.Fatal(err)
	}
	await("b holds, reached", []string{"b"}, []string{"b"})
	// b holds and replies, but its traffic to the client is dropped.
	drop, err := l.DropAll(t.Context(), OneWay("b", "client")...)
	if err != nil {
		t.Fatal(err)
	}
	await("b holds, answers lost", []string{"b"}, []string{})
	heal(t, drop)
	await("healed", []string{"b"}, []string{"b"})
	if err := b.Kill(); err != nil {
		t.Fatal(err)
	}
	await("nobody", []string{}, []string{})
	_ = fault // a's address is not restored
	r, err := p.Stop()
	if err != nil {
		t.Fatal(err)
	}
	var course [][]string
	for _, i := range r.Intervals {
		course = append(course, i.Hosts)
	}
	want := [][]string{{"a"}, {"a", "b"}, {"b"}, nil}
	if diff := cmp.Diff(want, course); diff != "" {
		t.Errorf("%s\n%s", diff, r)
	}
	if r.DualMS == 0 || r.NoneMS == 0 || len(r.Outages) < 3 || r.Probes == 0 || r.Lost != 0 {
		t.Errorf("dual %d ms, none %d ms, outages %v, %d probes, %d frames lost", r.DualMS, r.NoneMS, r.Outages, r.Probes, r.Lost)
	}
	for i := 1; i < len(r.Intervals); i++ {
		if r.Intervals[i].From != r.Intervals[i-1].To {
			t.Errorf("a gap between %v and %v", r.Intervals[i-1], r.Intervals[i])
		}
	}
}

func TestInvalidProbeOptionsAreRefused(t *testing.T) {
	l := newTestLab(t, Options{})
	client := lanHost(t, l, "client", 200)
	for name, opts := range map[string]ProbeOptions{
		"no client":         {VIP: vip},
		"IPv6":              {Client: client, VIP: netip.MustParseAddr("fd00::1")},
		"unknown interface": {Client: client, VIP: vip, Interface: "eth9"},
		"too often":         {Client: client, VIP: vip, Interval: time.Microsecond},
	} {
		if _, err := l.Probe(t.Context(), opts); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if err := client.Kill(); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Probe(t.Context(), ProbeOptions{Client: client, VIP: vip}); err == nil {
		t.Error("a dead client probes")
	}
}

func TestProbeTableKnowsWhatWasSent(t *testing.T) {
	table, file, err := newProbeTable()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	defer table.unmap()
	if table.find(0) != nil || table.find(1<<31) != nil {
		t.Error("a probe that was not sent is found")
	}
	table.sent.Store(maxProbes)
	if table.find(maxProbes-1) == nil || table.find(maxProbes) != nil {
		t.Error("the table does not end with its last probe")
	}
}

// probed returns the report for probes that were sent at the given times in ms, with the hosts that
// answered each as bits.
func probed(t *testing.T, sent []int, holders []uint64) Report {
	t.Helper()
	table, file, err := newProbeTable()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	defer table.unmap()
	for n, ms := range sent {
		cell := &table.cells[n]
		cell.sent.Store(int64(time.Duration(ms) * time.Millisecond))
		cell.holders.Store(holders[n])
		cell.answered.Store(holders[n])
		cell.delivered.Store(1)
	}
	table.sent.Store(uint32(len(sent)))
	p := Prober{opts: ProbeOptions{Interval: time.Millisecond}, order: []string{"a", "b"}, table: table}
	return p.evaluate()
}

// The sender stalls for 100 ms after its second probe.
func TestStallOfTheProberDoesNotProlongAFault(t *testing.T) {
	const nobody, a, b = 0, 1, 2
	sent := []int{0, 1, 102, 103}
	for name, c := range map[string]struct {
		holders    []uint64
		dual, none int
	}{
		"no holder before it":           {holders: []uint64{a, nobody, a, a}, none: 1},
		"no holder after it":            {holders: []uint64{a, a, nobody, a}, none: 1},
		"no holder on both sides":       {holders: []uint64{a, nobody, nobody, a}, none: 102},
		"two holders before it":         {holders: []uint64{a, a | b, b, b}, dual: 1},
		"two holders on both sides":     {holders: []uint64{a, a | b, a | b, b}, dual: 102},
		"two holders, and then nobody":  {holders: []uint64{a, a | b, nobody, b}, dual: 101, none: 1},
		"one holder, and then another":  {holders: []uint64{a, a, b, b}},
		"no holder until the last ones": {holders: []uint64{a, a, nobody, nobody}, none: 2},
	} {
		r := probed(t, sent, c.holders)
		outage := time.Duration(c.none) * time.Millisecond
		if r.DualMS != c.dual || r.NoneMS != c.none || r.LongestOutage != outage {
			t.Errorf("%s: want two holders for %d ms and none for %d ms, got %s", name, c.dual, c.none, r)
		}
		for n := 1; n < len(r.Intervals); n++ {
			if r.Intervals[n].From != r.Intervals[n-1].To {
				t.Errorf("%s: the timeline has a gap:\n%s", name, r)
			}
		}
	}
}
