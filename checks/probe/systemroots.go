package probe

import (
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
)

// The places of the system's CAs, as in crypto/x509, which reads them only once in a process.
var (
	systemBundles = []string{
		"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
		"/etc/pki/tls/cacert.pem", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/ssl/cert.pem",
	}
	systemDirs = []string{"/etc/ssl/certs", "/etc/pki/tls/certs"}
)

// systemRoots caches the system's CAs for all checks.
var systemRoots struct {
	sync.Mutex
	pool   *x509.CertPool
	places []os.FileInfo // of the bundle and the directories, before pool was read
}

// loadSystemRoots returns the system's CAs. It reads them again when their bundle or a directory has
// changed.
func loadSystemRoots(readFile func(string) ([]byte, error)) *x509.CertPool {
	cache := &systemRoots
	cache.Lock()
	defer cache.Unlock()
	found := findRootPlaces()
	if cache.pool != nil && slices.EqualFunc(found.infos, cache.places, unchanged) {
		return cache.pool
	}
	files := found.files()
	pool, complete := x509.NewCertPool(), len(files) > 0
	for _, file := range files {
		pem, err := readFile(file)
		complete = complete && !isTransient(err)
		pool.AppendCertsFromPEM(pem)
	}
	if complete {
		cache.pool, cache.places = pool, found.infos
	}
	return pool
}

func unchanged(a, b os.FileInfo) bool {
	return os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size()
}

// rootPlaces are the places of CAs that exist on this host.
type rootPlaces struct {
	bundle string // empty if there is none
	dirs   []string
	infos  []os.FileInfo // of all of them
}

func findRootPlaces() (p rootPlaces) {
	bundles, dirs := systemBundles, systemDirs
	if file := os.Getenv("SSL_CERT_FILE"); file != "" {
		bundles = []string{file}
	}
	if list := os.Getenv("SSL_CERT_DIR"); list != "" {
		dirs = filepath.SplitList(list)
	}
	for _, file := range bundles {
		if info, err := os.Stat(file); err == nil {
			p.bundle, p.infos = file, append(p.infos, info)
			break
		}
	}
	for _, dir := range dirs {
		if info, err := os.Stat(dir); err == nil {
			p.dirs, p.infos = append(p.dirs, dir), append(p.infos, info)
		}
	}
	return p
}

// files lists the bundle and the directories' files, each once whatever links lead to it.
func (p rootPlaces) files() (files []string) {
	names := []string{p.bundle}
	for _, dir := range p.dirs {
		entries, _ := os.ReadDir(dir) // an unreadable directory has no CAs
		for _, entry := range entries {
			names = append(names, filepath.Join(dir, entry.Name()))
		}
	}
	for _, name := range names {
		if file, err := filepath.EvalSymlinks(name); name != "" && err == nil {
			files = append(files, file)
		}
	}
	slices.Sort(files)
	return slices.Compact(files)
}

// isTransient reports whether reading an unchanged file again may succeed.
func isTransient(err error) bool {
	return err != nil && !errors.Is(err, os.ErrPermission) && !errors.Is(err, syscall.EISDIR)
}
