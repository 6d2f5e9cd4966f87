package ipvs

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
	"github.com/keepmesh/keepmesh/lvs"
)

func web() *lvs.Service {
	return &lvs.Service{Key: lvs.AddrKey(lvs.TCP, addr("10.0.0.1"), 80), Scheduler: "rr", Netmask: 0xffffffff}
}

func dests(n int) (ops []lvs.Op) {
	s := web()
	for i := range n {
		d := lvs.Dest{Addr: netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), Port: 80, Weight: 1}
		ops = append(ops, lvs.Op{Kind: lvs.OpNewDest, Service: s, Dest: d})
	}
	return ops
}

func TestManyEntriesGoInFewSends(t *testing.T) {
	k := &fakeKernel{family: 28}
	c, ctx := connect(t, k, Options{})
	failed, err := c.Apply(ctx, dests(1000))
	if err != nil || failed != nil {
		t.Fatal(failed, err)
	}
	if got := len(k.requests); got != 1000 {
		t.Errorf("%d messages, want 1000", got)
	}
	if got := len(k.sends); got != 11 { // one resolves the family
		t.Errorf("%d sends, want 11", got)
	}
	acks := 0
	for i, r := range k.requests {
		if r.flags&unix.NLM_F_ACK != 0 {
			acks++
		}
		if want := []byte{10, 1, byte(i >> 8), byte(i)}; !slices.Equal(r.attrs[attrDest][dstAddr], want) {
			t.Fatalf("message %d is about %v, want %v: the order changed", i, r.attrs[attrDest][dstAddr], want)
		}
	}
	if acks != 10 {
		t.Errorf("%d acknowledgements were requested, want 10", acks)
	}
}

func TestErrorAffectsOnlyItsOwnOperation(t *testing.T) {
	bad := map[byte]bool{3: true, 99: true, 100: true, 249: true} // within, last of a batch, first, last of all
	k := &fakeKernel{family: 28, refuse: func(r fakeRequest) (unix.Errno, string) {
		if bad[r.attrs[attrDest][dstAddr][3]] {
			return unix.ENOMEM, "no room left"
		}
		return 0, ""
	}}
	c, ctx := connect(t, k, Options{})
	ops := dests(250)
	failed, err := c.Apply(ctx, ops)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for i := range failed {
		if !errors.Is(&failed[i], unix.ENOMEM) {
			t.Errorf("%v", &failed[i])
		}
		got = append(got, failed[i].Error())
	}
	var want []string
	for _, i := range []int{3, 99, 100, 249} {
		want = append(want, ops[i].String()+": cannot allocate memory (kernel: no room left)")
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("refusals (-want +got):\n%s", diff)
	}
}

// Each errno that shows a mismatch with the kernel's table triggers the matching fallback command.
func TestMismatchedOperationsFallBack(t *testing.T) {
	s := web()
	d := lvs.Dest{Addr: addr("192.0.2.1"), Port: 80}
	for _, c := range []struct {
		kind  lvs.OpKind
		errno unix.Errno
		want  []uint8
	}{
		{lvs.OpNewService, unix.EEXIST, []uint8{cmdNewService, cmdSetService}},
		{lvs.OpSetService, unix.ESRCH, []uint8{cmdSetService, cmdNewService}},
		{lvs.OpDelService, unix.ESRCH, []uint8{cmdDelService}},
		{lvs.OpNewDest, unix.EEXIST, []uint8{cmdNewDest, cmdSetDest}},
		{lvs.OpSetDest, unix.ENOENT, []uint8{cmdSetDest, cmdNewDest}},
		{lvs.OpDelDest, unix.ENOENT, []uint8{cmdDelDest}},
	} {
		first := true
		k := &fakeKernel{family: 28, refuse: func(fakeRequest) (unix.Errno, string) {
			was := first
			first = false
			if was {
				return c.errno, ""
			}
			return 0, ""
		}}
		conn, ctx := connect(t, k, Options{})
		failed, err := conn.Apply(ctx, []lvs.Op{{Kind: c.kind, Service: s, Dest: d}})
		if err != nil || failed != nil {
			t.Errorf("operation %d: %v, %v", c.kind, failed, err)
		}
		if diff := cmp.Diff(c.want, k.cmds()); diff != "" {
			t.Errorf("operation %d, commands (-want +got):\n%s", c.kind, diff)
		}
	}
}

// If a service is missing, its destinations fail too, and are added after it is created.
func TestDestinationsOfAMissingServiceAreRetried(t *testing.T) {
	there := false
	k := &fakeKernel{family: 28}
	k.refuse = func(r fakeRequest) (unix.Errno, string) {
		if r.cmd == cmdNewService {
			there = true
		}
		if !there {
			return unix.ESRCH, ""
		}
		return 0, ""
	}
	c, ctx := connect(t, k, Options{})
	ops := append([]lvs.Op{{Kind: lvs.OpSetService, Service: web()}}, dests(2)...)
	ops[2].Kind = lvs.OpSetDest
	failed, err := c.Apply(ctx, ops)
	if err != nil || failed != nil {
		t.Fatal(failed, err)
	}
	want := []uint8{cmdSetService, cmdNewDest, cmdSetDest, cmdNewService, cmdNewDest, cmdNewDest}
	if diff := cmp.Diff(want, k.cmds()); diff != "" {
		t.Errorf("commands (-want +got):\n%s", diff)
	}
}

func TestARefusedServiceIsReportedOnce(t *testing.T) {
	k := &fakeKernel{family: 28, refuse: func(r fakeRequest) (unix.Errno, string) {
		if r.cmd == cmdNewService {
			return unix.ENOENT, ""
		}
		return unix.ESRCH, ""
	}}
	c, ctx := connect(t, k, Options{})
	failed, err := c.Apply(ctx, append([]lvs.Op{{Kind: lvs.OpNewService, Service: web()}}, dests(250)...))
	if err != nil || len(failed) != 1 || !strings.Contains(failed[0].Error(), "ip_vs_rr cannot be loaded") {
		t.Errorf("%v, %v", failed, err)
	}
	failed, err = c.Apply(ctx, dests(3))
	if err != nil || len(failed) != 3 {
		t.Errorf("destinations of a service that is not there: %v, %v", failed, err)
	}
}

func TestEveryCallReportsMissingIPVS(t *testing.T) {
	k := &fakeKernel{}
	loads := 0
	c, ctx := connect(t, k, Options{LoadModule: true, load: func(context.Context) error {
		loads++
		return errors.New("modprobe: module not found")
	}})
	for range 3 {
		_, err := c.Read(ctx)
		if !IsUnavailable(err) || !strings.Contains(err.Error(), "module not found") {
			t.Fatalf("error %v", err)
		}
	}
	if loads != 1 {
		t.Errorf("modprobe ran %d times in quick succession", loads)
	}
	if _, err := c.Apply(ctx, dests(1)); !IsUnavailable(err) {
		t.Errorf("error %v", err)
	}
}

func TestTheModuleIsLoaded(t *testing.T) {
	k := &fakeKernel{}
	c, ctx := connect(t, k, Options{LoadModule: true, load: func(context.Context) error {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.family = 30
		return nil
	}})
	if failed, err := c.Apply(ctx, dests(1)); err != nil || failed != nil {
		t.Fatal(failed, err)
	}
}

// The module may be unloaded and loaded: the family then has another number.
func TestTheFamilyIsResolvedAgain(t *testing.T) {
	k := &fakeKernel{family: 28}
	c, ctx := connect(t, k, Options{})
	if _, err := c.Read(ctx); err != nil {
		t.Fatal(err)
	}
	k.mu.Lock()
	k.family = 29
	k.mu.Unlock()
	if failed, err := c.Apply(ctx, dests(3)); err != nil || failed != nil {
		t.Fatalf("in a batch: %v, %v", failed, err)
	}
	k.mu.Lock()
	k.family = 30
	k.mu.Unlock()
	if _, err := c.Read(ctx); err != nil {
		t.Fatalf("in a request: %v", err)
	}
	k.mu.Lock()
	k.family = 0
	k.mu.Unlock()
	if _, err := c.Read(ctx); !IsUnavailable(err) {
		t.Errorf("without the module: %v", err)
	}
	if _, err := c.Apply(ctx, dests(3)); !IsUnavailable(err) {
		t.Errorf("without the module: %v", err)
	}
}

func TestSilentKernelTimesOut(t *testing.T) {
	k := &fakeKernel{family: 28, silent: true}
	c, ctx := connect(t, k, Options{Timeout: 50 * time.Millisecond})
	if _, err := c.Read(ctx); !errors.Is(err, unix.ETIMEDOUT) {
		t.Errorf("error %v", err)
	}
	k.mu.Lock()
	k.silent = false
	k.mu.Unlock()
	// The socket on which a late reply may still arrive is not reused.
	if _, err := c.Read(ctx); err != nil {
		t.Errorf("afterwards: %v", err)
	}
	if k.opened != 2 || k.closed != 1 {
		t.Errorf("%d sockets opened, %d closed", k.opened, k.closed)
	}
}

// stuck is a kernel whose send never returns.
type stuck struct{ release chan struct{} }

func (s stuck) send([]byte) error                      { <-s.release; return unix.EIO }
func (s stuck) receive([]byte, time.Time) (int, error) { return 0, unix.EIO }
func (s stuck) close()                                 {}

func TestBlockedSendTimesOut(t *testing.T) {
	s := stuck{make(chan struct{})}
	defer close(s.release)
	c := start(Options{Timeout: 20 * time.Millisecond}, func() (socket, error) { return s, nil })
	defer c.Close()
	if _, err := c.Read(context.Background()); !errors.Is(err, unix.ETIMEDOUT) {
		t.Errorf("error %v", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := c.Read(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v", err)
	}
	// After Close, calls fail at once.
	c.Close()
	if _, err := c.Read(context.Background()); !errors.Is(err, ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

func TestCountersAre64Bit(t *testing.T) {
	var m buffer
	at := m.nest(attrService)
	(&attrs{to: &m}).service(web(), false)
	old := m.nest(svcStats)
	m.attr(1, native.AppendUint32(nil, 5))
	m.close(old)
	wide := m.nest(svcStats64)
	m.head(4, 8)
	m.b = native.AppendUint64(m.b, 1<<40)
	m.close(wide)
	m.close(at)
	service := append([]byte{cmdNewService, 1, 0, 0}, m.b...)

	m = buffer{}
	at = m.nest(attrDest)
	server, family := lvs.Dest{Addr: addr("192.0.2.1"), Port: 80, Weight: 7}, lvs.IPv4
	(&attrs{to: &m}).dest(&server, &family, true)
	m.attr(dstActive, native.AppendUint32(nil, 3))
	m.attr(dstInactive, native.AppendUint32(nil, 4))
	m.attr(dstPersistent, native.AppendUint32(nil, 5))
	old = m.nest(dstStats)
	m.attr(3, native.AppendUint32(nil, 6))
	m.close(old)
	m.close(at)
	dest := append([]byte{cmdNewDest, 1, 0, 0}, m.b...)

	k := &fakeKernel{family: 28, reply: func(r fakeRequest) [][]byte {
		if r.cmd == cmdGetDest {
			return [][]byte{dest}
		}
		return [][]byte{service}
	}}
	c, ctx := connect(t, k, Options{})
	want := Counters{
		Key: web().Key, Stats: Stats{BytesIn: 1 << 40},
		Dests: []DestCounters{{
			Real: netip.MustParseAddrPort("192.0.2.1:80"), Weight: 7, Active: 3, Inactive: 4, Persistent: 5, Stats: Stats{PacketsOut: 6},
		}},
	}
	same := cmp.Options{cmp.Comparer(func(a, b netip.Addr) bool { return a == b }), cmp.Comparer(func(a, b netip.AddrPort) bool { return a == b })}
	all, err := c.AllCounters(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]Counters{want}, all, same); diff != "" {
		t.Errorf("counters (-want +got):\n%s", diff)
	}
}

func TestReadingNeedsFewExchanges(t *testing.T) {
	var m buffer
	m.service(web(), true)
	service := append([]byte{cmdNewService, 1, 0, 0}, m.b...)
	dest := func(n byte) []byte {
		m := buffer{}
		m.dest(&lvs.Dest{Addr: netip.AddrFrom4([4]byte{192, 0, 2, n}), Port: 80, Weight: int32(n)}, true)
		return append([]byte{cmdNewDest, 1, 0, 0}, m.b...)
	}
	m = buffer{}
	m.attr(attrTimeoutTCP, native.AppendUint32(nil, 900))
	m.attr(attrTimeoutTCPFin, native.AppendUint32(nil, 120))
	m.attr(attrTimeoutUDP, native.AppendUint32(nil, 300))
	timeouts := append([]byte{cmdGetConfig, 1, 0, 0}, m.b...)
	k := &fakeKernel{family: 28, reply: func(r fakeRequest) [][]byte {
		switch r.cmd {
		case cmdGetDest:
			return [][]byte{dest(2), dest(1)} // the kernel puts new ones first
		case cmdGetConfig:
			return [][]byte{timeouts}
		}
		return [][]byte{service}
	}}
	c, ctx := connect(t, k, Options{})
	got, err := c.Read(ctx)
	if err != nil {
		t.Fatal(err)
	}
	const want = "-A -t 10.0.0.1:80 -s rr\n-a -t 10.0.0.1:80 -r 192.0.2.1:80 -m -w 1\n-a -t 10.0.0.1:80 -r 192.0.2.2:80 -m -w 2\n"
	if got.String() != want || got.Timeouts != (lvs.Timeouts{TCP: 900, TCPFin: 120, UDP: 300}) {
		t.Errorf("%s%+v", got, got.Timeouts)
	}
	if n := len(k.sends); n != 4 { // one resolves the family
		t.Errorf("%d sends, want 4", n)
	}
}

// FuzzReplies checks that truncated or malformed replies never cause a panic.
func FuzzReplies(f *testing.F) {
	var m buffer
	m.service(web(), true)
	f.Add(append([]byte{1, 1, 0, 0}, m.b...))
	m = buffer{}
	m.dest(&lvs.Dest{Addr: addr("192.0.2.1")}, true)
	f.Add(append([]byte{5, 1, 0, 0}, m.b...))
	m = buffer{}
	m.daemon(&lvs.SyncDaemon{Sync: lvs.Sync{Interface: "eth0", Group: addr("224.0.0.1")}})
	f.Add(append([]byte{9, 1, 0, 0}, m.b...))
	f.Fuzz(func(_ *testing.T, b []byte) {
		_, _, _ = decodeService(b)
		_, _, _ = decodeDest(b, lvs.IPv4)
		_, _ = within(b, attrDaemon)
		a := attrsOf(b)
		a.daemon(new(lvs.SyncDaemon))
		a.timeouts(new(lvs.Timeouts))
		a.stats(svcStats, svcStats64)
		for r := range nlattr.Messages(b) {
			_ = refusal(r)
		}
		for _, flags := range []uint16{unix.NLM_F_ACK_TLVS, unix.NLM_F_ACK_TLVS | unix.NLM_F_CAPPED} {
			_ = refusal(nlattr.Message{Flags: flags, Body: b})
		}
	})
}

func TestRecorderLogsItsOperations(t *testing.T) {
	r := NewRecorder()
	var log strings.Builder
	r.Record(&log)
	ctx := context.Background()
	failed, err := r.Apply(ctx, dests(1)) // its service is not there yet
	if err != nil || len(failed) != 1 || !errors.Is(&failed[0], unix.ESRCH) {
		t.Fatal(failed, err)
	}
	if failed, err = r.Apply(ctx, append([]lvs.Op{{Kind: lvs.OpNewService, Service: web()}}, dests(2)...)); err != nil || failed != nil {
		t.Fatal(failed, err)
	}
	want := `-A -t 10.0.0.1:80 -s rr
-a -t 10.0.0.1:80 -r 10.1.0.0:80 -m -w 1
-a -t 10.0.0.1:80 -r 10.1.0.1:80 -m -w 1
`
	if diff := cmp.Diff(want, log.String()); diff != "" {
		t.Errorf("log (-want +got):\n%s", diff)
	}
	table, err := r.Read(ctx)
	if err != nil || fmt.Sprint(table) != want {
		t.Errorf("%v, %v", table, err)
	}
}
