package link

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
)

// stripBOM removes what editors and power failures leave in a text file: byte order marks, and the
// zero bytes of UTF-16 or padding.
var stripBOM = strings.NewReplacer("\ufeff", "", "\xff\xfe", "", "\xfe\xff", "", "\x00", "")

// ReadKeyFile reads the cluster key, which is 16, 24 or 32 bytes in base64, optionally surrounded
// by white space. During a rotation the file has one key per line: the first is used, and the
// others are accepted. Errors name the file and the remedy.
func ReadKeyFile(path string) (key []byte, others [][]byte, err error) {
	text, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil, fmt.Errorf("encrypt_key_file %s does not exist; copy it from another member. Only a new cluster needs a "+
			"new key, from `keepmesh cluster keys generate`", path)
	case errors.Is(err, fs.ErrPermission):
		return nil, nil, withRemedy(fmt.Errorf("encrypt_key_file %s is not readable by this user", path),
			"run as root or change its owner")
	case err != nil:
		return nil, nil, withRemedy(fmt.Errorf("encrypt_key_file %s cannot be read (%w)", path, err),
			"specify a file that contains the key")
	}
	lines := strings.Fields(stripBOM.Replace(string(text)))
	if len(lines) == 0 {
		return nil, nil, withRemedy(fmt.Errorf("encrypt_key_file %s is empty", path),
			"it must hold base64 of 16, 24 or 32 random bytes, so copy it from another member. "+
				"Only a new cluster needs a new key, from `keepmesh cluster keys generate`")
	}
	keys := make([][]byte, len(lines))
	for n, line := range lines {
		if keys[n], err = ParseKey(line); err != nil {
			return nil, nil, withRemedy(fmt.Errorf("encrypt_key_file %s, line %d, is %w", path, n+1, err),
				"if the cluster already exists, copy the file from another member")
		}
	}
	return keys[0], keys[1:], nil
}

// WriteKeyFile replaces the file, so that after a crash either the old or the new keys are there.
func WriteKeyFile(path string, key []byte, others ...[]byte) error {
	var text strings.Builder
	for _, k := range append([][]byte{key}, others...) {
		text.WriteString(base64.StdEncoding.EncodeToString(k) + "\n")
	}
	if err := atomicfile.Write(path, []byte(text.String())); err != nil {
		return withRemedy(fmt.Errorf("encrypt_key_file: %w", err), "its directory must be writable")
	}
	return nil
}

// ParseKey decodes one key, which must be 16, 24 or 32 bytes in base64.
func ParseKey(text string) ([]byte, error) {
	key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
	if err != nil {
		return nil, withRemedy(errors.New("not base64"),
			"it must hold base64 of 16, 24 or 32 random bytes, for example from `head -c 32 /dev/urandom | base64`")
	}
	switch len(key) {
	case 16, 24, 32:
		return key, nil
	}
	return nil, withRemedy(fmt.Errorf("base64 of %d bytes", len(key)),
		"it must be base64 of 16, 24 or 32 random bytes, for example from `head -c 32 /dev/urandom | base64`")
}

// derive returns the Ed25519 key for one purpose. It depends on the cluster name, so two clusters
// that accidentally share a key file stay separate.
func derive(key []byte, cluster, purpose string) ed25519.PrivateKey {
	seed, err := hkdf.Key(sha256.New, key, []byte("keepmesh v1 "+purpose), cluster, ed25519.SeedSize)
	if err != nil {
		// Only an output longer than 255 hashes fails.
		panic(err)
	}
	return ed25519.NewKeyFromSeed(seed)
}
