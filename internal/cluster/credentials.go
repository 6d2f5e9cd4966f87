package cluster

import (
	"github.com/keepmesh/keepmesh/internal/restart"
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
