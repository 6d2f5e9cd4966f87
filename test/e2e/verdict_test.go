package e2e

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// A pair, and a pair with a witness, boot late and get into random degraded states that last.
// Every node must give the same verdict as a model, and each fault must cause one message. Then a node dies,
// and a client must see what the verdict has predicted.
// KEEPMESH_SOAK repeats that with new seeds, and also repairs the
// faults. KEEPMESH_SEED gives the first seed.
func TestVerdictMatchesWhatClientsSee(t *testing.T) {
	t.Parallel()
	soak, seed := soakSettings(t)
	end := time.Now().Add(soak)
	var rounds atomic.Uint64
	for worker := range phrase.Either(soak > 0, 4, 2) {
		hasWitness := worker%2 == 1
		t.Run(phrase.Either(hasWitness, "witness", "pair"), func(t *testing.T) {
			t.Parallel()
			next := seed + uint64(worker/2)
			for isFirst := true; isFirst || time.Now().Before(end) && !t.Failed(); isFirst = false {
				t.Run(fmt.Sprintf("KEEPMESH_SEED=%d", next), func(t *testing.T) { degradeAndKill(t, next, hasWitness, soak > 0) })
				next = seed + 1 + rounds.Add(1)
			}
		})
	}
}

func degradeAndKill(t *testing.T, seed uint64, hasWitness, isLong bool) {
	rnd := rand.New(rand.NewPCG(seed, uint64(phrase.Bit(hasWitness))))
	s := newWatchedSite(t, hasWitness)
	s.awaitVerdict()
	if !isLong || rnd.IntN(2) == 0 {
		s.bootLate(rnd)
	}
	faults := 1
	if isLong {
		faults = []int{0, 1, 2, 2, 2}[rnd.IntN(5)]
	}
	for _, n := range rnd.Perm(len(s.nodes))[:faults] {
		s.degrade(s.nodes[n], rnd, isLong)
	}
	verdict, running := s.awaitVerdict(), s.runningNodes()
	victim := running[rnd.IntN(len(running))]
	t.Logf("%s, and depends on %v. %s dies", &verdict, verdict.DependsOn, victim.Name())
	s.powerOff(victim)
	s.expectClients(verdict.State != status.NotServed && !slices.Contains(verdict.DependsOn, victim.Name()))
	if isLong {
		s.repair()
	}
}

// watchedSite is the README's pair with notify_alarm, and what the test has done to it.
type watchedSite struct {
	*fleet
	hook       *webhook
	services   map[*member]net.Listener // those that run
	maintained map[*member]bool
}

func newWatchedSite(t *testing.T, hasWitness bool) *watchedSite {
	const globals = "global_defs {\n notify_alarm /run/alarm\n}\n"
	const check = "vrrp_script chk_web {\n url tcp://127.0.0.1:80\n interval 0.2\n timeout 3\n fall 2\n}\n"
	lines := "nopreempt\n failover_speed quick\n track_script {\n chk_web\n }\n" + phrase.Either(hasWitness, " fencing_policy quorum\n", "")
	f := newFleet(t, fleetOptions{
		nodes: 2 + phrase.Bit(hasWitness),
		conf: func(n int, text string) string {
			return globals + phrase.Either(n == 3, "", check+edit(t, text, "state BACKUP", lines))
		},
		mesh: func(n int, text string) string {
			text = sharedMeshConf(t)(n, text)
			if !hasWitness {
				return edit(t, text, " 10.7.0.3 }", " }")
			}
			return phrase.Either(n == 3, edit(t, text, "mesh {", "mesh {\n role witness"), text)
		},
	})
	s := &watchedSite{fleet: f, hook: f.webhook(f.hostNamed("client"), ":8080"), services: map[*member]net.Listener{}, maintained: map[*member]bool{}}
	t.Cleanup(func() {
		for m := range s.services {
			s.stopService(m)
		}
	})
	for _, m := range f.nodes {
		s.bringUp(m)
	}
	return s
}

func (s *watchedSite) isWitness(m *member) bool { return m.Name() == "n3" }

func (s *watchedSite) runningNodes() []*member {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(m *member) bool { return !m.running() })
}

// bringUp starts whatever does not run on a node.
func (s *watchedSite) bringUp(m *member) {
	const program = "#!/bin/sh\nexec curl -fsS -m 10 -d \"{\\\"text\\\": \\\"$1 $2 $3\\\"}\" http://10.7.0.200:8080/\n"
	if !m.Alive() {
		s.boot(m)
	}
	if s.services[m] == nil && !s.isWitness(m) {
		l, err := m.Listen("tcp", ":80")
		if err != nil {
			s.t.Fatal(err)
		}
		s.services[m] = l
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				c.Close()
			}
		}()
	}
	if !m.running() {
		s.write(m.Host, "/run/alarm", 0o755, program)
		s.start(m)
	}
}

func (s *watchedSite) stopService(m *member) {
	if l := s.services[m]; l != nil {
		l.Close()
		delete(s.services, m)
	}
}

func (s *watchedSite) powerOff(m *member) {
	s.fleet.powerOff(m)
	s.stopService(m)
}

// bootLate cuts the power of all hosts. Each gets its name and its IPv4 address only after its daemon has
// started. The site must be whole again within a minute of the last.
func (s *watchedSite) bootLate(rnd *rand.Rand) {
	s.t.Helper()
	for _, m := range s.nodes {
		s.powerOff(m)
	}
	for n, m := range s.nodes {
		s.boot(m)
		s.setHostName(m, "localhost")
		s.keepOnlyIPv6(m, n+1)
		s.bringUp(m)
	}
	for _, n := range rnd.Perm(len(s.nodes)) {
		s.pass(time.Duration(500+rnd.IntN(1000)) * time.Millisecond)
		s.setHostName(s.nodes[n], s.nodes[n].Name())
		s.shell(s.nodes[n].Host, "ip addr add "+s.meshAddr(n+1)+"/24 dev eth0")
	}
	s.withinAMinute("the site to recover", func() bool {
		now, err := s.ask(s.node(1))
		return err == nil && now.Service.State == status.Redundant && len(now.Pending()) == 0
	})
	s.awaitVerdict()
}

// model returns the state that the faults so far must lead to.
func (s *watchedSite) model() status.ServiceState {
	running := s.runningNodes()
	serving := slices.DeleteFunc(slices.Clone(running), func(m *member) bool { return s.services[m] == nil })
	switch {
	case len(serving) == 0 || len(s.nodes) == 3 && len(running) < 2:
		return status.NotServed
	case len(serving) < 2 || len(running) < len(s.nodes) || len(s.maintained) > 0:
		return status.NoSpare
	}
	return status.Redundant
}

// awaitVerdict waits until all running nodes agree with each other, the model and the client.
func (s *watchedSite) awaitVerdict() status.Service {
	s.t.Helper()
	var first, last status.Status
	agrees := func(m *member) bool {
		var err error
		last, err = s.ask(m)
		if m == s.runningNodes()[0] {
			first = last
		}
		stating := slices.DeleteFunc(slices.Clone(last.Alarms), func(a status.Alarm) bool { return a.Service == "" })
		return err == nil && last.Service.State == s.model() && len(stating) == phrase.Bit(s.model() != status.Redundant) &&
			last.Service.Reason == first.Service.Reason && slices.Equal(last.Service.DependsOn, first.Service.DependsOn)
	}
	s.eventually("the verdict "+string(s.model()), func() bool {
		return !slices.ContainsFunc(s.runningNodes(), func(m *member) bool { return !agrees(m) }) && s.isServed() == (s.model() != status.NotServed)
	}, func() string { return fmt.Sprintf("%+v and %+v: %s", first.Service, last.Service, brief(&last)) })
	return first.Service
}

func (s *watchedSite) isServed() bool {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	c, err := s.hostNamed("client").DialContext(ctx, "tcp", fleetVIP+":80")
	if err == nil {
		c.Close()
	}
	return err == nil
}

// degrade causes one fault, and expects one message about it. Maintenance causes none.
func (s *watchedSite) degrade(m *member, rnd *rand.Rand, isLong bool) {
	s.t.Helper()
	var faults []string
	if len(s.runningNodes()) > 1 { // otherwise no node would be left to ask
		faults = append(faults, "loses power")
		if isLong { // its message comes later, in case it is an upgrade
			faults = append(faults, "stops")
		}
	}
	if !s.isWitness(m) {
		faults = append(faults, "loses its service", "enters maintenance")
	}
	fault, before := faults[rnd.IntN(len(faults))], len(s.hook.received())
	s.t.Log(m.Name(), fault)
	switch fault {
	case "loses power":
		s.powerOff(m)
	case "stops":
		s.stop(m.proc)
	case "loses its service":
		s.stopService(m)
	default:
		s.exits(m, "maintenance on --force", 0)
		s.maintained[m] = true
	}
	s.awaitVerdict()
	want := phrase.Bit(!s.maintained[m])
	s.withinAMinute("a message", func() bool { return len(s.hook.received()) >= before+want })
	s.pass(phrase.Either(isLong, 25*time.Second, 3*time.Second))
	got := s.hook.received()[before:]
	severity := phrase.Either(s.model() == status.NotServed, "critical", "warning")
	if len(got) != want || want == 1 && !strings.HasPrefix(got[0], "firing "+severity) {
		s.t.Errorf("%s %s: messages %q, want %d that is %s", m.Name(), fault, got, want, severity)
	}
}

// expectClients checks whether clients are served once every lease has ended and every timer has run.
func (s *watchedSite) expectClients(areServed bool) {
	s.t.Helper()
	const settling, watching = 9 * time.Second, 3 * time.Second
	s.pass(settling)
	for began := time.Now(); time.Since(began) < watching; s.pass(250 * time.Millisecond) {
		if s.isServed() != areServed {
			s.t.Fatalf("the verdict predicted served=%t, but the client sees the opposite", areServed)
		}
	}
	for _, m := range s.runningNodes() {
		if _, text := s.cli(m, "status"); !areServed && strings.HasPrefix(text, "Served") {
			s.t.Errorf("no client is served, but %s says:\n%s", m.Name(), text)
		}
	}
}

// repair undoes all faults, and expects every incident to be resolved.
func (s *watchedSite) repair() {
	s.t.Helper()
	for _, m := range s.nodes {
		s.bringUp(m)
	}
	for m := range s.maintained {
		s.eventually("the end of maintenance", func() bool {
			code, _ := s.cli(m, "maintenance", "off")
			return code == 0
		}, m.proc.Output)
		delete(s.maintained, m)
	}
	s.awaitVerdict()
	// Incidents with the same reason that end together share a message, so only the reasons are compared.
	isOpen := map[string]bool{}
	defer func() { s.t.Logf("messages: %q", s.hook.received()) }()
	s.withinAMinute("the end of every incident", func() bool {
		for _, message := range s.hook.received() {
			words := strings.Fields(message)
			isOpen[words[2]] = words[0] == "firing"
		}
		return !slices.Contains(slices.Collect(maps.Values(isOpen)), true)
	})
}

// The verdict reaches systemd on both nodes, and counts what is wrong with the configuration. A reboot
// right after `maintenance on` is known to be planned.
func TestVerdictForTheServiceManager(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, advert: fast, mesh: func(_ int, text string) string { return edit(t, text, " 10.7.0.3 }", " }") }})
	n1, n2 := f.node(1), f.node(2)
	managers := map[*member]func() string{}
	for _, m := range f.nodes {
		managers[m] = f.datagrams(m.Host, "/run/manager")
		f.write(m.Host, "/run/managed", 0o700, "#!/bin/sh\nNOTIFY_SOCKET=/run/manager exec "+binary+" \"$@\"\n")
		p, err := m.Keepmesh("/run/managed", m.conf, m.mesh)
		m.proc = f.started(m.Host, p, err)
	}
	f.receives(managers[n1], "STATUS=Served and redundant")
	f.receives(managers[n2], "STATUS=Served and redundant")

	f.exits(n2, "maintenance on", 0)
	f.stop(n2.proc)
	f.receives(managers[n1], "STATUS=Served without a spare: n2 is down for maintenance; there is no backup")
	f.pass(6 * time.Second) // n2 is a seed too, and seeds get that long
	if s, err := f.ask(n1); err != nil || len(s.Alarms) != 1 {
		t.Errorf("alarms %q, %v", s.Warnings, err)
	}

	f.reload(n1.Host, n1.proc, "global_defs {\n vrrp_strict\n}\n"+n1.conf)
	f.receives(managers[n1], "STATUS=Not served: vrrp_strict drops the traffic on n1")
	f.exits(n1, "status --check", 2, "^Not served: vrrp_strict")
}
