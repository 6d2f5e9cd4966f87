package probe

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"

	"github.com/miekg/dns"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// filler is keepalived's default payload.
const filler = "keepalived check - "

func filled(n int) []byte { return []byte(strings.Repeat(filler, n/len(filler)+1)[:n]) }

// defaultMaxReply is keepalived's limit for a reply that has a pattern.
const defaultMaxReply = 255

func (p *Prober) udp(t *UDP) outcome {
	d, o := t.open(p.stopped, unix.SOCK_DGRAM, unix.IPPROTO_UDP)
	if o != nil {
		return *o
	}
	defer d.end()
	payload := t.Payload
	if payload == nil {
		payload = filled(32)
	}
	if _, err := d.Write(payload); err != nil {
		return broken(err, t.Timeout)
	}
	buf := make([]byte, max(t.MaxLength, defaultMaxReply)+1)
	n, err := d.receive(buf)
	switch {
	case err != nil && isTimeout(err) && !t.RequireReply:
		return passed("no ICMP error was returned")
	case err != nil && isTimeout(err):
		return failed("no reply: " + timedOut(t.Timeout))
	case err != nil:
		return broken(err, t.Timeout)
	case !t.RequireReply:
		return passed("reply received")
	}
	return t.judge(buf[:n])
}

func (t *UDP) judge(reply []byte) outcome {
	switch {
	case len(reply) < t.MinLength:
		return failed(fmt.Sprintf("reply of %d bytes, at least %d expected", len(reply), t.MinLength))
	case len(reply) > t.maxReply():
		return failed(fmt.Sprintf("reply of more than %d bytes", t.maxReply()))
	}
	for i := range min(len(reply), len(t.Reply)) {
		differ := reply[i] ^ t.Reply[i]
		if t.Mask != nil {
			differ &^= t.Mask[i]
		}
		if differ != 0 {
			return failed(fmt.Sprintf("reply differs at byte %d: %#02x, %#02x expected", i+1, reply[i], t.Reply[i]))
		}
	}
	return passed("the reply is as expected")
}

// maxReply returns the maximum length of a reply. The default applies only to a reply with a
// pattern; without one, keepalived accepts any length.
func (t *UDP) maxReply() int {
	switch {
	case t.MaxLength != 0 && t.MaxLength != defaultMaxReply:
		return t.MaxLength
	case t.Reply == nil:
		return math.MaxInt
	}
	return defaultMaxReply
}

const (
	dnsHeader   = 12
	dnsResponse = 0x8000 // QR
)

// query sends one query. As in keepalived, the first reply with the query's ID and no error code is a
// success, whatever it contains.
func (t *DNS) query(ctx context.Context) outcome {
	id := uint16(rand.Uint32())
	question, err := dnsQuestion(id, t.Name, t.Type)
	if err != nil {
		return failed(err.Error()) // what a server would say to such a question
	}
	d, o := t.open(ctx, unix.SOCK_DGRAM, unix.IPPROTO_UDP)
	if o != nil {
		return *o
	}
	defer d.end()
	if _, err := d.Write(question); err != nil {
		return broken(err, t.Timeout)
	}
	var buf [512]byte
	strange := 0
	for {
		n, err := d.receive(buf[:])
		switch {
		case err != nil && isTimeout(err) && strange > 0:
			return failed(fmt.Sprintf("%s: %d unrelated datagrams", timedOut(t.Timeout), strange))
		case err != nil:
			return broken(err, t.Timeout)
		}
		flags := uint16(0)
		if n >= dnsHeader && binary.BigEndian.Uint16(buf[0:]) == id {
			flags = binary.BigEndian.Uint16(buf[2:])
		}
		if flags&dnsResponse == 0 {
			strange++
			continue
		}
		code := int(flags & 0xf)
		if code == dns.RcodeSuccess {
			return passed("answered")
		}
		if name, known := dns.RcodeToString[code]; known {
			return failed("the reply is " + name)
		}
		return failed(fmt.Sprintf("the reply has error code %d", code))
	}
}

// dnsQuestion is a query with recursion desired (RFC 1035, section 4.1).
func dnsQuestion(id uint16, name string, kind uint16) ([]byte, error) {
	const maxQuery = dnsHeader + 255 + 4 // the name, then its type and class
	// The library reads a backslash as an escape, and keepalived does not.
	literal := dns.Fqdn(strings.ReplaceAll(name, `\`, `\\`))
	query := dns.Msg{Id: id, RecursionDesired: true, Question: []dns.Question{{Name: literal, Qtype: kind, Qclass: dns.ClassINET}}}
	b, err := query.Pack()
	if err != nil || len(b) > maxQuery {
		return nil, fmt.Errorf("DNS name %q is invalid; a label must have 1 to 63 bytes, and the name at most 255", name)
	}
	return b, nil
}

// pingSize is the length of an echo's data, as keepalived sends it.
const pingSize = 128

// pingSequence numbers the echoes of the process, so that the answer to an
// earlier one is not taken for that to a later one.
var pingSequence atomic.Uint32

// echo is what differs between the families.
type echo struct {
	proto   int
	request icmp.Type
	reply   byte
}

// ping sends one echo. The kernel's socket for that needs no privilege but must
// be allowed by net.ipv4.ping_group_range; where it is not, a raw socket does it.
func (p *Prober) ping(t *Ping) outcome {
	c := t.Conn
	c.To = netip.AddrPortFrom(c.To.Addr(), 0)
	e := echo{unix.IPPROTO_ICMP, ipv4.ICMPTypeEcho, byte(ipv4.ICMPTypeEchoReply)}
	if !c.To.Addr().Unmap().Is4() {
		e = echo{unix.IPPROTO_ICMPV6, ipv6.ICMPTypeEchoRequest, byte(ipv6.ICMPTypeEchoReply)}
	}
	raw := false
	d, o := c.open(p.stopped, unix.SOCK_DGRAM, e.proto)
	if o != nil && errors.Is(o.skipped, os.ErrPermission) {
		raw = true
		d, o = c.open(p.stopped, unix.SOCK_RAW, e.proto)
	}
	if o != nil {
		if errors.Is(o.skipped, os.ErrPermission) {
			return skipped(fmt.Errorf("%w; widen net.ipv4.ping_group_range or grant CAP_NET_RAW", o.skipped))
		}
		return *o
	}
	defer d.end()
	return e.exchange(d, &c, raw)
}

func (e echo) exchange(d *socket, c *Conn, raw bool) outcome {
	seq := int(pingSequence.Add(1) & 0xffff)
	id := os.Getpid() & 0xffff
	body := &icmp.Echo{ID: id, Seq: seq, Data: filled(pingSize)}
	// The kernel computes the checksum of ICMPv6, and fills in the id of a socket
	// without privilege.
	packet, err := (&icmp.Message{Type: e.request, Body: body}).Marshal(nil)
	if err != nil {
		return skipped(fmt.Errorf("building an echo: %w", err))
	}
	if _, err := d.Write(packet); err != nil {
		return broken(err, c.Timeout)
	}
	buf := make([]byte, 1500)
	for {
		n, err := d.receive(buf)
		if err != nil {
			return broken(err, c.Timeout)
		}
		if e.answers(buf[:n], seq, id, raw) {
			return passed("echoed")
		}
	}
}

// answers says that a packet is the reply to our echo.
func (e echo) answers(b []byte, seq, id int, raw bool) bool {
	if raw && e.proto == unix.IPPROTO_ICMP && len(b) > 0 { // the IP header comes too
		b = b[min(int(b[0]&0xf)*4, len(b)):]
	}
	if len(b) < 8 || b[0] != e.reply || int(binary.BigEndian.Uint16(b[6:])) != seq {
		return false
	}
	return !raw || int(binary.BigEndian.Uint16(b[4:])) == id
}
