package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/lab/testlog"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// testNode is a whole control process within the test. Its guardian and vrrp process are fakes.
type testNode struct {
	hostAdapter
	client   *client.Client
	mesh     *config.Mesh
	guardian *ipc.Conn
	logs     *testlog.Log
	stop     func() // may be called more than once
}

// startCluster starts control processes named lb1, lb2 and so on, each on its own loopback address.
func startCluster(t *testing.T, size int) (nodes []testNode) {
	t.Helper()
	subnet := fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250))
	for n := 1; n <= size; n++ {
		lines := fmt.Sprintf("node_name lb%d\nbind %[2]s%[1]d\njoin { %[2]s1 }\nhttp_listen %[2]s%[1]d:7980\nbootstrap_expect %[3]d\n", n, subnet, size)
		nodes = append(nodes, startNode(t, loadMesh(t, lines)))
	}
	return nodes
}

// loadMesh returns the mesh.conf of a new machine, with the given further lines.
func loadMesh(t *testing.T, lines string) *config.Mesh {
	t.Helper()
	dir := t.TempDir()
	text := fmt.Sprintf("mesh {\ncluster_name edge\ndata_dir %[1]s/data\nencrypt_key_file %[1]s/key\n%s}\n", dir, lines)
	path := filepath.Join(dir, "mesh.conf")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "key"), []byte("q83vASNFZ4mrze8BI0VniavN7wEjRWeJq83vASNFZ4k=\n"), 0o600))
	cfg, problems := config.LoadMesh(path)
	if cfg == nil {
		t.Fatal(problems)
	}
	return cfg
}

// startNode runs a process without instances until the test ends. cfg is nil for one without a mesh.
func startNode(t *testing.T, cfg *config.Mesh) testNode {
	t.Helper()
	return startNodeWith(t, cfg, nil, false)
}

// startNodeWith is startNode for a process whose vrrp process reports instances. hasUnreportedLease
// adds a leased instance to the configuration only.
func startNodeWith(t *testing.T, cfg *config.Mesh, instances []ipc.InstanceStatus, hasUnreportedLease bool) testNode {
	t.Helper()
	runDir, err := os.MkdirTemp("", "km") // the path of a socket must be short
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(runDir) })
	logs := new(testlog.Log)
	p, err := newProcess("test", slog.New(slog.NewTextHandler(logs, nil)))
	must(t, err)
	guardian, guardianFD := socketPair(t)
	vrrp, vrrpFD := socketPair(t)
	ended := make(chan error)
	go func() { ended <- p.run(context.Background(), nil, guardianFD, vrrpFD) }()
	go fakeVRRP(vrrp, instances)
	stop := sync.OnceFunc(func() {
		if err := errors.Join(guardian.Send(&ipc.Message{Stop: &ipc.Stop{}}, nil), <-ended); err != nil {
			t.Error(err)
		}
		_ = errors.Join(guardian.Shutdown(), vrrp.Shutdown(), p.guardian.Shutdown(), p.vrrp.Shutdown()) // ends the readers
	})
	t.Cleanup(func() {
		stop()
		if t.Failed() {
			t.Logf("%s:\n%s", p.node(), logs.String())
		}
	})

	isFenced := hasUnreportedLease || slices.ContainsFunc(instances, func(i ipc.InstanceStatus) bool { return i.Policy == config.PolicyQuorum })
	file, err := ipc.Memfile("configuration", &settings.Control{Gen: 1, RunDir: runDir, StopTime: time.Second, Mesh: cfg, Fenced: isFenced})
	must(t, err)
	defer file.Close()
	must(t, guardian.Send(&ipc.Message{Prepare: &ipc.Prepare{Gen: 1}}, file))
	if m, _, err := guardian.Receive(); err != nil || m.Prepared == nil || m.Prepared.Err != "" {
		t.Fatalf("prepare: %+v, %v", m, err)
	}
	must(t, guardian.Send(&ipc.Message{Commit: &ipc.Commit{Gen: 1}}, nil))
	if m, _, err := guardian.Receive(); err != nil || m.Committed == nil {
		t.Fatalf("commit: %+v, %v", m, err)
	}
	runtime.SetDefaultGOMAXPROCS() // the process has limited itself to one CPU
	return testNode{hostAdapter{p}, client.New(runDir), cfg, guardian, logs, stop}
}

// socketPair returns the test's end of a connection and the descriptor for the process.
func socketPair(t *testing.T) (*ipc.Conn, int) {
	t.Helper()
	ours, theirs, err := ipc.Pair()
	must(t, err)
	t.Cleanup(func() { // ends the readers; a closed descriptor could be reused under them
		_ = unix.Shutdown(int(ours.Fd()), unix.SHUT_RDWR)
		_ = unix.Shutdown(int(theirs.Fd()), unix.SHUT_RDWR)
	})
	conn, err := ipc.New(int(ours.Fd()), false)
	must(t, err)
	return conn, int(theirs.Fd())
}

// fakeVRRP is a vrrp process whose instances never change. It acknowledges the voters and the
// overrides that it is sent.
func fakeVRRP(c *ipc.Conn, instances []ipc.InstanceStatus) {
	voters := uint64(0)
	err := c.Send(&ipc.Message{Hello: &ipc.Hello{Boot: 1}}, nil)
	for err == nil {
		var m *ipc.Message
		switch m, _, err = c.Receive(); {
		case err != nil:
		case m.Voters != nil:
			voters = m.Voters.Version
		case m.Adjust != nil && m.Adjust.Seq != 0:
			err = c.Send(&ipc.Message{Adjusted: &ipc.Adjusted{Seq: m.Adjust.Seq}}, nil)
		case m.SnapshotRequest != nil:
			snap := &ipc.Snapshot{Seq: m.SnapshotRequest.Seq, At: time.Now(), Voters: voters, Instances: instances}
			err = c.Send(&ipc.Message{Snapshot: snap}, nil)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
	virtual.Settle()
}

// leaveSilently ends the mesh session as a restart does, without telling the other members.
func (n *testNode) leaveSilently(t *testing.T) {
	t.Helper()
	at := slices.IndexFunc(n.p.services, func(s host.Service) bool { return s.Name == membershipServiceName })
	must(t, n.p.services[at].HandOver(new(host.Bequest)))
}
