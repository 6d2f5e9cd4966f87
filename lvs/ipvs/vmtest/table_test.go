package vmtest

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }

func tcp(a string, port uint16) lvs.Key { return lvs.AddrKey(lvs.TCP, addr(a), port) }

func service(k lvs.Key, scheduler string) lvs.Service {
	return lvs.Service{Key: k, Scheduler: scheduler, Netmask: lvs.WholeNetmask(k.Family)}
}

// everything is a table with every attribute that can be set.
func everything() *lvs.Table {
	persistent := service(tcp("10.0.0.2", 443), "wrr")
	persistent.Flags, persistent.Timeout, persistent.Netmask = lvs.Persistent, 360, 0xffffff00
	six := service(tcp("2001:db8::1", 80), "mh")
	six.Flags, six.Timeout, six.Netmask = lvs.Persistent|lvs.MHPort|lvs.MHFallback, 100, 64
	sip := service(lvs.AddrKey(lvs.UDP, addr("10.0.0.3"), 5060), "rr")
	sip.Flags, sip.Timeout, sip.Engine = lvs.Persistent|lvs.OnePacket, 60, "sip"
	hash := service(tcp("10.0.0.1", 8080), "sh")
	hash.Flags = lvs.SHPort | lvs.SHFallback
	third := service(lvs.MarkKey(7, lvs.IPv6), "wlc")
	third.Flags = lvs.Sched3
	any := service(tcp("10.0.0.9", 0), "lc")
	any.Flags, any.Timeout = lvs.Persistent, 300
	tun := func(f lvs.Forward, a string, w int32) lvs.Dest {
		f.Method = lvs.TUN
		return lvs.Dest{Addr: addr(a), Port: 80, Forward: f, Weight: w}
	}
	return &lvs.Table{Entries: []lvs.Entry{
		{Service: service(tcp("10.0.0.1", 80), "wlc"), Dests: []lvs.Dest{
			{Addr: addr("192.0.2.1"), Port: 8080, Weight: 1},
			{Addr: addr("192.0.2.2"), Port: 80, Weight: 65535, Upper: 1000, Lower: 750},
			{Addr: addr("192.0.2.3"), Port: 80, Weight: 0, Forward: lvs.Forward{Method: lvs.DR}},
			tun(lvs.Forward{}, "192.0.2.4", 5),
			tun(lvs.Forward{Tunnel: lvs.GUE, Port: 6080}, "192.0.2.5", 5),
			tun(lvs.Forward{Tunnel: lvs.GUE, Port: 6081, Checksum: lvs.WithChecksum}, "192.0.2.6", 5),
			tun(lvs.Forward{Tunnel: lvs.GUE, Port: 6082, Checksum: lvs.RemoteChecksum}, "192.0.2.7", 5),
			tun(lvs.Forward{Tunnel: lvs.GRE}, "192.0.2.8", 5),
			tun(lvs.Forward{Tunnel: lvs.GRE, Checksum: lvs.WithChecksum}, "192.0.2.9", 5),
			tun(lvs.Forward{}, "2001:db8::9", 5), // of the other family
		}},
		{Service: persistent, Dests: []lvs.Dest{{Addr: addr("192.0.2.1"), Port: 443, Weight: 1 << 30}}},
		{Service: six, Dests: []lvs.Dest{
			{Addr: addr("2001:db8::a"), Port: 80, Weight: 1},
			{Addr: addr("2001:db8::b"), Port: 80, Weight: 1, Forward: lvs.Forward{Method: lvs.DR}},
			tun(lvs.Forward{}, "192.0.2.4", 1),
		}},
		{Service: sip, Dests: []lvs.Dest{{Addr: addr("192.0.2.1"), Port: 5060, Weight: 1}}},
		{Service: hash},
		{Service: service(lvs.MarkKey(7, lvs.IPv4), "rr"), Dests: []lvs.Dest{{Addr: addr("192.0.2.1"), Port: 0, Weight: 1, Forward: lvs.Forward{Method: lvs.DR}}}},
		{Service: third, Dests: []lvs.Dest{{Addr: addr("2001:db8::c"), Port: 8080, Weight: 2}}},
		{Service: service(lvs.AddrKey(lvs.SCTP, addr("10.0.0.4"), 9), "dh"), Dests: []lvs.Dest{{Addr: addr("192.0.2.1"), Port: 9, Weight: 1}}},
		{Service: any, Dests: []lvs.Dest{{Addr: addr("192.0.2.1"), Port: 0, Weight: 1, Forward: lvs.Forward{Method: lvs.DR}}}},
	}}
}

func TestEveryAttributeIsReadBackAndShownByIpvsadm(t *testing.T) {
	c, ctx := open(t)
	want := everything()
	apply(t, ctx, c, lvs.Diff(&lvs.Table{}, want, nil)...)
	got := read(t, ctx, c)
	sameTable(t, want, got)
	if ops := lvs.Diff(got, want, nil); len(ops) != 0 {
		t.Errorf("the table that was just written still differs: %v", ops)
	}
	mobyAgrees(t, want)
	ipvsadmAgrees(t, want)
}

// ipvsadmAgrees compares with what ipvsadm saves. It saves no thresholds.
func ipvsadmAgrees(t *testing.T, want *lvs.Table) {
	t.Helper()
	ours := regexp.MustCompile(` -[xy] \d+`).ReplaceAllString(want.String(), "")
	if diff := cmp.Diff(lines(ours), lines(run(t, "ipvsadm", "-Sn"))); diff != "" {
		t.Errorf("ipvsadm sees another table (-ours +ipvsadm):\n%s", diff)
	}
}

// Debian's kernel has every scheduler except twos.
func TestEverySchedulerIsAvailable(t *testing.T) {
	c, ctx := open(t)
	for i, name := range strings.Fields("rr wrr lc wlc lblc lblcr sh mh dh fo ovf sed nq") {
		s := service(tcp("10.0.0.1", uint16(100+i)), name)
		apply(t, ctx, c, lvs.Op{Kind: lvs.OpNewService, Service: &s})
	}
	if got := len(read(t, ctx, c).Entries); got != 13 {
		t.Errorf("%d services, want 13", got)
	}
}

func TestChangesReachTheKernel(t *testing.T) {
	c, ctx := open(t)
	have := everything()
	apply(t, ctx, c, lvs.Diff(&lvs.Table{}, have, nil)...)
	want := everything()
	want.Entries = want.Entries[:5]
	s := &want.Entries[0]
	s.Scheduler, s.Flags = "sh", lvs.SHPort
	s.Dests[0].Weight = 9
	s.Dests[4].Forward = lvs.Forward{Method: lvs.TUN, Tunnel: lvs.GRE}
	s.Dests[5].Forward = lvs.Forward{Method: lvs.DR}
	s.Dests = append(s.Dests[:8:8], s.Dests[9:]...)
	want.Entries[3].Engine = ""
	mine := func(lvs.Key) bool { return true }
	apply(t, ctx, c, lvs.Diff(read(t, ctx, c), want, mine)...)
	sameTable(t, want, read(t, ctx, c))
	ipvsadmAgrees(t, want)
}

// The Planner's view of the table may be wrong. Its operations must still have the intended effect.
func TestOperationsAdaptToTheActualTable(t *testing.T) {
	c, ctx := open(t)
	s := service(tcp("10.0.0.1", 80), "rr")
	changed := service(tcp("10.0.0.1", 80), "wlc")
	d := lvs.Dest{Addr: addr("192.0.2.1"), Port: 80, Weight: 1}
	heavy := d
	heavy.Weight = 5
	apply(t, ctx, c,
		lvs.Op{Kind: lvs.OpDelService, Service: &s},
		lvs.Op{Kind: lvs.OpSetService, Service: &s},
		lvs.Op{Kind: lvs.OpSetDest, Service: &s, Dest: d})
	sameTable(t, &lvs.Table{Entries: []lvs.Entry{{Service: s, Dests: []lvs.Dest{d}}}}, read(t, ctx, c))
	apply(t, ctx, c,
		lvs.Op{Kind: lvs.OpNewService, Service: &changed},
		lvs.Op{Kind: lvs.OpNewDest, Service: &changed, Dest: heavy})
	sameTable(t, &lvs.Table{Entries: []lvs.Entry{{Service: changed, Dests: []lvs.Dest{heavy}}}}, read(t, ctx, c))
	apply(t, ctx, c,
		lvs.Op{Kind: lvs.OpDelDest, Service: &s, Dest: d},
		lvs.Op{Kind: lvs.OpDelDest, Service: &s, Dest: d},
		lvs.Op{Kind: lvs.OpDelService, Service: &s})
	sameTable(t, &lvs.Table{}, read(t, ctx, c))
}

func TestKernelErrorsAreExplained(t *testing.T) {
	c, ctx := open(t)
	good := service(tcp("10.0.0.1", 80), "rr")
	unknown := service(tcp("10.0.0.2", 80), "nosuch")
	long := service(tcp("10.0.0.3", 80), "a-name-beyond-the-limit")
	six := lvs.Dest{Addr: addr("2001:db8::1"), Port: 80, Weight: 1}
	fine := lvs.Dest{Addr: addr("192.0.2.1"), Port: 80, Weight: 1}
	failed, err := c.Apply(ctx, []lvs.Op{
		{Kind: lvs.OpNewService, Service: &good},
		{Kind: lvs.OpNewService, Service: &unknown},
		{Kind: lvs.OpNewService, Service: &long},
		{Kind: lvs.OpNewDest, Service: &good, Dest: six},
		{Kind: lvs.OpNewDest, Service: &good, Dest: fine},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []struct {
		errno error
		words string
	}{
		{unix.ENOENT, "ip_vs_nosuch cannot be loaded"},
		{unix.EINVAL, "invalid argument"},
		{unix.EINVAL, "needs lvs_method TUN"},
	}
	if len(failed) != len(want) {
		t.Fatalf("refused: %v", failed)
	}
	for i, w := range want {
		text := failed[i].Error()
		t.Log(text)
		if !errors.Is(&failed[i], w.errno) || !strings.Contains(text, w.words) {
			t.Errorf("%q: want %v and %q", text, w.errno, w.words)
		}
	}
	sameTable(t, &lvs.Table{Entries: []lvs.Entry{{Service: good, Dests: []lvs.Dest{fine}}}}, read(t, ctx, c))
}

func TestTimeoutsAreSetOneByOne(t *testing.T) {
	c, ctx := open(t)
	before := read(t, ctx, c).Timeouts
	apply(t, ctx, c, lvs.Op{Kind: lvs.OpSetTimeouts, Timeouts: lvs.Timeouts{TCP: 7200, UDP: 90}})
	want := lvs.Timeouts{TCP: 7200, TCPFin: before.TCPFin, UDP: 90}
	if got := read(t, ctx, c).Timeouts; got != want {
		t.Errorf("timeouts %+v, want %+v", got, want)
	}
	if out := run(t, "ipvsadm", "-l", "--timeout"); !strings.Contains(out, "7200 120 90") {
		t.Errorf("ipvsadm says %q", out)
	}
	apply(t, ctx, c, lvs.Op{Kind: lvs.OpSetTimeouts, Timeouts: before})
}

func TestAnotherNetworkNamespace(t *testing.T) {
	_, ctx := open(t)
	run(t, "ip", "netns", "add", "other")
	t.Cleanup(func() { run(t, "ip", "netns", "del", "other") })
	c := ipvs.Open(ipvs.Options{NetNS: "/run/netns/other"})
	t.Cleanup(func() { c.Close() })
	s := service(tcp("10.0.0.1", 80), "rr")
	apply(t, ctx, c,
		lvs.Op{Kind: lvs.OpNewService, Service: &s},
		lvs.Op{Kind: lvs.OpSetTimeouts, Timeouts: lvs.Timeouts{TCP: 77}})
	if got := read(t, ctx, c); len(got.Entries) != 1 || got.Timeouts.TCP != 77 {
		t.Errorf("in the other namespace: %v, %+v", got, got.Timeouts)
	}
	if got := run(t, "ip", "netns", "exec", "other", "ipvsadm", "-Sn"); got != "-A -t 10.0.0.1:80 -s rr\n" {
		t.Errorf("ipvsadm in the other namespace says %q", got)
	}
	if got := run(t, "ipvsadm", "-Sn"); got != "" {
		t.Errorf("ipvsadm in this namespace says %q", got)
	}
	apply(t, ctx, c, lvs.Op{Kind: lvs.OpFlush})
	if got := read(t, ctx, c); len(got.Entries) != 0 {
		t.Errorf("after the flush: %v", got)
	}
	gone := ipvs.Open(ipvs.Options{NetNS: "/run/netns/gone"})
	t.Cleanup(func() { gone.Close() })
	if _, err := gone.Read(ctx); !ipvs.IsUnavailable(err) {
		t.Errorf("a namespace that is not there: %v", err)
	}
}

// Connections are counted for the real server that received them.
func TestCountersOfRealConnections(t *testing.T) {
	c, ctx := open(t)
	run(t, "ip", "link", "set", "lo", "up")
	run(t, "ip", "addr", "add", "10.0.0.1/32", "dev", "lo")
	t.Cleanup(func() { run(t, "ip", "addr", "del", "10.0.0.1/32", "dev", "lo") })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Write([]byte("hello"))
			conn.Close()
		}
	}()
	s := service(tcp("10.0.0.1", 80), "rr")
	real := l.Addr().(*net.TCPAddr).AddrPort()
	apply(t, ctx, c,
		lvs.Op{Kind: lvs.OpNewService, Service: &s},
		lvs.Op{Kind: lvs.OpNewDest, Service: &s, Dest: lvs.Dest{Addr: real.Addr(), Port: real.Port(), Weight: 1}})
	for range 3 {
		conn, err := net.DialTimeout("tcp", "10.0.0.1:80", 10*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		if b, err := io.ReadAll(conn); err != nil || string(b) != "hello" {
			t.Errorf("%q, %v", b, err)
		}
		conn.Close()
	}
	// The kernel updates its totals every two seconds.
	var got ipvs.Counters
	for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		all, err := c.AllCounters(ctx)
		if err != nil || len(all) != 1 {
			t.Fatal(all, err)
		}
		if got = all[0]; got.Stats.Connections == 3 {
			break
		}
	}
	if len(got.Dests) != 1 || got.Stats.Connections != 3 || got.Dests[0].Stats.Connections != 3 ||
		got.Dests[0].Active+got.Dests[0].Inactive != 3 || got.Stats.BytesIn == 0 || got.Dests[0].Real != real {
		t.Errorf("counters %+v", got)
	}
}
