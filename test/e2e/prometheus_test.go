package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

// withMetrics puts a global_defs block with one line before a configuration.
func withMetrics(line, text string) string { return "global_defs {\n    " + line + "\n}\n" + text }

// replies waits until a URL returns an HTTP status to the client. "000" stands for a closed port.
func (f *fleet) replies(address, want string) {
	f.t.Helper()
	var got string
	f.eventually(address+" to reply "+want, func() bool {
		_, got = f.code(f.hostNamed("client"), "curl", "-s", "--noproxy", "*", "-m", "2", "-o", "/dev/null", "-w", "%{http_code}", "http://"+address)
		return got == want
	}, func() string { return got })
}

func TestMetricsListenFollowsReloads(t *testing.T) {
	t.Parallel()
	for name, isPlain := range map[string]bool{"without a cluster": true, "in a cluster": false} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t, fleetOptions{nodes: 1, plain: isPlain, mesh: func(_ int, text string) string {
				return edit(t, text, "    join { 10.7.0.1 10.7.0.2 10.7.0.3 }\n", "")
			}})
			m := f.node(1)
			f.startAll()
			reload := func(line string) {
				f.write(m.Host, lab.KeepalivedConf, 0o644, withMetrics(line, m.conf))
				f.exits(m, "reload", 0, "")
			}
			hasAlarm := func(s *statusOf) bool {
				return slices.ContainsFunc(s.Alarms, func(a status.Alarm) bool { return a.Kind == status.OfMetrics })
			}
			f.replies("10.7.0.1:7981/metrics", "000")
			reload("metrics_listen 0.0.0.0:7981")
			for path, code := range map[string]string{"/metrics": "200", "/healthz": "200", "/holder/" + fleetVIP: "200", "/v1/status": "404", "/": "405"} {
				f.replies("10.7.0.1:7981"+path, code)
			}
			reload("#keepmesh: metrics_listen 10.7.0.1:7982")
			f.replies("10.7.0.1:7982/metrics", "200")
			f.replies("10.7.0.1:7981/metrics", "000")
			f.exits(m, "restart", 0, "")
			f.replies("10.7.0.1:7982/metrics", "200")

			other := f.listen(m, "10.7.0.1:7983")
			reload("metrics_listen 10.7.0.1:7983")
			f.cluster(m, "report the port in use", hasAlarm)
			f.holds(fleetVIP, "n1")
			other.Close()
			f.exits(m, "reload", 0, "")
			f.replies("10.7.0.1:7983/metrics", "200")
			f.cluster(m, "end the alarm", func(s *statusOf) bool { return !hasAlarm(s) })
			reload("router_id n1")
			f.replies("10.7.0.1:7983/metrics", "000")
			if isPlain {
				return
			}

			reload("metrics_listen 0.0.0.0:7980")
			f.exits(m, "status --check", 1, "http_listen uses")
			f.write(m.Host, lab.MeshConf, 0o644, edit(t, m.mesh, "    data_dir", "    metrics_listen 0.0.0.0:7984\n    data_dir"))
			reload("metrics_listen 0.0.0.0:7981")
			f.replies("10.7.0.1:7984/metrics", "200")
			f.replies("10.7.0.1:7981/metrics", "000")
			f.cluster(m, "end the alarm", func(s *statusOf) bool { return !hasAlarm(s) })
		})
	}
}

// plainScraping names the hosts as docs/metrics.md does.
const plainScraping = `global: {scrape_interval: 2s, evaluation_interval: 2s}
rule_files: [%s]
scrape_configs:
  - job_name: keepmesh-edge
    static_configs:
      - {targets: ["10.7.0.1:7981"], labels: {instance: n1}}
      - {targets: ["10.7.0.2:7981"], labels: {instance: n2}}
`

// prometheus is a real Prometheus with the shipped rules, on the client's host.
type prometheus struct {
	*fleet
	client http.Client
}

func (f *fleet) startPrometheus(configuration string) *prometheus {
	f.t.Helper()
	program, err := exec.LookPath("prometheus")
	if err != nil {
		testnet.Missing(f.t, "prometheus is not installed", err)
	}
	rules, err := filepath.Abs("../../deploy/prometheus/keepmesh.rules.yml")
	if err != nil {
		f.t.Fatal(err)
	}
	at := f.hostNamed("client")
	f.write(at, "/run/prometheus.yml", 0o644, fmt.Sprintf(configuration, rules))
	p, err := at.Start(lab.Cmd{Argv: []string{program, "--config.file=/run/prometheus.yml", "--storage.tsdb.path=/run/prometheus", "--web.listen-address=127.0.0.1:9090"}})
	f.started(at, p, err)
	return &prometheus{f, http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: at.DialContext}}}
}

// labels returns the values of some labels for each result of a query, sorted, or else the error.
func (p *prometheus) labels(query string, names ...string) string {
	res, err := p.client.Get("http://127.0.0.1:9090/api/v1/query?query=" + url.QueryEscape(query))
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	var reply struct {
		Error string
		Data  struct {
			Result []struct{ Metric map[string]string }
		}
	}
	if err := json.NewDecoder(res.Body).Decode(&reply); err != nil {
		return err.Error()
	}
	var values []string
	for _, result := range reply.Data.Result {
		for _, name := range names {
			values = append(values, result.Metric[name])
		}
	}
	slices.Sort(values)
	return reply.Error + strings.Join(values, " ")
}

// awaits waits until labels returns want. That takes a scrape, a rule's `for` and an evaluation.
func (p *prometheus) awaits(want, query string, names ...string) {
	p.t.Helper()
	for end := time.Now().Add(90 * time.Second); p.labels(query, names...) != want; p.pass(time.Second) {
		if time.Now().After(end) {
			p.t.Fatalf("%s: got %q, want %q", query, p.labels(query, names...), want)
		}
	}
}

func TestPrometheusWatchesTwoHostsWithoutACluster(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, plain: true, conf: func(_ int, text string) string {
		return withMetrics("metrics_listen 0.0.0.0:7981", text)
	}})
	f.startAll()
	p := f.startPrometheus(plainScraping)
	p.awaits("n1 n2", "up == 1", "instance")
	f.pass(10 * time.Second) // a rule whose condition holds is pending after one evaluation
	if got := p.labels("count_over_time(ALERTS[1h])", "alertname"); got != "" {
		t.Errorf("healthy hosts have the alerts %s", got)
	}

	const pages = `ALERTS{alertstate="firing",severity="critical"}`
	f.write(f.node(2).Host, "/run/deaf.nft", 0o644, "table ip deaf {\n chain in {\n  type filter hook input priority 0\n  ip protocol vrrp drop\n }\n}\n")
	f.run(f.node(2).Host, "nft", "-f", "/run/deaf.nft")
	p.awaits("KeepmeshTwoHolders", pages, "alertname")

	for _, m := range f.nodes {
		f.every(m, syscall.SIGKILL)
	}
	p.awaits("KeepmeshAllNodesSilent critical", `ALERTS{alertstate="firing"}`, "alertname", "severity")
	if got := p.labels("count_over_time("+pages+"[1h])", "alertname"); got != "KeepmeshAllNodesSilent KeepmeshTwoHolders" {
		t.Errorf("the critical alerts were %s", got)
	}
}
