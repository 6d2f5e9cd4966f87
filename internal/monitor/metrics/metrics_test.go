package metrics

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/notify/mail"
)

//go:generate go test -vet=off -count=1 -run ^TestReferenceIsUpToDate$ -update .

var update = flag.Bool("update", false, "regenerate the table of docs/metrics.md")

func sample() *Input {
	return &Input{
		Version: "v1", Reloads: 2,
		Node: status.Node{
			Probes: []ipc.ProbePort{{Listen: "0.0.0.0:61000", Open: true}},
			Config: status.Config{Hash: "17f0c2"}, Refused: []ipc.Refusal{{Cause: "TTL", Count: 3}},
			Instances: []ipc.InstanceStatus{{
				Name: `VI_"1"\`, Family: 4, State: "MASTER", Priority: 100, Effective: 90, VIPs: []string{"10.0.0.100/24"}, Since: time.UnixMilli(1500),
				Stats: ipc.Stats{BecameMaster: 1, AdvertsSent: 1 << 40}, Refused: []ipc.Refusal{{Cause: "checksum", Count: 1}},
			}},
			Groups: []ipc.GroupStatus{{Name: "G", State: "MASTER"}},
		},
		LVS: status.LVS{Kernel: "ok", VirtualServers: []status.VirtualServer{{
			Name: "[10.0.0.1]:tcp:80", State: "up", LiveWeight: 2, Quorum: 1, Sorry: &status.SorryServer{},
			// keepalived accepts a duplicate real server, but a duplicate series would break the
			// scrape.
			RealServers: []status.RealServer{
				{Address: "10.0.0.2:80", Alive: true, EffectiveWeight: 1, Connections: &status.Connections{Active: 5}},
				{Address: "10.0.0.2:80", Alive: true, EffectiveWeight: 1},
			},
		}}},
		Cluster: status.Status{
			Instances: []status.Instance{{Name: `VI_"1"\`, Family: "ipv4", Held: status.ByTwo, VIPs: []string{"10.0.0.100/24"}}},
			Alarms:    []status.Alarm{{Severity: status.Critical, Kind: status.OfConflict, Instance: `VI_"1"\`}, {Severity: status.Warning, Kind: status.OfNode}},
		},
		Mails:   mail.Stats{Sent: 4, Dropped: 1, Waiting: 2},
		Quorum:  &status.Quorum{Have: true, State: "leader", Voters: 3, AppliedIndex: 7},
		Members: []status.Member{{Status: "alive"}, {Status: "alive"}, {Status: "dead"}},
	}
}

func text(t *testing.T, in *Input) string {
	t.Helper()
	var b strings.Builder
	if err := Write(&b, in); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestValuesMatchStatus(t *testing.T) {
	got := text(t, sample())
	for _, want := range []string{
		`keepmesh_build_info{version="v1"} 1`,
		`keepmesh_config_reloads_total 2`,
		`keepmesh_instance_state{instance="VI_\"1\"\\",family="ipv4",state="MASTER"} 1`,
		`keepmesh_instance_state{instance="VI_\"1\"\\",family="ipv4",state="BACKUP"} 0`,
		`keepmesh_instance_state_changed_timestamp_seconds{instance="VI_\"1\"\\",family="ipv4"} 1.5`,
		`keepmesh_instance_effective_priority{instance="VI_\"1\"\\",family="ipv4"} 90`,
		`keepmesh_instance_adverts_refused_total{instance="VI_\"1\"\\",family="ipv4",cause="checksum"} 1`,
		`keepmesh_group_state{group="G",state="MASTER"} 1`,
		`keepmesh_packets_refused_total{cause="TTL"} 3`,
		`keepmesh_virtual_server_up{virtual_server="[10.0.0.1]:tcp:80"} 1`,
		`keepmesh_real_server_connections{virtual_server="[10.0.0.1]:tcp:80",real_server="10.0.0.2:80",state="active"} 5`,
		`keepmesh_mails_total{result="sent"} 4`,
		`keepmesh_mails_total{result="dropped"} 1`,
		`keepmesh_mails_waiting 2`,
		`keepmesh_alarms{severity="critical"} 1`,
		`keepmesh_alarms{severity="warning"} 1`,
		`keepmesh_alarms_of_instance{kind="conflict",severity="critical",vrrp_instance="VI_\"1\"\\"} 1`,
		`keepmesh_instance_conflict{instance="VI_\"1\"\\",family="ipv4",address="10.0.0.100/24"} 1`,
		`keepmesh_probe_port_open{listen="0.0.0.0:61000"} 1`,
		`keepmesh_mesh_members{status="alive"} 2`,
		`keepmesh_mesh_leader 1`,
	} {
		if !strings.Contains(got, want+"\n") {
			t.Errorf("%s is missing in:\n%s", want, got)
		}
	}
	if alone := text(t, &Input{}); strings.Contains(alone, "keepmesh_mesh_") || strings.Contains(alone, "keepmesh_ipvs_") {
		t.Errorf("a node without a cluster and without servers exports:\n%s", alone)
	}
}

// An earlier verification by another node no longer counts once the holder is isolated.
func TestHolderThatIsCutOffIsNotVerified(t *testing.T) {
	in := sample()
	i := &in.Node.Instances[0]
	i.State, i.Verified = "MASTER", &ipc.Verified{By: "lb2"}
	shown := &in.Cluster.Instances[0]
	shown.Verified = &status.Verified{By: "lb2"}
	const name = `keepmesh_instance_verified{instance="VI_\"1\"\\",family="ipv4"} `
	if got := text(t, in); !strings.Contains(got, name+"1\n") {
		t.Errorf("no %s1 in:\n%s", name, got)
	}
	shown.Verified.By = ""
	if got := text(t, in); !strings.Contains(got, name+"0\n") {
		t.Errorf("no %s0 in:\n%s", name, got)
	}
}

// The output follows the Prometheus text format and naming conventions.
func TestTextCanBeScraped(t *testing.T) {
	series := regexp.MustCompile(`^(keepmesh_[a-z_]+)(\{[a-z_]+="([^"\\\n]|\\.)*"(,[a-z_]+="([^"\\\n]|\\.)*")*\})? [0-9.e+-]+$`)
	family, seen := "", map[string]bool{}
	for line := range strings.Lines(text(t, completeSample())) {
		line = strings.TrimSuffix(line, "\n")
		if words := strings.Fields(line); words[0] == "#" {
			if words[1] == "TYPE" && (words[3] == "counter") != strings.HasSuffix(words[2], "_total") {
				t.Errorf("%s is a %s", words[2], words[3])
			}
			if words[1] == "HELP" && seen[words[2]] {
				t.Errorf("%s appears twice", words[2])
			}
			family, seen[words[2]] = words[2], true
			continue
		}
		m := series.FindStringSubmatch(line)
		if m == nil || m[1] != family {
			t.Errorf("below %s: %s", family, line)
			continue
		}
		name, _, _ := strings.Cut(line, " ")
		if seen[name] && name != family {
			t.Errorf("%s appears twice", name)
		}
		seen[name] = true
	}
	for _, m := range all {
		if !seen[m.name] {
			t.Errorf("%s is absent; export it, or add its data to completeSample", m.name)
		}
	}
}

// completeSample is an input for which every metric has a series.
func completeSample() *Input {
	in := sample()
	in.Events, in.APIRejections = map[string]uint64{"ALARM": 1}, map[string]uint64{"invalid_token": 1}
	in.Processes = []Process{{Name: "vrrp"}}
	in.Cluster.Service = status.Service{State: status.ServiceStates[0], Reason: "unknown"}
	in.Cluster.Pools = []status.Pool{{Name: "web"}}
	in.LVS.VirtualServers[0].RealServers[0].Served = &status.Connections{}
	i := &in.Node.Instances[0]
	i.Verified, i.Cloud, i.Connections = &ipc.Verified{}, &ipc.Cloud{}, &ipc.Connections{}
	i.Terms = []ipc.Term{{Tracker: "script:a", Amount: -10}, {Tracker: "script:b", Fault: true}}
	return in
}

// referenceHeader begins the generated table, which ends the page. The text before it is edited in place.
const referenceHeader = "| metric | type | labels | description |\n|---|---|---|---|\n"

func TestReferenceIsUpToDate(t *testing.T) {
	const path = "../../../docs/metrics.md"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	prose, rows, found := strings.Cut(string(page), referenceHeader)
	switch {
	case !found:
		t.Errorf("%s lacks the header of its table; restore these lines:\n%s", path, referenceHeader)
	case *update:
		if err := os.WriteFile(path, []byte(prose+referenceHeader+referenceRows()), 0o644); err != nil {
			t.Fatal(err)
		}
	case rows != referenceRows():
		t.Errorf("%s is out of date; run make generate", path)
	}
}

// referenceRows returns one row of Markdown for each metric.
func referenceRows() string {
	var b strings.Builder
	for _, m := range table {
		labels := "-"
		if len(m.labels) > 0 {
			labels = "`" + strings.Join(m.labels, "`, `") + "`"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", m.name, m.kind, labels, m.help)
	}
	return b.String()
}
