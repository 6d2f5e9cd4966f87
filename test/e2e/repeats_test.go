package e2e

import (
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

var slept = regexp.MustCompile(`(?m)^voluntary_ctxt_switches:\s+(\d+)`)

// sleeps counts how often the threads of the vrrp process went to sleep.
func (w *world) sleeps(h *lab.Host) int {
	w.t.Helper()
	pid := w.family(h)["vrrp"]
	sum := 0
	for _, m := range slept.FindAllStringSubmatch(w.run(h, "sh", "-c", fmt.Sprintf("cat /proc/%d/task/*/status", pid)).Stdout, -1) {
		n, err := strconv.Atoi(m[1])
		if err != nil {
			w.t.Fatal(err)
		}
		sum += n
	}
	return sum
}

// While the master's adverts do not change, a backup sleeps through most of them. It still counts
// them, does not take over, and reacts to a change at once.
func TestBackupSleepsThroughRepeatedAdverts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		cast   bool
		happen func(w *world, a *lab.Host, p *lab.Proc)
	}{
		{"resignation", false, func(w *world, _ *lab.Host, p *lab.Proc) { w.stop(p) }},
		{"power loss", false, func(w *world, a *lab.Host, _ *lab.Proc) {
			if err := a.Kill(); err != nil {
				w.t.Fatal(err)
			}
		}},
		{"lower priority", false, func(w *world, a *lab.Host, p *lab.Proc) {
			w.reload(a, p, v3{self: 1, priority: 50, interval: "0.1"}.String())
		}},
		{"resignation to unicast peers", true, func(w *world, _ *lab.Host, p *lab.Proc) { w.stop(p) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			a, b := w.dual(1), w.dual(2)
			p := w.keepmesh(a, v3{self: 1, priority: 150, interval: "0.1", unicast: c.cast}.String())
			w.keepmesh(b, v3{self: 2, priority: 100, interval: "0.1", unicast: c.cast}.String())
			w.holds(pairVIP, "n1")
			w.inState(b, "VI_1", "BACKUP")
			var report string
			w.eventually("the backup to sleep through adverts", func() bool {
				begin, before := lab.Now(), w.sleeps(b)
				w.pass(2 * time.Second)
				heard, woken := len(w.between(begin, 0, "n1", 51)), w.sleeps(b)-before
				report = fmt.Sprintf("%d adverts, woken %d times", heard, woken)
				return heard > 10 && woken < heard*2/3
			}, func() string { return report })
			first := lab.Now()
			before := w.instance(b, "VI_1").Stats.AdvertsReceived
			w.pass(time.Second)
			sent := len(w.between(first, 0, "n1", 51))
			// One advert may be in flight at either end of the period.
			if got := int(w.instance(b, "VI_1").Stats.AdvertsReceived - before); got < sent-1 {
				t.Errorf("%d of %d adverts were counted", got, sent)
			}
			w.advertisesAlone(t, first, lab.Now(), "n1", 51)
			c.happen(w, a, p)
			w.holds(pairVIP, "n2")
			w.from(t, first, "n2", 51, 100)
		})
	}
}
