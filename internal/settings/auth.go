package settings

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/settings/facts"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

// HMAC is an auth_hmac block. The guardian reads the key files at each reload, so that a hung file
// system cannot stop the adverts.
type HMAC struct {
	Keys   []HMACKey
	Active uint8
	Mode   packet.HMACMode
	Window time.Duration // 0 for anti_replay monotonic
}

// HMACKey is one key. Spec is hex:DIGITS, file:PATH or the key itself.
type HMACKey struct {
	ID   uint8
	Spec string
	// for a key file, its content, the read error, and a warning about its permissions
	Text, Err, Open string
}

// File returns the path of the key file, or "" if the key is in the configuration.
func (k *HMACKey) File() string {
	path, _ := strings.CutPrefix(k.Spec, "file:")
	if path == k.Spec {
		return ""
	}
	return path
}

// ReadKeys reads the auth_hmac keys that are stored in files, unless the facts have them. Errors
// are recorded in each key.
func (v *VRRP) ReadKeys(host *facts.Set) {
	for _, i := range v.Instances {
		if i.HMAC == nil {
			continue
		}
		for n := range i.HMAC.Keys {
			i.HMAC.Keys[n].read(host)
		}
	}
}

const maxKeyFile = 256 // more than a 64-byte key needs in hexadecimal

func (k *HMACKey) read(host *facts.Set) {
	path := k.File()
	if path == "" {
		return
	}
	k.Text, k.Err = "", ""
	k.Open = facts.Value(host, "key_exposure", path, func() string { return openTo(path) })
	b, err := facts.Get(host, "file", path, func() ([]byte, error) { return readKeyFile(path) })
	switch {
	case err != nil:
		k.Err = fmt.Sprintf("reading the key: %v", err)
	case len(b) > maxKeyFile:
		k.Err = path + " is too large for a key of 32 to 64 bytes"
	default:
		k.Text = string(bytes.TrimRight(b, "\r\n"))
	}
}

// readKeyFile reads only enough to tell that a file is too large, and does not wait for a FIFO's writer.
func readKeyFile(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxKeyFile+1))
}

// openTo returns a warning if users other than root and the current user can access a key file. It
// returns "" otherwise, and for a file that cannot be read.
func openTo(path string) string {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return ""
	}
	switch mode := st.Mode & 0o777; {
	case mode&0o022 != 0:
		return fmt.Sprintf("can be changed by others (mode %#o)", mode)
	case mode&0o044 != 0:
		return fmt.Sprintf("can be read by others (mode %#o)", mode)
	case st.Uid != 0 && int(st.Uid) != os.Geteuid():
		return fmt.Sprintf("belongs to user %d", st.Uid)
	}
	return ""
}

// Secret returns the bytes of the key, decoding hex:DIGITS. It does no I/O.
func (k *HMACKey) Secret() ([]byte, error) {
	text := k.Spec
	if k.File() != "" {
		if text = k.Text; k.Err != "" {
			return nil, errors.New(k.Err)
		}
	}
	secret := []byte(text)
	if digits, ok := strings.CutPrefix(text, "hex:"); ok {
		var err error
		if secret, err = hex.DecodeString(digits); err != nil {
			return nil, errors.New("a hex: key needs an even number of hexadecimal digits")
		}
	}
	if n := len(secret); n < packet.MinHMACSecret || n > packet.MaxHMACSecret {
		return nil, fmt.Errorf("the key has %d bytes, but must have 32 to 64", n)
	}
	return secret, nil
}
