package link

import (
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// MaxName is the maximum length of a node or cluster name, in bytes.
const MaxName = 64

// identityFile holds the UUID and the private key in one PEM block, so that
// there is never one without the other.
const (
	identityFile = "node.pem"
	bootFile     = "boot"
	pemType      = "EC PRIVATE KEY"
	pemUUID      = "Keepmesh-Node"
)

// IdentityConfig holds the arguments of OpenIdentity.
type IdentityConfig struct {
	Cluster string    // cluster's name, 1 to 64 bytes
	Name    string    // node's name, 1 to 64 bytes
	DataDir string    // directory of the identity file; made with mode 0700 if missing
	Key     []byte    // cluster's key as ReadKeyFile returns it
	Others  [][]byte  // additional keys to accept during a rotation
	TLS     *TLSFiles // the operator's certificates, or nil
	PEM     *PEM      // replaces the content of TLS until Renew; nil to read the files
}

// TLSFiles are the PEM files of an operator's own CA.
type TLSFiles struct {
	CA, Cert, Key string
}

// Identity is this node's UUID and key pair, which never change, and its certificates, which
// SetKeys and Renew replace.
type Identity struct {
	cluster string
	name    string
	uuid    string
	boot    uint64
	dir     string
	term    atomic.Uint64

	private  *ecdsa.PrivateKey
	exchange *ecdh.PrivateKey
	files    *TLSFiles // nil unless the operator supplies the certificates
	proof    atomic.Pointer[credentials]
	updating sync.Mutex // serializes SetKeys and Renew, or a renewal could restore a dropped key
	streams  sync.Map   // the open streams with authenticated peers, as *Conn keys
	// read caches announcements from gossip. Each arrives about a hundred times when fifty nodes
	// start together.
	read Memo[announced]
}

// credentials holds the credentials that a node presents and those that it trusts.
type credentials struct {
	cert     tls.Certificate
	roots    *x509.CertPool
	announce ed25519.PrivateKey
	accepted []ed25519.PublicKey // keys that may sign announcements
	pem      *PEM                // of cert and roots; nil unless the operator supplies them
}

// OpenIdentity reads the identity from the data directory, or creates it there.
func OpenIdentity(cfg IdentityConfig) (*Identity, error) {
	if err := CheckCluster(cfg.Cluster); err != nil {
		return nil, err
	}
	if err := checkName("node_name", cfg.Name); err != nil {
		return nil, err
	}
	if n := len(cfg.Key); n != 16 && n != 24 && n != 32 {
		return nil, withRemedy(fmt.Errorf("the cluster key has %d bytes instead of 16, 24 or 32", n), "set encrypt_key_file")
	}
	if err := safepath.MkdirAll(cfg.DataDir, 0o700); err != nil {
		return nil, withRemedy(fmt.Errorf("data_dir: %w", err), "set data_dir to a directory that this user can write to")
	}
	path := filepath.Join(cfg.DataDir, identityFile)
	uuid, private, err := load(path)
	if errors.Is(err, fs.ErrNotExist) {
		uuid, private, err = create(path)
	}
	if err != nil {
		return nil, err
	}
	exchange, err := private.ECDH()
	if err != nil {
		return nil, fmt.Errorf("node key: %w", err)
	}
	id := &Identity{
		cluster: cfg.Cluster, name: cfg.Name, uuid: uuid, dir: cfg.DataDir,
		private: private, exchange: exchange, files: cfg.TLS,
	}
	if id.boot, err = nextBoot(filepath.Join(cfg.DataDir, bootFile)); err != nil {
		return nil, err
	}
	text := cfg.PEM
	if cfg.TLS != nil && text == nil {
		if text, err = cfg.TLS.read(); err != nil {
			return nil, err
		}
	}
	id.proof.Store(&credentials{pem: text})
	if err := id.SetKeys(cfg.Key, cfg.Others...); err != nil {
		return nil, err
	}
	return id, nil
}

// SetKeys changes the cluster key. From now on this node authenticates with key, and accepts peers
// that use key or one of the others. Streams that were opened with any other key are closed.
func (id *Identity) SetKeys(key []byte, others ...[]byte) error {
	id.updating.Lock()
	defer id.updating.Unlock()
	p := &credentials{announce: derive(key, id.cluster, "announce"), pem: id.PEM()}
	for _, k := range append([][]byte{key}, others...) {
		p.accepted = append(p.accepted, derive(k, id.cluster, "announce").Public().(ed25519.PublicKey))
	}
	var err error
	if id.files != nil {
		p.cert, p.roots, err = id.files.parse(p.pem, id.cluster, id.uuid)
	} else {
		err = id.issue(p, key, others)
	}
	if err == nil {
		id.setCredentials(p)
	}
	return err
}

// Enter sets the generation of this identity (see package clonecheck) and raises the boot number above
// boot, the highest that other nodes have seen. They ignore state with a lower number. Call it
// before the identity is used, and call SetKeys afterwards.
func (id *Identity) Enter(term, boot uint64) error {
	id.term.Store(term)
	if id.boot > boot {
		return nil
	}
	id.boot = boot + 1
	return writeBoot(filepath.Join(id.dir, bootFile), id.boot)
}

// Term returns the generation that Enter set. It is not a Raft term.
func (id *Identity) Term() uint64 { return id.term.Load() }

// Renew rereads the operator's certificates. If that fails, the current ones stay in use. Streams
// with peers whose CA is no longer listed are closed.
func (id *Identity) Renew() error {
	if id.files == nil {
		return nil
	}
	text, err := id.files.read()
	if err != nil {
		return err
	}
	cert, roots, err := id.files.parse(text, id.cluster, id.uuid)
	if err == nil {
		id.updating.Lock()
		defer id.updating.Unlock()
		p := *id.proof.Load()
		p.cert, p.roots, p.pem = cert, roots, text
		id.setCredentials(&p)
	}
	return err
}

// PEM returns the operator's certificates that are in use, or nil if the cluster issues its own.
func (id *Identity) PEM() *PEM { return id.proof.Load().pem }

// Expiry returns the validity period of this node's certificate. ok is false if it never expires.
func (id *Identity) Expiry() (from, until time.Time, ok bool) {
	leaf := id.proof.Load().cert.Leaf
	return leaf.NotBefore, leaf.NotAfter, id.files != nil
}

// UUID is the node's lower-case UUID (RFC 9562, version 4).
func (id *Identity) UUID() string { return id.uuid }

// Name returns node_name.
func (id *Identity) Name() string { return id.name }

// Cluster returns cluster_name.
func (id *Identity) Cluster() string { return id.cluster }

// Boot returns a number that increases with every start of this node, even if the wall clock was
// set back.
func (id *Identity) Boot() uint64 { return id.boot }

// PublicKey returns the node's P-256 key, which peers pass to PairKey.
func (id *Identity) PublicKey() *ecdh.PublicKey { return id.exchange.PublicKey() }

// PairKey returns the key that this node and one peer share:
// HKDF-SHA256(ECDH(own key, peer's key), info = cluster and both UUIDs in order).
// Both ends compute the same 32 bytes, and no third node can. It fails only for
// a key of another curve.
func (id *Identity) PairKey(peerPub *ecdh.PublicKey, peerUUID string) ([32]byte, error) {
	var key [32]byte
	secret, err := id.exchange.ECDH(peerPub)
	if err != nil {
		return key, fmt.Errorf("pair key with %s: %w", peerUUID, err)
	}
	low, high := min(id.uuid, peerUUID), max(id.uuid, peerUUID)
	out, err := hkdf.Key(sha256.New, secret, []byte("keepmesh v1 pair"), id.cluster+"\x00"+low+"\x00"+high, len(key))
	if err != nil {
		return key, fmt.Errorf("pair key with %s: %w", peerUUID, err)
	}
	copy(key[:], out)
	return key, nil
}

// CheckCluster validates a cluster name. The name is the host of a URI in certificates, where
// crypto/x509 rejects empty labels.
func CheckCluster(name string) error {
	if strings.HasPrefix(name, ".") || strings.HasSuffix(name, ".") || strings.Contains(name, "..") {
		return withRemedy(fmt.Errorf("cluster_name %q has an empty part", name), "it needs text on both sides of each dot")
	}
	return checkName("cluster_name", name)
}

func checkName(keyword, name string) error {
	switch {
	case name == "":
		return withRemedy(fmt.Errorf("%s is empty", keyword), "set it in mesh.conf")
	case len(name) > MaxName:
		return fmt.Errorf("%s %q has %d bytes; at most %d are allowed", keyword, name, len(name), MaxName)
	case strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r == 0x7f || r == '/' || r == '@' }):
		return fmt.Errorf("%s %q: white space, control characters, / and @ are not allowed", keyword, name)
	}
	return nil
}

// KnownUUID returns the UUID in a data directory without changing anything. It returns "" if there
// is no identity yet.
func KnownUUID(dir string) (string, error) {
	uuid, _, err := load(filepath.Join(dir, identityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return uuid, err
}

// CreatedAt returns when the identity in a directory was created.
func CreatedAt(dir string) (time.Time, error) {
	info, err := os.Stat(filepath.Join(dir, identityFile))
	if err != nil {
		return time.Time{}, err
	}
	return info.ModTime(), nil
}

func load(path string) (string, *ecdsa.PrivateKey, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", nil, withRemedy(fmt.Errorf("node identity: %w", err), "make it readable for this user")
	}
	block, _ := pem.Decode(text)
	if block == nil || block.Type != pemType {
		return "", nil, withRemedy(fmt.Errorf("node identity %s is damaged", path),
			"restore it, or run `keepmesh cluster reset` to become a new node")
	}
	uuid, err := CanonicalUUID(block.Headers[pemUUID])
	if err != nil {
		return "", nil, withRemedy(fmt.Errorf("node identity %s is damaged (%w)", path, err),
			"restore it, or run `keepmesh cluster reset` to become a new node")
	}
	key, err := x509.ParseECPrivateKey(block.Bytes)
	if err != nil || key.Curve != elliptic.P256() {
		return "", nil, withRemedy(fmt.Errorf("node identity %s holds no P-256 key", path),
			"restore it, or run `keepmesh cluster reset` to become a new node")
	}
	return uuid, key, nil
}

func create(path string) (string, *ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", nil, fmt.Errorf("node identity: %w", err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return "", nil, fmt.Errorf("node identity: %w", err)
	}
	uuid := NewUUID()
	text := pem.EncodeToMemory(&pem.Block{Type: pemType, Headers: map[string]string{pemUUID: uuid}, Bytes: der})
	if err := atomicfile.Write(path, text); err != nil {
		return "", nil, withRemedy(fmt.Errorf("node identity: %w", err), "data_dir must be writable")
	}
	return uuid, key, nil
}

// Forget removes the identity from a data directory, so that the next OpenIdentity creates a new
// node.
func Forget(dir string) error {
	if err := os.Remove(filepath.Join(dir, identityFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// nextBoot returns the next boot number. It follows the wall clock in milliseconds whenever that
// moves forward, so losing the counter file is harmless on a host with a correct clock.
func nextBoot(path string) (uint64, error) {
	var last uint64
	if text, err := os.ReadFile(path); err == nil {
		last, _ = strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	}
	next := max(last+1, uint64(max(0, time.Now().UnixMilli())))
	return next, writeBoot(path, next)
}

func writeBoot(path string, boot uint64) error {
	if err := atomicfile.WriteEvenIfFull(path, []byte(strconv.FormatUint(boot, 10)+"\n")); err != nil {
		return withRemedy(fmt.Errorf("boot counter: %w", err), "data_dir must be writable")
	}
	return nil
}

// NewUUID returns a random UUID (RFC 9562, version 4) in lower case.
func NewUUID() string { return uuid.NewV4().String() }

// CanonicalUUID parses a UUID with hyphens and returns it in the format of [NewUUID].
func CanonicalUUID(s string) (string, error) {
	id, err := uuid.Parse(s)
	if err != nil || !strings.EqualFold(s, id.String()) { // Parse also accepts braces, URNs and plain hex
		return "", fmt.Errorf("%q is not a UUID", s)
	}
	return id.String(), nil
}

// FormatUUID writes a UUID as [NewUUID] does.
func FormatUUID(b [16]byte) string { return uuid.UUID(b).String() }
