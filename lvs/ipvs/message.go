package ipvs

import (
	"encoding/binary"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
	"github.com/keepmesh/keepmesh/lvs"
)

// The numbers of <linux/genetlink.h> and <linux/ip_vs.h>.

const (
	familyName = "IPVS"

	genlIDCtrl       = 0x10
	ctrlCmdGetFamily = 3
	ctrlAttrFamilyID = 1
	ctrlAttrName     = 2
)

// The commands; SET_CONFIG is moby/ipvs' part.
const (
	cmdNewService, cmdSetService, cmdDelService, cmdGetService = 1, 2, 3, 4
	cmdNewDest, cmdSetDest, cmdDelDest, cmdGetDest             = 5, 6, 7, 8
	cmdNewDaemon, cmdDelDaemon, cmdGetDaemon                   = 9, 10, 11
	cmdGetConfig                                               = 13
)

// The attributes: of a message, a service, a destination and a sync daemon.
const (
	attrService, attrDest, attrDaemon                 = 1, 2, 3
	attrTimeoutTCP, attrTimeoutTCPFin, attrTimeoutUDP = 4, 5, 6

	svcAF, svcProtocol, svcAddr, svcPort, svcFWMark = 1, 2, 3, 4, 5
	svcScheduler, svcFlags, svcTimeout, svcNetmask  = 6, 7, 8, 9
	svcStats, svcEngine, svcStats64                 = 10, 11, 12

	dstAddr, dstPort, dstMethod, dstWeight     = 1, 2, 3, 4
	dstUpper, dstLower, dstActive, dstInactive = 5, 6, 7, 8
	dstPersistent, dstStats, dstAF, dstStats64 = 9, 10, 11, 12
	dstTunType, dstTunPort, dstTunFlags        = 13, 14, 15

	syncState, syncInterface, syncID, syncMaxLen = 1, 2, 3, 4
	syncGroup, syncGroup6, syncPort, syncTTL     = 5, 6, 7, 8
)

var native = binary.NativeEndian

const (
	genlHeader = 4
	genlVer    = 1
)

// buffer holds netlink messages one after another. Its memory is used again for
// the next send.
type buffer struct {
	b     []byte
	start int // of the message that is being written
}

func (m *buffer) reset() { m.b = m.b[:0] }

// begin starts a generic netlink message; end closes it.
func (m *buffer) begin(family, flags uint16, seq uint32, cmd uint8) {
	m.start = len(m.b)
	m.b = append(nlattr.AppendHeader(m.b, family, unix.NLM_F_REQUEST|flags, seq), cmd, genlVer, 0, 0)
}

func (m *buffer) end() { native.PutUint32(m.b[m.start:], uint32(len(m.b)-m.start)) }

// askAck sets the flag on the last message.
func (m *buffer) askAck() {
	flags := native.Uint16(m.b[m.start+6:])
	native.PutUint16(m.b[m.start+6:], flags|unix.NLM_F_ACK)
}

func (m *buffer) attr(typ uint16, value []byte) {
	m.head(typ, len(value))
	m.b = append(m.b, value...)
	m.pad()
}

func (m *buffer) head(typ uint16, size int) {
	m.b = native.AppendUint16(m.b, uint16(unix.SizeofNlAttr+size))
	m.b = native.AppendUint16(m.b, typ)
}

func (m *buffer) pad() {
	for len(m.b)%unix.NLA_ALIGNTO != 0 {
		m.b = append(m.b, 0)
	}
}

// nest opens a nested attribute and gives the place that close needs.
func (m *buffer) nest(typ uint16) int {
	at := len(m.b)
	m.head(typ|unix.NLA_F_NESTED, 0)
	return at
}

func (m *buffer) close(at int) { native.PutUint16(m.b[at:], uint16(len(m.b)-at)) }

// op writes one operation on a service or a destination as a whole message.
func (m *buffer) op(family uint16, seq uint32, op *lvs.Op) {
	cmd := commands[op.Kind]
	m.begin(family, 0, seq, cmd)
	m.service(op.Service, cmd == cmdNewService || cmd == cmdSetService)
	if cmd >= cmdNewDest && cmd <= cmdDelDest {
		m.dest(&op.Dest, cmd != cmdDelDest)
	}
	m.end()
}

// commands are the kernel's names of the operations that go in batches.
var commands = map[lvs.OpKind]uint8{
	lvs.OpNewService: cmdNewService,
	lvs.OpSetService: cmdSetService,
	lvs.OpDelService: cmdDelService,
	lvs.OpNewDest:    cmdNewDest,
	lvs.OpSetDest:    cmdSetDest,
	lvs.OpDelDest:    cmdDelDest,
}

func (m *buffer) service(s *lvs.Service, full bool) {
	at := m.nest(attrService)
	(&attrs{to: m}).service(s, full)
	m.close(at)
}

func (m *buffer) dest(d *lvs.Dest, full bool) {
	at, family := m.nest(attrDest), lvs.FamilyOf(d.Addr)
	(&attrs{to: m}).dest(d, &family, full)
	m.close(at)
}

func (m *buffer) daemon(a *lvs.SyncDaemon) {
	at := m.nest(attrDaemon)
	(&attrs{to: m}).daemon(a)
	m.close(at)
}

// refusal reads an NLMSG_ERROR; nil: an acknowledgement.
func refusal(m nlattr.Message) error {
	words, err := m.Refusal()
	if words != "" {
		return fmt.Errorf("%w (kernel: %s)", err, words)
	}
	return err
}
