package confine

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
)

// meshFile is a valid mesh.conf that root has written.
type meshFile struct {
	path string
	text string
	mesh *config.Mesh
}

// readTrusted returns nil unless a mesh.conf belongs to root and is valid. The daemon reports its errors.
func readTrusted(path string) *meshFile {
	if !belongsToRoot(path) {
		return nil
	}
	target, err := filepath.EvalSymlinks(path)
	if err != nil || !belongsToRoot(target) {
		return nil
	}
	text, err := os.ReadFile(path)
	mesh, problems := config.LoadMesh(path)
	if err != nil || mesh == nil || config.Worst(problems) == config.Error {
		return nil
	}
	return &meshFile{path: path, text: string(text), mesh: mesh}
}

// wholeWord matches a path and the characters that delimit it.
func wholeWord(path string) *regexp.Regexp {
	return regexp.MustCompile(`([\s"])` + regexp.QuoteMeta(path) + `([\s"}])`)
}

// names reports whether a path is in this file itself, and not in an included one that the witness may own.
func (f *meshFile) names(path string) bool {
	return path != "" && wholeWord(path).MatchString(f.text)
}

// importKeys copies the keys and certificates that are outside the witness's directories next to
// mesh.conf, and makes that name the copies. The originals may serve other programs, so they keep their owner.
func (f *meshFile) importKeys(dirs []string, out io.Writer) error {
	original := f.text
	for _, file := range []struct{ source, name string }{
		{f.mesh.EncryptKeyFile, "gossip.key"},
		{f.mesh.TLS.CA, "tls-ca.pem"},
		{f.mesh.TLS.Cert, "tls-cert.pem"},
		{f.mesh.TLS.Key, "tls-key.pem"},
		{f.mesh.HTTPTLS.ClientCA, "http-client-ca.pem"},
		{f.mesh.HTTPTLS.Cert, "http-cert.pem"},
		{f.mesh.HTTPTLS.Key, "http-key.pem"},
	} {
		if !f.names(file.source) || !isExternal(file.source, dirs) {
			continue
		}
		content, err := os.ReadFile(file.source)
		if err != nil {
			continue // the daemon reports it, and may be able to vote without the file
		}
		target := filepath.Join(filepath.Dir(f.path), file.name)
		if err := atomicfile.Write(target, content); err != nil {
			return err
		}
		f.text = wholeWord(file.source).ReplaceAllString(f.text, "${1}"+target+"${2}")
		fmt.Fprintf(out, "note: the witness now uses %s, a copy of %s; renew the copy from now on\n", target, file.source)
	}
	if f.text == original {
		return nil
	}
	return atomicfile.WriteWithMode(f.path, []byte(f.text), 0o644)
}

// isExternal reports whether a file is outside dirs, or is root's link from the first of them to such a file.
func isExternal(path string, dirs []string) bool {
	if !isInside(path, dirs...) {
		return true
	}
	target, err := os.Readlink(path)
	if err != nil || filepath.Dir(path) != dirs[0] || !belongsToRoot(path) {
		return false
	}
	if !filepath.IsAbs(target) {
		target = filepath.Join(dirs[0], target)
	}
	return !isInside(target, dirs...)
}
