package link

import (
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"uuid"
)

// An announcement is
//
//	version 1 | UUID 16 | compressed P-256 point 33 | name length 1 | name | Ed25519 signature 64
//
// signed over the cluster's name as well, so that it means nothing elsewhere.
const (
	announceVersion = 1
	pointSize       = 33
	announceMin     = 1 + 16 + pointSize + 1 + ed25519.SignatureSize
	MaxAnnounce     = announceMin + MaxName
)

// Announce returns the node's UUID, name and public key, signed with a key that every member can
// derive from the cluster key.
func (id *Identity) Announce() []byte {
	raw := uuid.MustParse(id.uuid) // OpenIdentity accepts only canonical UUIDs
	body := []byte{announceVersion}
	body = append(body, raw[:]...)
	point := id.PublicKey().Bytes() // 4 | X | Y
	body = append(body, 2|point[len(point)-1]&1)
	body = append(body, point[1:pointSize]...)
	body = append(body, byte(len(id.name)))
	body = append(body, id.name...)
	return append(body, ed25519.Sign(id.proof.Load().announce, id.signedText(body))...)
}

func checkAnnounce(blob []byte) error {
	if len(blob) < announceMin || len(blob) > MaxAnnounce || blob[0] != announceVersion {
		return fmt.Errorf("announcement of %d bytes is not in format version %d; run the same release on every node", len(blob), announceVersion)
	}
	return nil
}

func bodyOf(blob []byte) []byte { return blob[:len(blob)-ed25519.SignatureSize] }

// VerifyAnnounce decodes an announcement from a stream and verifies its signature, which proves
// that the peer has the cluster key.
func (id *Identity) VerifyAnnounce(blob []byte) (uuid, name string, pub *ecdh.PublicKey, err error) {
	if err := checkAnnounce(blob); err != nil {
		return "", "", nil, err
	}
	if !id.isSigned(blob) {
		return "", "", nil, errors.New("announcement is not signed with this cluster's key")
	}
	return id.ReadAnnounce(blob)
}

// isSigned reports whether an announcement that has passed checkAnnounce is signed with an accepted key.
func (id *Identity) isSigned(blob []byte) bool {
	text, sig := id.signedText(bodyOf(blob)), blob[len(blob)-ed25519.SignatureSize:]
	return slices.ContainsFunc(id.proof.Load().accepted, func(key ed25519.PublicKey) bool { return ed25519.Verify(key, text, sig) })
}

type announced struct {
	uuid, name string
	pub        *ecdh.PublicKey
}

// ReadAnnounce decodes an announcement from gossip without verifying its signature. Gossip is
// already authenticated with the cluster key, from which the signing key is derived. Verifying
// would prove nothing more, and would slow down many nodes that start together.
func (id *Identity) ReadAnnounce(blob []byte) (uuid, name string, pub *ecdh.PublicKey, err error) {
	x, err := id.read.Of(blob, func() (announced, error) { return readAnnounce(blob) })
	return x.uuid, x.name, x.pub, err
}

func readAnnounce(blob []byte) (announced, error) {
	if err := checkAnnounce(blob); err != nil {
		return announced{}, err
	}
	rest := bodyOf(blob)[1:]
	var raw [16]byte
	copy(raw[:], rest)
	rest = rest[16:]
	x, y := elliptic.UnmarshalCompressed(elliptic.P256(), rest[:pointSize])
	rest = rest[pointSize:]
	if x == nil || int(rest[0]) != len(rest)-1 {
		return announced{}, errors.New("announcement is malformed")
	}
	point := make([]byte, 2*pointSize-1)
	point[0] = 4
	x.FillBytes(point[1:pointSize])
	y.FillBytes(point[pointSize:])
	pub, err := ecdh.P256().NewPublicKey(point)
	if err != nil {
		return announced{}, fmt.Errorf("announced key: %w", err)
	}
	return announced{FormatUUID(raw), string(rest[1:]), pub}, nil
}

func (id *Identity) signedText(body []byte) []byte {
	return append([]byte("keepmesh announce\x00"+id.cluster+"\x00"), body...)
}

const exporterLabel = "EXPORTER-keepmesh-node"

// greet proves the UUIDs of both ends when the operator's certificates do not contain them. Each
// end sends its announcement, and signs a value that is unique to this connection with the
// announced key.
//
// The signature covers the direction, so an end cannot echo what it received.
func (id *Identity) greet(conn *tls.Conn, addr string, client bool) (peer Peer, announcement []byte, err error) {
	state := conn.ConnectionState()
	secret, err := state.ExportKeyingMaterial(exporterLabel, nil, 32)
	if err != nil {
		return Peer{}, nil, fmt.Errorf("greeting: %w", err)
	}
	digest := func(fromClient bool) []byte {
		side := byte(0)
		if fromClient {
			side = 1
		}
		sum := sha256.Sum256(append(append([]byte(exporterLabel), side), secret...))
		return sum[:]
	}
	proof, err := ecdsa.SignASN1(rand.Reader, id.private, digest(client))
	if err != nil {
		return Peer{}, nil, fmt.Errorf("greeting: %w", err)
	}
	if err := writeFrames(conn, id.Announce(), proof); err != nil {
		return Peer{}, nil, fmt.Errorf("greeting: %w", err)
	}
	blob, err := readFrame(conn)
	if err != nil {
		return Peer{}, nil, fmt.Errorf("greeting: %w", err)
	}
	if proof, err = readFrame(conn); err != nil {
		return Peer{}, nil, fmt.Errorf("greeting: %w", err)
	}
	uuid, name, pub, err := id.VerifyAnnounce(blob)
	if err != nil {
		return Peer{}, nil, refused(ErrOtherKey, "%s has another cluster key or cluster name than %q (%v); use the same encrypt_key_file and cluster_name on both nodes", addr, id.cluster, err)
	}
	verifier, err := ecdsa.ParseUncompressedPublicKey(elliptic.P256(), pub.Bytes())
	if err != nil || !ecdsa.VerifyASN1(verifier, digest(!client), proof) {
		return Peer{}, nil, refused(ErrNoIdentity, "%s cannot prove that it is node %q", addr, name)
	}
	return Peer{UUID: uuid, Name: name}, blob, id.checkOwn(uuid, fmt.Sprintf("%s (node %q)", addr, name), addr)
}

func writeFrames(w io.Writer, frames ...[]byte) error {
	var all []byte
	for _, f := range frames {
		all = binary.BigEndian.AppendUint16(all, uint16(len(f)))
		all = append(all, f...)
	}
	_, err := w.Write(all)
	return err
}

func readFrame(r net.Conn) ([]byte, error) {
	var size [2]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint16(size[:])
	if n > 512 {
		return nil, fmt.Errorf("frame of %d bytes", n)
	}
	frame := make([]byte, n)
	_, err := io.ReadFull(r, frame)
	return frame, err
}
