package agentx

import (
	"context"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"
)

// fixed serves the numbers 1 to 3 below root.
type fixed struct{ written []VarBind }

var root = OID{1, 3, 6, 1, 4, 1, 99999}

func (*fixed) Get(name OID) Value {
	if name.Under(root) && len(name) == len(root)+1 && name[len(root)] < 4 {
		return Value{Type: Integer, Number: uint64(name[len(root)])}
	}
	return Value{Type: NoSuchInstance}
}

func (h *fixed) Next(start OID, include bool, end OID) (VarBind, bool) {
	for n := uint32(1); n < 4; n++ {
		name := root.Add(n)
		if c := name.Compare(start); (c > 0 || include && c == 0) && (len(end) == 0 || name.Compare(end) < 0) {
			return VarBind{name, h.Get(name)}, true
		}
	}
	return VarBind{}, false
}

func (*fixed) Test(vars []VarBind) (Error, int) {
	for n, v := range vars {
		if v.Type != Integer {
			return WrongType, n
		}
	}
	return NoError, 0
}
func (h *fixed) Commit(vars []VarBind) Error { h.written = append(h.written, vars...); return NoError }

// master is the other side of the protocol.
type master struct {
	t *testing.T
	s *session
	l net.Listener
}

func (m *master) accept() {
	m.t.Helper()
	conn, err := m.l.Accept()
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { conn.Close() })
	m.s = &session{conn: conn}
	for _, kind := range []Kind{Open, Register, AddAgentCaps} {
		m.confirm(m.expect(kind))
	}
}

func (m *master) expect(kind Kind) *PDU {
	m.t.Helper()
	m.s.conn.SetReadDeadline(time.Now().Add(time.Minute))
	p, err := m.s.read()
	if err != nil || p.Kind != kind {
		m.t.Fatalf("got %+v, %v; want type %d", p, err, kind)
	}
	return p
}

func (m *master) confirm(p *PDU) {
	m.t.Helper()
	if err := m.s.write(&PDU{Kind: Response, Session: 42, Packet: p.Packet}); err != nil {
		m.t.Fatal(err)
	}
}

func (m *master) ask(p *PDU) *PDU {
	m.t.Helper()
	p.Session, p.Packet = 42, 1000
	if err := m.s.write(p); err != nil {
		m.t.Fatal(err)
	}
	return m.expect(Response)
}

func TestAgentServesAndReconnects(t *testing.T) {
	path := filepath.Join(t.TempDir(), "master")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	h := &fixed{}
	a, err := New(Options{
		Address: path, ID: root, Description: "test", Subtrees: []OID{root}, Capabilities: []Capability{{root, "test"}}, Handler: h,
		Log: slog.New(slog.NewTextHandler(io.Discard, nil)), Retry: time.Millisecond,
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, end := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		a.Run(ctx)
	}()
	m := &master{t: t, l: l}
	m.accept()
	m.s.conn.Close()
	m.accept() // the agent has reconnected

	bulk := m.ask(&PDU{Kind: GetBulk, MaxRepeat: 10, Ranges: []SearchRange{{Start: root}}})
	if len(bulk.Vars) != 4 || bulk.Vars[2].Int() != 3 || bulk.Vars[3].Type != EndOfMIBView {
		t.Errorf("GetBulk: %+v", bulk.Vars)
	}
	next := m.ask(&PDU{Kind: GetNext, Ranges: []SearchRange{{Start: root.Add(2), Include: true}, {Start: root.Add(1), End: root.Add(2)}}})
	if next.Vars[0].Int() != 2 || next.Vars[1].Type != EndOfMIBView {
		t.Errorf("GetNext: %+v", next.Vars)
	}
	bad := m.ask(&PDU{Kind: TestSet, Transaction: 1, Vars: []VarBind{{root.Add(1), Value{Type: Integer}}, {root.Add(1), Value{Type: Null}}}})
	if bad.Error != WrongType || bad.Index != 2 {
		t.Errorf("a wrong type is answered by %+v", bad)
	}
	m.ask(&PDU{Kind: TestSet, Transaction: 2, Vars: []VarBind{{root.Add(1), Value{Type: Integer, Number: 9}}}})
	if r := m.ask(&PDU{Kind: CommitSet, Transaction: 2}); r.Error != NoError {
		t.Errorf("CommitSet: %+v", r)
	}

	a.Notify([]VarBind{{root, Value{Type: Integer, Number: 1}}})
	end() // notifications queued before the shutdown still arrive
	if n := m.expect(Notify); len(n.Vars) != 2 || n.Vars[0].Name.Compare(sysUpTime) != 0 {
		t.Errorf("notification: %+v", n.Vars)
	}
	m.expect(Close)
	<-done
	if len(h.written) != 1 || h.written[0].Int() != 9 {
		t.Errorf("written: %+v", h.written)
	}
}

// A master agent that starts late, or does not respond at first, gets the queued notifications,
// except those that have expired.
func TestNotificationsWaitForTheMaster(t *testing.T) {
	path := filepath.Join(t.TempDir(), "master")
	a, err := New(Options{Address: path, ID: root, Subtrees: []OID{root}, Capabilities: []Capability{{root, "test"}}, Handler: &fixed{}, Log: slog.New(slog.DiscardHandler), Retry: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	said := func(n int) []VarBind { return []VarBind{{root, Value{Type: Integer, Number: uint64(n)}}} }
	a.notices <- notice{time.Now().Add(-2 * maxNoticeAge), said(1)}
	for n := range backlog + 1 {
		a.Notify(said(n + 2)) // the oldest is dropped
	}
	a.begun = a.begun.Add(-time.Hour)
	go a.Run(t.Context())
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	hangs, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	hangs.Close()
	m := &master{t: t, l: l}
	m.accept()
	first := m.expect(Notify)
	if first.Vars[1].Value.Int() != 3 || first.Vars[0].Value.Number < 3600*100 {
		t.Errorf("the first notification: %+v", first.Vars)
	}
}

func TestAddressesAreParsedLikeNetSNMP(t *testing.T) {
	for text, want := range map[string][2]string{
		"": {"unix", DefaultAddress}, "/run/agentx": {"unix", "/run/agentx"}, "unix:/run/agentx": {"unix", "/run/agentx"},
		"tcp:localhost:705": {"tcp", "localhost:705"}, "tcp:[::1]:7050": {"tcp", "[::1]:7050"}, "master.example": {"tcp", "master.example:705"},
		"udp:localhost:705": {}, "tcp:": {},
	} {
		network, address, err := ParseAddress(text)
		if [2]string{network, address} != want || (err == nil) != (want[0] != "") {
			t.Errorf("%q: %q, %q, %v", text, network, address, err)
		}
	}
}
