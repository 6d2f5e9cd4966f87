package cluster

import (
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/restart"
	"github.com/keepmesh/keepmesh/internal/xslices"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// Credentials returns the keys and certificates that the mesh uses or has used last, for a
// successor. It returns nil if the mesh is off.
func (mgr *Manager) Credentials() *restart.Credentials {
	m := mgr.member.Load()
	if m == nil {
		return mgr.inherited.Load()
	}
	saved := &restart.Credentials{Keys: m.keys.all()}
	if pem := m.id.PEM(); pem != nil {
		saved.CA, saved.Cert, saved.Key = pem.CA, pem.Cert, pem.Key
	}
	return saved
}

// SetCredentials makes the mesh start with the credentials of a predecessor, whatever the files
// contain now. With nil it reads the files. Call it before each Configure.
func (mgr *Manager) SetCredentials(inherited *restart.Credentials) { mgr.inherited.Store(inherited) }

// KeyIDsIn is Member.KeyIDs for the keys in a file. It returns nil if the file is unusable.
func KeyIDsIn(file string) []string {
	keys, err := readKeys(file)
	if err != nil {
		return nil
	}
	return xslices.Map(keys, keyID)
}

// CheckCertificates reports why a node could not start with the files of tls { }, if it has any.
func CheckCertificates(cfg *config.Mesh) error {
	if cfg.TLS.CA == "" {
		return nil
	}
	files := link.TLSFiles(cfg.TLS)
	_, err := files.Check(cfg.ClusterName, "")
	return err
}
