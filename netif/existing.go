package netif

import (
	"encoding/binary"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
)

// ifaProto is IFA_PROTO of linux/if_addr.h, which records who added an address. Kernels before 5.18
// ignore it.
const ifaProto = 11

// existingAddress is an address as the kernel has it.
type existingAddress struct {
	index     int
	prefix    netip.Prefix // a host prefix if the address has a peer
	peer      netip.Prefix // the zero Prefix: none
	broadcast netip.Addr
	label     string
	scope     int
	flags     uint32
	preferred uint32 // lifetime in seconds
	proto     uint8
}

// addresses returns all addresses of both families, in kernel order.
func (k *Kernel) addresses() ([]existingAddress, error) {
	return complete(func() ([]existingAddress, error) {
		var out []existingAddress
		err := k.batch.dump(unix.RTM_GETADDR, make([]byte, unix.SizeofIfAddrmsg), func(m nlattr.Message) {
			if a, ok := readAddress(m.Body); ok && m.Type == unix.RTM_NEWADDR {
				out = append(out, a)
			}
		})
		return out, err
	})
}

// readAddress reads the body of RTM_NEWADDR or RTM_DELADDR.
func readAddress(body []byte) (a existingAddress, ok bool) {
	if len(body) < unix.SizeofIfAddrmsg {
		return a, false
	}
	bits := int(body[1])
	a.flags, a.scope, a.preferred = uint32(body[2]), int(body[3]), forever
	a.index = int(binary.NativeEndian.Uint32(body[4:]))
	var local, address netip.Addr
	for typ, v := range nlattr.All(body[unix.SizeofIfAddrmsg:]) {
		switch {
		case typ == unix.IFA_LOCAL:
			local, _ = netip.AddrFromSlice(v)
		case typ == unix.IFA_ADDRESS:
			address, _ = netip.AddrFromSlice(v)
		case typ == unix.IFA_BROADCAST:
			a.broadcast, _ = netip.AddrFromSlice(v)
		case typ == unix.IFA_LABEL:
			a.label = unix.ByteSliceToString(v)
		case typ == ifaProto && len(v) > 0:
			a.proto = v[0]
		case len(v) < 4:
		case typ == unix.IFA_FLAGS:
			a.flags = binary.NativeEndian.Uint32(v)
		case typ == unix.IFA_CACHEINFO:
			a.preferred = binary.NativeEndian.Uint32(v)
		}
	}
	// With a peer the prefix length is the peer's, and the local address stands
	// alone. IPv6 without a peer has no IFA_LOCAL.
	switch {
	case !local.IsValid():
		a.prefix = netip.PrefixFrom(address, bits)
	case address.IsValid() && address != local:
		a.prefix, a.peer = netip.PrefixFrom(local, local.BitLen()), netip.PrefixFrom(address, bits)
	default:
		a.prefix = netip.PrefixFrom(local, bits)
	}
	return a, a.prefix.IsValid()
}

// dumpRoom holds one datagram of a dump: the kernel fills at most 32 KiB.
const dumpRoom = 64 << 10

// dump requests a whole table and calls f for each message of the reply.
func (c *conn) dump(typ uint16, body []byte, f func(nlattr.Message)) error {
	c.seq++
	b := nlattr.AppendHeader(c.wbuf[:0], typ, unix.NLM_F_REQUEST|unix.NLM_F_DUMP, c.seq)
	b = append(b, body...)
	binary.NativeEndian.PutUint32(b, uint32(len(b)))
	c.wbuf = b
	if errno := c.send(); errno != 0 {
		return errno
	}
	var err error
	room := make([]byte, dumpRoom)
	for done := false; !done; {
		n, _, errno := unix.Recvfrom(c.fd, room, 0)
		switch errno {
		case nil:
		case unix.EINTR:
			continue
		case unix.EAGAIN:
			return errLate
		default:
			return errno
		}
		for m := range nlattr.Messages(room[:n]) {
			switch {
			case m.Seq != c.seq: // from an exchange that timed out
			case m.Flags&unix.NLM_F_DUMP_INTR != 0:
				err = netlink.ErrDumpInterrupted
				done = done || m.Type == unix.NLMSG_DONE
			case m.Type == unix.NLMSG_DONE:
				done = true
			case m.Type == unix.NLMSG_ERROR:
				err, done = refusal(m), true
			default:
				f(m)
			}
		}
	}
	return err
}
