// Package genhash prints the digest of a web page, for the digest keyword of
// HTTP_GET and SSL_GET: what keepalived's genhash does, with its output.
//
// The page is fetched by the code that makes the checks, so that a digest shown
// here is the digest found there.
package genhash

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/checks/probe"
)

// Query describes the HTTP request whose response is hashed.
type Query struct {
	Server      netip.AddrPort
	Path        string
	VirtualHost string // "" means the server's address and port
	Protocol    string // 1.0 (or ""), 1.0c or 1.1, as in http_protocol
	TLS, SNI    bool   // SNI sends VirtualHost, if there is one
	Mark        uint32
	Timeout     time.Duration // of the connection, and of the answer
	Verbose     bool
}

var protocols = map[string]probe.Protocol{
	"": probe.HTTP10, "1.0": probe.HTTP10, "1.0c": probe.HTTP10Close, "1.0C": probe.HTTP10Close, "1.1": probe.HTTP11,
}

// ErrProtocol means that Query.Protocol is not a supported HTTP version.
var ErrProtocol = errors.New("invalid HTTP protocol version")

// Run fetches the page and prints its digest, with Verbose also all that came.
func Run(ctx context.Context, q Query, out io.Writer) error {
	began := time.Now()
	protocol, ok := protocols[q.Protocol]
	if !ok {
		return fmt.Errorf("%w '%s'; say 1.0, 1.0c or 1.1", ErrProtocol, q.Protocol)
	}
	h := &probe.HTTP{
		To: q.Server, Timeout: q.Timeout,
		Protocol: protocol,
		URLs:     []probe.URL{{Path: q.Path, Host: q.VirtualHost, ServerName: q.VirtualHost}},
	}
	if q.Mark != 0 {
		h.Via = &probe.Via{Mark: q.Mark}
	}
	if q.TLS {
		h.TLS = &probe.TLS{SNI: q.SNI && q.VirtualHost != ""}
	}
	p := &printer{out: out}
	var watch probe.Watch
	if q.Verbose {
		watch = p
	}
	digest, err := probe.Fetch(ctx, h, watch)
	if err != nil {
		return err
	}
	if q.Verbose {
		p.finish(digest)
	}
	fmt.Fprintln(out, hex.EncodeToString(digest))
	if q.Verbose {
		fmt.Fprintf(out, "\nGlobal response time for [%s] = %d usecs\n", q.Path, time.Since(began).Microseconds())
	}
	return nil
}

type printer struct {
	out     io.Writer
	body    dump
	started bool
}

func (p *printer) title(s string) {
	fmt.Fprintf(p.out, "-----------------------[%s]-----------------------\n", s)
}

func (p *printer) Header(b []byte) {
	p.title("    HTTP Header Buffer    ")
	var d dump
	d.write(p.out, b)
	d.flush(p.out)
	p.title(" HTTP Header Ascii Buffer ")
	fmt.Fprintf(p.out, "%s\n", b)
}

func (p *printer) Body(b []byte) {
	if !p.started {
		p.started = true
		p.title("        HTML Buffer        ")
	}
	p.body.write(p.out, b)
}

func (p *printer) finish(digest []byte) {
	p.body.flush(p.out)
	fmt.Fprintln(p.out)
	p.title("    HTML hash resulting    ")
	var d dump
	d.write(p.out, digest)
	d.flush(p.out)
	p.title(" HTML hash final resulting ")
}

type dump struct {
	line   [16]byte
	n      int
	offset int
}

func (d *dump) write(out io.Writer, b []byte) {
	for _, c := range b {
		d.line[d.n] = c
		if d.n++; d.n == len(d.line) {
			d.flush(out)
		}
	}
}

func (d *dump) flush(out io.Writer) {
	if d.n == 0 {
		return
	}
	fmt.Fprintf(out, "%04d ", d.offset&0xffff)
	text := make([]byte, 0, len(d.line))
	for i, c := range d.line {
		if i == 8 {
			fmt.Fprint(out, " -")
		}
		switch {
		case i >= d.n:
			fmt.Fprint(out, "   ")
			c = ' '
		default:
			fmt.Fprintf(out, " %02x", c)
			if c < 0x20 || c > 0x7e {
				c = '.'
			}
		}
		text = append(text, c)
	}
	fmt.Fprintf(out, "   %s\n", text)
	d.offset += len(d.line)
	d.n = 0
}
