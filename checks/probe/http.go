package probe

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

const (
	readSize = 32 << 10
	// progress is how many bytes of a response renew its timeout, so that a large response can
	// finish but a trickle cannot.
	progress = 64 << 10
	// maxTimeouts limits a whole response to this multiple of the timeout.
	maxTimeouts = 4
	// lingering is how long to wait for EOF after a complete response. keepalived's digest includes
	// everything up to EOF.
	lingering = 100 * time.Millisecond
)

var readBuffers = sync.Pool{New: func() any { return new([readSize]byte) }}

func (p *Prober) http(t *HTTP, part int) outcome {
	a, o := p.fetch(t, &t.URLs[part], nil)
	if o != nil {
		return *o
	}
	return a.judge()
}

// fetch gets a URL. Everything up to the end of the answer is read, since
// keepalived takes the end of the connection for the end of the answer.
func (p *Prober) fetch(t *HTTP, u *URL, watch Watch) (*answer, *outcome) {
	began := time.Now()
	s, o := p.dial(&t.Conn)
	if o != nil {
		return nil, o
	}
	defer s.end()
	return p.exchangeHTTP(s, began, t, u, watch)
}

// exchangeHTTP sends the request and reads the response. The timeout of a TLS handshake counts from
// began, the start of the connection attempt.
func (p *Prober) exchangeHTTP(conn net.Conn, began time.Time, t *HTTP, u *URL, watch Watch) (*answer, *outcome) {
	if t.TLS != nil {
		p.setDeadline(conn, began.Add(t.Timeout))
		var o *outcome
		conn, o = handshake(conn, t, u)
		if o != nil {
			return nil, o
		}
	}
	p.setDeadline(conn, time.Now().Add(t.Timeout))
	_, unsent := conn.Write(request(t, u))
	a := newAnswer(u, watch)
	// A server that answers without reading may be gone, its answer is here.
	if unsent == nil || isReset(unsent) {
		if o := p.read(conn, a, t.Timeout); o != nil {
			return nil, o
		}
	}
	if unsent != nil && a.body < 0 {
		o := broken(unsent, t.Timeout)
		o.Reason = "cannot send the request: " + o.Reason
		return nil, &o
	}
	if tc, ok := conn.(*tls.Conn); ok && t.TLS.Compliant {
		tc.Close()
	}
	return a, nil
}

// handshake makes a TLS connection. The certificate is not verified: a check
// asks whether the server works, not who it is.
func handshake(plain net.Conn, t *HTTP, u *URL) (net.Conn, *outcome) {
	cfg := &tls.Config{
		InsecureSkipVerify:     true,
		MinVersion:             tls.VersionTLS10,
		CipherSuites:           everyCipher(),
		Certificates:           t.TLS.Certificates,
		SessionTicketsDisabled: true,
	}
	if t.TLS.SNI {
		cfg.ServerName = u.ServerName
	}
	conn := tls.Client(plain, cfg)
	if err := conn.Handshake(); err != nil {
		return nil, new(tlsFailure(err, t.Timeout))
	}
	return conn, nil
}

func tlsFailure(err error, limit time.Duration) outcome {
	switch errno, ok := errors.AsType[syscall.Errno](err); {
	case isTimeout(err):
		return failed("TLS handshake " + timedOut(limit))
	case isEOF(err):
		return failed("TLS handshake: the server closed the connection")
	case ok:
		return failed("TLS handshake: " + failure(errno, limit))
	}
	return failed("TLS handshake: " + err.Error())
}

// everyCipher is every suite there is: old servers are checked too.
var everyCipher = sync.OnceValue(func() []uint16 {
	var ids []uint16
	for _, c := range append(tls.CipherSuites(), tls.InsecureCipherSuites()...) {
		ids = append(ids, c.ID)
	}
	return ids
})

// request is what keepalived sends, byte for byte.
func request(t *HTTP, u *URL) []byte {
	version := phrase.Either(t.Protocol == HTTP11, "1.1", "1.0")
	closing := phrase.Either(t.Protocol == HTTP10, "", "Connection: close\r\n")
	addr := t.To.Addr().Unmap().WithZone("")
	host := cmp.Or(u.Host, net.JoinHostPort(addr.String(), strconv.Itoa(int(t.To.Port()))))
	return []byte("GET " + u.Path + " HTTP/" + version + "\r\n" +
		"User-Agent: KeepAliveClient\r\n" + closing + "Host: " + host + "\r\n\r\n")
}

// read reads the whole response. After a complete response it does not matter how the connection
// ends. As in keepalived, a TLS connection or a response without a length may also end with an
// error; what was received counts.
func (p *Prober) read(conn net.Conn, a *answer, limit time.Duration) *outcome {
	buf := readBuffers.Get().(*[readSize]byte)
	defer readBuffers.Put(buf)
	began := time.Now()
	last := began.Add(maxTimeouts * limit)
	p.setDeadline(conn, earlier(last, began.Add(limit)))
	var total, renewed int64
	_, encrypted := conn.(*tls.Conn)
	for {
		n, err := conn.Read(buf[:])
		total += int64(n)
		if wrong := a.take(buf[:n]); wrong != "" {
			return new(failed(wrong))
		}
		switch {
		case err == nil && a.whole():
			last = earlier(last, time.Now().Add(lingering))
			p.setDeadline(conn, last)
		case err == nil && total-renewed >= progress:
			renewed = total
			p.setDeadline(conn, earlier(last, time.Now().Add(limit)))
		case err == nil:
		case a.whole():
			return nil
		case isTimeout(err) && p.stopped.Err() == nil && total == 0:
			return new(failed(timedOut(limit) + ": no response"))
		case isTimeout(err) && p.stopped.Err() == nil:
			return new(failed(fmt.Sprintf("%s: the response did not end within %d bytes", timedOut(time.Since(began)), total)))
		case errors.Is(err, io.EOF) || a.body >= 0 && (encrypted || isReset(err) && !a.frame.declared):
			return nil
		case isReset(err) && a.body >= 0:
			return new(failed(fmt.Sprintf("reset by the server, which had sent %d bytes of the body", a.body)))
		default:
			return new(broken(err, limit))
		}
	}
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// Fetch gets the first URL as a check does and gives the digest of the body, whatever
// the status is. Watch may be nil. The error says why there is no answer, in the
// words of a check. It serves genhash; checks go through a Prober.
func Fetch(ctx context.Context, t *HTTP, watch Watch) (digest []byte, err error) {
	p := &Prober{stopped: ctx}
	u := t.URLs[0]
	u.Digest = []byte{} // asks for one
	u.Regex = nil
	a, o := p.fetch(t, &u, watch)
	switch {
	case o != nil && o.skipped != nil:
		return nil, o.skipped
	case o != nil:
		return nil, errors.New(o.Reason)
	case a.body < 0:
		return nil, errors.New(a.judge().Reason)
	}
	return a.digest.Sum(nil), nil
}
