package vmtest

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/keepmesh/keepmesh/lvs"
)

func TestSyncDaemonsWithAllTheirSettings(t *testing.T) {
	c, ctx := open(t)
	run(t, "ip", "link", "add", "sync0", "type", "dummy")
	t.Cleanup(func() { run(t, "ip", "link", "del", "sync0") })
	run(t, "ip", "addr", "add", "198.51.100.1/24", "dev", "sync0")
	run(t, "ip", "link", "set", "sync0", "up")
	run(t, "ip", "link", "set", "lo", "up")

	master := lvs.SyncDaemon{Role: lvs.SyncMaster, Sync: lvs.Sync{Interface: "sync0", ID: 17, MaxLen: 1400, Port: 9999, TTL: 3, Group: addr("224.0.0.99")}}
	backup := lvs.SyncDaemon{Role: lvs.SyncBackup, Sync: lvs.Sync{Interface: "sync0", ID: 0}}
	for _, a := range []lvs.SyncDaemon{master, backup} {
		if err := c.StartSync(ctx, a); err != nil {
			t.Fatal(err)
		}
	}
	got, err := c.Daemons(ctx)
	if err != nil {
		t.Fatal(err)
	}
	full := backup // with the kernel's defaults for the omitted values
	full.Sync.MaxLen, full.Sync.Port, full.Sync.TTL, full.Sync.Group = 1472, 8848, 1, addr("224.0.0.81")
	sorted := cmpopts.SortSlices(func(a, b lvs.SyncDaemon) bool { return a.Role < b.Role })
	if diff := cmp.Diff([]lvs.SyncDaemon{master, full}, got, sorted, addrs); diff != "" {
		t.Errorf("daemons (-want +got):\n%s", diff)
	}
	if err := c.StartSync(ctx, master); !errors.Is(err, unix.EEXIST) {
		t.Errorf("a second master daemon: %v, want EEXIST", err)
	}

	// The kernel does not allow sync daemons together with real servers of another family.
	s := service(tcp("10.0.0.1", 80), "rr")
	six := lvs.Dest{Addr: addr("2001:db8::1"), Port: 80, Weight: 1, Forward: lvs.Forward{Method: lvs.TUN}}
	failed, err := c.Apply(ctx, []lvs.Op{{Kind: lvs.OpNewService, Service: &s}, {Kind: lvs.OpNewDest, Service: &s, Dest: six}})
	if err != nil || len(failed) != 1 || !errors.Is(&failed[0], unix.EINVAL) {
		t.Errorf("a mixed destination beside a daemon: %v, %v", failed, err)
	}

	for _, role := range []lvs.SyncRole{lvs.SyncMaster, lvs.SyncBackup} {
		if err := c.StopSync(ctx, lvs.SyncDaemon{Role: role}); err != nil {
			t.Error(err)
		}
		if err := c.StopSync(ctx, lvs.SyncDaemon{Role: role}); !errors.Is(err, unix.ESRCH) {
			t.Errorf("stopping it again: %v, want ESRCH", err)
		}
	}
	apply(t, ctx, c, lvs.Op{Kind: lvs.OpNewDest, Service: &s, Dest: six})
	if err := c.StartSync(ctx, master); !errors.Is(err, unix.EINVAL) {
		t.Errorf("a daemon beside a mixed destination: %v, want EINVAL", err)
		_ = c.StopSync(ctx, lvs.SyncDaemon{Role: lvs.SyncMaster})
	}
}
