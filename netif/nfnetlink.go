package netif

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
)

// nfConn is a netlink socket to netfilter, for connection tracking and for queries about nftables.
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

// nfgenmsg is the header of each message.
type nfgenmsg struct{ family uint8 }

func (m nfgenmsg) Len() int          { return 4 }
func (m nfgenmsg) Serialize() []byte { return []byte{m.family, unix.NFNETLINK_V0, 0, 0} }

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
