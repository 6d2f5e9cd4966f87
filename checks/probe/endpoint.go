package probe

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
	"github.com/keepmesh/keepmesh/internal/util/urlscheme"
)

// The status decides an HTTP check. A short body is still read, because closing with unread data
// resets the connection, which many servers log as an error.
const (
	maxDrainBytes = 64 << 10
	maxDrainTime  = 20 * time.Millisecond
)

// EndpointConfig describes a check of one URL.
type EndpointConfig struct {
	URL      string        // http://, https://, tcp:// or dns://
	Status   []StatusRange // the codes that pass; empty means 200 to 299
	Host     string        // the Host header and TLS server name; empty means the URL's host
	CAFile   string        // PEM, read for every check; empty means the system's CAs
	CertFile string        // the client certificate, PEM, read for every check; empty means none
	KeyFile  string        // its key; empty means that CertFile has it
	Insecure bool          // do not verify the certificate
	DNSName  string        // the name that a dns:// URL queries
	DNSType  uint16        // the number of its record type
}

// Endpoint checks one URL. Unlike a Target, it accepts host names, verifies certificates and has one
// timeout for the whole check. Each check opens a new connection, uses no proxy and follows no
// redirect. Only one Check may run at a time.
type Endpoint struct {
	protocol urlscheme.Protocol
	port     uint16
	resolver *resolver
	request  []byte
	expected URL
	dns      DNS        // without its Conn; used if the scheme is dns
	verifier *verifier  // nil unless the scheme is https
	conn     *quietConn // nil before the first check
	stealth  []stealth  // for each address of the host
}

// NewEndpoint parses the URL, and does no I/O. Its errors do not quote the URL. Check reads the
// files of certificates with readFile, such as os.ReadFile.
func NewEndpoint(c EndpointConfig, readFile func(path string) ([]byte, error)) (*Endpoint, error) {
	u, err := url.Parse(c.URL)
	if err != nil || u.Hostname() == "" {
		return nil, errors.New("invalid URL")
	}
	scheme := urlscheme.Of(c.URL)
	if scheme.Name == "" {
		return nil, errors.New("the URL's scheme is unknown")
	}
	port, err := strconv.ParseUint(cmp.Or(u.Port(), scheme.DefaultPort), 10, 16)
	if err != nil {
		return nil, errors.New("the URL has no valid port")
	}
	e := &Endpoint{protocol: scheme.Protocol, port: uint16(port), resolver: newResolver(u.Hostname()), expected: URL{Status: c.Status}}
	e.dns = DNS{Name: c.DNSName, Type: c.DNSType}

	name, zone, _ := strings.Cut(u.Hostname(), "%")
	host := cmp.Or(c.Host, strings.Replace(u.Host, "%"+zone, "", 1))
	e.request = fmt.Appendf(nil, "GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: keepmesh\r\nAccept: */*\r\nConnection: close\r\n\r\n", u.RequestURI(), host)
	if scheme.HasTLS {
		e.verifier = &verifier{
			serverName: (&url.URL{Host: host}).Hostname(), urlHost: name, insecure: c.Insecure,
			caFile: c.CAFile, certFile: c.CertFile, keyFile: cmp.Or(c.KeyFile, c.CertFile), readFile: readFile,
		}
	}
	return e, nil
}

// Check runs one check, until the timeout or the end of ctx. The Reason is a short printable text,
// such as "status 503" or "connection refused", that never quotes the URL's path or the response.
func (e *Endpoint) Check(ctx context.Context, timeout time.Duration) checks.Result {
	// The server is not to blame for the time that loading the CAs takes.
	tlsConfig, err := e.verifier.config()
	if err != nil {
		return failed(err.Error()).Result
	}
	deadline := time.Now().Add(timeout)
	addrs, err := e.resolver.resolve(ctx, deadline)
	if err != nil {
		return failed(err.Error()).Result
	}
	if e.protocol == urlscheme.DNS {
		return e.query(ctx, addrs, timeout)
	}
	if e.conn == nil {
		if e.conn, err = newQuietConn(); err != nil {
			return failed("cannot create an epoll set: " + err.Error()).Result
		}
		e.conn.sparesOverloaded = e.protocol == urlscheme.TCP
	}
	if err := e.connect(ctx, addrs, deadline); errors.Is(err, errOverloaded) {
		return passed(err.Error()).Result
	} else if err != nil {
		return connectFailure(err, timeout).Result
	}
	defer e.conn.Close()
	if e.protocol == urlscheme.TCP {
		return passed("connected").Result
	}

	e.conn.deadline = deadline
	var conn net.Conn = e.conn
	if tlsConfig != nil {
		client := tls.Client(e.conn, tlsConfig)
		if err := client.Handshake(); err != nil {
			return e.verifier.handshakeFailure(err, timeout).Result
		}
		defer client.Close()
		conn = client
	}
	return e.get(conn, timeout).Result
}

// Addresses returns the cached addresses of the URL's host. No Check may be running.
func (e *Endpoint) Addresses() []netip.Addr { return e.resolver.addrs }

// SetAddresses fills the cache, which checks use until a lookup has succeeded. No Check may be
// running.
func (e *Endpoint) SetAddresses(addrs []netip.Addr) { e.resolver.addrs = addrs }

// Close releases the Endpoint's file descriptor. No Check may be running.
func (e *Endpoint) Close() {
	if e.conn != nil {
		e.conn.set.Close()
		e.conn = nil
	}
}

// connect tries the addresses in turn, each for an equal share of the remaining time. If none
// accepts, it returns the error of the first.
func (e *Endpoint) connect(ctx context.Context, addrs []netip.Addr, deadline time.Time) (first error) {
	if len(e.stealth) != len(addrs) {
		e.stealth = make([]stealth, len(addrs))
	}
	for n, addr := range addrs {
		share := time.Until(deadline) / time.Duration(len(addrs)-n)
		to := netip.AddrPortFrom(addr, e.port)
		e.conn.isUnseen = e.protocol == urlscheme.TCP && e.stealth[n].isUnseen(to, time.Now())
		err := e.conn.connect(ctx, to, time.Now().Add(share))
		if err == nil {
			return nil
		}
		e.conn.Close()
		e.stealth[n].inspected = time.Time{} // the service may return with another queue
		if errors.Is(err, errOverloaded) {
			return err
		}
		first = cmp.Or(first, err)
	}
	return first
}

// query sends the DNS query to the addresses in turn, each with an equal share of the timeout. If none
// passes, it returns the result of the first.
func (e *Endpoint) query(ctx context.Context, addrs []netip.Addr, timeout time.Duration) (first checks.Result) {
	for n, addr := range addrs {
		target := e.dns
		target.Conn = Conn{To: netip.AddrPortFrom(addr.Unmap(), e.port), Timeout: timeout / time.Duration(len(addrs))}
		o := target.query(ctx)
		if o.skipped != nil {
			o = failed(o.skipped.Error())
		}
		if o.OK {
			return o.Result
		}
		if n == 0 {
			first = o.Result
		}
	}
	return first
}

func connectFailure(err error, timeout time.Duration) outcome {
	if isTimeout(err) {
		return failed("connection " + timedOut(timeout))
	}
	return failed(err.Error())
}

// get sends the request on conn, which is e.conn or TLS over it, and judges the response by its status.
func (e *Endpoint) get(conn net.Conn, timeout time.Duration) outcome {
	// A server may respond and close without reading the request.
	if _, err := conn.Write(e.request); err != nil && !isReset(err) {
		return readFailure(err, timeout)
	}
	buf := readBuffers.Get().(*[readSize]byte)
	defer readBuffers.Put(buf)
	r := reply{expected: &e.expected}
	for !r.decided() {
		n, err := conn.Read(buf[:])
		r.take(buf[:n])
		if isEOF(err) || isReset(err) {
			r.closed()
		}
		switch {
		case err == nil, r.decided():
		case isTimeout(err) && r.header > 0:
			return failed(timedOut(timeout) + " before the end of the response header")
		default:
			return e.verifier.withClientHint(readFailure(err, timeout), err)
		}
	}

	e.conn.deadline = time.Now().Add(maxDrainTime)
	for r.state == inBody && !r.frame.whole() && r.body < maxDrainBytes {
		n, err := conn.Read(buf[:])
		r.take(buf[:n])
		if err != nil {
			break
		}
	}
	return r.judge()
}

func readFailure(err error, timeout time.Duration) outcome {
	switch {
	case isTimeout(err):
		return failed(timedOut(timeout) + " without a response")
	case isEOF(err):
		return failed("connection closed without a response")
	case isReset(err):
		return failed("connection reset without a response")
	}
	return failed(printable(err.Error()))
}

// printable shortens and escapes text that a server can influence.
func printable(text string) string {
	const maxLength = 200
	return termtext.Line(text[:min(len(text), maxLength)])
}

// Certificates returns the client's chain in DER, and the verified chains of the server, as the last
// checks have used them. It must not be called during a Check.
func (e *Endpoint) Certificates() (client [][]byte, server [][]*x509.Certificate) {
	if e.verifier == nil {
		return nil, nil
	}
	return e.verifier.client.Certificate, e.verifier.chains
}
