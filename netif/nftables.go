package netif

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/netif/nlattr"
)

// nfConn is a netlink socket to nf_tables.
type nfConn struct {
	*conn
	dumped []byte // buffer of dump, allocated on first use
}

func dialNetfilter() (*nfConn, error) {
	c, err := dial(unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, fmt.Errorf("opening a netlink socket to nf_tables: %w", err)
	}
	return &nfConn{conn: c}, nil
}

// usualBuffer fits into a socket's default send buffer.
const usualBuffer = 100 << 10

// commit sends messages as one transaction: all take effect, or none does and
// the first error is returned.
func (c *nfConn) commit(messages []*nl.NetlinkRequest) error {
	x := exchange{first: c.seq + 2, errs: make([]error, len(messages)), waiting: make([]bool, len(messages)), left: len(messages)}
	begin, end := c.seq+1, c.seq+2+uint32(len(messages))
	c.seq = end
	c.wbuf = append(c.wbuf[:0], batchMark(unix.NFNL_MSG_BATCH_BEGIN, begin)...)
	for i, m := range messages {
		m.Seq = x.first + uint32(i)
		m.Flags |= unix.NLM_F_ACK
		x.waiting[i] = true
		c.wbuf = append(c.wbuf, m.Serialize()...)
		c.wbuf = padded(c.wbuf)
	}
	c.wbuf = append(c.wbuf, batchMark(unix.NFNL_MSG_BATCH_END, end)...)
	// A transaction is one message, which must fit into the buffer with its overhead
	// (netlink_sendmsg); the kernel gives twice what it is asked for.
	if len(c.wbuf) > usualBuffer {
		if unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, len(c.wbuf)) != nil {
			// A user namespace gets at most net.core.wmem_max. Sendto fails if that is too little.
			_ = unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_SNDBUF, len(c.wbuf))
		}
	}
	if err := unix.Sendto(c.fd, c.wbuf, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return fmt.Errorf("sending to the kernel: %w", err)
	}
	if err := c.await(&x, begin); err != nil {
		return err
	}
	return errors.Join(x.errs...)
}

// await collects the replies. A reply to the batch's begin marker fails all its requests.
func (c *nfConn) await(x *exchange, begin uint32) (refused error) {
	deadline := time.Now().Add(Timeout)
	for x.left > 0 && refused == nil {
		b, err := c.receive(deadline)
		if err != nil {
			return err
		}
		for m := range nlattr.Messages(b) {
			if m.Seq == begin && m.Type == unix.NLMSG_ERROR {
				refused = refusal(m)
			}
			x.answer(m)
		}
	}
	return refused
}

// receive returns the next datagram, which is valid until the next call.
func (c *nfConn) receive(deadline time.Time) ([]byte, error) {
	for {
		n, _, err := unix.Recvfrom(c.fd, c.rx.buf[0][:], 0)
		switch {
		case err == nil:
			return c.rx.buf[0][:n], nil
		case err == unix.EAGAIN || time.Now().After(deadline):
			return nil, errLate
		case err != unix.EINTR:
			return nil, fmt.Errorf("reading the kernel's answer: %w", err)
		}
	}
}

// read requests one object and calls attr for each of its attributes. The error is ENOENT if it
// does not exist.
func (c *nfConn) read(m *nl.NetlinkRequest, attr func(typ uint16, value []byte)) error {
	c.seq++
	m.Seq = c.seq
	if err := unix.Sendto(c.fd, m.Serialize(), 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return fmt.Errorf("sending to the kernel: %w", err)
	}
	deadline := time.Now().Add(Timeout)
	var refused error
	for done := false; !done; {
		b, err := c.receive(deadline)
		if err != nil {
			return err
		}
		for r := range nlattr.Messages(b) {
			switch {
			case r.Seq != m.Seq:
			case r.Type == unix.NLMSG_ERROR:
				done, refused = true, refusal(r)
			default:
				done = true
				for typ, v := range nlattr.All(r.Body[min(len(r.Body), nfgenmsg{}.Len()):]) {
					attr(typ, v)
				}
			}
		}
	}
	return refused
}

// dumpBuffer is the size of the largest datagram of a dump (netlink_dump).
const dumpBuffer = 32 << 10

// dump lists objects and calls attr for each of their attributes.
func (c *nfConn) dump(m *nl.NetlinkRequest, attr func(typ uint16, value []byte)) error {
	c.seq++
	m.Seq, m.Flags = c.seq, m.Flags|unix.NLM_F_DUMP
	if err := unix.Sendto(c.fd, m.Serialize(), 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return fmt.Errorf("sending to the kernel: %w", err)
	}
	if c.dumped == nil {
		c.dumped = make([]byte, dumpBuffer)
	}
	for interrupted := false; ; {
		n, _, err := unix.Recvfrom(c.fd, c.dumped, 0)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return fmt.Errorf("reading the kernel's reply: %w", err)
		}
		for r := range nlattr.Messages(c.dumped[:n]) {
			if r.Seq != m.Seq {
				continue
			}
			interrupted = interrupted || r.Flags&unix.NLM_F_DUMP_INTR != 0
			switch {
			case r.Type == unix.NLMSG_ERROR:
				return refusal(r)
			case r.Type == unix.NLMSG_DONE && interrupted:
				return netlink.ErrDumpInterrupted
			case r.Type == unix.NLMSG_DONE:
				return nil
			}
			for typ, v := range nlattr.All(r.Body[min(len(r.Body), nfgenmsg{}.Len()):]) {
				attr(typ, v)
			}
		}
	}
}

// batchMark is the message that begins or ends a transaction.
func batchMark(kind uint16, seq uint32) []byte {
	b := append(nlattr.AppendHeader(nil, kind, unix.NLM_F_REQUEST, seq), unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES)
	binary.NativeEndian.PutUint32(b, uint32(len(b)))
	return b
}

// nfgenmsg is the header of each message.
type nfgenmsg struct{ family uint8 }

func (m nfgenmsg) Len() int          { return 4 }
func (m nfgenmsg) Serialize() []byte { return []byte{m.family, unix.NFNETLINK_V0, 0, 0} }

// nfTable makes the messages about one table.
type nfTable struct {
	family uint8 // NFPROTO_*
	name   string
	sets   uint32 // sets created so far; each needs a unique ID
	counts bool   // rules have counters (nftables_counters)
}

func (t *nfTable) message(kind, flags int, attrs ...*nl.RtAttr) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|kind, flags)
	req.AddData(nfgenmsg{t.family})
	req.AddData(nfString(1, t.name)) // NFTA_..._TABLE, NFTA_TABLE_NAME
	for _, a := range attrs {
		req.AddData(a)
	}
	return req
}

// add creates the table, or does nothing if it exists.
func (t *nfTable) add() *nl.NetlinkRequest {
	return t.message(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE)
}

func (t *nfTable) remove() *nl.NetlinkRequest { return t.message(unix.NFT_MSG_DELTABLE, 0) }

// nfHook is the hook and priority of a base chain. The zero value means a regular chain.
type nfHook struct {
	number   uint32
	priority int
}

func (t *nfTable) chain(name string, hook *nfHook) *nl.NetlinkRequest {
	attrs := []*nl.RtAttr{nfString(unix.NFTA_CHAIN_NAME, name)}
	if hook != nil {
		attrs = append(attrs, nfString(unix.NFTA_CHAIN_TYPE, "filter"), nfUint32(unix.NFTA_CHAIN_POLICY, nfAccept),
			nfNest(unix.NFTA_CHAIN_HOOK, nfUint32(unix.NFTA_HOOK_HOOKNUM, hook.number), nfUint32(unix.NFTA_HOOK_PRIORITY, uint32(int32(hook.priority)))))
	}
	return t.message(unix.NFT_MSG_NEWCHAIN, unix.NLM_F_CREATE, attrs...)
}

// Verdicts of linux/netfilter.h.
const (
	nfDrop   = 0
	nfAccept = 1
)

// Types of keys as nft(8) numbers and shows them. A concatenation has six bits
// for each.
const (
	nfIPv4      = 7
	nfIPv6      = 8
	nfInterface = 20
	nfICMPv6    = 29
	nfService   = 13
	nfMark      = 19
)

// Numbers of linux/netfilter/nf_tables.h for concatenations with ranges.
const (
	nftSetConcat      = 0x80
	nftaSetExpr       = 17
	nftaSetElemKeyEnd = 10
	nftaSetDescConcat = 2
	nftaSetFieldLen   = 1
)

// hostByteOrder is nft(8)'s BYTEORDER_HOST_ENDIAN.
const hostByteOrder = 1

// nfSet is a set, or a map where it has a dataLen.
type nfSet struct {
	name              string
	keyType, keyLen   uint32
	dataType, dataLen uint32
	flags             uint32
	fields            []uint32 // bytes of each part of a concatenation that has ranges
	counts            bool     // each element
}

func (t *nfTable) set(s nfSet) *nl.NetlinkRequest {
	t.sets++
	attrs := []*nl.RtAttr{
		nfString(unix.NFTA_SET_NAME, s.name), nfUint32(unix.NFTA_SET_FLAGS, s.flags),
		nfUint32(unix.NFTA_SET_KEY_TYPE, s.keyType), nfUint32(unix.NFTA_SET_KEY_LEN, s.keyLen), nfUint32(unix.NFTA_SET_ID, t.sets),
	}
	// nft(8) reads from these in which byte order to show a key and a value:
	// NFTNL_UDATA_SET_KEYBYTEORDER, then _DATABYTEORDER.
	var udata []byte
	for n, ofHost := range []bool{s.keyType == nfInterface, s.dataLen != 0} {
		if ofHost {
			udata = binary.NativeEndian.AppendUint32(append(udata, byte(n), 4), hostByteOrder)
		}
	}
	if udata != nil {
		attrs = append(attrs, nl.NewRtAttr(unix.NFTA_SET_USERDATA, udata))
	}
	if s.dataLen != 0 {
		attrs = append(attrs, nfUint32(unix.NFTA_SET_DATA_TYPE, s.dataType), nfUint32(unix.NFTA_SET_DATA_LEN, s.dataLen))
	}
	if s.fields != nil {
		var sizes []*nl.RtAttr
		for _, n := range s.fields {
			sizes = append(sizes, nfNest(unix.NFTA_LIST_ELEM, nfUint32(nftaSetFieldLen, n)))
		}
		attrs = append(attrs, nfNest(unix.NFTA_SET_DESC, nfNest(nftaSetDescConcat, sizes...)))
	}
	if s.counts {
		attrs = append(attrs, nfNest(nftaSetExpr, nfString(unix.NFTA_EXPR_NAME, "counter"), nfNest(unix.NFTA_EXPR_DATA)))
	}
	return t.message(unix.NFT_MSG_NEWSET, unix.NLM_F_CREATE, attrs...)
}

// nfElement is a key of a set, or the first and the last one, with a value in a map.
type nfElement struct{ key, last, data []byte }

// elementsAtOnce keeps a message below 64 KiB, the most a nested attribute can
// hold.
const elementsAtOnce = 500

// elements adds elements to a set, or removes them with NFT_MSG_DELSETELEM.
func (t *nfTable) elements(kind int, set string, all []nfElement) (out []*nl.NetlinkRequest) {
	flags := 0
	if kind == unix.NFT_MSG_NEWSETELEM {
		flags = unix.NLM_F_CREATE
	}
	for some := range slices.Chunk(all, elementsAtOnce) {
		var list []*nl.RtAttr
		for _, e := range some {
			var parts []*nl.RtAttr
			for n, value := range [][]byte{e.key, e.last, e.data} {
				if value != nil {
					typ := []int{unix.NFTA_SET_ELEM_KEY, nftaSetElemKeyEnd, unix.NFTA_SET_ELEM_DATA}[n]
					parts = append(parts, nfNest(typ, nl.NewRtAttr(unix.NFTA_DATA_VALUE, value)))
				}
			}
			list = append(list, nfNest(unix.NFTA_LIST_ELEM, parts...))
		}
		out = append(out, t.message(kind, flags, nfString(unix.NFTA_SET_ELEM_LIST_SET, set), nfNest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, list...)))
	}
	return out
}

// rule appends a rule; its last expression is the verdict.
func (t *nfTable) rule(chain string, expressions ...*nl.RtAttr) *nl.NetlinkRequest {
	if t.counts {
		expressions = slices.Insert(slices.Clone(expressions), len(expressions)-1, nfExpression("counter"))
	}
	return t.message(unix.NFT_MSG_NEWRULE, unix.NLM_F_CREATE|unix.NLM_F_APPEND,
		nfString(unix.NFTA_RULE_CHAIN, chain), nfNest(unix.NFTA_RULE_EXPRESSIONS, expressions...))
}

func nfString(kind int, s string) *nl.RtAttr { return nl.NewRtAttr(kind, nl.ZeroTerminated(s)) }

func nfUint32(kind int, v uint32) *nl.RtAttr {
	return nl.NewRtAttr(kind, binary.BigEndian.AppendUint32(nil, v))
}

func nfNest(kind int, children ...*nl.RtAttr) *nl.RtAttr {
	a := nl.NewRtAttr(kind|unix.NLA_F_NESTED, nil)
	for _, c := range children {
		a.AddChild(c)
	}
	return a
}

func nfExpression(name string, attrs ...*nl.RtAttr) *nl.RtAttr {
	return nfNest(unix.NFTA_LIST_ELEM, nfString(unix.NFTA_EXPR_NAME, name), nfNest(unix.NFTA_EXPR_DATA, attrs...))
}

// Registers: 1 to 4 of 16 bytes each hold what is compared and looked up.
const (
	reg1 = unix.NFT_REG_1
	reg2 = unix.NFT_REG_2
)

func nfPayload(base, offset, length uint32) *nl.RtAttr {
	return nfExpression("payload", nfUint32(unix.NFTA_PAYLOAD_DREG, reg1), nfUint32(unix.NFTA_PAYLOAD_BASE, base),
		nfUint32(unix.NFTA_PAYLOAD_OFFSET, offset), nfUint32(unix.NFTA_PAYLOAD_LEN, length))
}

func nfMeta(key, reg uint32) *nl.RtAttr {
	return nfExpression("meta", nfUint32(unix.NFTA_META_DREG, reg), nfUint32(unix.NFTA_META_KEY, key))
}

func nfEqual(value []byte) *nl.RtAttr {
	return nfExpression("cmp", nfUint32(unix.NFTA_CMP_SREG, reg1), nfUint32(unix.NFTA_CMP_OP, unix.NFT_CMP_EQ),
		nfNest(unix.NFTA_CMP_DATA, nl.NewRtAttr(unix.NFTA_DATA_VALUE, value)))
}

// nfMask keeps the bits of register 1 that mask has.
func nfMask(mask []byte) *nl.RtAttr {
	return nfExpression("bitwise", nfUint32(unix.NFTA_BITWISE_SREG, reg1), nfUint32(unix.NFTA_BITWISE_DREG, reg1),
		nfUint32(unix.NFTA_BITWISE_LEN, uint32(len(mask))),
		nfNest(unix.NFTA_BITWISE_MASK, nl.NewRtAttr(unix.NFTA_DATA_VALUE, mask)),
		nfNest(unix.NFTA_BITWISE_XOR, nl.NewRtAttr(unix.NFTA_DATA_VALUE, make([]byte, len(mask)))))
}

func nfLookup(set string) *nl.RtAttr {
	return nfExpression("lookup", nfString(unix.NFTA_LOOKUP_SET, set), nfUint32(unix.NFTA_LOOKUP_SREG, reg1))
}

// nfMap replaces register 2 by what the map has for it.
func nfMap(set string) *nl.RtAttr {
	return nfExpression("lookup", nfString(unix.NFTA_LOOKUP_SET, set), nfUint32(unix.NFTA_LOOKUP_SREG, reg2), nfUint32(unix.NFTA_LOOKUP_DREG, reg2))
}

// nfDuplicate sends a copy to the address in register 1 by the interface in 2.
func nfDuplicate() *nl.RtAttr {
	const sregAddr, sregDev = 1, 2 // NFTA_DUP_*
	return nfExpression("dup", nfUint32(sregAddr, reg1), nfUint32(sregDev, reg2))
}

func nfVerdict(code int32, chain string) *nl.RtAttr {
	verdict := []*nl.RtAttr{nfUint32(unix.NFTA_VERDICT_CODE, uint32(code))}
	if chain != "" {
		verdict = append(verdict, nfString(unix.NFTA_VERDICT_CHAIN, chain))
	}
	return nfExpression("immediate", nfUint32(unix.NFTA_IMMEDIATE_DREG, unix.NFT_REG_VERDICT),
		nfNest(unix.NFTA_IMMEDIATE_DATA, nfNest(unix.NFTA_DATA_VERDICT, verdict...)))
}
