package agentx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// Handler serves the objects. Its methods are called one at a time.
type Handler interface {
	// Get returns an object's value, or NoSuchObject or NoSuchInstance.
	Get(name OID) Value
	// Next returns the first object after start (or at it, with include) and before end. An empty
	// end means no limit. The result is false if there is no such object.
	Next(start OID, include bool, end OID) (VarBind, bool)
	// Test checks whether all of vars can be written; at is the index of the first that cannot.
	// Commit writes them.
	Test(vars []VarBind) (code Error, at int)
	Commit(vars []VarBind) Error
}

// Capability is a MIB module that the subagent announces.
type Capability struct {
	ID   OID
	Text string
}

// Options configure an Agent. Only Retry and Ping are optional.
type Options struct {
	// Address is that of the master agent, see [ParseAddress].
	Address      string
	ID           OID
	Description  string
	Subtrees     []OID
	Capabilities []Capability
	Handler      Handler
	Log          *slog.Logger
	Retry        time.Duration // the longest wait between connection attempts; 0 means 10 s
	Ping         time.Duration // the keepalive interval; 0 means two minutes
}

const (
	priority  = 127 // RFC 2741, 6.2.3: the default
	ioTimeout = 5 * time.Second
	backlog   = 1024 // notifications queued for the master agent
	// maxNoticeAge is the age at which a queued notification is dropped, because a receiver would
	// take it for current.
	maxNoticeAge = time.Minute
)

// notice is a queued notification with its time.
type notice struct {
	at   time.Time
	vars []VarBind
}

// Agent is an AgentX subagent.
type Agent struct {
	opt     Options
	network string
	address string
	notices chan notice
	begun   time.Time
}

// New validates the options and returns an Agent. Run connects it.
func New(opt Options) (*Agent, error) {
	network, address, err := ParseAddress(opt.Address)
	if err != nil {
		return nil, err
	}
	opt.Retry = cmp.Or(opt.Retry, 10*time.Second)
	opt.Ping = cmp.Or(opt.Ping, 2*time.Minute)
	return &Agent{opt: opt, network: network, address: address, notices: make(chan notice, backlog), begun: time.Now()}, nil
}

// DefaultAddress is where snmpd listens for subagents unless told otherwise.
const DefaultAddress = "/var/agentx/master"

// ParseAddress reads an address as net-snmp writes it: a path, unix:PATH,
// tcp:HOST:PORT, HOST:PORT, or HOST for port 705. An empty one is DefaultAddress.
func ParseAddress(s string) (network, address string, err error) {
	if s == "" {
		return "unix", DefaultAddress, nil
	}
	kind, rest, found := strings.Cut(s, ":")
	switch {
	case strings.HasPrefix(s, "/"):
		return "unix", s, nil
	case found && kind == "unix":
		return "unix", rest, nil
	case found && (kind == "tcp" || kind == "tcp6" || kind == "tcpv6"):
		s = rest
	case found && (kind == "udp" || kind == "udp6" || kind == "udpv6"):
		return "", "", fmt.Errorf("snmp_socket %s: AgentX needs a connection (RFC 2741, 8); use unix:PATH or tcp:HOST:PORT", s)
	}
	if s == "" {
		return "", "", errors.New("snmp_socket has no address; use unix:PATH or tcp:HOST:PORT")
	}
	if _, _, err := net.SplitHostPort(s); err != nil {
		s = net.JoinHostPort(strings.Trim(s, "[]"), "705")
	}
	return "tcp", s, nil
}

// Notify queues a notification (RFC 2741, 6.2.10). The first variable is snmpTrapOID.0; sysUpTime.0
// is added. Notify never blocks. Without a master agent, the newest notifications are kept for up
// to a minute.
func (a *Agent) Notify(vars []VarBind) {
	for n := (notice{time.Now(), vars}); ; {
		select {
		case a.notices <- n:
			return
		default:
		}
		select {
		case <-a.notices:
		default:
		}
	}
}

// Run serves the master agent, and reconnects with backoff, until ctx is done.
func (a *Agent) Run(ctx context.Context) {
	var last string
	wait := min(time.Second, a.opt.Retry)
	for {
		connected, err := a.session(ctx)
		if ctx.Err() != nil {
			return
		}
		// Log each error once, however long the master agent is away.
		if text := err.Error(); text != last {
			a.opt.Log.Warn("SNMP: no master agent, will retry", "address", a.opt.Address, "err", err)
			last = text
		}
		if connected {
			wait = min(time.Second, a.opt.Retry)
		}
		if !clock.Wait(ctx, wait) {
			return
		}
		wait = backoff.Double(wait, a.opt.Retry)
	}
}

// session runs one connection. connected reports whether the session was established.
func (a *Agent) session(ctx context.Context) (connected bool, err error) {
	d := net.Dialer{Timeout: ioTimeout}
	conn, err := d.DialContext(ctx, a.network, a.address)
	if err != nil {
		return false, err
	}
	s := &session{agent: a, conn: conn, sets: map[uint32][]VarBind{}}
	done := make(chan struct{})
	defer close(done)
	defer conn.Close()
	if err := s.open(); err != nil {
		return false, err
	}
	a.opt.Log.Info("SNMP: connected to the master agent", "address", a.opt.Address)
	go s.sendLoop(ctx, done)
	err = s.serve()
	if errors.Is(err, io.EOF) {
		err = errors.New("the master agent closed the session")
	}
	return true, err
}
