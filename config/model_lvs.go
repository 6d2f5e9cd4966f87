package config

import (
	"net/netip"
	"time"
)

// The values of Forward.Method.
const (
	MethodNAT = "NAT"
	MethodDR  = "DR"
	MethodTUN = "TUN"
)

// Forward is how packets reach a real server.
type Forward struct {
	Method string // NAT, DR or TUN
	Tunnel string // ipip, gue or gre with TUN
	Port   int    // gue
	Csum   string // nocsum, csum or remcsum; empty is nocsum
}

// Timing holds what checkers inherit from real server and virtual server; a
// nil value is inherited or the checker's own default.
type Timing struct {
	Retry                                               *int
	DelayBeforeRetry, Warmup, ConnectTimeout, DelayLoop *time.Duration
}

// VirtualServer is an IPVS service: one of Addr, FwMark and Group names it.
type VirtualServer struct {
	Block
	name                        string
	Addr                        netip.Addr
	Port                        int
	FwMark                      uint32
	Group                       string
	Family                      Family
	Timing                      Timing
	InhibitOnFailure, OnePacket bool
	Scheduler, Engine           string
	Flags                       []string // flag-1.., sh-port, sh-fallback, mh-port, mh-fallback
	Forward                     Forward
	Persistence                 time.Duration // 0: off
	Granularity                 string
	Protocol                    string // TCP, UDP or SCTP
	HASuspend, SMTPAlert        bool
	VirtualHost, SNMPName       string
	Alpha, Omega                bool
	QuorumUp, QuorumDown        *ScriptSpec
	Quorum, Hysteresis, Weight  int
	SorryServer                 *Endpoint
	SorryInhibit                bool
	SorryForward                *Forward
	RealServers                 []*RealServer
	Sharing                     Sharing // keepmesh extension
}

// Endpoint is an address and a port; port 0 is the service's own.
type Endpoint struct {
	Addr netip.Addr
	Port int
}

// Name returns the words that identify the service in the file.
func (v *VirtualServer) Name() string { return v.name }

// RealServer is a real_server block.
type RealServer struct {
	Site
	Endpoint
	Weight               int
	SMTPAlert, smtpGiven bool
	Timing               *Timing // never nil; shared, not to be changed
	Checkers             []*Checker
	*RealServerExtras
}

// RealServerExtras holds rarely used settings. It is never nil, and must not be modified because
// servers without such settings share one.
type RealServerExtras struct {
	Forward                 *Forward
	UThreshold, LThreshold  uint
	InhibitOnFailure, Alpha *bool
	NotifyUp, NotifyDown    *ScriptSpec
	VirtualHost, SNMPName   string
}

// CheckerKind is the block name of a checker.
type CheckerKind string

// The kinds of checkers, named by their keywords.
const (
	CheckTCP  CheckerKind = "TCP_CHECK"
	CheckHTTP CheckerKind = "HTTP_GET"
	CheckSSL  CheckerKind = "SSL_GET"
	CheckSMTP CheckerKind = "SMTP_CHECK"
	CheckDNS  CheckerKind = "DNS_CHECK"
	CheckUDP  CheckerKind = "UDP_CHECK"
	CheckPing CheckerKind = "PING_CHECK"
	CheckMisc CheckerKind = "MISC_CHECK"
	CheckFile CheckerKind = "FILE_CHECK"
	CheckBFD  CheckerKind = "BFD_CHECK"
)

// Connection is where and how a checker connects; unset parts come from the real server.
type Connection struct {
	IP       netip.Addr
	Port     int
	Bind     netip.Addr
	BindPort int
	BindIf   string
	FwMark   uint32
}

// Checker is one health check of a real server, such as an HTTP_GET block.
type Checker struct {
	Site
	Kind    CheckerKind
	Connect *Connection // nil when nothing is given
	Timing  *Timing     // never nil; shared, not to be changed
	*CheckerExtras
}

// CheckerExtras holds the settings that depend on Kind. It is never nil, and must not be modified
// because checkers without such settings share one.
type CheckerExtras struct {
	Alpha, LogAll *bool
	HTTP          *HTTPCheck
	Misc          *MiscCheck
	DNS           *DNSCheck
	UDP           *UDPCheck
	Helo          string // SMTP_CHECK
	Name          string // BFD_CHECK and FILE_CHECK: the tracked object
	Weight        *int   // FILE_CHECK
	Reverse       bool
}

// HTTPCheck belongs to HTTP_GET and SSL_GET.
type HTTPCheck struct {
	URLs                            []*URL
	VirtualHost                     string
	Protocol                        string // 1.0, 1.0C or 1.1
	SNI, FastRecovery, TLSCompliant bool
	SNIName                         string
}

// StatusRange is a range of HTTP status codes, both ends included.
type StatusRange struct {
	First int `json:"First"`
	Last  int `json:"Last"`
}

// URL is a url block of HTTP_GET or SSL_GET, with the conditions that the response must meet.
type URL struct {
	Block
	Path, Digest         string
	Status               []StatusRange
	VirtualHost          string
	Regex                string
	RegexNoMatch         bool
	RegexOptions         []string
	MinOffset, MaxOffset uint
	RegexStack           [2]uint
	TLSCompliant         bool
}

// MiscCheck holds the settings that are specific to MISC_CHECK.
type MiscCheck struct {
	Script  ScriptSpec
	Timeout time.Duration // 0: the virtual server's delay_loop
	Dynamic bool

	badUser bool // its user does not exist
}

// DNSCheck holds the record type and the name that DNS_CHECK queries.
type DNSCheck struct{ Type, Name string }

// UDPCheck holds the settings that are specific to UDP_CHECK.
type UDPCheck struct {
	Payload      string // hexadecimal
	RequireReply bool
	Reply        string // hexadecimal with X for any digit
	Min, Max     int
}

// VirtualServerGroup is a virtual_server_group block.
type VirtualServerGroup struct {
	Block
	Name    string
	Entries []GroupEntry
}

// GroupEntry is an address, a range of addresses or a firewall mark.
type GroupEntry struct {
	First, Last netip.Addr
	Prefix      netip.Prefix
	Port        int
	FwMark      uint32
	Family      Family
}

// A file may have tens of thousands of similar real servers, so each is stored compactly: positions
// share the file name, rare settings are behind one pointer, and equal timings are shared.

// Site is the extent of a block, stored more compactly than two Pos values.
type Site struct {
	file          *string
	line, endLine int32
	col, endCol   uint16
}

// Pos is where the block begins.
func (s *Site) Pos() Pos { return s.at(s.line, s.col) }

// End is where its closing brace is.
func (s *Site) End() Pos { return s.at(s.endLine, s.endCol) }

func (s *Site) at(line int32, col uint16) Pos {
	p := Pos{Line: line, Col: int32(col)}
	if s.file != nil {
		p.File = *s.file
	}
	return p
}

// site returns the Site of a block. Consecutive blocks share their file name.
func (d *decoder) site(b *Block, end Pos) Site {
	if d.lastFile == nil || *d.lastFile != b.Pos.File {
		d.lastFile = new(b.Pos.File)
	}
	narrow := func(col int32) uint16 { return uint16(min(col, 1<<16-1)) }
	return Site{file: d.lastFile, line: b.Pos.Line, endLine: end.Line, col: narrow(b.Pos.Col), endCol: narrow(end.Col)}
}

// The shared empty values. They must not be modified.
var (
	noTiming           = &Timing{}
	noRealServerExtras = &RealServerExtras{}
	noCheckerExtras    = &CheckerExtras{}
)

// timingKey is the value of a Timing, comparable.
type timingKey [5]struct {
	set   bool
	value int64
}

func (t *Timing) key() (k timingKey) {
	if t.Retry != nil {
		k[0].set, k[0].value = true, int64(*t.Retry)
	}
	for i, v := range [...]*time.Duration{t.DelayBeforeRetry, t.Warmup, t.ConnectTimeout, t.DelayLoop} {
		if v != nil {
			k[i+1].set, k[i+1].value = true, int64(*v)
		}
	}
	return k
}

// share returns the shared Timing with the same values as t.
func (d *decoder) share(t Timing) *Timing {
	if t == (Timing{}) {
		return noTiming
	}
	k := t.key()
	if known := d.timings[k]; known != nil {
		return known
	}
	d.timings[k] = new(t)
	return d.timings[k]
}

// orShared returns a copy of x, or the shared empty value if x is zero.
func orShared[T comparable](x T, empty *T) *T {
	if x == *empty {
		return empty
	}
	return new(x)
}

// keepChecker copies the finished checker out of the decoder's scratch space.
func (d *decoder) keepChecker() *Checker {
	c := *d.chk
	c.Site = d.site(&d.chkBlock, d.closed)
	c.Timing = d.share(d.chkTiming)
	c.CheckerExtras = orShared(d.chkExtras, noCheckerExtras)
	return &c
}
