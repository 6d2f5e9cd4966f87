package deploy

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab/slow"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

// promtool runs Prometheus's own checker, which is in Debian's package prometheus.
func promtool(t *testing.T, args ...string) {
	t.Helper()
	path, err := exec.LookPath("promtool")
	if err != nil {
		testnet.Missing(t, "promtool is not installed", err)
	}
	cmd := exec.Command(path, args...)
	cmd.Dir = "prometheus"
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func TestAlertRulesFireWhenTheyShould(t *testing.T) {
	slow.Test(t)
	promtool(t, "check", "rules", "keepmesh.rules.yml")
	promtool(t, "test", "rules", "keepmesh.test.yml")
}

// scrapeState matches Prometheus's own metric about its targets.
var scrapeState = regexp.MustCompile(`\bup\b`)

// board is the part of a Grafana dashboard that queries Prometheus.
type board struct {
	Panels []struct {
		Title   string
		Targets []struct{ Expr, LegendFormat string }
	}
}

// Each dashboard query is valid PromQL, and the dashboard and the rules use only metrics that
// exist.
func TestMonitoringUsesOnlyExistingMetrics(t *testing.T) {
	text, err := os.ReadFile("prometheus/grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	var b board
	if err := json.Unmarshal(text, &b); err != nil || len(b.Panels) < 5 {
		t.Fatalf("%d panels, %v", len(b.Panels), err)
	}
	rules, err := os.ReadFile("prometheus/keepmesh.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	asked := string(rules)
	queries := "groups:\n  - name: board\n    rules:\n"
	for _, p := range b.Panels {
		for _, x := range p.Targets {
			asked += x.Expr + "\n"
			if strings.Count(x.Expr, "keepmesh_")+len(scrapeState.FindAllString(x.Expr, -1)) != strings.Count(x.Expr, `{job="$cluster"`) {
				t.Errorf("%s: %s mixes clusters", p.Title, x.Expr)
			}
			if x.LegendFormat == "" {
				t.Errorf("%s: %s has no legend", p.Title, x.Expr)
			}
			quoted, err := json.Marshal(x.Expr)
			if err != nil {
				t.Fatal(err)
			}
			queries += "      - {record: board, expr: " + string(quoted) + ", labels: {panel: \"" + p.Title + "\"}}\n"
		}
	}
	file := filepath.Join(t.TempDir(), "board.yml")
	if err := os.WriteFile(file, []byte(queries), 0o600); err != nil {
		t.Fatal(err)
	}
	reference, err := os.ReadFile("../docs/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range regexp.MustCompile(`keepmesh_[a-z_]+`).FindAllString(asked, -1) {
		old := strings.Replace(name, "keepmesh_vrrp_instance_", "keepmesh_instance_", 1)
		if !strings.Contains(string(reference), "| `"+old+"` |") {
			t.Errorf("there is no metric %s", name)
		}
	}
	t.Run("PromQL", func(t *testing.T) {
		slow.Test(t)
		promtool(t, "check", "rules", file)
	})
}

func TestDocumentedScrapeConfigurationIsValid(t *testing.T) {
	slow.Test(t)
	page, err := os.ReadFile("../docs/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	rules, err := filepath.Abs("prometheus/keepmesh.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)```yaml\n(.*?scrape_configs.*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatal("the page has no scrape configuration")
	}
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	if err := os.WriteFile(file, []byte(strings.Replace(string(block[1]), "keepmesh.rules.yml", rules, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "check", "config", file)
}
