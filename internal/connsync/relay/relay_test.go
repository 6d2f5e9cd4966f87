package relay

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/lab/testnet"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

var oneService = &lvs.Table{Entries: []lvs.Entry{{Key: lvs.MarkKey(1, lvs.IPv4)}}}

// faultyKernel has sync daemons that do nothing.
type faultyKernel struct {
	*ipvs.Recorder
	startErr, sysctlErr error
	starts              int
}

func (k *faultyKernel) StartSync(ctx context.Context, d lvs.SyncDaemon) error {
	if k.startErr != nil {
		return k.startErr
	}
	k.starts++
	return k.Recorder.StartSync(ctx, d)
}

func (k *faultyKernel) SetSysctl(name ipvs.Sysctl, value string) error {
	if k.sysctlErr != nil {
		return k.sysctlErr
	}
	return k.Recorder.SetSysctl(name, value)
}

const originalValue = "7"

func newRelay(t *testing.T) (*Relay, *faultyKernel) {
	k := &faultyKernel{Recorder: ipvs.NewRecorder()}
	for _, s := range settings(lvs.Timeouts{}) {
		_ = writeSetting(k, s.name, originalValue)
	}
	r := New(Options{Log: slog.New(slog.DiscardHandler), IPVS: k, RunDir: t.TempDir(), Report: func([]conntable.Entry) {}})
	t.Cleanup(func() { r.Close(context.Background(), true) })
	return r, k
}

// occupy binds a socket with the smallest buffer to a port of the group, and never reads it.
func occupy(t *testing.T, port int) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	err = errors.Join(err,
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 0),
		unix.Bind(fd, &unix.SockaddrInet4{Addr: group.As4(), Port: port}),
		unix.SetsockoptIPMreqn(fd, unix.IPPROTO_IP, unix.IP_ADD_MEMBERSHIP, &unix.IPMreqn{Multiaddr: group.As4(), Ifindex: loopbackIndex}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
}

func wantError(t *testing.T, got error, want string) {
	t.Helper()
	if got == nil || !strings.Contains(got.Error(), want) {
		t.Errorf("got the error %v, want %q", got, want)
	}
}

func connections(count int) []conntable.Entry {
	at := netip.MustParseAddrPort("192.0.2.1:80")
	f := conntable.Fields{Protocol: lvs.TCP, Client: at, Service: at, Real: at}
	return slices.Repeat([]conntable.Entry{f.Entry()}, count)
}

func TestCheckNamesWhatIsWrong(t *testing.T) {
	if !testnet.Alone(t) {
		return
	}
	for want, breakIt := range map[string]func(*testing.T, *Relay, *faultyKernel){
		"backup_only is set": func(t *testing.T, _ *Relay, k *faultyKernel) {
			_ = k.StartSync(t.Context(), backup)
			_ = k.SetSysctl(ipvs.BackupOnly, "1")
		},
		"cannot set net.ipv4.vs.sync_": func(_ *testing.T, _ *Relay, k *faultyKernel) { k.sysctlErr = unix.EROFS },
		"operation not permitted":      func(_ *testing.T, _ *Relay, k *faultyKernel) { k.startErr = unix.EPERM },
		"cannot listen on 224.0.0.81":  func(t *testing.T, _ *Relay, _ *faultyKernel) { occupy(t, tapPort) },
		"no such file":                 func(_ *testing.T, r *Relay, _ *faultyKernel) { os.Remove(r.opt.RunDir) },
		"is damaged": func(_ *testing.T, r *Relay, _ *faultyKernel) {
			_ = os.WriteFile(filepath.Join(r.opt.RunDir, stateFile), []byte("{"), 0o600)
		},
	} {
		t.Run(want, func(t *testing.T) {
			r, k := newRelay(t)
			breakIt(t, r, k)
			_, err := r.Check(t.Context(), oneService)
			wantError(t, err, want)
			if got, _ := k.Daemons(t.Context()); len(got) != 0 {
				t.Errorf("the daemons %v run, want none", got)
			}
		})
	}
}

func TestSilentDaemonIsRestarted(t *testing.T) {
	if !testnet.Alone(t) {
		return
	}
	r, k := newRelay(t)
	_, err := r.Check(t.Context(), oneService)
	wantError(t, err, ErrStarting.Error())
	wantError(t, r.Flush(t.Context()), ErrStarting.Error())
	r.markers.stop()
	r.restartedAt = time.Now().Add(-2 * markerTimeout)
	r.markers.seenAt = r.restartedAt
	for range 2 {
		_, err = r.Check(t.Context(), oneService)
		wantError(t, err, "on lo in the firewall")
	}
	if k.starts != 3 {
		t.Errorf("%d daemons were started, want both and one restart", k.starts)
	}
}

func TestOtherDaemonsAreReplaced(t *testing.T) {
	r, k := newRelay(t)
	previousRelease := master
	previousRelease.Sync.MaxLen = 1
	_ = k.StartSync(t.Context(), previousRelease)
	_ = k.StartSync(t.Context(), lvs.SyncDaemon{Role: lvs.SyncBackup, Sync: lvs.Sync{Interface: "eth1"}})
	_, err := r.startDaemons(t.Context())
	want := []lvs.SyncDaemon{backup, master}
	if got, _ := k.Daemons(t.Context()); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v (%v), want %v", got, err, want)
	}
}

func TestFeedNoticesADaemonThatDoesNotRead(t *testing.T) {
	if !testnet.Alone(t) {
		return
	}
	r, _ := newRelay(t)
	wantError(t, r.Feed(connections(1)), ErrStarting.Error())
	if err := r.openSockets(); err != nil {
		t.Fatal(err)
	}
	wantError(t, r.Feed(connections(1000)), "does not run")
	occupy(t, feedPort)
	for range 20 {
		_ = r.Feed(connections(1))
	}
	wantError(t, r.Feed(connections(1000)), "does not read")
	if got, err := readDrops(); err != nil || got.feed == 0 {
		t.Errorf("got the drops %+v (%v), want some of the feed", got, err)
	}
}

func TestTapSkipsInvalidDatagrams(t *testing.T) {
	if !testnet.Alone(t) {
		return
	}
	r, _ := newRelay(t)
	reported := make(chan []conntable.Entry, 1)
	r.opt.Report = func(entries []conntable.Entry) { reported <- entries }
	if err := r.openSockets(); err != nil {
		t.Fatal(err)
	}
	want := connections(2)
	valid := conntable.Messages(want)[0]
	for _, datagram := range [][]byte{{0}, valid[:20], make([]byte, 2*tapDatagram), valid} {
		_ = unix.Sendto(r.feed.fd, datagram, 0, &unix.SockaddrInet4{Addr: group.As4(), Port: tapPort})
	}
	if got := <-reported; !slices.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

func TestFailedPurgeCanBeRepeated(t *testing.T) {
	if !testnet.Alone(t) {
		return
	}
	r, k := newRelay(t)
	wantPeriod := func(err error, want string) {
		t.Helper()
		if got, _ := readSetting(k, "sync_refresh_period"); err != nil || got != want {
			t.Errorf("sync_refresh_period is %s (%v), want %s", got, err, want)
		}
	}
	wantPeriod(r.applySettings(lvs.Timeouts{UDP: 300}), "120")
	wantPeriod(r.applySettings(lvs.Timeouts{UDP: 5}), "4")
	k.sysctlErr = unix.EROFS
	wantError(t, Purge(t.Context(), k, r.opt.RunDir), "cannot set")
	k.sysctlErr = nil
	wantPeriod(Purge(t.Context(), k, r.opt.RunDir), originalValue)
}
