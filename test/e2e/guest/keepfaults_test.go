package guest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lab"
)

// trial is a pair of directors with the settings of the recipes, under random events.
type trial struct {
	*directors
	random   *rand.Rand
	active   *lab.Host // the holder
	clients  *traffic  // its flows are the connections that must work
	datagram net.Conn  // a UDP flow that keeps its port
	server   int       // 11 or 12, the real server that the current event affects
}

var trialEvents = map[string]func(*trial){
	"a check fails on the backup": func(x *trial) { x.failCheck(func() {}, x.backup()) },
	"a check fails on the holder": func(x *trial) { x.failCheck(x.abandonServer, x.active) },
	"a real server fails":         func(x *trial) { x.failCheck(x.abandonServer, x.d1, x.d2) },
	"a NAT server resets":         (*trial).resetByServer,
	"link fault of the backup":    func(x *trial) { x.unplug(x.backup()) },
	"link fault of the holder":    func(x *trial) { x.unplug(x.active) },
	"drain":                       (*trial).drain,
	"reload":                      (*trial).removeByReload,
	"crash of the backup":         func(x *trial) { x.crash(x.backup()) },
	"crash of the holder":         func(x *trial) { x.crash(x.active) },
	"restart":                     func(x *trial) { x.command(x.active, "restart") },
	"move to a director that lacks a server": func(x *trial) {
		x.failCheck(func() {
			x.churn()
			time.Sleep(7 * time.Second) // until the backup has counted them, and the holder has heard of it
			x.move()
		}, x.backup())
	},
}

// After each event, both kernels must have exactly the clients' connections, and a move must lose
// what it has predicted. KEEPMESH_SOAK sets a duration, and KEEPMESH_SEED repeats a run.
func TestDirectorsUnderRandomEvents(t *testing.T) {
	duration, _ := time.ParseDuration(os.Getenv("KEEPMESH_SOAK"))
	seed, deck := uint64(1), []string{"drain", "a check fails on the holder", "link fault of the holder"}
	if duration > 0 {
		seed, deck = rand.Uint64(), slices.Sorted(maps.Keys(trialEvents))
	}
	if given, err := strconv.ParseUint(os.Getenv("KEEPMESH_SEED"), 10, 64); err == nil {
		seed = given
	}
	t.Logf("KEEPMESH_SEED=%d", seed)
	x := newTrial(t, seed)
	for step, end := 0, time.Now().Add(duration); step < len(deck) || time.Now().Before(end); step++ {
		if step%len(deck) == 0 {
			x.random.Shuffle(len(deck), func(a, b int) { deck[a], deck[b] = deck[b], deck[a] })
		}
		name := deck[step%len(deck)]
		x.server = 11 + x.random.IntN(2)
		x.churn()
		x.awaitAgreement()
		t.Logf("%s (holder %s, %s)", name, x.active.Name(), x.serverName())
		trialEvents[name](x)
		t.Logf("the kernels agree after %.1f s", x.awaitAgreement().Seconds())
		if x.random.IntN(2) == 0 {
			x.moveWithoutLoss()
		}
	}
	x.moveWithoutLoss()
}

// recipeService returns the virtual server of a recipe, with the addresses of directors.
func recipeService(t *testing.T, recipe string, port int, options string) virtualService {
	t.Helper()
	text, err := os.ReadFile("../../../deploy/examples/" + recipe + "/keepalived.conf")
	if err != nil {
		t.Fatal(err)
	}
	_, block, _ := strings.Cut(string(text), "\nvirtual_server ")
	_, block, _ = strings.Cut(block, "\n")
	block = strings.NewReplacer("10.0.0.2", "10.2.0.1", " 80 {", fmt.Sprintf(" %d {", port)).Replace(block)
	return virtualService{
		name: fmt.Sprint(recipe, ":", port), address: vip, port: port,
		text: fmt.Sprintf("virtual_server %s %d {\n%s\n%s", vip, port, options, block),
	}
}

func newTrial(t *testing.T, seed uint64) *trial {
	t.Helper()
	nat := recipeService(t, "lvs-nat", 81, "")
	nat.text += strings.Replace(nat.text, "protocol TCP", "protocol UDP", 1)
	c := prepareDirectors(t, keepmesh, "keep_connections",
		recipeService(t, "lvs-dr", 80, ""), nat, recipeService(t, "lvs-dr", 82, "persistence_timeout 3600\nalpha"))
	c.instanceOptions = "nopreempt"
	x := &trial{directors: c, random: rand.New(rand.NewPCG(seed, 0)), active: c.d1}
	for _, h := range []*lab.Host{c.d1, c.d2} {
		c.run(h, "sh", "-c", "modprobe ip_vs && sysctl net.ipv4.vs.expire_nodest_conn=1")
		c.launch(h)
		c.holds(c.d1)
	}
	for _, x.server = range []int{11, 12} {
		x.awaitServer(true, c.d1, c.d2)
	}
	x.clients = c.open()
	var err error
	if x.datagram, err = c.client.DialContext(t.Context(), "udp", net.JoinHostPort(vip, "81")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { x.datagram.Close() })
	return x
}

func (x *trial) backup() *lab.Host     { return x.other(x.active) }
func (x *trial) serverName() string    { return fmt.Sprint("s", x.server) }
func (x *trial) serverAddress() string { return fmt.Sprint("10.2.0.", x.server) }

// drop closes the selected connections, and returns their number.
func (x *trial) drop(selected func(*flow) bool) (count int) {
	x.clients.flows = slices.DeleteFunc(x.clients.flows, func(c *flow) bool {
		if !selected(c) {
			return false
		}
		c.conn.Close()
		count++
		return true
	})
	return count
}

// churn closes some connections and opens others.
func (x *trial) churn() {
	x.drop(func(*flow) bool { return x.random.IntN(4) == 0 })
	for _, v := range slices.Concat(x.services, x.services) {
		if err := x.clients.open(v.name, idle); err != nil {
			x.t.Fatalf("opening a connection to %s: %v", v.name, err)
		}
	}
	for range 2 { // the first may only return the error of an earlier one, since no server listens
		_, _ = x.datagram.Write([]byte("hello"))
	}
}

// abandonServer closes the connections that the holder has lost with their real server.
func (x *trial) abandonServer() { x.drop(func(c *flow) bool { return c.server == x.serverName() }) }

// liveEntries returns a kernel's open connections, UDP flows and templates, without their timeouts.
func (x *trial) liveEntries(h *lab.Host) (entries []string, connections int) {
	const loopback, invalidated, noPort = "7F000001", "FFFF", "0000"
	for _, w := range x.procLines(h, "1/net/ip_vs_conn") { // Pro FromIP FPrt ToIP TPrt DestIP DPrt State
		isLive := w[7] == "ESTABLISHED" || w[7] == "UDP" || w[2] == noPort
		if isLive && w[1] != loopback && w[4] != invalidated {
			entries = append(entries, strings.Join(w[:7], " "))
		}
		if w[7] == "ESTABLISHED" {
			connections++
		}
	}
	slices.Sort(entries)
	return entries, connections
}

// maxDisagreement is three times what the manual states, for the emulator. It is below every timeout
// that would remove an entry anyway.
const maxDisagreement = 45 * time.Second

// awaitAgreement waits until both kernels have the clients' connections, and the holder says so.
func (x *trial) awaitAgreement() (took time.Duration) {
	x.t.Helper()
	for began := time.Now(); ; time.Sleep(250 * time.Millisecond) {
		want, connections := x.liveEntries(x.active)
		got, _ := x.liveEntries(x.backup())
		took = time.Since(began)
		if slices.Equal(got, want) && connections == len(x.clients.flows) {
			x.copied(x.active, connections)
			return took
		}
		if took > maxDisagreement {
			x.t.Fatalf("the holder has %d connections, want %d; the kernels differ by (-holder +backup):\n%s", connections, len(x.clients.flows), cmp.Diff(want, got))
		}
	}
}

var predictedLoss = regexp.MustCompile(`expected to lose (?:up to )?(\d+) of`)

// move runs a failover, and compares its prediction with what the clients lose.
func (x *trial) move() (lost int) {
	x.t.Helper()
	flows := func() int {
		entries, _ := x.liveEntries(x.active)
		return len(slices.DeleteFunc(entries, func(e string) bool { return !strings.HasPrefix(e, "UDP") }))
	}
	flowsBefore := flows()
	atHolder, _ := x.liveEntries(x.active)
	atBackup, _ := x.liveEntries(x.backup())
	spared := x.copiesWithoutServer(atBackup)
	out := x.command(x.active, "failover", "G", "--to", x.backup().Name())
	x.active = x.backup()
	x.holds(x.active)
	lost = flowsBefore - flows() + x.drop(func(c *flow) bool { return c.request("") != nil })
	if got := predictedLoss.FindStringSubmatch(out); got == nil || wholeNumber(got[1]) != lost+spared {
		after, _ := x.liveEntries(x.active)
		x.t.Logf("before the move, the holder had\n%s\nand the backup\n%s\nwhich now has\n%s",
			strings.Join(atHolder, "\n"), strings.Join(atBackup, "\n"), strings.Join(after, "\n"))
		for _, c := range x.clients.flows {
			x.t.Logf("kept: %s to %s of %s", c.conn.LocalAddr(), c.server, c.service)
		}
		x.t.Fatalf("failover printed\n%s\nwant a prediction of the %d connections that it lost, and of %d without a server", out, lost, spared)
	}
	x.t.Logf("a move to %s lost %d connections as predicted, and kept %d, %d of them without a server", x.active.Name(), lost, len(x.clients.flows), spared)
	return lost
}

// copiesWithoutServer counts the backup's connections whose real server is not in its table. They were
// copied after the server had left. The kernel would forward them, but failover counts them as lost,
// because the server fails its check from there.
func (x *trial) copiesWithoutServer(entries []string) (count int) {
	table := x.serviceTable(x.backup())
	for _, entry := range entries {
		words := strings.Fields(entry)
		if isTemplate := words[2] == "0000"; !isTemplate && !strings.Contains(table, "-> "+words[5]) {
			count++
		}
	}
	return count
}

func (x *trial) moveWithoutLoss() {
	x.t.Helper()
	if lost := x.move(); lost > 0 {
		x.t.Fatalf("a move with a complete copy lost %d connections, want 0", lost)
	}
	x.awaitAgreement()
}

// serviceTable returns a director's /proc/net/ip_vs. It takes a single read, because a second one skips
// services if other namespaces have some too (ip_vs_info_seq_next counts those, ip_vs_info_array does not).
func (x *trial) serviceTable(h *lab.Host) string {
	x.t.Helper()
	pid, err := h.PID()
	if err != nil {
		x.t.Fatal(err)
	}
	file, err := os.Open(fmt.Sprintf("/proc/%d/net/ip_vs", pid))
	if err != nil {
		x.t.Fatal(err)
	}
	defer file.Close()
	page := make([]byte, os.Getpagesize())
	n, err := file.Read(page)
	if err != nil {
		x.t.Fatal(err)
	}
	return string(page[:n])
}

// awaitServer waits until the real server is in all services of some directors, or in none.
func (x *trial) awaitServer(isIn bool, directors ...*lab.Host) {
	x.t.Helper()
	want := 0
	if isIn {
		want = len(x.services) + 1 // with the one for UDP
	}
	for _, h := range directors {
		var table string
		x.eventually(fmt.Sprintf("%s to be in %d services of %s", x.serverName(), want, h.Name()), func() bool {
			table = x.serviceTable(h)
			return strings.Count(table, fmt.Sprintf("-> 0A0200%02X", x.server)) == want
		}, func() string { return table })
	}
}

// failCheck makes the real server fail the checks of some directors for a while.
func (x *trial) failCheck(meanwhile func(), directors ...*lab.Host) {
	for _, h := range directors {
		x.failingChecks.Store(checkOf{x.serverName(), fmt.Sprint("10.2.0.", x.number(h))}, true)
	}
	x.awaitServer(false, directors...)
	meanwhile()
	x.churn()
	x.failingChecks.Clear()
	x.awaitServer(true, directors...)
}

// resetByServer ends connections in a way that the kernel does not report.
func (x *trial) resetByServer() {
	x.drop(func(c *flow) bool { return strings.HasPrefix(c.service, "lvs-nat") && c.request(resetRequest) != nil })
}

// unplug takes a director's links down until its checks have failed.
func (x *trial) unplug(h *lab.Host) {
	var faults []*lab.Fault
	for _, port := range []string{"eth0", "eth1"} {
		f, err := h.CarrierDown(port)
		if err != nil {
			x.t.Fatal(err)
		}
		faults = append(faults, f)
	}
	x.active = x.other(h)
	x.holds(x.active)
	x.awaitServer(false, h)
	x.churn()
	for _, f := range faults {
		if err := f.Undo(); err != nil {
			x.t.Fatal(err)
		}
	}
	for _, x.server = range []int{11, 12} {
		x.awaitServer(true, h)
	}
	var err error
	x.eventually(h.Name()+" to be fit for a failover", func() bool {
		_, err = x.active.Run(deadline(x.t), binary, "failover", "G", "--dry-run")
		return err == nil
	}, func() string { return err.Error() })
}

// drain moves the persistent client to the other real server.
func (x *trial) drain() {
	persistent := x.clients.flows[len(x.clients.flows)-1]
	x.server = wholeNumber(persistent.server[1:])
	x.command(x.active, "lvs", "drain", x.serverAddress())
	x.churn()
	x.command(x.active, "lvs", "undrain", x.serverAddress())
}

// removeByReload removes the real server from both configurations, and adds it again.
func (x *trial) removeByReload() {
	block := regexp.MustCompile(`(?s)    real_server ` + regexp.QuoteMeta(x.serverAddress()) + ` .*?\n    }\n`)
	isBusy := slices.ContainsFunc(x.clients.flows, func(c *flow) bool { return c.server == x.serverName() })
	for _, h := range []*lab.Host{x.d1, x.d2} {
		x.write(h, lab.KeepalivedConf, block.ReplaceAllString(x.conf(h), ""))
		for _, args := range [][]string{{"config", "plan", lab.KeepalivedConf}, {"reload"}} {
			if out := x.command(h, args...); h == x.active && isBusy && !strings.Contains(out, "lvs drain "+x.serverAddress()) {
				x.t.Errorf("%s printed\n%s\nwant the advice to drain the server", args, out)
			}
		}
	}
	x.awaitServer(false, x.d1, x.d2)
	x.abandonServer()
	for _, h := range []*lab.Host{x.d1, x.d2} {
		x.reload(h, x.procs[h], x.conf(h))
	}
	x.awaitServer(true, x.d1, x.d2)
}

// crash kills the control process of a director.
func (x *trial) crash(h *lab.Host) {
	x.signalControl(h, syscall.SIGKILL)
	x.churn()
}
