package connsync

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/ipv4"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/internal/connsync/relay"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/lab/testnet"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/netif"
)

const (
	shortPerSecond  = 20_000
	longConnections = 100_000
	rateDuration    = 40 * time.Second
	// backupVariable makes the test binary run the backup, so that its CPU time is not counted.
	backupVariable = "KEEPMESH_TEST_BACKUP"
)

// These tests print the figures of docs/performance.md. The holder has the real relay with its
// sockets, and TLS. The test sends the datagrams of the kernel's sync thread, which counts too.
func TestRateUnderDR(t *testing.T) { measureRate(t, lvs.DR, conntable.TCPFinWait) }

func TestRateUnderNAT(t *testing.T) {
	const closeWait = 7
	measureRate(t, lvs.NAT, closeWait, conntable.TCPTimeWait)
}

func measureRate(t *testing.T, method lvs.Method, closing ...conntable.State) {
	switch {
	case os.Getenv("KEEPMESH_SOAK") == "":
		t.Skip("runs in make soak")
	case os.Getenv(backupVariable) != "":
		serveBackup(t)
		return
	case !testnet.Alone(t):
		return
	}
	backup := startBackup(t)
	k := recordedKernel(t)
	report := emulateDaemons(t, k)
	holder := startMeasured(t, "lb1", ipc.Master, backup, func(deliver func([]conntable.Entry)) kernel {
		return unlistable{relay.New(relay.Options{Log: slog.Default(), IPVS: k, RunDir: t.TempDir(), Report: deliver})}
	})
	time.Sleep(maxRoundDelay + 2*time.Second) // the backup cannot call this process

	var next uint32
	open := func(to []conntable.Entry, later ...conntable.State) []conntable.Entry {
		next++
		client := netip.AddrPortFrom(netip.AddrFrom4([4]byte{100, byte(next >> 16), byte(next >> 8), byte(next)}), 40000)
		f := conntable.Fields{Protocol: lvs.TCP, Client: client, Service: virtual, Real: server, Method: method, State: established, Timeout: defaultTimeout}
		to = append(to, f.Entry())
		for _, state := range later {
			f.State, f.Timeout = state, 2*time.Minute
			to = append(to, f.Entry())
		}
		return to
	}
	const step = 4 * time.Millisecond
	const steps = int(rateDuration / step)
	var entries []conntable.Entry
	began := time.Now()
	before, _ := usage()
	for n := range steps {
		entries = entries[:0]
		for range shortPerSecond * step / time.Second {
			entries = open(entries, closing...)
		}
		for range longConnections / steps {
			entries = open(entries)
		}
		report(entries)
		time.Sleep(time.Until(began.Add(time.Duration(n+1) * step)))
	}
	after, megabytes := usage()
	took := time.Since(began)
	t.Logf("%.0f connections a second: %.2f cores, at most %d MB", float64(next)/took.Seconds(), float64(after-before)/float64(took), megabytes)

	time.Sleep(2 * heartbeatPeriod)
	var got int
	if err := backup.Call(t.Context(), "", "/established", nil, &got); err != nil || got != longConnections {
		t.Errorf("the backup's kernel has %d established connections (%v), want %d", got, err, longConnections)
	}
	wantCopy(t, holder, ipc.ConnectionCopy{Node: "lb2", Copied: longConnections, Complete: true})
}

func usage() (cpu time.Duration, megabytes int) {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()), int(u.Maxrss >> 10)
}

func startMeasured(t *testing.T, name string, state ipc.RouterState, h host.Host, open func(func([]conntable.Entry)) kernel) *node {
	s := New(h, Settings{Log: slog.Default(), Node: func() string { return name }, SendVRRP: func(context.Context, *ipc.Message) {}})
	s.openKernel = func(_ string, report func([]conntable.Entry)) (kernel, error) { return open(report), nil }
	s.Configure([]lvs.Key{service.Key})
	n := &node{w: newWorld(t), name: name, service: s.Subscriptions()}
	n.turn(true)
	n.become(state)
	t.Cleanup(n.service.Stop)
	return n
}

// unlistable is a relay whose kernel has too many entries for an audit, as it has at this rate.
type unlistable struct{ *relay.Relay }

func (unlistable) List(context.Context, *conntable.Services, func([]conntable.Entry)) error {
	return nil
}
func (unlistable) HoldBack(netif.HoldBack) error                      { return nil }
func (unlistable) Observe(context.Context) (relay.Observation, error) { return busyCounters(0), nil }

func busyCounters(active int) relay.Observation {
	dests := []ipvs.DestCounters{{Real: server, Active: uint32(active), Inactive: maxAudited + 1}}
	return relay.Observation{Counters: []ipvs.Counters{{Key: service.Key, Dests: dests}}}
}

func recordedKernel(t *testing.T) *ipvs.Recorder {
	k := ipvs.NewRecorder()
	table := &lvs.Table{Entries: []lvs.Entry{{Service: service, Dests: []lvs.Dest{{Addr: server.Addr(), Port: server.Port()}}}}}
	_, _ = k.Apply(t.Context(), lvs.Diff(&lvs.Table{}, table, nil))
	for _, name := range []ipvs.Sysctl{"refresh_period", "threshold", "persist_mode", "version", "ports", "sock_size"} {
		_ = k.SetSysctl("ipv4/vs/sync_"+name, "0")
	}
	return k
}

// emulateDaemons returns each marker shortly after it is fed. Its result sends entries in datagrams of
// the size that the relay has requested.
func emulateDaemons(t *testing.T, k ipvs.Kernel) (report func([]conntable.Entry)) {
	lo, group := &net.Interface{Index: 1}, net.IPv4(224, 0, 0, 81)
	fd, _ := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM, 0)
	file := os.NewFile(uintptr(fd), "backup daemon")
	defer file.Close()
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte(group.To4()), Port: 8850}); err != nil {
		t.Fatal(err)
	}
	conn, err := net.FilePacketConn(file)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	tap, options := &net.UDPAddr{IP: group, Port: 8849}, ipv4.NewPacketConn(conn)
	if err := errors.Join(options.JoinGroup(lo, tap), options.SetMulticastInterface(lo), options.SetMulticastLoopback(false)); err != nil {
		t.Fatal(err)
	}
	go func() {
		for {
			b := make([]byte, 512)
			n, _, err := conn.ReadFrom(b)
			if err != nil {
				return
			}
			time.AfterFunc(150*time.Millisecond, func() { _, _ = conn.WriteTo(b[:n], tap) })
		}
	}()
	return func(entries []conntable.Entry) {
		daemons, _ := k.Daemons(t.Context())
		master := daemons[slices.IndexFunc(daemons, func(d lvs.SyncDaemon) bool { return d.Role == lvs.SyncMaster })]
		for chunk := range slices.Chunk(entries, max(int(master.Sync.MaxLen)/len(entries[0]), 1)) {
			_, _ = conn.WriteTo(conntable.Messages(chunk)[0], tap)
		}
	}
}

// tlsHost reaches one other member, if it has an address.
type tlsHost struct {
	host.Host
	address string
	client  http.Client
}

func (h *tlsHost) Members() []mesh.Node {
	if h.address == "" {
		return nil
	}
	member := mesh.Node{Name: "lb2"}
	member.Digest.Instances = []mesh.Instance{{Family: 4, VRID: 51}}
	return []mesh.Node{member}
}

func (h *tlsHost) Call(ctx context.Context, _, path string, request, response any) error {
	req, err := host.NewRequest(ctx, h.address, path, request)
	if err != nil {
		return err
	}
	req.URL.Scheme = "https"
	reply, err := h.client.Do(req)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	return json.NewDecoder(reply.Body).Decode(response)
}

func startBackup(t *testing.T) *tlsHost {
	cmd := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), backupVariable+"=1")
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		in.Close()
		cmd.Wait()
	})
	address, _ := bufio.NewReader(out).ReadString('\n')
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	return &tlsHost{address: strings.TrimSpace(address), client: http.Client{Transport: transport}}
}

// countingKernel remembers only the established connections.
type countingKernel struct {
	*memoryKernel
	open map[netip.AddrPort]bool
}

func (k countingKernel) Feed(entries []conntable.Entry) error {
	k.w.mu.Lock()
	defer k.w.mu.Unlock()
	for _, e := range entries {
		if e.State() == established {
			k.open[e.Client()] = true
		} else {
			delete(k.open, e.Client())
		}
	}
	return nil
}

func (k countingKernel) count() (n int) {
	k.w.locked(func() { n = len(k.open) })
	return n
}

func (k countingKernel) Observe(context.Context) (relay.Observation, error) {
	return busyCounters(k.count()), nil
}

// serveBackup prints its address, and runs until standard input ends.
func serveBackup(t *testing.T) {
	k := countingKernel{&memoryKernel{w: newWorld(t), servers: []netip.AddrPort{server}}, map[netip.AddrPort]bool{}}
	routes := http.NewServeMux()
	startMeasured(t, "lb2", ipc.Backup, &tlsHost{}, func(func([]conntable.Entry)) kernel { return k }).service.PeerRoutes(routes)
	routes.HandleFunc("/established", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, k.count()) })
	listener := httptest.NewTLSServer(routes)
	defer listener.Close()
	fmt.Println(listener.Listener.Addr())
	_, _ = io.Copy(io.Discard, os.Stdin)
}
