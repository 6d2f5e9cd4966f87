package e2e

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// probersPerTwoCPUs limits the probers of all labs. Each costs about a quarter of a CPU at real-time priority,
// with the vrrp processes that read its probes. Together they would starve the control processes and commands.
const probersPerTwoCPUs = 3

// proberSlots has an element for each prober that runs.
type proberSlots chan struct{}

var runningProbers = make(proberSlots, probersPerTwoCPUs*runtime.GOMAXPROCS(0)/2)

// take waits until another prober may start. The wait is bounded, because a lab may need several.
func (s proberSlots) take() (release func()) {
	select {
	case s <- struct{}{}:
		return func() { <-s }
	case <-time.After(maxAdmissionWait):
		return func() {}
	}
}

// prober starts a measurement of the fleet's address from the client. It may first wait for other labs.
func (f *fleet) prober() *lab.Prober {
	f.t.Helper()
	return f.proberOf(fleetVIP)
}

// proberOf is prober for any address.
func (f *fleet) proberOf(vip string) *lab.Prober {
	f.t.Helper()
	release := sync.OnceFunc(runningProbers.take())
	f.t.Cleanup(release)
	// Resolve the address first. The kernel retries ARP only after a second, so a lost request would
	// look like an outage.
	f.code(f.hostNamed("client"), "ping", "-n", "-c1", "-W2", vip)
	p, err := f.Probe(f.t.Context(), lab.ProbeOptions{Client: f.hostNamed("client"), VIP: vipOf(vip)})
	if err != nil {
		f.t.Fatal(err)
	}
	go func() {
		<-p.Stopped()
		release()
	}()
	return p
}

func TestProbersWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := make(proberSlots, 1)
		take := func(name string, want time.Duration) func() {
			began := time.Now()
			release := slots.take()
			if got := time.Since(began); got != want {
				t.Errorf("%s waits for %s, want %s", name, got, want)
			}
			return release
		}
		time.AfterFunc(time.Second, take("the first prober", 0))
		take("the next prober", time.Second)
		take("a prober beside one that never stops", maxAdmissionWait)()
		take("a prober after one that had no slot", maxAdmissionWait)
	})
}
