package agentx

import (
	"encoding/binary"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// messages returns each kind of PDU with all its fields set.
func messages() []*PDU {
	column := OID{1, 3, 6, 1, 4, 1, 9586, 100, 5, 2, 3, 1, 2}
	return []*PDU{
		{Kind: Open, Timeout: 5, ID: column, Text: "a subagent"},
		{Kind: Close, Session: 7, Reason: 5},
		{Kind: Register, Session: 7, Packet: 2, Priority: 127, ID: column},
		{Kind: AddAgentCaps, ID: column, Text: "The MIB module for Keepalived"},
		{Kind: Get, Context: "other", Ranges: []SearchRange{{Start: column.Add(1)}, {Start: column.Add(2), End: OID{1, 3, 6, 1, 5}}}},
		{Kind: GetNext, Transaction: 9, Ranges: []SearchRange{{Start: column, Include: true, End: OID{1, 3, 6, 1, 4, 1, 9587}}}},
		{Kind: GetBulk, NonRepeat: 1, MaxRepeat: 20, Ranges: []SearchRange{{Start: column}, {Start: column}}},
		{Kind: TestSet, Vars: []VarBind{{column.Add(1), Value{Type: Integer, Number: 0xffffffff}}}},
		{Kind: CommitSet, Transaction: 3}, {Kind: UndoSet}, {Kind: CleanupSet}, {Kind: Ping},
		{Kind: Notify, Vars: []VarBind{{column, Value{Type: ObjectID, ID: column}}, {column, Value{Type: TimeTicks, Number: 4}}}},
		{Kind: Response, UpTime: 12, Error: WrongType, Index: 1, Vars: []VarBind{
			{column, Value{Type: OctetString, Bytes: []byte("abcde")}}, {column, Value{Type: IPAddress, Bytes: []byte{10, 0, 0, 1}}},
			{column, Value{Type: Counter64, Number: 1 << 40}}, {column, Value{Type: Counter32, Number: 1}}, {column, Value{Type: Gauge32, Number: 2}},
			{column, Value{Type: NoSuchInstance}}, {column, Value{Type: EndOfMIBView}},
		}},
	}
}

func TestMessagesRoundTrip(t *testing.T) {
	for _, want := range messages() {
		got, err := Decode(want.Encode())
		if err != nil {
			t.Errorf("type %d: %v", want.Kind, err)
			continue
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("type %d (-want +got):\n%s", want.Kind, d)
		}
	}
}

// The bytes of RFC 2741, 7.1.1, for mib-2 as 1.3.6.1.2.1 with the prefix 2.
func TestIdentifiersAreShortenedAsInTheRFC(t *testing.T) {
	w, include := &codec{}, true
	w.oid(&OID{1, 3, 6, 1, 2, 1, 1, 1, 0}, &include)
	want := []byte{4, 2, 1, 0, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0}
	if d := cmp.Diff(want, w.b); d != "" {
		t.Error(d)
	}
}

// A master of another byte order says so in the header (RFC 2741, 6.1).
func TestBothByteOrdersAreRead(t *testing.T) {
	b := make([]byte, headerSize+8)
	b[0], b[1], b[2] = 1, byte(Response), 0
	binary.LittleEndian.PutUint32(b[4:], 5)
	binary.LittleEndian.PutUint32(b[16:], 8)
	binary.LittleEndian.PutUint16(b[headerSize+4:], uint16(NotOpen))
	p, err := Decode(b)
	if err != nil || p.Session != 5 || p.Error != NotOpen {
		t.Errorf("got %+v, %v", p, err)
	}
}

func TestDamagedMessagesAreRefused(t *testing.T) {
	whole := messages()[5].Encode()
	for n := range whole {
		if _, err := Decode(whole[:n]); err == nil {
			t.Errorf("%d of %d bytes were accepted as a message", n, len(whole))
		}
	}
	large := append([]byte(nil), whole...)
	binary.BigEndian.PutUint32(large[16:], MaxPayload+4)
	if _, err := payloadSize(large); err == nil {
		t.Error("a payload above the limit is accepted")
	}
	if _, err := Decode(append(whole, 0, 0, 0, 0)); !errors.Is(err, errShort) {
		t.Errorf("four bytes too many: %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	for _, m := range messages() {
		f.Add(m.Encode())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := Decode(b)
		if err != nil {
			return
		}
		again, err := Decode(p.Encode())
		if err != nil {
			t.Fatalf("a decoded PDU does not survive a round trip: %v\n%+v", err, p)
		}
		if d := cmp.Diff(p, again); d != "" {
			t.Fatal(d)
		}
	})
}
