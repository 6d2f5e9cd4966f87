// Package stricttls restores Go's default limits for a TLS connection.
//
// Health checks need SHA-1 signatures and RSA keys of unusual sizes, which Go allows only for a whole
// process (the godebug lines of go.mod). Every other user of TLS takes them away again, which
// test/repotest checks.
package stricttls

import (
	"encoding/binary"
	"errors"
	"net"
)

// RefuseSHA1 wraps the connection below a TLS client or server that requires TLS 1.2 or later, and
// fails if the peer signs its handshake with SHA-1. crypto/tls has no setting or callback for that, but
// TLS 1.2 sends the signature in the clear. TLS 1.3 has no SHA-1.
func RefuseSHA1(conn net.Conn) net.Conn { return &filter{Conn: conn} }

// Listener applies RefuseSHA1 to each connection that it accepts.
type Listener struct{ net.Listener }

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return RefuseSHA1(conn), nil
}

// Values from RFC 5246, sections 6.2.1, 7.4 and 7.4.1.4.1.
const (
	recordChangeCipherSpec = 20
	recordHandshake        = 22
	recordApplicationData  = 23
	recordHeaderSize       = 5
	messageHeaderSize      = 4
	serverKeyExchange      = 12
	certificateVerify      = 15
	hashSHA1               = 2
)

var errSHA1 = errors.New("the peer has signed the handshake with SHA-1")

// filter follows the peer's handshake until encryption begins. Its buffers hold one incomplete
// record and one incomplete message, whose sizes crypto/tls limits.
type filter struct {
	net.Conn
	records, messages []byte
	encrypted         bool
}

func (c *filter) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if !c.encrypted && c.findsSHA1(b[:n]) {
		c.Close()
		return 0, errSHA1
	}
	return n, err
}

func (c *filter) findsSHA1(data []byte) bool {
	for c.records = append(c.records, data...); len(c.records) >= recordHeaderSize; {
		kind, end := c.records[0], recordHeaderSize+int(binary.BigEndian.Uint16(c.records[3:]))
		if kind == recordChangeCipherSpec || kind == recordApplicationData {
			c.records, c.messages, c.encrypted = nil, nil, true
			break
		}
		if len(c.records) < end {
			break
		}
		if kind == recordHandshake {
			c.messages = append(c.messages, c.records[recordHeaderSize:end]...)
		}
		c.records = c.records[end:]
		for len(c.messages) >= messageHeaderSize {
			end := messageHeaderSize + int(binary.BigEndian.Uint32(c.messages)&0xffffff)
			if len(c.messages) < end {
				break
			}
			if signedWithSHA1(c.messages[0], c.messages[messageHeaderSize:end]) {
				return true
			}
			c.messages = c.messages[end:]
		}
	}
	return false
}

// signedWithSHA1 reports whether a handshake message has a SHA-1 signature.
func signedWithSHA1(kind byte, body []byte) bool {
	const pointLength = 3 // its offset in ServerECDHParams (RFC 8422, section 5.4)
	hash := 0
	switch {
	case kind == serverKeyExchange && len(body) > pointLength:
		hash = pointLength + 1 + int(body[pointLength])
	case kind != certificateVerify:
		return false
	}
	return len(body) > hash && body[hash] == hashSHA1
}
