package outbound

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"unicode"

	"github.com/keepmesh/keepmesh/internal/util/cloudoptions"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// Metadata is the link-local URL of the providers' metadata services.
const Metadata = "http://169.254.169.254"

// Options parses the words that follow a provider's name in the configuration. Metadata gets its
// default. Credentials need TLS, so only tests and trials may have an endpoint with plain HTTP.
func Options(provider string, words []string) (cloudoptions.Options, error) {
	options, err := cloudoptions.Parse(provider, words, cloudoptions.IsGuarded() || testing.Testing())
	options.Metadata = cmp.Or(options.Metadata, Metadata)
	return options, err
}

const maxSecret = cloudoptions.MaxSecretSize

// Secret reads a credential from a file that only its owner may read. Call it for every use, so
// that a new credential applies at once.
func Secret(name string) (string, error) {
	file, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a FIFO would block
	if failed, ok := errors.AsType[*os.PathError](err); ok && !filepath.IsAbs(name) {
		// The name may be the credential itself.
		return "", fmt.Errorf("cannot open the credentials file (%w); give its absolute path in cloud_address", failed.Err)
	}
	if err != nil {
		return "", err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() {
		return "", fmt.Errorf("%s is not a file", name)
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 {
		return "", fmt.Errorf("%s can be read by others (its mode is %04o); %s, and replace the credential if others use this machine",
			name, mode, safepath.ThisUser.PrivacyAdvice(name, info))
	}
	text, err := io.ReadAll(io.LimitReader(file, maxSecret+1))
	if err != nil {
		return "", err
	}
	if len(text) > maxSecret {
		return "", fmt.Errorf("%s is too long for a credential", name)
	}
	if strings.TrimSpace(string(text)) == "" {
		return "", fmt.Errorf("%s is empty", name)
	}
	return string(text), nil
}

const maxWords = 400 // bytes of a provider's text that an error quotes

// Words turns a provider's text into one short line without the secrets. AWS replies to a wrong
// signature with everything that was signed, including the session token.
func Words(text string, secrets ...string) string {
	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "***")
		}
	}
	text = strings.Join(strings.FieldsFunc(text, func(r rune) bool {
		return unicode.IsSpace(r) || !unicode.IsPrint(r) || r == unicode.ReplacementChar
	}), " ")
	if len(text) <= maxWords {
		return text
	}
	cut := maxWords
	for cut > 0 && text[cut]&0xc0 == 0x80 {
		cut-- // do not split a character
	}
	return text[:cut] + "..."
}
