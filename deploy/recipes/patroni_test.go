package recipes

import (
	"strings"
	"testing"
	"time"
)

func TestPatroni(t *testing.T) {
	s := threeNodes(t, "db")
	s.formCluster()
	p := s.open("recipes/patroni.md")
	p.follow("Start Patroni", "Add the address")
	p.holds(serviceAddress, "db1")
	p.raisesNoAlert()
	p.nothingMoves("reaching max_connections", func() {
		out := p.run("client", `for n in $(seq 120); do psql -h 10.0.0.100 -U postgres -c 'select pg_sleep(20)' & done 2>&1; wait`)
		if !strings.Contains(out, "too many clients") {
			t.Errorf("PostgreSQL was not saturated:\n%s", out)
		}
	})
	p.nothingMoves("an outage of etcd", func() {
		for _, name := range p.nodes {
			p.run(name, "systemctl stop etcd")
		}
		time.Sleep(45 * time.Second) // longer than Patroni's ttl
		p.await("client", "psql -h 10.0.0.100 -U postgres -Atc 'select not pg_is_in_recovery()'", "t")
		for _, name := range p.nodes {
			p.run(name, "systemctl start --no-block etcd")
		}
		p.await("db1", "patronictl -c /etc/patroni/config.yml list | grep -c -e running -e streaming", "3")
	})
	p.follow("Try it")
	p.holds(serviceAddress, "db2")

	// Only a primary accepts a write.
	const write = `psql -h 10.0.0.100 -U postgres -d connect_timeout=2 -Atc 'create table if not exists t (); insert into t default values; show cluster_name'`
	p.await("client", write, "INSERT 0 1")
	p.await("db1", "keepmesh status", "survives the loss of 1")
	p.powerOff("db2")
	p.await("client", write, "INSERT 0 1")
	leader := p.run("db1", `patronictl -c /etc/patroni/config.yml list -f tsv | awk '$4 == "Leader" {print $2}'`)
	p.holds(serviceAddress, strings.TrimSpace(leader))
}
