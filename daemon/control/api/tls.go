package api

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// SSL_GET needs SHA-1 signatures and RSA keys of unusual sizes, which Go only allows for the whole
// process (the godebug lines of go.mod). This file takes them away from http_tls again.

// strongSignatures are the signature algorithms that Go allows by default.
var strongSignatures = []tls.SignatureScheme{
	tls.PSSWithSHA256, tls.PSSWithSHA384, tls.PSSWithSHA512, tls.PKCS1WithSHA256, tls.PKCS1WithSHA384, tls.PKCS1WithSHA512,
	tls.ECDSAWithP256AndSHA256, tls.ECDSAWithP384AndSHA384, tls.ECDSAWithP521AndSHA512, tls.Ed25519,
}

// LoadTLS builds the server's TLS configuration from the files of http_tls.
func LoadTLS(files config.HTTPTLSFiles) (*tls.Config, error) { return loadTLS(files, os.ReadFile) }

func loadTLS(files config.HTTPTLSFiles, readFile func(string) ([]byte, error)) (*tls.Config, error) {
	cert, noCert := readFile(files.Cert)
	key, noKey := readFile(files.Key)
	if err := cmp.Or(noCert, noKey); err != nil {
		return nil, err
	}
	own, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, err
	}
	if err := link.CheckKeySizes(own.Leaf); err != nil {
		return nil, fmt.Errorf("%s: %w", files.Cert, err)
	}
	own.SupportedSignatureAlgorithms = strongSignatures
	c := &tls.Config{Certificates: []tls.Certificate{own}, MinVersion: tls.VersionTLS12, VerifyPeerCertificate: link.CheckPeerKeySizes}
	if files.ClientCA != "" {
		text, err := readFile(files.ClientCA)
		if err != nil {
			return nil, err
		}
		c.ClientCAs = x509.NewCertPool()
		if !c.ClientCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s has no certificate", files.ClientCA)
		}
		// A client certificate is optional, because load balancers and scrapers have none.
		c.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return c, nil
}

// noSHA1Listener rejects clients that prove their certificate with a SHA-1 signature. crypto/tls has
// no setting or callback for that, but TLS 1.2 sends the message in the clear. TLS 1.3 has no SHA-1.
type noSHA1Listener struct{ net.Listener }

func (l noSHA1Listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &noSHA1Conn{Conn: conn}, nil
}

// Values from RFC 5246, sections 6.2.1, 7.4 and 7.4.1.4.1.
const (
	recordChangeCipherSpec = 20
	recordHandshake        = 22
	recordApplicationData  = 23
	recordHeaderSize       = 5
	messageHeaderSize      = 4
	certificateVerify      = 15
	hashSHA1               = 2
)

var errSHA1 = errors.New("the client has signed the handshake with SHA-1")

// noSHA1Conn follows a client's handshake until encryption begins. Its buffers hold one incomplete
// record and one incomplete message, whose sizes crypto/tls limits.
type noSHA1Conn struct {
	net.Conn
	records, messages []byte
	encrypted         bool
}

func (c *noSHA1Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if !c.encrypted && c.findsSHA1(b[:n]) {
		c.Close()
		return 0, errSHA1
	}
	return n, err
}

func (c *noSHA1Conn) findsSHA1(data []byte) bool {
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
			if c.messages[0] == certificateVerify && end > messageHeaderSize && c.messages[messageHeaderSize] == hashSHA1 {
				return true
			}
			c.messages = c.messages[end:]
		}
	}
	return false
}
