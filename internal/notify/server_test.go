package notify

import (
	"context"
	"path/filepath"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/keepmesh/keepmesh/daemon/ipc"
)

func TestServerEventsGoOnlyToTheirFIFOs(t *testing.T) {
	n, _ := newNotifier(t)
	dir := t.TempDir()
	all, vrrp, lvs := filepath.Join(dir, "all"), filepath.Join(dir, "vrrp"), filepath.Join(dir, "lvs")
	cfg := Config{FIFOs: []FIFOConfig{{Path: all}, {Path: vrrp, VRRPOnly: true}, {Path: lvs, LVSOnly: true}}}
	if err := n.Apply(cfg); err != nil {
		t.Fatal(err)
	}
	toAll, toVRRP, toLVS := readAll(t, all), readAll(t, vrrp), readAll(t, lvs)
	rec, log := recorder(t, dir)
	deliver(t, n, Change{ipc.Instance, "VI_1", Master, 100})
	n.NotifyServer(Server{Virtual: "[10.0.0.1]:tcp:80", Up: true})
	n.NotifyServer(Server{Real: "[10.0.0.2]:tcp:80", Virtual: "[10.0.0.1]:tcp:80", Script: resolve(t, rec+" down 'two words'")})
	n.NotifyServer(Server{Real: "[2001:db8::2]:none:0", Virtual: "FWM 7", Up: true})
	flush(t, n)
	n.Close(context.Background())
	instance := "INSTANCE \"VI_1\" MASTER 100\n"
	servers := "VS [10.0.0.1]:tcp:80 UP\nRS [10.0.0.2]:tcp:80 [10.0.0.1]:tcp:80 DOWN\nRS [2001:db8::2]:none:0 FWM 7 UP\n"
	for _, c := range []struct{ name, want, got string }{
		{"notify_fifo", instance + servers, toAll()}, {"vrrp_notify_fifo", instance, toVRRP()}, {"lvs_notify_fifo", servers, toLVS()},
	} {
		if d := gocmp.Diff(c.want, c.got); d != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, d)
		}
	}
	if d := gocmp.Diff([]string{"down two words"}, recorded(t, log)); d != "" {
		t.Errorf("scripts (-want +got):\n%s", d)
	}
}
