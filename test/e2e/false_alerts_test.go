package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// scraping is a Prometheus configuration that scrapes the nodes and loads our alert rules.
const scraping = `global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [%s]
scrape_configs:
  - job_name: keepmesh
    static_configs: [{targets: ["10.7.0.1:9100", "10.7.0.2:9100", "10.7.0.3:9100"]}]
`

// overloaded reports whether this machine's load average exceeds its number of CPUs.
func overloaded() bool {
	var load float64
	text, err := os.ReadFile("/proc/loadavg")
	if err == nil {
		_, err = fmt.Sscan(string(text), &load)
	}
	return err == nil && load > float64(runtime.NumCPU())
}

// No alert fires while the cluster is healthy, and one fires when a node stops. KEEPMESH_SOAK sets
// the length of the healthy period.
func TestHealthyClusterFiresNoAlert(t *testing.T) {
	text := os.Getenv("KEEPMESH_SOAK")
	if text == "" {
		t.Skip("slow: runs only in make soak")
	}
	calm, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	program, err := exec.LookPath("prometheus")
	if err != nil {
		t.Fatal(err) // make soak installs it
	}
	rules, err := filepath.Abs("../../deploy/prometheus/keepmesh.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	f := newFleet(t, fleetOptions{conf: kindsConf, mesh: func(_ int, text string) string {
		return strings.Replace(text, "mesh {", "mesh {\n    http_listen 0.0.0.0:9100", 1)
	}})
	for _, m := range f.nodes {
		f.write(m.Host, "/var/lib/keepmesh/api_tokens", 0o600, "") // a public listener without it is a warning
	}
	f.startAll()
	for k := range kinds {
		f.holds(kindVIP(k), "n1")
	}
	f.pass(30 * time.Second) // wait for startup to settle
	at := f.hostNamed("client")
	f.write(at, "/run/prometheus.yml", 0o644, fmt.Sprintf(scraping, rules))
	p, err := at.Start(lab.Cmd{Argv: []string{program, "--config.file=/run/prometheus.yml", "--storage.tsdb.path=/run/prometheus", "--web.listen-address=127.0.0.1:9090"}})
	f.started(at, p, err)
	ask := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: at.DialContext}}
	fired := func() (out []string, err error) {
		query := `max_over_time(ALERTS{alertstate="firing"}[1d])`
		res, err := ask.Get("http://127.0.0.1:9090/api/v1/query?query=" + url.QueryEscape(query))
		if err != nil {
			return nil, err
		}
		defer res.Body.Close()
		var answer struct {
			Data struct {
				Result []struct{ Metric map[string]string }
			}
		}
		if err := json.NewDecoder(res.Body).Decode(&answer); err != nil {
			return nil, err
		}
		for _, x := range answer.Data.Result {
			out = append(out, fmt.Sprint(x.Metric["alertname"], " ", x.Metric["instance"], " ", x.Metric["vrrp_instance"]))
		}
		slices.Sort(out)
		return out, nil
	}
	var known []string
	for end := time.Now().Add(calm); time.Now().Before(end); {
		f.pass(min(15*time.Second, time.Until(end)))
		now, err := fired()
		if err != nil {
			t.Log(err)
			continue
		}
		for _, x := range now {
			if !slices.Contains(known, x) {
				known = append(known, x)
				if strings.HasPrefix(x, "KeepmeshLateTimers ") && overloaded() {
					t.Logf("%s: this machine is overloaded", x)
					continue
				}
				_, out := f.cli(f.node(1), "status")
				t.Errorf("%s before the end: %s fires\n%s\n%s", time.Until(end).Round(time.Second), x, out, strings.Join(f.history(f.node(1)), "\n"))
			}
		}
	}
	f.stop(f.node(3).proc)
	// The fenced instance now needs both remaining voters. That alert replaces KeepmeshNodeSilent.
	isNoSpare := func(alert string) bool { return strings.HasPrefix(alert, "KeepmeshNoSpare ") }
	for tries := 0; ; tries++ { // a scrape, the rule's 30 s and an evaluation
		f.pass(5 * time.Second)
		now, err := fired()
		if slices.ContainsFunc(now, isNoSpare) {
			return
		}
		if tries == 36 {
			t.Fatalf("no alert about the stopped node among %q (%v):\n%s", now, err, p.Output())
		}
	}
}
