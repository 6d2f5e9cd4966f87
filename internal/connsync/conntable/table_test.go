package conntable

import (
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/keepmesh/keepmesh/lvs"
)

var (
	service = netip.MustParseAddrPort("10.1.0.10:80")
	server  = netip.MustParseAddrPort("10.2.0.11:80")
)

const tcpTimeout = 15 * time.Minute

func fields(port uint16, state State) *Fields {
	return &Fields{
		Protocol: lvs.TCP, Client: netip.AddrPortFrom(netip.MustParseAddr("10.1.0.100"), port), Service: service, Real: server,
		Method: lvs.DR, State: state, Timeout: tcpTimeout,
	}
}

func conn(port uint16, state State) []Entry { return []Entry{fields(port, state).Entry()} }

func always(netip.Addr) bool { return true }

var trusted = Sender{Holds: always, FillsGaps: always}

func allOurs(table *lvs.Table) *Services {
	var keys []lvs.Key
	for _, e := range table.Entries {
		keys = append(keys, e.Key)
	}
	return NewServices(table, keys)
}

// newTable returns a Table with services for all TCP and UDP ports of one address.
func newTable(limit int, role Role) *Table {
	t := New(limit, func(netip.Addr) Role { return role })
	dests := []lvs.Dest{{Addr: server.Addr()}}
	t.SetServices(allOurs(&lvs.Table{Entries: []lvs.Entry{
		{Key: lvs.AddrKey(lvs.TCP, service.Addr(), 0), Dests: dests},
		{Key: lvs.AddrKey(lvs.UDP, service.Addr(), 0), Dests: dests},
	}}))
	return t
}

// deliver sends everything that is pending, and returns what the receiver gives to its kernel.
func deliver(now time.Duration, from *Table, s *Stream, to *Table) (fed []Entry) {
	for {
		b := from.Next(now, s, 100)
		fed = append(fed, to.Receive(now, b, trusted)...)
		s.Delivered(b)
		if b.IsLast {
			return fed
		}
	}
}

func TestEntryHasTheKernelsLayout(t *testing.T) {
	const want = "0006" + "0024" + "00000083" + "0001" + "c350" + "0050" + "0050" + "00000000" + "00000384" + "0a010064" + "0a01000a" + "0a02000b"
	if got := hex.EncodeToString([]byte(conn(50000, TCPEstablished)[0])); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestMessagesCarryAllEntries(t *testing.T) {
	var all, got []Entry
	for port := range uint16(1000) {
		all = append(all, conn(port+1, TCPEstablished)...)
	}
	for _, m := range Messages(all) {
		entries, err := DecodeMessage(m)
		if err != nil || len(entries) != int(m[4]) {
			t.Fatalf("a message of %d entries decodes to %d: %v", m[4], len(entries), err)
		}
		got = append(got, entries...)
	}
	if !slices.Equal(got, all) {
		t.Errorf("%d of %d entries arrive", len(got), len(all))
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(Encode(slices.Concat(conn(1, TCPEstablished), conn(2, TCPClose))))
	f.Add([]byte(strings.Repeat("\x01", 300)))
	f.Fuzz(func(t *testing.T, b []byte) {
		entries, err := Decode(b)
		if err != nil {
			return
		}
		table := newTable(10, Shared)
		fed := table.Receive(0, &Batch{Changes: entries}, trusted)
		table.Sweep(time.Hour)
		Messages(fed)
		if again, err := Decode(Encode(entries)); err != nil || !slices.Equal(again, entries) {
			t.Errorf("the entries do not survive a round trip: %v", err)
		}
	})
}

// Packets extend the holder's entry for up to RefreshPeriod without a report.
func TestCopyOutlivesTheHoldersEntry(t *testing.T) {
	holder, backup := newTable(10, Shared), newTable(10, Shared)
	holder.Report(0, conn(1, TCPEstablished))
	s := holder.NewStream()
	fed := deliver(time.Minute, holder, &s, backup)
	if want := tcpTimeout + RefreshPeriod - time.Minute; len(fed) != 1 || fed[0].Timeout() != want {
		t.Fatalf("the backup's kernel gets %q, want one entry for %v", fed, want)
	}
	if backup.Sweep(tcpTimeout + RefreshPeriod - time.Second); backup.Open()[service.Addr()] != 1 {
		t.Error("the copy has expired early")
	}
	if backup.Sweep(tcpTimeout + RefreshPeriod); backup.Len() != 0 || len(backup.Open()) != 0 {
		t.Error("the copy does not expire")
	}
}

func TestTemplateKeepsItsTimeoutAndIsRenewedOnce(t *testing.T) {
	holder, backup := newTable(10, Shared), newTable(10, Shared)
	f := fields(0, 0)
	f.IsTemplate, f.Timeout = true, time.Minute
	holder.Report(0, []Entry{f.Entry()})
	s := holder.NewStream()
	if fed := deliver(0, holder, &s, backup); len(fed) != 1 || fed[0].Timeout() != time.Minute {
		t.Fatalf("the backup's kernel gets %q", fed)
	}
	for _, step := range [][2]int{{29, 0}, {30, 1}, {31, 0}} {
		if got := len(backup.Sweep(time.Duration(step[0]) * time.Second)); got != step[1] {
			t.Errorf("after %d s, %d templates are renewed, want %d", step[0], got, step[1])
		}
	}
}

func TestCopiesOnlyFillGaps(t *testing.T) {
	holder, backup := newTable(10, Holder), newTable(10, Backup)
	holder.Report(0, conn(1, TCPEstablished))
	backup.List(0, 0, slices.Concat(conn(1, TCPSynReceived), conn(2, TCPSynReceived), conn(3, TCPClose)))
	s := backup.NewStream()
	if fed := deliver(0, backup, &s, holder); len(fed) != 1 || fed[0].Client().Port() != 2 {
		t.Errorf("the holder's kernel gets %q, want only the handshake that it does not know", fed)
	}
}

func TestListingCorrectsOnlyOlderEntriesOfTheHolder(t *testing.T) {
	for role, want := range map[Role]int{Backup: 2, Holder: 1} {
		table := newTable(10, role)
		table.Report(0, conn(1, TCPEstablished))
		table.Report(time.Second, conn(2, TCPEstablished))
		table.List(2*time.Second, time.Second, slices.Concat(conn(1, TCPClose), conn(2, TCPClose)))
		if got := table.Open()[service.Addr()]; got != want {
			t.Errorf("role %d: %d connections are open, want %d", role, got, want)
		}
	}
}

func TestHolderWithdrawsOnlyWhatSeveralListingsLack(t *testing.T) {
	table := newTable(10, Holder)
	table.Report(0, conn(1, TCPEstablished))
	for n, listed := range [][]Entry{nil, nil, conn(1, TCPEstablished), nil, nil, nil} {
		if got := len(table.Open()); got != 1 {
			t.Fatalf("after %d listings, %d connections are open, want 1", n, got)
		}
		table.Audit(time.Second, &Listing{Began: time.Second, Entries: listed})
	}
	if got := table.Open(); len(got) != 0 {
		t.Errorf("%v are open, want none", got)
	}
}

func TestWithdrawalSparesForwardedConnections(t *testing.T) {
	for _, role := range []Role{Holder, Shared, Backup} {
		table := newTable(10, role)
		table.Report(time.Minute, conn(1, TCPEstablished))
		fed := table.Receive(2*time.Minute, &Batch{Changes: []Entry{conn(1, TCPEstablished)[0].withdrawal()}}, trusted)
		fed = append(fed, table.EndRound(2*time.Minute, table.BeginRound(), always)...)
		if len(fed) != 0 {
			t.Errorf("role %d: the kernel gets %x, want nothing", role, fed)
		}
	}
}

func TestShortConnectionsLeaveRoomForLongOnes(t *testing.T) {
	const limit = 100
	table := newTable(limit, Holder)
	for port := uint16(1); port <= 50*limit; port++ {
		table.Report(0, conn(port, TCPEstablished))
		if port%50 != 0 {
			table.Report(0, conn(port, TCPFinWait))
		}
	}
	if got := table.Open()[service.Addr()]; got != limit || table.Refused() != 0 {
		t.Errorf("%d connections are open and %d refused, want %d and 0", got, table.Refused(), limit)
	}
	if got := len(table.log); got > 3*limit {
		t.Errorf("the log has %d positions, want at most %d", got, 3*limit)
	}
}

func TestReceivedEntriesAreNotEchoed(t *testing.T) {
	a, b := newTable(10, Shared), newTable(10, Shared)
	there, back := a.NewStream(), b.NewStream()
	a.Report(0, conn(1, TCPEstablished))
	deliver(0, a, &there, b)
	if batch := b.Next(0, &back, 1000); !batch.IsEmpty() {
		t.Errorf("%+v is sent back", batch)
	}
	rebooted := b.NewStream()
	if missing := b.Missing(0, &rebooted); missing[service.Addr()] != 1 {
		t.Errorf("a new director is owed %v, want the received connection", missing)
	}
}

func TestFloodLeavesRoomForEstablishedConnections(t *testing.T) {
	table := newTable(8, Shared)
	for port := range uint16(100) {
		f := fields(port+1, 0)
		f.Protocol = lvs.UDP
		table.Report(0, []Entry{f.Entry()})
	}
	for port := range uint16(3) {
		table.Report(0, conn(port+1, TCPEstablished))
	}
	if table.Len() != 8 || table.Refused() != 95 {
		t.Errorf("%d entries are stored and %d refused, want 8 and 95", table.Len(), table.Refused())
	}
}

// Whatever is interleaved with the batches, a backup that has caught up has the holder's state of
// every connection.
func TestBackupConverges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		holder, backup := newTable(100, Shared), newTable(100, Shared)
		s := holder.NewStream()
		want, kernel := map[uint16]State{}, map[uint16]State{}
		feed := func(entries []Entry) {
			for _, e := range entries {
				kernel[e.Client().Port()] = e.State()
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"report": func(t *rapid.T) {
				port := rapid.Uint16Range(1, 20).Draw(t, "port")
				want[port] = rapid.SampledFrom([]State{TCPEstablished, TCPFinWait}).Draw(t, "state")
				holder.Report(0, conn(port, want[port]))
			},
			"batch": func(t *rapid.T) {
				b := holder.Next(0, &s, rapid.IntRange(1, 200).Draw(t, "size"))
				feed(backup.Receive(0, b, trusted))
				if rapid.Bool().Draw(t, "the reply arrives") {
					s.Delivered(b)
				}
			},
			"sweep": func(*rapid.T) { holder.Sweep(0) },
			"the backup reboots": func(*rapid.T) {
				backup, s = newTable(100, Shared), holder.NewStream()
				clear(kernel)
			},
			"they swap roles": func(*rapid.T) {
				feed(deliver(0, holder, &s, backup))
				holder, backup = backup, holder
				s = holder.NewStream()
			},
		})
		feed(deliver(0, holder, &s, backup))
		for port, state := range want {
			if kernel[port] != state {
				t.Errorf("connection %d has state %d on the backup, want %d", port, kernel[port], state)
			}
		}
	})
}

func TestParseLine(t *testing.T) {
	dest := func(address string, m lvs.Method) []lvs.Dest {
		return []lvs.Dest{{Addr: netip.MustParseAddr(address), Forward: lvs.Forward{Method: m}}}
	}
	services := allOurs(&lvs.Table{Entries: []lvs.Entry{
		{Key: lvs.AddrKey(lvs.TCP, service.Addr(), 80), Dests: dest("10.2.0.11", lvs.DR)},
		{Key: lvs.MarkKey(7, lvs.IPv4), Timeout: 300, Dests: dest("10.2.0.12", lvs.TUN)},
		{Key: lvs.AddrKey(lvs.UDP, netip.MustParseAddr("fd01::10"), 53), Dests: dest("fd02::11", lvs.NAT)},
	}})
	at := netip.MustParseAddrPort
	const v6 = "%s:0000:0000:0000:0000:0000:0000:00%s"
	six := func(prefix, host string) string { return fmt.Sprintf(v6, prefix, host) }
	for line, want := range map[string]*Fields{
		"Pro FromIP   FPrt ToIP     TPrt DestIP   DPrt State       Expires PEName PEData": nil,
		"TCP 0A010064 C350 0A01000A 0050 0A02000B 0050 ESTABLISHED     900":               fields(50000, TCPEstablished),
		"TCP 0A010064 C350 0A01000A 0050 0A020063 0050 ESTABLISHED     900":               nil, // its server has left
		"IP  0A010064 0000 00000007 0000 0A02000C 0000 ASSURED          12": {
			Client: at("10.1.0.100:0"), Service: at("0.0.0.7:0"), Real: at("10.2.0.12:0"),
			Method: lvs.TUN, Mark: 7, State: templateAssured, Timeout: 300 * time.Second, IsTemplate: true,
		},
		"TCP 0A010064 C350 0A01000A 01BB 0A02000C 01BB SYN_RECV         60": {
			Protocol: lvs.TCP, Client: at("10.1.0.100:50000"), Service: at("10.1.0.10:443"), Real: at("10.2.0.12:443"),
			Method: lvs.TUN, Mark: 7, State: TCPSynReceived, Timeout: time.Minute,
		},
		"UDP " + six("fd01", "64") + " 0400 " + six("fd01", "10") + " 0035 " + six("fd02", "11") + " 0035 UDP 30": {
			Protocol: lvs.UDP, Client: at("[fd01::64]:1024"), Service: at("[fd01::10]:53"), Real: at("[fd02::11]:53"), Timeout: 30 * time.Second,
		},
	} {
		var entry Entry
		if want != nil {
			entry = want.Entry()
		}
		if got, err := services.ParseLine(line); err != nil || got != entry {
			t.Errorf("%s\ngives %x, %v\nwant  %x", line, got, err, entry)
		}
	}
}

func FuzzParseLine(f *testing.F) {
	f.Add("TCP 0A010064 C350 0A01000A 0050 0A02000B 0050 ESTABLISHED 900")
	f.Add("IP ::1 0000 ::7 0000 0A02000B 0000 NONE 1")
	services := allOurs(&lvs.Table{Entries: []lvs.Entry{{Key: lvs.MarkKey(7, lvs.IPv4), Dests: []lvs.Dest{{Addr: server.Addr()}}}}})
	f.Fuzz(func(t *testing.T, line string) {
		e, _ := services.ParseLine(line)
		if _, err := Decode([]byte(e)); err != nil {
			t.Errorf("%q gives an invalid entry: %v", line, err)
		}
	})
}

// BenchmarkFullCopy is the cost of a full copy of 100,000 connections on both directors, without the
// kernel and the network.
func BenchmarkFullCopy(b *testing.B) {
	holder := newTable(MaxEntries, Shared)
	for n := range 100_000 {
		f := fields(uint16(1+n%50000), TCPEstablished)
		f.Service = netip.AddrPortFrom(service.Addr(), uint16(n/50000))
		holder.Report(0, []Entry{f.Entry()})
	}
	for b.Loop() {
		s, backup := holder.NewStream(), newTable(MaxEntries, Shared)
		for batch := (&Batch{}); !batch.IsLast; s.Delivered(batch) {
			batch = holder.Next(0, &s, 128<<10)
			changes, _ := Decode(Encode(batch.Changes))
			Messages(backup.Receive(0, &Batch{Changes: changes}, trusted))
		}
	}
}
