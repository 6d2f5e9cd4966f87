package e2e

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

const (
	footprintPage    = "../../docs/reference/footprint.md"
	footprintVMAC    = "10.7.0.101"
	footprintIPv6    = "fe80::100"
	footprintGateway = "10.7.0.254"
	// restTime is not a multiple of the advert interval. Such a window can hold one advert more than it has intervals.
	restTime = 12*time.Second + 500*time.Millisecond
)

// scenarios are in the order of the manual's columns.
var scenarios = []string{"keepalived", "plain", "mesh", "quick"}

// The manual lists every difference between the footprints of keepalived and keepmesh, and nothing else.
func TestTheManualListsTheFootprintBesideKeepalived(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime, lab.Keepalived, lab.Tshark)
	seen := make([]footprint, len(scenarios))
	var all sync.WaitGroup
	for n, name := range scenarios {
		// Not t.Parallel: the scenarios mostly wait, and together count as one test.
		all.Go(func() { t.Run(name, func(t *testing.T) { seen[n] = recordFootprint(t, name) }) })
	}
	all.Wait()
	if t.Failed() || slices.ContainsFunc(seen, func(f footprint) bool { return f.traces == nil }) {
		return
	}
	page, err := os.ReadFile(footprintPage)
	if err != nil {
		t.Fatal(err)
	}
	for _, problem := range slices.Concat(compareTraces(tableAfter(page, "## On the host"), seen), comparePackets(tableAfter(page, "## On the network"), seen)) {
		t.Error(problem)
	}
	for n, name := range scenarios {
		t.Logf("%s sent %v", name, seen[n].packets)
	}
}

// recordFootprint runs three nodes with three instances through startup, rest, failover and stop.
func recordFootprint(t *testing.T, scenario string) footprint {
	f := &fleet{world: newWorld(t), opt: fleetOptions{nodes: 3, expect: 3, advert: "1"}}
	f.host("gateway", "eth0", footprintGateway+"/24")
	before := map[*member]map[trace]bool{}
	for n := 1; n <= f.opt.nodes; n++ {
		m := f.footprintNode(n, scenario)
		before[m] = f.snapshot(m.Host)
	}
	seen := footprint{traces: map[trace]bool{}}
	record := func(prefix string, nodes ...*member) {
		for _, m := range nodes {
			for x := range f.snapshot(m.Host) {
				if !before[m][x] {
					seen.traces[trace{prefix + x.kind, x.item}] = true
				}
			}
		}
	}
	capture, err := f.Capture(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range f.nodes {
		p, err := m.Start(lab.Cmd{Argv: footprintCommand(scenario)})
		m.proc = f.started(m.Host, p, err)
	}
	holdsAll := func(host string) {
		for _, vip := range []string{fleetVIP, footprintVMAC, footprintIPv6} {
			f.holds(vip, host)
		}
	}
	holdsAll("n1")
	if scenario != "keepalived" {
		f.inState(f.node(1).Host, fleetName, "MASTER")
	}
	if scenario == "mesh" || scenario == "quick" {
		f.joined()
	}
	if scenario == "quick" {
		f.cluster(f.node(1), "have a short lease", func(s *statusOf) bool {
			f.pass(500 * time.Millisecond) // each status request adds to the recorded traffic
			i := found(s)
			return i != nil && i.Replaced != nil && i.Replaced.WithinMS < 1000
		})
	}
	f.pass(8 * time.Second) // the second burst of announcements comes after 5 s
	record("", f.nodes...)
	from := time.Now()
	f.pass(restTime)
	to := time.Now()

	f.powerOff(f.node(1))
	holdsAll("n2")
	f.pass(6 * time.Second)
	record("", f.nodes[1:]...)
	f.stop(f.node(2).proc)
	f.pass(2 * time.Second)
	f.stop(f.node(3).proc)
	record("left ", f.nodes[1:]...)

	packets, err := capture.Stop(deadline(t, 2*time.Minute))
	if err != nil || packets.Dropped > 0 {
		t.Fatalf("the capture is incomplete: %v", err)
	}
	ofNodes := slices.DeleteFunc(packets.List, func(p lab.Packet) bool { return p.Host == "gateway" })
	seen.packets = rates(ofNodes, from, to)
	return seen
}

// footprintNode adds a host whose temporary directories are its own, so that new files show.
func (f *fleet) footprintNode(n int, scenario string) *member {
	m := &member{Host: f.hostWith(fmt.Sprintf("n%d", n), lab.HostOptions{
		Interfaces: []lab.Iface{{Name: "eth0", Addr: netip.MustParsePrefix(f.meshAddr(n) + "/24")}},
		Gateway:    netip.MustParseAddr(footprintGateway),
	})}
	f.write(m.Host, "/etc/resolv.conf", 0o644, "nameserver 127.0.0.1\n") // keepalived looks up the host's name
	f.nodes = append(f.nodes, m)
	first := f.vrrpConf(n)
	second := edit(f.t, first, fleetName, "VI_2", "_id 51", "_id 52\n    use_vmac", fleetVIP, footprintVMAC)
	third := edit(f.t, first, fleetName, "VI_3", "_id 51", "_id 53\n    version 3\n    use_vmac", fleetVIP+"/24", footprintIPv6+"/64")
	f.write(m.Host, lab.KeepalivedConf, 0o644, first+second+third)
	mesh := f.meshConf(n)
	if scenario == "quick" {
		mesh = underQuorum("")(n, edit(f.t, mesh, "mesh {\n", "mesh {\n    failover_speed quick\n"))
	}
	if scenario == "mesh" || scenario == "quick" {
		f.write(m.Host, lab.MeshConf, 0o600, mesh)
		f.write(m.Host, gossipKey, 0o600, keyText)
	}
	f.run(m.Host, "sh", "-ec", `mkdir /run/bin; touch /run/bin/keepmesh; mount --bind "$0" /run/bin/keepmesh
		for dir in /tmp /var/tmp /dev/shm; do mount -t tmpfs tmpfs $dir; done`, binary)
	f.run(m.Host, "sh", "-ec", separateWrites)
	f.run(m.Host, "touch", "/run/footprint")
	return m
}

// separateWrites covers the machine's files, to which the host's /etc and /var/lib link, with overlays.
// What the host writes there then appears in /run/written, and what the machine writes does not.
const separateWrites = `for dir in /etc /var/lib; do
	mkdir -p /run/written$dir /run/overlay$dir
	mount -t overlay -o lowerdir=/run/.lab$dir,upperdir=/run/written$dir,workdir=/run/overlay$dir overlay /run/.lab$dir
done`

func footprintCommand(scenario string) []string {
	if scenario == "keepalived" {
		return []string{"keepalived", "-n", "-l", "-G"}
	}
	return []string{"/run/bin/keepmesh", "run", "--run-dir", lab.RunDir}
}

// tableAfter returns the cells of the first table below a heading, without its header.
func tableAfter(page []byte, heading string) (rows [][]string) {
	_, text, _ := strings.Cut(string(page), "\n"+heading+"\n")
	_, text, _ = strings.Cut(text, "---|\n")
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "| ") {
			break
		}
		rows = append(rows, strings.Split(strings.Trim(line, "| \n"), " | "))
	}
	return rows
}

var codeSpan = regexp.MustCompile("`([^`]+)`")

// compareTraces checks rows of the form: kind, `items`, "yes" or "–" for each scenario, purpose.
// An item is a pattern of path.Match, or a directory with a final slash.
func compareTraces(rows [][]string, seen []footprint) (problems []string) {
	differences := map[trace]string{} // the columns that the trace should have
	for _, f := range seen {
		for x := range f.traces {
			var columns []string
			for _, other := range seen {
				columns = append(columns, map[bool]string{true: "yes", false: "–"}[other.traces[x]])
			}
			if slices.Contains(columns, "–") {
				differences[x] = strings.Join(columns, " | ")
			}
		}
	}
	unlisted := maps.Clone(differences)
	for _, row := range rows {
		kind, listed := row[0], strings.Join(row[2:2+len(seen)], " | ")
		for _, span := range codeSpan.FindAllStringSubmatch(row[1], -1) {
			pattern, exists := span[1], false
			for x, columns := range differences {
				matches, _ := path.Match(pattern, x.item)
				matches = matches || strings.HasSuffix(pattern, "/") && strings.HasPrefix(x.item, pattern)
				if x.kind == kind && matches && isSubset(columns, listed, strings.HasSuffix(pattern, "/")) {
					delete(unlisted, x)
					exists = exists || columns == listed
				}
			}
			if !exists {
				problems = append(problems, fmt.Sprintf("listed, but not observed: | %s | `%s` | %s |", kind, pattern, listed))
			}
		}
	}
	for x, columns := range unlisted {
		problems = append(problems, fmt.Sprintf("observed, but not listed: | %s | `%s` | %s |", x.kind, x.item, columns))
	}
	slices.Sort(problems)
	return problems
}

// isSubset reports whether the observed columns fit the listed ones. A file in a listed
// directory need not exist in every scenario that has the directory.
func isSubset(observed, listed string, partial bool) bool {
	return slices.EqualFunc(strings.Split(observed, " | "), strings.Split(listed, " | "), func(o, l string) bool {
		return o == l || partial && o == "–"
	})
}

// comparePackets checks rows of the form: type, "REST / PEAK" or "–" for each scenario, purpose.
// The figures are upper bounds, and the one for rest must not be far too high either.
func comparePackets(rows [][]string, seen []footprint) (problems []string) {
	const slack = 4 // the factor by which a rate at rest may be below its bound; small rates vary more
	for n, f := range seen {
		unlisted := maps.Clone(f.packets)
		for _, row := range rows {
			kind, cell := row[0], row[1+n]
			if cell == "–" {
				continue
			}
			got, sent := f.packets[kind]
			delete(unlisted, kind)
			var bound rate
			_, err := fmt.Sscanf(cell, "%f / %f", &bound.rest, &bound.peak)
			stale := bound.rest > slack && got.rest < bound.rest/slack
			if err != nil || !sent || got.rest > bound.rest || got.peak > bound.peak || stale {
				problems = append(problems, fmt.Sprintf("%s, %s: listed as %s, observed %s", kind, scenarios[n], cell, got))
			}
		}
		for kind, got := range unlisted {
			problems = append(problems, fmt.Sprintf("%s, %s: not listed, observed %s", kind, scenarios[n], got))
		}
	}
	slices.Sort(problems)
	return problems
}
