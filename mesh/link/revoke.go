package link

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"slices"
	"time"
)

// evidence is what the peer of a stream has presented to authenticate.
type evidence struct {
	chain        []*x509.Certificate // its own certificate first
	announcement []byte              // nil unless the operator supplies the certificates
	at           time.Time           // of the handshake; a certificate that expires later ends no stream
}

// accepts reports whether a peer's evidence is valid under the current keys and CAs.
func (id *Identity) accepts(e *evidence) bool {
	if verifyChain(id.proof.Load().roots, e.chain[0], e.chain[1:], e.at) != nil {
		return false
	}
	return e.announcement == nil || id.isSigned(e.announcement)
}

// track remembers a stream until it is closed. verifiedWith are the credentials at the start of its
// handshake. It returns false if the peer's key or CA was revoked since.
func (id *Identity) track(c *Conn, verifiedWith *credentials) bool {
	id.streams.Store(c, nil) // before the check, so that setCredentials cannot miss the stream
	if id.proof.Load() == verifiedWith || id.accepts(c.evidence) {
		return true
	}
	id.streams.Delete(c)
	return false
}

// setCredentials activates credentials, and closes the streams that they would not have admitted.
// A peer that has the new key connects again.
func (id *Identity) setCredentials(next *credentials) {
	if previous := id.proof.Swap(next); next.trustsAllOf(previous) {
		return
	}
	for key := range id.streams.Range {
		if c := key.(*Conn); !id.accepts(c.evidence) {
			id.streams.Delete(c)
			c.NetConn().Close() // closing TLS would wait for a peer that does not read
		}
	}
}

// trustsAllOf reports whether p has all keys of previous, and the same CA file.
func (p *credentials) trustsAllOf(previous *credentials) bool {
	for _, key := range previous.accepted {
		if !slices.ContainsFunc(p.accepted, func(kept ed25519.PublicKey) bool { return kept.Equal(key) }) {
			return false
		}
	}
	return p.pem == nil || bytes.Equal(p.pem.CA, previous.pem.CA)
}
