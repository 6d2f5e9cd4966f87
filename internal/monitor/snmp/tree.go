package snmp

import (
	"net/netip"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/monitor/agentx"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

type (
	oid   = agentx.OID
	value = agentx.Value
)

// column is a table column or a scalar.
type column struct {
	root  oid
	index []oid                                        // of its rows, sorted
	get   func(row int) value                          // returns the zero value for a missing object
	set   func(row int, v value) (agentxError, func()) // nil: read only
}

// tree is all columns, sorted. No column's OID is a prefix of another's.
type tree struct{ columns []column }

// cell is one column of a table whose rows are of type T.
type cell[T any] struct {
	id  uint32
	get func(r *T) value
}

// add puts a table into the tree; at is its entry, and index has the sorted indexes of its rows.
func add[T any](t *tree, at oid, index []oid, rows []T, cells []cell[T]) {
	for _, c := range cells {
		t.columns = append(t.columns, column{root: at.Add(c.id), index: index, get: func(row int) value { return c.get(&rows[row]) }})
	}
}

// indexed holds the rows of a table that is indexed by a list number and a position in that list.
type indexed[T any] struct {
	rows []T
	at   []oid
	last [2]uint32
}

// add appends rows to a list.
func (x *indexed[T]) add(list int, rows ...T) {
	if uint32(list) != x.last[0] {
		x.last = [2]uint32{uint32(list)}
	}
	for _, r := range rows {
		x.last[1]++
		x.rows, x.at = append(x.rows, r), append(x.at, oid{x.last[0], x.last[1]})
	}
}

func (t *tree) sort() {
	slices.SortFunc(t.columns, func(a, b column) int { return a.root.Compare(b.root) })
}

func (t *tree) find(name oid) (c *column, row int, known bool) {
	n := sort.Search(len(t.columns), func(i int) bool { return t.columns[i].root.Compare(name) > 0 }) - 1
	if n < 0 || !name.Under(t.columns[n].root) {
		return nil, 0, false
	}
	c = &t.columns[n]
	row, here := slices.BinarySearchFunc(c.index, name[len(c.root):], oid.Compare)
	if !here {
		row = -1
	}
	return c, row, true
}

func (t *tree) Get(name oid) value {
	c, row, known := t.find(name)
	if !known {
		return value{Type: agentx.NoSuchObject}
	}
	if row >= 0 {
		if v := c.get(row); v.Type != 0 {
			return v
		}
	}
	return value{Type: agentx.NoSuchInstance}
}

// Next returns the first object after start (or at it, with include) and before end.
func (t *tree) Next(start oid, include bool, end oid) (agentx.VarBind, bool) {
	n := max(0, sort.Search(len(t.columns), func(i int) bool { return t.columns[i].root.Compare(start) > 0 })-1)
	for ; n < len(t.columns); n++ {
		c := &t.columns[n]
		if len(end) > 0 && c.root.Compare(end) >= 0 {
			break
		}
		row := 0
		switch {
		case start.Under(c.root):
			at, here := slices.BinarySearchFunc(c.index, start[len(c.root):], oid.Compare)
			if row = at; here && !include {
				row++
			}
		case c.root.Compare(start) < 0:
			continue // all of it is before start
		}
		for ; row < len(c.index); row++ {
			if v := c.get(row); v.Type != 0 {
				name := c.root.Add(c.index[row]...)
				return agentx.VarBind{Name: name, Value: v}, len(end) == 0 || name.Compare(end) < 0
			}
		}
	}
	return agentx.VarBind{}, false
}

// Constructors for values with keepalived's types. absent is a missing object.
var absent = value{}

func integer[N ~int | ~int32 | ~int64](n N) value {
	return value{Type: agentx.Integer, Number: uint64(uint32(int32(n)))}
}

func gauge[N ~int | ~int64 | ~uint | ~uint16 | ~uint32 | ~uint64](n N) value {
	return value{Type: agentx.Gauge32, Number: uint64(uint32(n))}
}
func counter32(n uint64) value { return value{Type: agentx.Counter32, Number: n & 0xffffffff} }
func counter64(n uint64) value { return value{Type: agentx.Counter64, Number: n} }

func ticks(d time.Duration) value {
	return value{Type: agentx.TimeTicks, Number: uint64(uint32(max(0, d) / (10 * time.Millisecond)))}
}
func text(s string) value { return value{Type: agentx.OctetString, Bytes: []byte(s)} }

// optionalText is a text that is absent when empty.
func optionalText(s string) value { return when(s != "", text(s)) }

func octets(b []byte) value { return value{Type: agentx.OctetString, Bytes: b} }

// address is an address in network order; absent where there is none.
func address(a netip.Addr) value { return when(a.IsValid(), octets(a.AsSlice())) }

// ipv4 is an IpAddress; 0.0.0.0 where there is none.
func ipv4(a netip.Addr) value {
	b := [4]byte{}
	if a.Is4() {
		b = a.As4()
	}
	return value{Type: agentx.IPAddress, Bytes: b[:]}
}

// family is InetAddressType: 1 for IPv4, 2 for IPv6.
func family(a netip.Addr) value { return when(a.IsValid(), integer(phrase.Either(a.Is4(), 1, 2))) }

// yes is a TruthValue, and what the MIB calls enabled: 1, else 2.
func yes(on bool) value { return integer(phrase.Either(on, 1, 2)) }

func when(there bool, v value) value { return phrase.Either(there, v, absent) }

// parse reads an address of a snapshot, which may have a zone or a length.
func parse(s string) netip.Addr {
	s, _, _ = strings.Cut(s, "/")
	a, _ := netip.ParseAddr(s)
	return a.WithZone("").Unmap()
}

func secondsOf(t time.Duration) int64 { return int64(t / time.Second) }

// numbered returns the indexes 1 to n.
func numbered(n int) []oid {
	out := make([]oid, n)
	for i := range out {
		out[i] = oid{uint32(i + 1)}
	}
	return out
}

type agentxError = agentx.Error

const (
	notWritable = agentx.NotWritable
	noAccess    = agentx.NoAccess
)

// octet returns the low 8 bits of a written INTEGER, as keepalived does: -1 becomes 255, and 257
// becomes 1. A result outside the bounds is an error.
func octet(v value, least, most int) (int, agentxError) {
	n := int(v.Int()) & 0xff
	switch {
	case v.Type != agentx.Integer:
		return n, agentx.WrongType
	case n < least || n > most:
		return n, agentx.WrongValue
	}
	return n, agentx.NoError
}

// writes returns the change for each variable; at is the index of the first that cannot be written.
func (t *tree) writes(vars []agentx.VarBind) (do []func(), code agentxError, at int) {
	for n, v := range vars {
		c, row, known := t.find(v.Name)
		switch {
		case !known || row < 0 || c.set == nil:
			return nil, agentx.NotWritable, n
		}
		check, change := c.set(row, v.Value)
		if check != agentx.NoError {
			return nil, check, n
		}
		do = append(do, change)
	}
	return do, agentx.NoError, 0
}
