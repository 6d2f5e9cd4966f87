package cluster

import (
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/expiry"
	"github.com/keepmesh/keepmesh/mesh/link"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// reloadCredentialsLocked rereads the files that mesh.conf refers to: the cluster keys and the
// operator's certificates. If the new ones are unusable, the current ones stay.
func (mgr *Manager) reloadCredentialsLocked(m *Member) {
	reloaded := mgr.reloaded
	mgr.reloaded = false
	if reloaded {
		if changed, err := m.rereadKeys(); err != nil {
			mgr.log.Error("cannot reload the cluster's key, keeping the current one", "err", err)
			mgr.proc.Event(reasoncode.KeyUnusable, "", "cannot reload the cluster's key, keeping the current one: "+err.Error())
		} else if changed {
			mgr.log.Info("the cluster's key was changed by a reload", "encrypt_key_file", m.cfg.EncryptKeyFile)
		}
	}
	if m.cfg.TLS.CA == "" {
		return
	}
	if err := m.id.Renew(); err != nil {
		mgr.log.Error("cannot reload the certificates of tls { }, keeping the current ones", "err", err)
		mgr.proc.Event(reasoncode.CertificateUnusable, "", "cannot reload the certificates of tls { }, keeping the current ones: "+err.Error())
	} else if reloaded {
		_, until, _ := m.id.Expiry()
		mgr.log.Info("certificates read", "until", until)
	}
	if text := strings.Join(m.expiryWarnings(time.Now()), "; "); text != "" && text != mgr.expiryWarning {
		mgr.expiryWarning = text
		mgr.log.Warn("a certificate of this node expires soon", "err", text)
		mgr.proc.Event(reasoncode.CertificateExpiring, "", text)
	}
}

// watchedChain caches the chain of the operator's certificates, because finding it verifies signatures.
type watchedChain struct {
	pem   *link.PEM
	chain []expiry.Watch // this node's certificate first
}

// expiryWarnings returns a warning for each certificate of tls { } that has expired or will soon.
func (m *Member) expiryWarnings(now time.Time) (texts []string) {
	pem := m.id.PEM()
	if pem == nil {
		return nil
	}
	watched := m.certificates.Load()
	if watched == nil || watched.pem != pem {
		watched = &watchedChain{pem, expiry.Chain(slices.Concat(expiry.Parse(pem.Cert), expiry.Parse(pem.CA)))}
		m.certificates.Store(watched)
	}
	own := min(len(watched.chain), 1)
	for _, text := range expiry.Warnings(watched.chain[:own], m.cfg.NodeName, now) {
		texts = append(texts, text+". The other nodes reject an expired one, so renew the files of tls { } in its mesh.conf and reload")
	}
	for _, text := range expiry.Warnings(watched.chain[own:], "tls { }", now) {
		texts = append(texts, text+". Nodes cannot connect to each other with an expired one, so renew it on all nodes and reload")
	}
	return texts
}
