// Package outbound makes requests to a cloud's API and metadata service. A request is sent once,
// and no part of it arrives after its deadline.
package outbound

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/sockets"
)

const maxHeader = 64 << 10

// Client makes HTTP/1.1 requests without redirects or retries, so that a request is either
// on time or never made. It is not an http.Client, which keeps connecting in the background after a
// request's deadline.
type Client struct {
	connect  dialer
	resolve  func(ctx context.Context, address string) []string
	sessions tls.ClientSessionCache                // speeds up reconnecting
	proxy    func(*http.Request) (*url.URL, error) // nil for direct connections only

	mu    sync.Mutex
	known map[string]string // the last address of each host name
}

// New returns a Client without connecting. moves reports the floating addresses of this node, which
// are never used as a source. It may be nil.
func New(moves func(netip.Addr) bool) *Client {
	h := &home{moves: moves, route: routeTo}
	d := &net.Dialer{KeepAlive: -1, Control: h.control} // a connection serves one request
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		return sockets.Dial(ctx, d, network, address)
	}
	return &Client{connect: guarded(dial), resolve: resolve, sessions: tls.NewLRUClientSessionCache(4), known: map[string]string{}}
}

// Request is one HTTP request to a provider.
type Request struct {
	Method, URL string
	Header      http.Header
	Body        []byte
	Changes     bool  // it has side effects
	Limit       int64 // maximum size of the response body in bytes
}

// Answer is an HTTP response with any status.
type Answer struct {
	Status int
	Header http.Header
	Body   []byte
}

// IsOverloaded reports whether the server has failed or throttled the request, and so has not judged it.
func (a *Answer) IsOverloaded() bool {
	return a.Status >= http.StatusInternalServerError || a.Status == http.StatusTooManyRequests
}

// Do makes a request. ctx should have a deadline. An error is Unreached if nothing was sent or the
// request has no side effects, and otherwise Uncertain.
func (c *Client) Do(ctx context.Context, r Request) (*Answer, error) {
	until := time.Duration(0) // time since boot, which includes suspension; 0 for no limit
	if deadline, ok := ctx.Deadline(); ok {
		until = clock.Now().Since + time.Until(deadline)
	}
	req, err := http.NewRequestWithContext(ctx, r.Method, r.URL, bytes.NewReader(r.Body))
	if err != nil {
		return nil, &provider.Error{Kind: provider.Refused, Err: err}
	}
	maps.Copy(req.Header, r.Header)
	req.Header.Set("User-Agent", "keepmesh")
	req.Close = true

	failed := func(kind provider.Kind, err error) error {
		return &provider.Error{Kind: kind, Words: reason(req.URL.Hostname(), cmp.Or(ctx.Err(), err)), Err: err}
	}
	l, err := c.open(ctx, req)
	if err != nil {
		return nil, failed(provider.Unreached, err)
	}
	defer l.cut()
	l.begin(until)
	answer, err := l.exchange(ctx, req, r.Limit)
	if err == nil && answer.Status == http.StatusOK && strings.HasPrefix(http.DetectContentType(answer.Body), "text/html") {
		err = errPage
	}
	if err == nil {
		return answer, nil
	}
	if r.Changes && l.sent {
		return nil, failed(provider.Uncertain, err)
	}
	return nil, failed(provider.Unreached, err)
}

// exchange sends a request and reads the response.
func (l *timedConn) exchange(ctx context.Context, req *http.Request, limit int64) (*Answer, error) {
	stop := context.AfterFunc(ctx, l.cut)
	defer stop()
	out := bufio.NewWriterSize(l.stream, 16<<10) // most requests leave in one packet
	if err := req.Write(out); err != nil {
		return nil, err
	}
	if err := out.Flush(); err != nil {
		return nil, err
	}
	in := &io.LimitedReader{R: l.stream, N: maxHeader + limit}
	reader := bufio.NewReader(in)
	res, err := http.ReadResponse(reader, req)
	for err == nil && res.StatusCode < http.StatusOK { // skip interim responses
		res, err = http.ReadResponse(reader, req)
	}
	if err != nil {
		return nil, short(err, in)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, limit+1))
	if err != nil {
		return nil, short(err, in)
	}
	if int64(len(body)) > limit {
		return nil, errLong
	}
	return &Answer{Status: res.StatusCode, Header: res.Header, Body: body}, nil
}

var errPage = errors.New("the response is a web page, probably from a proxy or a login portal")

var errLong = errors.New("the response is unexpectedly large")

// short explains a truncated response, which may have exceeded the limit.
func short(err error, in *io.LimitedReader) error {
	if in.N <= 0 {
		return errLong
	}
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return errors.New("the connection was closed before the response was complete")
	}
	return err
}

// reason describes why a request got no response.
func reason(host string, err error) string {
	unknown := new(tls.CertificateVerificationError)
	var late interface{ Timeout() bool }
	switch {
	case errors.Is(err, errLate), errors.As(err, &late) && late.Timeout():
		return "no response from " + host + " in time"
	case errors.As(err, &unknown):
		return fmt.Sprintf("cannot verify the certificate of %s (%v); check that the package ca-certificates is installed", host, unknown.Err)
	}
	return Words(err.Error())
}
