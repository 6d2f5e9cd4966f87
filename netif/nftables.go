package netif

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// nftConn changes nftables through google/nftables. Queries use a socket of their own, because the
// library does not return a table's handle or a chain's number of rules.
type nftConn struct {
	*nfConn
	batch  *nftables.Conn // collects the changes until commit
	socket *netlink.Conn  // of batch
}

// maxTransaction is the size of the socket's buffers in bytes, which is a limit and reserves no
// memory. A transaction must fit into them. A user namespace gets at most net.core.wmem_max.
const maxTransaction = 64 << 20

func dialNFTables() (*nftConn, error) {
	queries, err := dialNetfilter()
	if err != nil {
		return nil, err
	}
	c := &nftConn{nfConn: queries}
	// With a socket option, the library leaves the size of the buffers to its caller.
	c.batch, err = nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(socket *netlink.Conn) error {
		c.socket = socket
		return errors.Join(socket.SetWriteBuffer(maxTransaction), socket.SetReadBuffer(maxTransaction),
			socket.SetOption(netlink.ExtendedAcknowledge, true))
	}))
	if err != nil {
		if c.socket != nil {
			c.socket.Close()
		}
		queries.close()
		return nil, fmt.Errorf("opening a netlink socket to nf_tables: %w", err)
	}
	return c, nil
}

func (c *nftConn) close() error { return errors.Join(c.socket.Close(), c.nfConn.close()) }

// commit sends the collected changes as one transaction: all take effect, or none does and the
// first error is returned.
func (c *nftConn) commit() error {
	// Only sending can wait, because the library reads just the replies that are queued. Do not set a
	// read deadline: once it has passed, the library would try to read such a reply forever.
	_ = c.socket.SetWriteDeadline(time.Now().Add(Timeout)) // on a closed socket, Flush fails too
	err := c.batch.Flush()
	// Operators need the kernel's reason, and not the library's account of the exchange.
	refused, ok := errors.AsType[*netlink.OpError](err)
	switch {
	case !ok:
		return err
	case refused.Message != "":
		return fmt.Errorf("%w (%s)", refused.Err, refused.Message)
	}
	return refused.Err
}

// nfTable adds changes of one table to the next transaction. The library returns its encoding errors
// from commit too, so they are not checked here.
type nfTable struct {
	conn   *nftConn
	family uint8 // NFPROTO_*
	name   string
	counts bool // rules have counters (nftables_counters)
}

func (t *nfTable) table() *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamily(t.family), Name: t.name}
}

// query returns a request for nfConn.read or nfConn.dump.
func (t *nfTable) query(kind int, attrs ...*nl.RtAttr) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|kind, 0)
	req.AddData(nfgenmsg{t.family})
	req.AddData(nfString(unix.NFTA_TABLE_NAME, t.name)) // every object names its table by this number
	for _, a := range attrs {
		req.AddData(a)
	}
	return req
}

// add creates the table, or does nothing if it exists.
func (t *nfTable) add() { t.conn.batch.AddTable(t.table()) }

// remove deletes the table if it exists. DestroyTable would need Linux 6.3.
func (t *nfTable) remove() {
	t.add()
	t.conn.batch.DelTable(t.table())
}

// baseChain creates a filter chain on a hook, with the policy accept.
func (t *nfTable) baseChain(name string, hook *nftables.ChainHook, priority int) {
	t.conn.batch.AddChain(&nftables.Chain{
		Table: t.table(), Name: name, Type: nftables.ChainTypeFilter,
		Hooknum: hook, Priority: new(nftables.ChainPriority(priority)), Policy: new(nftables.ChainPolicyAccept),
	})
}

// chain creates a chain that only a jump reaches.
func (t *nfTable) chain(name string) {
	t.conn.batch.AddChain(&nftables.Chain{Table: t.table(), Name: name})
}

// set creates a set or a map with its elements.
func (t *nfTable) set(s nftables.Set, elements []nftables.SetElement) {
	s.Table = t.table()
	// nft(8) needs the byte order to show interfaces and marks.
	if s.KeyType == nftables.TypeIFIndex {
		s.KeyByteOrder = binaryutil.NativeEndian
	}
	if s.IsMap {
		s.DataByteOrder = binaryutil.NativeEndian
	}
	_ = t.conn.batch.AddSet(&s, nil) // given the elements, it would limit a constant set's size
	t.addElements(s.Name, elements)
}

func (t *nfTable) addElements(set string, elements []nftables.SetElement) {
	_ = t.conn.batch.SetAddElements(&nftables.Set{Table: t.table(), Name: set}, elements)
}

func (t *nfTable) removeElements(set string, elements []nftables.SetElement) {
	_ = t.conn.batch.SetDeleteElements(&nftables.Set{Table: t.table(), Name: set}, elements)
}

// rule appends a rule; its last expression is the verdict.
func (t *nfTable) rule(chain string, expressions ...expr.Any) {
	if t.counts {
		expressions = slices.Insert(slices.Clone(expressions), len(expressions)-1, expr.Any(&expr.Counter{}))
	}
	t.conn.batch.AddRule(&nftables.Rule{Table: t.table(), Chain: &nftables.Chain{Name: chain}, Exprs: expressions})
}

// Registers: 1 to 4 of 16 bytes each hold what is compared and looked up.
const (
	reg1 = unix.NFT_REG_1
	reg2 = unix.NFT_REG_2
)

const networkHeader, transportHeader = expr.PayloadBaseNetworkHeader, expr.PayloadBaseTransportHeader

func nfPayload(base expr.PayloadBase, offset, length uint32) expr.Any {
	return &expr.Payload{DestRegister: reg1, Base: base, Offset: offset, Len: length}
}

// nfPort loads the port at an offset of the transport header into a register.
func nfPort(offset, reg uint32) expr.Any {
	return &expr.Payload{DestRegister: reg, Base: transportHeader, Offset: offset, Len: 2}
}

func nfMeta(key expr.MetaKey, reg uint32) expr.Any { return &expr.Meta{Key: key, Register: reg} }

func nfEqual(value []byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: reg1, Data: value} }

// nfMask keeps the bits of register 1 that mask has.
func nfMask(mask []byte) expr.Any {
	return &expr.Bitwise{SourceRegister: reg1, DestRegister: reg1, Len: uint32(len(mask)), Mask: mask, Xor: make([]byte, len(mask))}
}

func nfLookup(set string) expr.Any { return &expr.Lookup{SetName: set, SourceRegister: reg1} }

// nfMap replaces the key that begins in a register by the map's value for it.
func nfMap(set string, reg uint32) expr.Any {
	return &expr.Lookup{SetName: set, SourceRegister: reg, DestRegister: reg, IsDestRegSet: true}
}

func nfDrop() expr.Any { return &expr.Verdict{Kind: expr.VerdictDrop} }
