package recipes

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
)

// metrics returns the samples that a node exports.
func (s *site) metrics(name string) string {
	s.t.Helper()
	return s.run(name, "curl -fsS --unix-socket /run/keepmesh/api.sock http://localhost/metrics | grep -v -e '^#' -e '^keepmesh_instance_'")
}

// raisesNoAlert waits until status --check passes, and then evaluates the shipped alert rules on
// 20 minutes of the nodes' current metrics.
func (s *site) raisesNoAlert() {
	s.t.Helper()
	rules, err := filepath.Abs("../prometheus/keepmesh.rules.yml")
	s.must(err)
	sample := regexp.MustCompile(`(?m)^(\w+)(?:\{(.*)\})? (\S+)$`)
	test := "rule_files: [" + rules + "]\nevaluation_interval: 30s\ntests:\n- interval: 30s\n  input_series:\n"
	for _, name := range s.nodes {
		s.await(name, "keepmesh status --check", "")
		samples := sample.FindAllStringSubmatch(s.metrics(name), -1)
		if len(samples) < 20 {
			s.t.Fatalf("%s exports only %d samples", name, len(samples))
		}
		for _, m := range samples {
			test += fmt.Sprintf("  - {series: '%s{job=\"keepmesh\",instance=%q,%s}', values: '%s+0x40'}\n", m[1], name, m[2], m[3])
		}
	}
	test += "  promql_expr_test:\n  - {expr: ALERTS, eval_time: 20m, exp_samples: []}\n"
	file := filepath.Join(s.t.TempDir(), "healthy.yml")
	s.must(os.WriteFile(file, []byte(test), 0o600))
	if out, err := exec.Command("promtool", "test", "rules", file).CombinedOutput(); err != nil {
		s.t.Errorf("alerts on a healthy cluster: %v\n%s", err, out)
	}
}

// nothingMoves runs a fault, and fails if any instance changes its state meanwhile.
func (s *site) nothingMoves(what string, fault func()) {
	s.t.Helper()
	changes := func() (all string) {
		for _, name := range s.nodes {
			for line := range strings.Lines(s.metrics(name)) {
				if strings.Contains(line, "_master_total") || strings.Contains(line, `state="FAULT"`) {
					all += name + " " + line
				}
			}
		}
		return all
	}
	before := changes()
	fault()
	if after := changes(); before == "" || after != before {
		s.t.Errorf("%s changed a state. Before:\n%safter:\n%s", what, before, after)
	}
}

// flood has the client keep silent connections open for ten seconds, and fails unless that leaves no
// room for a request. It returns how many connections were not even queued.
func (s *site) flood(address string, count int) (dropped int) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Second)
	defer cancel()
	conns := make([]net.Conn, count)
	var all sync.WaitGroup
	for n := range conns {
		all.Go(func() { conns[n], _ = s.hosts["client"].network.DialContext(ctx, "tcp", address) })
		time.Sleep(time.Millisecond) // let each handshake end, so that the queue fills
	}
	if out, err := s.try("client", "curl -sS -m 2 http://"+address); err == nil {
		s.t.Errorf("%s is not saturated, and replies: %s", address, out)
	}
	<-ctx.Done()
	all.Wait()
	for _, c := range conns {
		if c == nil {
			dropped++
		} else {
			c.Close()
		}
	}
	return dropped
}

// saturateNginx blocks the workers of a node while they have a client, as slow requests do.
func (s *site) saturateNginx(name, address string) {
	s.t.Helper()
	client, err := s.hosts["client"].network.DialContext(s.t.Context(), "tcp", address)
	s.must(err)
	defer client.Close()
	s.await(name, "ss -Htnp sport = :80", "nginx")
	s.nothingMoves("a saturated nginx", func() {
		s.run(name, "systemctl kill -s STOP nginx")
		if s.flood(address, 600) == 0 {
			s.t.Error("the accept queue did not fill")
		}
		s.run(name, "systemctl kill -s CONT nginx")
	})
}
