package push

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

// takenAddress is the last one of withNew(60).
const takenAddress = "10.0.1.59"

// withNew returns the configuration with new addresses from 10.0.1.0 on, and further lines.
func withNew(count int, lines string) string {
	var list strings.Builder
	for n := range count {
		fmt.Fprintf(&list, "10.0.%d.%d/16\n", 1+n/256, n%256)
	}
	return strings.Replace(withMore(), "  priority", lines+"\nvirtual_ipaddress_excluded {\n"+list.String()+"}\n  priority", 1)
}

func (w *world) setForeign(address string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.foreign = netip.MustParseAddr(address)
}

// newProbes returns how many of the addresses of withNew were probed, and starts the count again.
func (w *world) newProbes() (count int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for address := range w.probed {
		if address.As4()[2] > 0 {
			count++
		}
	}
	clear(w.probed)
	return count
}

func TestPushProbesEveryNewAddress(t *testing.T) {
	const inUse = takenAddress + " of VI_1 is already in use"
	linkDown := func(n *node) { n.isLinkDown = true }
	for name, c := range map[string]struct {
		text     string
		options  versions.Options
		lb1, lb2 func(*node)
		refusal  string
		within   time.Duration
	}{
		"the last of 60":         {text: withNew(60, ""), refusal: inUse, within: 35 * time.Second},
		"--allow-loss":           {text: withNew(60, ""), options: versions.Options{AllowLoss: true}, refusal: inUse, within: 35 * time.Second},
		"one link is down":       {text: withNew(60, ""), lb2: linkDown, refusal: inUse, within: 70 * time.Second},
		"all links are down":     {text: withNew(60, ""), lb1: linkDown, lb2: linkDown, within: time.Second},
		"too many":               {text: withNew(240, ""), refusal: "--skip-probes", within: time.Second},
		"too many for one node":  {text: withNew(120, ""), lb2: linkDown, refusal: "--skip-probes", within: time.Second},
		"--skip-probes":          {text: withNew(240, ""), options: versions.Options{SkipProbes: true}, within: time.Second},
		"a member's own address": {text: withMore("10.0.0.2/24"), options: versions.Options{SkipProbes: true}, refusal: "host address", within: time.Second},
		"lan_probe off":          {text: withNew(240, "lan_probe off"), within: time.Second},
		"a rollback":             {text: withNew(240, ""), options: versions.Options{Rollback: true}, within: 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 2, func(t *testing.T, w *world) {
				w.setForeign(takenAddress)
				w.mu.Lock()
				for n, prepare := range []func(*node){c.lb1, c.lb2} {
					if prepare != nil {
						prepare(w.nodes[n])
					}
				}
				w.mu.Unlock()
				began := time.Now()
				c.options.Now = true
				_, err := w.nodes[0].pushes(c.text, c.options)
				if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
					t.Errorf("got the error %v, want %q", err, c.refusal)
				}
				if took := time.Since(began); took > c.within {
					t.Errorf("it took %s", took)
				}
			})
		})
	}
}

func TestOtherNodesProbeTheShareOfOneThatFails(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.setForeign("10.0.0.66")
		time.AfterFunc(5*time.Second, func() { w.nodes[2].setDeaf(true) })
		var progress client.Configs
		polled := make(chan error, 1)
		time.AfterFunc(10*time.Second, func() { polled <- w.nodes[0].ask("GET", "/v1/config", nil, &progress) })
		var plan client.ConfigAnswer
		err := w.nodes[0].ask("POST", "/v1/config/plan", &client.ConfigPush{Packed: packed(t, withNew(60, ""))}, &plan)
		if probed := w.newProbes(); err != nil || plan.Blocked != "" || probed != 60 {
			t.Errorf("%d addresses were probed; the plan is blocked by %q, with the error %v", probed, plan.Blocked, err)
		}
		if err := <-polled; err != nil || len(progress.Probes) != 1 || progress.Probes[0].Done == 0 || progress.Probes[0].Total != 60 {
			t.Errorf("got the progress %+v, with the error %v", progress.Probes, err)
		}
	})
}

func TestPushReusesTheProbesOfItsPlan(t *testing.T) {
	for name, c := range map[string]struct {
		count     int
		isPlanned bool
		pause     time.Duration
		again     int
	}{
		"a long list":                  {count: 60, pause: time.Minute},
		"a short list":                 {count: 3, isPlanned: true, pause: time.Minute},
		"another command's short list": {count: 3, pause: time.Minute, again: 3},
		"an old plan":                  {count: 60, isPlanned: true, pause: time.Hour, again: 60},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 2, func(t *testing.T, w *world) {
				w.setForeign("10.0.0.66")
				want := client.ConfigPush{Packed: packed(t, withNew(c.count, "")), Options: versions.Options{Now: true}, Planned: c.isPlanned}
				if err := w.nodes[0].ask("POST", "/v1/config/plan", &want, nil); err != nil || w.newProbes() != c.count {
					t.Fatalf("the plan has not probed all, with the error %v", err)
				}
				time.Sleep(c.pause)
				err := w.nodes[0].ask("POST", "/v1/config/push", &want, nil)
				if again := w.newProbes(); err != nil || again != c.again {
					t.Errorf("the push probed %d addresses, want %d, with the error %v", again, c.again, err)
				}
			})
		})
	}
}
