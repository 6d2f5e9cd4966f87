package metrics

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/lab/slow"
)

// healthy returns a cluster of three nodes, and the other inputs of each node's metrics.
func healthy(now time.Time) (nodes []status.Node, in []Input) {
	var members []status.Member
	for n, state := range []string{"MASTER", "BACKUP", "BACKUP"} {
		i := ipc.InstanceStatus{
			Name: "VI_1", Family: 4, VRID: 51, Interface: "eth0", State: state, Since: now.Add(-time.Hour), Priority: 200 - 50*n, Effective: 200 - 50*n,
			VIPs: []string{"10.0.0.100/24"}, Source: fmt.Sprintf("10.0.0.%d", n+1), Policy: "availability", AdvertMS: 1000, LearntMS: 1000, DownMS: 3600,
		}
		if n == 0 {
			i.Verified = &ipc.Verified{By: "lb2", At: now}
		} else {
			i.Heard = []ipc.Heard{{Source: "10.0.0.1", Wire: "lan", Priority: 200, Usual: 200, AgeMS: 400}}
		}
		name := fmt.Sprintf("lb%d", n+1)
		nodes = append(nodes, status.Node{Name: name, UUID: name, AsOf: now, Live: true, Instances: []ipc.InstanceStatus{i}})
		members = append(members, status.Member{Name: name, Status: "alive"})
	}
	for range nodes {
		in = append(in, Input{
			Version: "v1", Members: members, Quorum: &status.Quorum{Have: true, Leader: "lb1", Voters: 3, Alive: 3, FailureTolerance: 1},
			Events: map[string]uint64{"ALARM": 0, "VRRP": 2},
			LVS:    status.LVS{Kernel: "ok", VirtualServers: []status.VirtualServer{{Name: "web", State: "up", LiveWeight: 2, Quorum: 1}}},
		})
	}
	return nodes, in
}

// scraped returns the series that Prometheus scrapes from a cluster with an optional fault.
func scraped(t *testing.T, fault func(nodes []status.Node, in []Input)) map[string]float64 {
	t.Helper()
	now := time.Now()
	nodes, in := healthy(now)
	if fault != nil {
		fault(nodes, in)
	}
	out := map[string]float64{}
	for n := range in {
		name := nodes[n].Name
		scraped := nodes[n].Live && in[n].Version != ""
		out[`up{job="keepmesh",instance="`+name+`"}`] = yes(scraped)
		if !scraped {
			continue
		}
		others := slices.Concat(nodes[:n:n], nodes[n+1:])
		in[n].Node = nodes[n]
		seen := diagnose.Input{Self: nodes[n], Now: now}
		if in[n].Quorum != nil {
			seen.Others, seen.Members, seen.Quorum = others, in[n].Members, *in[n].Quorum
		}
		in[n].Cluster = diagnose.Assemble(seen)
		for line := range strings.Lines(text(t, &in[n])) {
			if strings.HasPrefix(line, "#") {
				continue
			}
			at := strings.LastIndex(line, " ")
			value, err := strconv.ParseFloat(strings.TrimSpace(line[at:]), 64)
			if err != nil {
				t.Fatal(err)
			}
			metric, labels, _ := strings.Cut(strings.TrimSuffix(line[:at], "}"), "{")
			if labels = strings.ReplaceAll(","+labels, `,instance="`, `,exported_instance="`); labels == "," {
				labels = ""
			}
			out[metric+`{job="keepmesh",instance="`+name+`"`+labels+"}"] = value
		}
	}
	return out
}

// With the daemon's real metrics, each rule fires for its own faults only, and none fires for a
// healthy cluster.
func TestRulesFireForTheirFaults(t *testing.T) {
	slow.Test(t)
	rules, err := filepath.Abs("../../../deploy/prometheus/keepmesh.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	list, err := os.ReadFile(rules)
	if err != nil {
		t.Fatal(err)
	}
	fired := map[string]bool{}
	file := "rule_files: [" + rules + "]\nevaluation_interval: 1m\ntests:\n"
	for _, f := range faults {
		file += "  - name: " + f.name + "\n    interval: 1m\n    input_series:\n" + history(scraped(t, nil), scraped(t, f.make))
		file += "    promql_expr_test:\n      - expr: group by (alertname) (ALERTS{alertstate=\"firing\"})\n        eval_time: 1h\n        exp_samples:\n"
		if len(f.fires) == 0 {
			file = strings.TrimSuffix(file, "\n") + " []\n"
		}
		for _, name := range f.fires {
			fired[name] = true
			file += "          - {labels: '{alertname=\"" + name + "\"}', value: 1}\n"
		}
	}
	for _, m := range regexp.MustCompile(`(?m)^ +- alert: (\w+)`).FindAllStringSubmatch(string(list), -1) {
		if !fired[m[1]] {
			t.Errorf("no fault fires %s: add one", m[1])
		}
	}
	runPromtool(t, file)
}

// runPromtool runs the unit tests in the text of a file.
func runPromtool(t *testing.T, file string) {
	t.Helper()
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
	test := filepath.Join(t.TempDir(), "faults.yml")
	if err := os.WriteFile(test, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", test).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// history is half an hour without a fault, and half an hour with it.
func history(well, ill map[string]float64) (out string) {
	all := maps.Clone(well)
	maps.Copy(all, ill)
	for _, series := range slices.Sorted(maps.Keys(all)) {
		out += fmt.Sprintf("      - {series: '%s', values: '%s'}\n", series, values(series, well, ill))
	}
	return out
}

// values returns the samples of one series. A counter that the fault raises keeps rising every
// minute.
func values(series string, well, ill map[string]float64) string {
	before, was := well[series]
	after, is := ill[series]
	text := "_x29"
	if was {
		text = fmt.Sprintf("%gx29", before)
	}
	switch name, _, _ := strings.Cut(series, "{"); {
	case !is:
		return text + " stale"
	case strings.HasSuffix(name, "_total"):
		return text + fmt.Sprintf(" %g+%gx35", before, after-before)
	}
	return text + fmt.Sprintf(" %gx35", after)
}

// silence removes the holder's adverts from the backups.
func silence(nodes []status.Node) {
	nodes[1].Instances[0].Heard, nodes[2].Instances[0].Heard = nil, nil
}

func withoutCluster(in []Input) {
	for n := range in {
		in[n].Quorum, in[n].Members = nil, nil
	}
}

// failCheck lets a weighted check fail on the nodes.
func failCheck(nodes []status.Node) {
	for n := range nodes {
		nodes[n].Instances[0].Checks = []ipc.Check{{Tracker: "script:web"}}
		nodes[n].Instances[0].Terms = []ipc.Term{{Tracker: "script:web", State: "down"}}
	}
}

func stallHolder(nodes []status.Node) {
	n := &nodes[0]
	n.VRRPSilent, n.Clock, n.AsOf = true, n.AsOf, n.AsOf.Add(-time.Minute)
	silence(nodes)
}

// followPrimary adds a primary_only check that passes on the holder alone.
func followPrimary(nodes []status.Node) {
	for n := range nodes {
		i := &nodes[n].Instances[0]
		i.Checks = []ipc.Check{{Tracker: "script:primary", PrimaryOnly: true}}
		if n > 0 {
			i.State, i.Terms = "FAULT", []ipc.Term{{Tracker: "script:primary", State: "down", Fault: true}}
		}
	}
}

// faults modify the nodes' status or the other inputs of the metrics.
var faults = []struct {
	name  string
	make  func(nodes []status.Node, in []Input)
	fires []string
}{
	{"nothing is wrong", nil, nil},
	{"the holder is gone and no node takes over", func(nodes []status.Node, _ []Input) {
		nodes[0].Live, nodes[0].Instances[0].State = false, "BACKUP"
		silence(nodes)
	}, []string{"KeepmeshNobodyHolds", "KeepmeshNodeSilent"}},
	{"two holders", func(nodes []status.Node, _ []Input) { nodes[1].Instances[0].State = "MASTER" }, []string{"KeepmeshTwoHolders"}},
	{"duplicate IP", func(nodes []status.Node, _ []Input) {
		nodes[1].Strangers = []status.Stranger{{Address: "10.0.0.100", MAC: "02:00:00:00:00:77", Instance: "VI_1", First: nodes[1].AsOf, Last: nodes[1].AsOf}}
	}, []string{"KeepmeshAddressConflict"}},
	{"the address is silent", func(nodes []status.Node, _ []Input) {
		nodes[0].Instances[0].Verified.Doubt = "lb2 gets no answer from 10.0.0.100"
	}, []string{"KeepmeshAddressNotReached"}},
	{"no node is left to verify the address", func(nodes []status.Node, _ []Input) {
		nodes[0].Instances[0].Verified, nodes[1].Live, nodes[2].Live = &ipc.Verified{}, false, false
	}, []string{"KeepmeshNoSpare"}},
	{"the peer of a pair is dead", func(nodes []status.Node, in []Input) {
		nodes[1].Live = false
		nodes[2].Instances, in[2].Version = nil, ""
		*in[0].Quorum = status.Quorum{Voters: 2, Alive: 1}
	}, []string{"KeepmeshNoSpare"}},
	{"both backups are in maintenance", func(nodes []status.Node, _ []Input) {
		nodes[1].Maintenance, nodes[2].Maintenance = &status.Maintenance{}, &status.Maintenance{}
	}, nil},
	{"both backups are in FAULT", func(nodes []status.Node, _ []Input) {
		nodes[1].Instances[0].State, nodes[2].Instances[0].State = "FAULT", "FAULT"
	}, []string{"KeepmeshFault"}},
	{"the holder's check fails", func(nodes []status.Node, _ []Input) { failCheck(nodes[:1]) }, []string{"KeepmeshNotServed"}},
	{"a certificate expires while a backup is in FAULT", func(nodes []status.Node, _ []Input) {
		nodes[2].Instances[0].State = "FAULT"
		nodes[0].Alarms = []status.Alarm{{Severity: status.Warning, Kind: status.OfCertificate}}
	}, []string{"KeepmeshAlarm", "KeepmeshFault"}},
	{"a keepalived of the group holds", func(nodes []status.Node, _ []Input) {
		for n := range nodes {
			i := &nodes[n].Instances[0]
			i.State, i.Verified, i.Heard = "BACKUP", nil, []ipc.Heard{{Source: "10.0.0.9", Wire: "lan", Priority: 250, Usual: 250, AgeMS: 400}}
		}
	}, nil},
	{"a backup is in FAULT", func(nodes []status.Node, _ []Input) { nodes[2].Instances[0].State = "FAULT" }, []string{"KeepmeshFault"}},
	{"the backups are replicas", func(nodes []status.Node, _ []Input) { followPrimary(nodes) }, nil},
	{"a replica has another fault", func(nodes []status.Node, _ []Input) {
		followPrimary(nodes)
		i := &nodes[2].Instances[0]
		i.Terms = append(i.Terms, ipc.Term{Tracker: "interface:eth1", State: "down", Fault: true})
	}, []string{"KeepmeshFault"}},
	{"the address flaps", func(nodes []status.Node, _ []Input) { nodes[0].Instances[0].Stats.BecameMaster = 1 }, []string{"KeepmeshFlapping"}},
	{"a process stalls", func(nodes []status.Node, _ []Input) { nodes[2].VRRPSilent = true }, []string{"KeepmeshProcessDoesNotAnswer"}},
	{"the holder's process stalls", func(nodes []status.Node, _ []Input) {
		stallHolder(nodes)
		nodes[1].Instances[0].State = "MASTER"
	}, []string{"KeepmeshProcessDoesNotAnswer"}},
	{"the holder stalls and no node takes over", func(nodes []status.Node, _ []Input) {
		stallHolder(nodes)
	}, []string{"KeepmeshNobodyHolds", "KeepmeshProcessDoesNotAnswer"}},
	{"only Prometheus cannot reach the holder", func(_ []status.Node, in []Input) { in[0].Version = "" }, []string{"KeepmeshNodeSilent"}},
	{"a machine is overloaded", func(nodes []status.Node, _ []Input) { nodes[0].LateTimers = 5 }, []string{"KeepmeshLateTimers"}},
	{"a file is refused", func(_ []status.Node, in []Input) { in[0].IsReloadRefused = true }, []string{"KeepmeshReloadRefused"}},
	{"a refused file is repaired", func(_ []status.Node, in []Input) { in[0].Refusals = 1 }, nil},
	{"all nodes are dead", func(nodes []status.Node, _ []Input) {
		for n := range nodes {
			nodes[n].Live = false
		}
	}, []string{"KeepmeshAllNodesSilent"}},
	{"something was wrong for a moment", func(_ []status.Node, in []Input) { in[0].Events["ALARM"]++ }, []string{"KeepmeshAlarm"}},
	{"a voter is away", func(_ []status.Node, in []Input) { in[0].Quorum.FailureTolerance = 0 }, []string{"KeepmeshNoSpareVoter"}},
	{"quorum has two voters", func(nodes []status.Node, in []Input) {
		for n := range nodes {
			nodes[n].Instances[0].Policy = config.PolicyQuorum
		}
		in[0].Members = in[0].Members[:2]
		*in[0].Quorum = status.Quorum{Have: true, Leader: "lb1", Voters: 2, Alive: 2}
	}, []string{"KeepmeshQuorumWithTwoVoters"}},
	{"the majority is away", func(_ []status.Node, in []Input) { in[0].Quorum.Have = false; in[0].Quorum.Alive = 1 }, []string{"KeepmeshNoQuorum"}},
	{"a real server is dead", func(_ []status.Node, in []Input) { killServer(&in[0], nil) }, []string{"KeepmeshRealServerDown"}},
	{"a drained server is stopped", func(_ []status.Node, in []Input) { killServer(&in[0], &status.Drain{}) }, nil},
	{"a dead real server hides no alarm", func(_ []status.Node, in []Input) {
		killServer(&in[0], nil)
		in[0].Events["ALARM"]++
	}, []string{"KeepmeshAlarm", "KeepmeshRealServerDown"}},
	{"a backup has suspended its checks", func(_ []status.Node, in []Input) {
		killServer(&in[1], nil)
		in[1].LVS.VirtualServers[0].State, in[1].LVS.VirtualServers[0].Suspended = "down", true
	}, nil},
	{"a suspended check has a stale result", func(_ []status.Node, in []Input) {
		killServer(&in[1], nil)
		in[1].LVS.VirtualServers[0].Suspended = true
	}, nil},
	{"a check fails on all nodes without a cluster", func(nodes []status.Node, in []Input) {
		withoutCluster(in)
		failCheck(nodes)
	}, []string{"KeepmeshNotServed"}},
	{"the servers are down", func(_ []status.Node, in []Input) { in[0].LVS.VirtualServers[0].State = "down" }, []string{"KeepmeshVirtualServerDown"}},
}

func killServer(in *Input, drain *status.Drain) {
	in.LVS.VirtualServers[0].RealServers = []status.RealServer{{Name: "dead", Address: "10.2.0.9:80", Drain: drain}}
}
