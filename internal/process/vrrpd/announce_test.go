package vrrpd

import (
	"log/slog"
	"net/netip"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/process/vrrpd/offload"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// A machine that was suspended for as long as the backups' timeout announces its addresses again,
// once, and only those that it holds. Its timers do not count that time.
func TestAnnouncedAgainAfterASuspension(t *testing.T) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(pair[1])
	events, err := ipc.New(pair[0], true)
	if err != nil {
		t.Fatal(err)
	}
	defer events.Close()
	loop, err := speaker.NewLoop()
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	now := speaker.Now()
	// The limiter's gap never ends, so announcements stay in its queue.
	queue := &garpLimiter{next: now.Add(time.Hour)}
	p := &process{
		log: log, events: events, virtuals: newVirtuals(nil), debounce: newDebounce(log), linkbeat: newLinkbeat(nil),
		limiters: garpLimiters{byKey: map[limiterKey]*garpLimiter{{dev: "eth0"}: queue}},
	}
	p.speaker, p.stalls.send = fencing.New(loop, p, log), p.send
	p.cfg.GARPInterval = time.Second
	for id, holding := range []bool{true, false} {
		i := &instance{id: vrrp.InstanceID(id), settings: &settings.Instance{}, holding: holding, byIf: addressesByDev{{"eth0", []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, byte(id)})}}}}
		i.cfg.AdvertInterval, i.cfg.DownTimerAdverts, i.cfg.Announce.Repeat = time.Second, 3, 2
		p.instances = append(p.instances, i)
	}
	var slept time.Duration
	clock := &timers{p: p, asleep: func() time.Duration { return slept }}
	for _, step := range []struct {
		sleeps time.Duration
		want   int // announcements so far
	}{{time.Hour, 0}, {0, 0}, {2 * time.Second, 0}, {10 * time.Second, 2}, {0, 2}} {
		slept += step.sleeps
		now = now.Add(time.Second)
		clock.Due(now)
		p.catchUp(0, false)
		if len(queue.queue) != step.want {
			t.Errorf("after %s of sleep there are %d announcements, want %d", step.sleeps, len(queue.queue), step.want)
		}
	}
	for _, q := range queue.queue {
		if q.of != 0 {
			t.Errorf("%s is announced, which is not held", q.vip)
		}
	}
}

// After a suspension the gate is shut. A node that still holds opens it without waiting for the next
// advert, which may be a long time away.
func TestGateOpensSoonAfterASuspension(t *testing.T) {
	address := netip.AddrFrom4([4]byte{10, 0, 0, 1})
	gate, err := netif.OpenGate(7, 1, map[netip.Addr]int{address: 1}, nil)
	if err != nil {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatal(err)
		}
		t.Skipf("needs BPF programs: %v", err)
	}
	defer gate.Close()
	loop, err := speaker.NewLoop()
	if err != nil {
		t.Fatal(err)
	}
	log, now, slept := slog.New(slog.DiscardHandler), speaker.Now(), time.Duration(0)
	p := &process{log: log, virtuals: newVirtuals(nil), debounce: newDebounce(log), linkbeat: newLinkbeat(nil), gates: gates{gate: gate, shared: gateDeadlines{gate, 1, &ports{}}}}
	p.timers = &timers{p: p, asleep: func() time.Duration { return slept }}
	p.speaker, p.stalls.send = fencing.New(loop, p, log), p.send
	i := &instance{settings: &settings.Instance{}, holding: true}
	i.cfg.AdvertInterval, i.cfg.DownTimerAdverts = 10*time.Second, 3
	p.instances = []*instance{i}
	open := func(at vrrp.Instant) bool { return gate.Until(1) > uint64(time.Duration(at)+slept) }

	p.timers.Due(now)
	p.Advertised(now, []*vrrp.SendAdvert{{Priority: 100}})
	slept = time.Minute
	now = now.Add(time.Second)
	if open(now) {
		t.Error("the gate is open before the timers have run")
	}
	p.timers.Due(now)
	if now = now.Add(30 * time.Millisecond); open(now) {
		t.Error("the gate is open before a successor can have released the address")
	}
	p.timers.Due(now)
	if !open(now) {
		t.Error("the gate is shut although the holder is awake")
	}
}

// A reload has added addresses to a holder, and the gate does not know them yet. It must know them
// before their lease is used.
func TestGateKnowsAddressesBeforeTheirLease(t *testing.T) {
	address := netip.AddrFrom4([4]byte{10, 0, 0, 1})
	i := &instance{settings: &settings.Instance{Policy: config.PolicyQuorum}, leases: true, holding: true, vips: []netip.Addr{address}}
	p := &process{log: slog.New(slog.DiscardHandler), instances: []*instance{i}, planner: plan.New()}
	p.gates = gates{log: p.log, event: p.event, send: p.send, stale: true, shared: gateDeadlines{ports: &ports{}}}
	p.cfg.GateID = 7
	loop, err := speaker.NewLoop()
	if err != nil {
		t.Fatal(err)
	}
	p.speaker = fencing.New(loop, p, p.log)
	if p.gates.worker, err = offload.NewWorker(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		p.gates.leave(&p.cfg, p.instances)
		p.gates.ended.Wait()
	}()
	until := speaker.Now().Add(time.Second)
	p.Leased(0, until, false)
	if p.gates.gate == nil {
		if os.Getenv("HA_REQUIRE") == "all" || p.gates.failed == "" {
			t.Fatalf("there is no gate: %s", p.gates.failed)
		}
		t.Skipf("needs BPF programs: %s", p.gates.failed)
	}
	if guard := p.gates.addresses[address]; guard == 0 || p.gates.gate.Until(guard) > uint64(until) {
		t.Errorf("the guard of the address is %d, of %v", guard, p.gates.addresses)
	}
}
