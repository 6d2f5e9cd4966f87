package metrics

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/control/mail"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

//go:generate go test -vet=off -count=1 -run ^TestReferenceIsUpToDate$ -update .

var update = flag.Bool("update", false, "regenerate docs/metrics.md")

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
	for line := range strings.Lines(text(t, sample())) {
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
	if len(seen) < len(table) {
		t.Errorf("%d lines for %d metrics", len(seen), len(table))
	}
}

func TestReferenceIsUpToDate(t *testing.T) {
	const path = "../../../docs/metrics.md"
	if *update {
		if err := os.WriteFile(path, []byte(markdown()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if b, err := os.ReadFile(path); err != nil || string(b) != markdown() {
		t.Errorf("%s is out of date (%v); run make generate", path, err)
	}
}

// markdown is the reference of all metrics.
func markdown() string {
	var b strings.Builder
	b.WriteString(`# Metrics

The daemon serves metrics at ` + "`/metrics`" + `, in the Prometheus text format. They are available on its Unix socket, at ` + "`metrics_listen`" + ` and, in a cluster, at the ` + "`http_listen`" + ` address of mesh.conf (127.0.0.1:7980 by default).

` + "```sh" + `
curl --unix-socket /run/keepmesh/api.sock http://localhost/metrics
curl http://127.0.0.1:7980/metrics
` + "```" + `

Each ` + "`keepmesh_instance_*`" + ` metric is also exported as ` + "`keepmesh_vrrp_instance_*`" + `, with the label ` + "`vrrp_instance`" + ` in place of ` + "`instance`" + `, which Prometheus renames when it scrapes. Alert rules with tests, and a Grafana dashboard, are in [deploy/prometheus](../deploy/prometheus).

## Scraping

Each node exports only its own metrics, so scrape all of them. Add these lines with ` + "`keepmesh config edit`" + `. Without a cluster or a pushed configuration, edit each node's keepalived.conf and reload.

` + "```conf" + `
global_defs {
    metrics_listen 0.0.0.0:7981
}
` + "```" + `

Open TCP port 7981 to Prometheus in each node's firewall. Other hosts then get the metrics and the health checks, and nothing else. In a file that keepalived also reads, write ` + "`#keepmesh: metrics_listen 0.0.0.0:7981`" + `. A ` + "`metrics_listen`" + ` in mesh.conf wins, but ends when the node leaves its cluster. A witness ignores a pushed value, because it may share its host, so set the port in its mesh.conf.

**Never forward the Unix socket to the network,** as with socat. Each client would get root's rights on the whole API, and could reload or reconfigure the node.

Give each cluster or pair a job whose name starts with keepmesh; the alert rules and the dashboard tell them apart by it. Within a job, each virtual router needs an instance name of its own, or they report two holders. The ` + "`instance`" + ` labels give the alerts the hosts' names. Copy the rules beside prometheus.yml, because Prometheus ignores a missing rule file.

` + "```yaml" + `
rule_files:
  - keepmesh.rules.yml
scrape_configs:
  - job_name: keepmesh-edge
    scrape_interval: 5s
    static_configs:
      - {targets: ["10.0.0.11:7981"], labels: {instance: lb1}}
      - {targets: ["10.0.0.12:7981"], labels: {instance: lb2}}
      - {targets: ["10.0.0.13:7981"], labels: {instance: lb3}}
` + "```" + `

Scrape the nodes' own addresses, not a floating one. With [` + "`http_tls`" + `](reference/mesh-conf.md#http_tls), add ` + "`scheme: https`" + ` and a ` + "`tls_config`" + ` with your CA.

## Reference

` + "`make generate`" + ` generates this page.

| metric | type | labels | description |
|---|---|---|---|
`)
	for _, m := range table {
		labels := "-"
		if len(m.labels) > 0 {
			labels = "`" + strings.Join(m.labels, "`, `") + "`"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", m.name, m.kind, labels, m.help)
	}
	return b.String()
}
