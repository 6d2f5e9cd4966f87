package api

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// tokensFile in data_dir lists the clients that may use the API over the network, in lines of
// "RIGHT TOKEN NAME". With the word cert in place of the token, a line applies to the client
// certificate with that common name.
const tokensFile = "api_tokens"

const (
	byCertificate  = "cert"
	minTokenLength = 16
)

type apiToken struct {
	right        right
	secret, name string
}

// readTokens reads the file for every request, so that a removed token stops working at once.
// exists is false only if there is nothing at that path; a dangling link is an error.
func readTokens(dir string) (list []apiToken, exists bool, err error) {
	return readTokensFor(safepath.ThisUser, dir)
}

func readTokensFor(daemon safepath.DaemonUser, dir string) (list []apiToken, exists bool, err error) {
	name := filepath.Join(dir, tokensFile)
	if _, err := os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	file, err := safepath.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrPermission) && daemon == safepath.ThisUser {
		return nil, true, fmt.Errorf("the daemon's user cannot read %s; run chown %d %[1]s and chmod 0600 %[1]s", name, os.Geteuid())
	}
	if err != nil {
		return nil, true, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, true, err
	}
	if info.Mode().IsRegular() && info.Size() == 0 {
		return nil, true, nil // it has no secret, so the mode of `touch` is fine
	}
	if info.Mode().Perm()&0o077 != 0 {
		return nil, true, fmt.Errorf("%s can be read by other users; %s", name, daemon.PrivacyAdvice(name, info))
	}
	if owner := info.Sys().(*syscall.Stat_t).Uid; daemon.Distrusts(owner) {
		return nil, true, fmt.Errorf("%s belongs to user %d, who can add tokens; check its lines, and run chown %d on it", name, owner, os.Geteuid())
	}
	text, err := io.ReadAll(file)
	if err == nil {
		list, err = parseTokens(name, string(text))
	}
	return list, true, err
}

// parseTokens parses the file with the given name. Its errors never quote the text.
func parseTokens(name, text string) (out []apiToken, err error) {
	if err := config.CheckByteOrderMark(name, text); err != nil {
		return nil, err
	}
	plain, _ := config.Text(text) // Windows editors may save UTF-16
	for n, line := range strings.Split(strings.TrimPrefix(plain, "\ufeff"), "\n") {
		f := strings.Fields(line)
		if len(f) == 0 || strings.HasPrefix(f[0], "#") {
			continue
		}
		if len(f) > 3 {
			if at := slices.IndexFunc(f[3:], func(w string) bool { return w[0] == '#' }); at >= 0 {
				f = f[:3+at] // a comment
			}
		}
		certificate := len(f) > 2 && f[1] == byCertificate // a common name may have several words
		validToken := len(f) == 3 && len(f[1]) >= minTokenLength
		granted := slices.Index(rightNames[:], f[0])
		if granted < 0 || !certificate && !validToken {
			return nil, fmt.Errorf("%s:%d: expected \"RIGHT TOKEN NAME\", where RIGHT is read, operate or write, and TOKEN has at least %d characters or is the word cert", name, n+1, minTokenLength)
		}
		out = append(out, apiToken{right(granted), f[1], strings.Join(f[2:], " ")})
	}
	return out, nil
}
