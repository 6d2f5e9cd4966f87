package ipvs

import (
	"encoding/hex"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lvs"
)

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }

// dump writes bytes as lines of 4: one attribute header or value each.
func dump(b []byte) string {
	var out []string
	for i := 0; i < len(b); i += 4 {
		out = append(out, hex.EncodeToString(b[i:min(i+4, len(b))]))
	}
	return strings.Join(out, "\n")
}

func golden(t *testing.T, write func(*buffer), want string) {
	t.Helper()
	var m buffer
	write(&m)
	want = strings.Join(strings.Fields(want), "\n")
	if diff := cmp.Diff(want, dump(m.b)); diff != "" {
		t.Errorf("bytes (-want +got):\n%s", diff)
	}
}

// The bytes follow <linux/ip_vs.h> on a little-endian machine: an attribute's length and type, then
// its value, padded to 4 bytes.
func TestServiceBytes(t *testing.T) {
	s := lvs.Service{
		Key: lvs.AddrKey(lvs.TCP, addr("10.0.0.1"), 80), Scheduler: "wlc", Engine: "sip",
		Flags: lvs.Persistent, Timeout: 360, Netmask: 0xffffff00,
	}
	golden(t, func(m *buffer) { m.service(&s, true) }, `
		50000180
		06000100 02000000
		06000200 06000000
		08000300 0a000001
		06000400 00500000
		08000600 776c6300
		08000b00 73697000
		0c000700 01000000 ffffffff
		08000800 68010000
		08000900 ffffff00
	`)
	golden(t, func(m *buffer) { m.service(&s, false) }, `
		24000180
		06000100 02000000
		06000200 06000000
		08000300 0a000001
		06000400 00500000
	`)
}

func TestServiceBytesOfIPv6AndMarks(t *testing.T) {
	s := lvs.Service{Key: lvs.AddrKey(lvs.UDP, addr("2001:db8::1"), 53), Scheduler: "rr", Netmask: 64}
	golden(t, func(m *buffer) { m.service(&s, true) }, `
		54000180
		06000100 0a000000
		06000200 11000000
		14000300 20010db8 00000000 00000000 00000001
		06000400 00350000
		07000600 72720000
		0c000700 00000000 ffffffff
		08000800 00000000
		08000900 40000000
	`)
	mark := lvs.Service{Key: lvs.MarkKey(7, lvs.IPv6)}
	golden(t, func(m *buffer) { m.service(&mark, false) }, `
		14000180
		06000100 0a000000
		08000500 07000000
	`)
}

func TestDestBytes(t *testing.T) {
	d := lvs.Dest{Addr: addr("192.0.2.1"), Port: 8080, Weight: 5, Upper: 100, Lower: 75}
	golden(t, func(m *buffer) { m.dest(&d, true) }, `
		3c000280
		06000b00 02000000
		08000100 c0000201
		06000200 1f900000
		08000300 00000000
		08000400 05000000
		08000500 64000000
		08000600 4b000000
	`)
	golden(t, func(m *buffer) { m.dest(&d, false) }, `
		1c000280
		06000b00 02000000
		08000100 c0000201
		06000200 1f900000
	`)
}

// An IPv6 destination carries its own family, whatever the family of its service is.
func TestDestBytesOfTunnels(t *testing.T) {
	for name, c := range map[string]struct {
		f    lvs.Forward
		want string
	}{
		"ipip": {lvs.Forward{Method: lvs.TUN}, `05000d00 00000000`},
		"gue":  {lvs.Forward{Method: lvs.TUN, Tunnel: lvs.GUE, Port: 6080, Checksum: lvs.RemoteChecksum}, `05000d00 01000000 06000e00 17c00000 06000f00 02000000`},
		"gre":  {lvs.Forward{Method: lvs.TUN, Tunnel: lvs.GRE, Checksum: lvs.WithChecksum}, `05000d00 02000000 06000f00 01000000`},
	} {
		t.Run(name, func(t *testing.T) {
			d := lvs.Dest{Addr: addr("2001:db8::9"), Port: 80, Weight: 1, Forward: c.f}
			var m buffer
			m.dest(&d, true)
			head := map[string]string{"ipip": "50", "gue": "60", "gre": "58"}[name]
			want := strings.Join(strings.Fields(head+`000280
				06000b00 0a000000
				14000100 20010db8 00000000 00000000 00000009
				06000200 00500000
				08000300 02000000
				08000400 01000000
				08000500 00000000
				08000600 00000000 `+c.want), "\n")
			if diff := cmp.Diff(want, dump(m.b)); diff != "" {
				t.Errorf("bytes (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDaemonBytes(t *testing.T) {
	a := lvs.SyncDaemon{Role: lvs.SyncMaster, Sync: lvs.Sync{Interface: "eth0", ID: 51, MaxLen: 1400, Port: 9999, TTL: 3, Group: addr("224.0.0.99")}}
	golden(t, func(m *buffer) { m.daemon(&a) }, `
		40000380
		08000100 01000000
		09000200 65746830 00000000
		08000300 33000000
		06000400 78050000
		06000700 0f270000
		05000800 03000000
		08000500 e0000063
	`)
	a.Sync = lvs.Sync{Interface: "lo", Group: addr("ff02::1")}
	golden(t, func(m *buffer) { m.daemon(&a) }, `
		30000380
		08000100 01000000
		07000200 6c6f0000
		08000300 00000000
		14000600 ff020000 00000000 00000000 00000001
	`)
	stop := lvs.SyncDaemon{Role: lvs.SyncBackup, Sync: lvs.Sync{ID: 51}}
	golden(t, func(m *buffer) { m.daemon(&stop) }, `
		14000380
		08000100 02000000
		08000300 33000000
	`)
}

func TestMessageHeader(t *testing.T) {
	s := lvs.Service{Key: lvs.MarkKey(3, lvs.IPv4)}
	op := lvs.Op{Kind: lvs.OpDelService, Service: &s}
	golden(t, func(m *buffer) { m.op(0x1c, 5, &op); m.askAck() }, `
		28000000 1c000500 05000000 00000000
		03010000
		14000180 06000100 02000000 08000500 03000000
	`)
}
