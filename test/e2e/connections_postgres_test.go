package e2e

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// postgres starts a new database in a host, with its data and its Unix socket in /run/pg.
func (w *world) postgres(h *lab.Host) {
	w.t.Helper()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(found) == 0 {
		w.t.Fatal("psql is installed, but no server; install postgresql")
	}
	bin := filepath.Dir(found[len(found)-1])
	w.run(h, "install", "-d", "-o", "nobody", "/run/pg")
	w.run(h, asNobody(bin+"/initdb", "--no-sync", "--auth=trust", "--username=postgres", "--locale=C", "/run/pg/data")...)
	w.run(h, "sh", "-c", "echo host all all 10.7.0.0/24 trust >> /run/pg/data/pg_hba.conf")
	// The hosts share the machine's System V memory and /dev/shm, which must get no leftovers.
	p, err := h.Start(lab.Cmd{Argv: append([]string{"unshare", "--ipc"}, asNobody(bin+"/postgres", "-D", "/run/pg/data", "-k", "/run/pg", "-h", "*", "-p", "5432",
		"-c", "fsync=off", "-c", "shared_buffers=1MB", "-c", "dynamic_shared_memory_type=mmap")...)})
	w.says(w.started(h, p, err), "ready to accept connections")
}

// Two clients of PostgreSQL hold a lock each, one directly and one through HAProxy. Two more
// wait for those locks.
func TestPostgreSQLFreesItsLocksAfterAMove(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.PostgreSQL, lab.HAProxy)
	f := newFleet(t, fleetOptions{advert: "0.3", conf: withEndConnections()})
	n1, client := f.node(1), f.hostNamed("client")
	f.postgres(n1.Host)
	f.write(n1.Host, "/run/haproxy.cfg", 0o644, `global
    maxconn 100
listen db
    mode tcp
    bind :5000
    timeout connect 1m
    timeout client 1h
    timeout server 1h
    server local 127.0.0.1:5432
`)
	proxy, err := n1.Start(lab.Cmd{Argv: []string{"haproxy", "-db", "-f", "/run/haproxy.cfg"}})
	f.started(n1.Host, proxy, err)
	f.startAll()

	locks := func(want string) {
		t.Helper()
		var got string
		f.eventually(want+" locks", func() bool {
			got = f.run(n1.Host, "psql", "-XAt", "-h", "/run/pg", "-p", "5432", "-U", "postgres", "-c", "select count(*) from pg_locks where locktype = 'advisory'").Stdout
			return got == want+"\n"
		}, func() string { return got })
	}
	// Its input stays open, so psql keeps the session after the query. Its keepalives would end it too.
	session := func(port, lock int) *lab.Proc {
		idle, keepOpen := io.Pipe()
		t.Cleanup(func() { keepOpen.Close() })
		p, err := client.Start(lab.Cmd{
			Argv:  []string{"psql", "-X", fmt.Sprintf("host=%s port=%d user=postgres keepalives=0 sslmode=disable", fleetVIP, port)},
			Stdin: io.MultiReader(strings.NewReader(fmt.Sprintf("select pg_advisory_lock(%d);\n", lock)), idle),
		})
		return f.started(client, p, err)
	}
	session(5432, 1)
	session(5000, 2)
	locks("2")
	waiting := []*lab.Proc{session(5432, 2), session(5000, 1)}
	locks("4")
	f.shares(n1, fleetName, 4, "n2", "n3")

	began := lab.Now()
	f.mustRun(t, n1, "failover VI_1 --to n2", "4 connections closed on n1")
	locks("0")
	t.Logf("the locks were free %v after the command began", lab.Now()-began)
	for _, psql := range waiting {
		f.says(psql, "server closed the connection unexpectedly|Connection reset by peer")
	}
}
