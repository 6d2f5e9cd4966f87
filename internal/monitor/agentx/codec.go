package agentx

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// codec writes a message in network byte order, or reads one. Its methods list the fields in order,
// so each layout is defined once. After the first error it reads zeros.
type codec struct {
	b       []byte // written so far, or what is left to read
	reading bool
	little  bool // byte order of what is read
	err     error
}

// fail records a decoding error.
func (c *codec) fail(err error) {
	if c.reading && c.err == nil {
		c.b, c.err = nil, err
	}
}

func (c *codec) take(n int) []byte {
	if n > len(c.b) {
		c.fail(errShort)
		return make([]byte, min(n, 8))
	}
	out := c.b[:n]
	c.b = c.b[n:]
	return out
}

// number codes an integer of size bytes.
func number[T ~uint8 | ~uint16 | ~uint32 | ~uint64](c *codec, size int, v *T) {
	if !c.reading {
		c.b = append(c.b, binary.BigEndian.AppendUint64(nil, uint64(*v))[8-size:]...)
		return
	}
	n := uint64(0)
	for i, x := range c.take(size) {
		if c.little {
			n |= uint64(x) << (8 * i)
		} else {
			n = n<<8 | uint64(x)
		}
	}
	*v = T(n)
}

// quad codes four bytes; those without a field are reserved.
func (c *codec) quad(fields ...*byte) {
	for n := range 4 {
		v := new(byte)
		if n < len(fields) {
			v = fields[n]
		}
		number(c, 1, v)
	}
}

// text codes an octet string (RFC 2741, 5.3), padded to a multiple of four.
func text[T ~string | ~[]byte](c *codec, s *T) {
	size := uint32(len(*s))
	number(c, 4, &size)
	switch {
	case !c.reading:
		c.b = append(append(c.b, *s...), make([]byte, -len(*s)&3)...)
	case uint64(size) > uint64(len(c.b)):
		c.fail(errShort)
	default:
		*s = T(c.take(int(size)))
		c.take(-int(size) & 3)
	}
}

// oid codes an object identifier (RFC 2741, 5.1), with the include flag of a range if one is given.
// The prefix 1.3.6.1.N takes one byte.
func (c *codec) oid(o *OID, include *bool) {
	var n, prefix, flag byte
	if include != nil && *include {
		flag = 1
	}
	parts := *o
	if !c.reading {
		if len(parts) >= internetPrefixParts && parts[0] == 1 && parts[1] == 3 && parts[2] == 6 && parts[3] == 1 && parts[4] > 0 && parts[4] < 256 {
			prefix, parts = byte(parts[4]), parts[internetPrefixParts:]
		}
		n = byte(len(parts))
	}
	c.quad(&n, &prefix, &flag)
	if c.reading {
		if include != nil {
			*include = flag != 0
		}
		if n > maxParts {
			c.fail(fmt.Errorf("object identifier has %d parts, but the limit is %d", n, maxParts))
		}
		if c.err != nil || n == 0 && prefix == 0 {
			return
		}
		whole := make(OID, 0, int(n)+internetPrefixParts)
		if prefix != 0 {
			whole = append(whole, 1, 3, 6, 1, uint32(prefix))
		}
		*o = whole[:len(whole)+int(n)]
		parts = (*o)[len(whole):]
	}
	for i := range parts {
		number(c, 4, &parts[i])
	}
}

// rest codes a list that extends to the end of the message.
func rest[T any](c *codec, all *[]T, one func(*T)) {
	for i := 0; c.reading && c.err == nil && len(c.b) > 0 || !c.reading && i < len(*all); i++ {
		if c.reading {
			*all = append(*all, *new(T))
		}
		one(&(*all)[i])
	}
}

func (c *codec) searchRange(r *SearchRange) {
	c.oid(&r.Start, &r.Include)
	c.oid(&r.End, nil)
}

func (c *codec) varBind(v *VarBind) {
	number(c, 2, &v.Type)
	number(c, 2, new(uint16)) // reserved
	c.oid(&v.Name, nil)
	switch v.Type {
	case Integer, Counter32, Gauge32, TimeTicks:
		number(c, 4, &v.Number)
	case Counter64:
		number(c, 8, &v.Number)
	case OctetString, IPAddress, Opaque:
		text(c, &v.Bytes)
	case ObjectID:
		c.oid(&v.ID, nil)
	case Null, NoSuchObject, NoSuchInstance, EndOfMIBView:
	default:
		c.fail(fmt.Errorf("unknown value type %d", v.Type))
	}
}

// body is what follows the header and the context.
func (c *codec) body(p *PDU) {
	switch p.Kind {
	case Open:
		c.quad(&p.Timeout)
		c.oid(&p.ID, nil)
		text(c, &p.Text)
	case Close:
		c.quad(&p.Reason)
	case Register:
		upTo := byte(0)
		if c.quad(&p.Timeout, &p.Priority, &upTo); upTo != 0 {
			c.fail(errors.New("subtree ranges are not supported"))
		}
		c.oid(&p.ID, nil)
	case AddAgentCaps:
		c.oid(&p.ID, nil)
		text(c, &p.Text)
	case Get, GetNext, GetBulk:
		if p.Kind == GetBulk {
			number(c, 2, &p.NonRepeat)
			number(c, 2, &p.MaxRepeat)
		}
		rest(c, &p.Ranges, c.searchRange)
	case Response:
		number(c, 4, &p.UpTime)
		number(c, 2, &p.Error)
		number(c, 2, &p.Index)
		rest(c, &p.Vars, c.varBind)
	case TestSet, Notify:
		rest(c, &p.Vars, c.varBind)
	case CommitSet, UndoSet, CleanupSet, Ping:
	default:
		c.fail(errors.New("unknown PDU type"))
	}
}
