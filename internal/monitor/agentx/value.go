package agentx

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// OID is an SNMP object identifier.
type OID []uint32

// Compare orders as SNMP does: part by part, the shorter one first.
func (o OID) Compare(p OID) int { return slices.Compare(o, p) }

// Under reports whether o is root or a descendant of it.
func (o OID) Under(root OID) bool { return len(o) >= len(root) && slices.Equal(o[:len(root)], root) }

// Add returns a copy of o with parts appended.
func (o OID) Add(parts ...uint32) OID { return append(slices.Clip(slices.Clone(o)), parts...) }

// String returns the dotted form, with a leading dot.
func (o OID) String() string {
	var b strings.Builder
	for _, n := range o {
		b.WriteString("." + strconv.FormatUint(uint64(n), 10))
	}
	return b.String()
}

// Type is the type of a value on the wire (RFC 2741, 5.4).
type Type uint16

// The value types. The last three are the exceptions for a missing value.
const (
	Integer        Type = 2
	OctetString    Type = 4
	Null           Type = 5
	ObjectID       Type = 6
	IPAddress      Type = 64
	Counter32      Type = 65
	Gauge32        Type = 66
	TimeTicks      Type = 67
	Opaque         Type = 68
	Counter64      Type = 70
	NoSuchObject   Type = 128
	NoSuchInstance Type = 129
	EndOfMIBView   Type = 130
)

// Value is a typed value. The type selects the field: Bytes for strings and addresses, ID for
// object identifiers, and Number for all numbers (an Integer in two's complement). The zero Value
// means no value.
type Value struct {
	Type   Type
	Number uint64
	Bytes  []byte
	ID     OID
}

// Int returns the signed value of an Integer.
func (v Value) Int() int32 { return int32(uint32(v.Number)) }

// VarBind is an object's name and value.
type VarBind struct {
	Name OID
	Value
}

// SearchRange is one request of a Get or GetNext: the first object after Start (or at it, with
// Include) and before End. An empty End means no limit.
type SearchRange struct {
	Start, End OID
	Include    bool
}

// Kind is the type of a PDU (RFC 2741, 6.1).
type Kind byte

// The PDU types that a subagent sends or receives.
const (
	Open         Kind = 1
	Close        Kind = 2
	Register     Kind = 3
	Get          Kind = 5
	GetNext      Kind = 6
	GetBulk      Kind = 7
	TestSet      Kind = 8
	CommitSet    Kind = 9
	UndoSet      Kind = 10
	CleanupSet   Kind = 11
	Notify       Kind = 12
	Ping         Kind = 13
	AddAgentCaps Kind = 16
	Response     Kind = 18
)

// Error is the status of a Response: SNMP's own, or from 256 on AgentX's.
type Error uint16

// The error codes of RFC 3416 and RFC 2741 that a subagent needs.
const (
	NoError             Error = 0
	GenErr              Error = 5
	NoAccess            Error = 6
	WrongType           Error = 7
	WrongValue          Error = 10
	NoCreation          Error = 11
	CommitFailed        Error = 14
	NotWritable         Error = 17
	NotOpen             Error = 257
	DuplicateRegister   Error = 263
	ParseError          Error = 266
	headerSize                = 20
	flagNonDefault            = 1 << 3
	flagNetworkOrder          = 1 << 4
	protocolVersion           = 1
	internetPrefixParts       = 5 // 1.3.6.1.N
)

// MaxPayload is the largest payload in bytes that is read: snmpd itself sends at most 64 KiB.
const MaxPayload = 256 << 10

// maxParts is SNMP's limit for identifiers (RFC 2578, 3.5).
const maxParts = 128

// PDU is one AgentX message. Kind selects which of the fields after the header are used.
type PDU struct {
	Kind        Kind
	Session     uint32
	Transaction uint32
	Packet      uint32

	Context   string
	Timeout   byte   // Open, Register: seconds, 0 for the master's default
	Priority  byte   // Register
	ID        OID    // Open, AddAgentCaps; the subtree of Register
	Text      string // Open, AddAgentCaps
	Reason    byte   // Close
	Ranges    []SearchRange
	NonRepeat uint16 // GetBulk
	MaxRepeat uint16
	Vars      []VarBind // TestSet, Notify, Response

	UpTime uint32 // Response: hundredths of a second
	Error  Error
	Index  uint16 // of the variable that the error is about, from 1
}

// payloadSize returns the length of the payload that follows a header.
func payloadSize(header []byte) (int, error) {
	if header[0] != protocolVersion {
		return 0, fmt.Errorf("unsupported AgentX version %d", header[0])
	}
	n := order(header[2]).Uint32(header[16:])
	if n > MaxPayload || n%4 != 0 {
		return 0, fmt.Errorf("invalid payload length %d; it must be a multiple of four and at most %d", n, MaxPayload)
	}
	return int(n), nil
}

func order(flags byte) binary.ByteOrder {
	if flags&flagNetworkOrder != 0 {
		return binary.BigEndian
	}
	return binary.LittleEndian
}

// Encode writes the message in network byte order.
func (p *PDU) Encode() []byte {
	c := &codec{b: make([]byte, headerSize, 128)}
	flags := byte(flagNetworkOrder)
	if p.Context != "" {
		flags |= flagNonDefault
		text(c, &p.Context)
	}
	c.body(p)
	h := c.b[:headerSize]
	h[0], h[1], h[2], h[3] = protocolVersion, byte(p.Kind), flags, 0
	binary.BigEndian.PutUint32(h[4:], p.Session)
	binary.BigEndian.PutUint32(h[8:], p.Transaction)
	binary.BigEndian.PutUint32(h[12:], p.Packet)
	binary.BigEndian.PutUint32(h[16:], uint32(len(c.b)-headerSize))
	return c.b
}

// Decode parses one complete message, in either byte order.
func Decode(b []byte) (*PDU, error) {
	if len(b) < headerSize {
		return nil, errShort
	}
	n, err := payloadSize(b)
	if err != nil {
		return nil, err
	}
	if len(b) != headerSize+n {
		return nil, errShort
	}
	o := order(b[2])
	p := &PDU{Kind: Kind(b[1]), Session: o.Uint32(b[4:]), Transaction: o.Uint32(b[8:]), Packet: o.Uint32(b[12:])}
	c := &codec{b: b[headerSize:], reading: true, little: b[2]&flagNetworkOrder == 0}
	if b[2]&flagNonDefault != 0 {
		text(c, &p.Context)
	}
	c.body(p)
	if len(c.b) != 0 {
		c.fail(fmt.Errorf("%d trailing bytes", len(c.b)))
	}
	if c.err != nil {
		return nil, fmt.Errorf("AgentX PDU of type %d: %w", p.Kind, c.err)
	}
	return p, nil
}

var errShort = errors.New("truncated message")
