package cluster

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/alarms"
	"github.com/keepmesh/keepmesh/internal/util/expiry"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh/link"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// reloadCredentialsLocked rereads the files that mesh.conf refers to: the cluster keys and the
// operator's certificates. If the new ones are unusable, the current ones stay.
func (mgr *Manager) reloadCredentialsLocked(m *Member) {
	reloaded := mgr.reloaded
	mgr.reloaded = false
	if reloaded {
		if changed, err := m.keys.reread(); err != nil {
			mgr.log.Error("cannot reload the cluster's key, keeping the current one", "err", err)
			mgr.proc.Event(reasoncode.KeyUnusable, "", "cannot reload the cluster's key, keeping the current one: "+err.Error())
		} else if changed {
			mgr.log.Info("the cluster's key was changed by a reload", "encrypt_key_file", m.cfg.EncryptKeyFile)
		}
	}
	if m.cfg.TLS.CA == "" {
		return
	}
	previous := m.id.PEM()
	if err := m.renewCertificates(); err != nil {
		mgr.log.Warn(renewalFailed, "err", err)
		mgr.proc.Event(reasoncode.CertificateUnusable, "", renewalFailed+": "+err.Error())
	} else if reloaded || !bytes.Equal(m.id.PEM().Cert, previous.Cert) {
		_, until, _ := m.id.Expiry()
		mgr.log.Info("certificates read", "until", until)
	}
	texts := xslices.Map(m.expiryAlarms(time.Now()), func(a status.Alarm) string { return a.Text })
	if text := strings.Join(texts, "; "); text != "" && text != mgr.expiryWarning {
		mgr.expiryWarning = text
		mgr.log.Warn("a certificate of this node expires soon", "err", text)
		mgr.proc.Event(reasoncode.CertificateExpiring, "", text)
	}
}

const renewalFailed = "cannot reload the certificates of tls { }, keeping the current ones"

// renewCertificates rereads the files of tls { }. A failure is an alarm until the next success.
func (m *Member) renewCertificates() error {
	if err := m.id.Renew(); err != nil {
		m.renewalAlarm.Store(new(status.NewAlarm(status.OfCertificate, renewalFailed+" until the files are fixed: "+err.Error()).WithTime(time.Now())))
		return err
	}
	m.renewalAlarm.Store(nil)
	return nil
}

// watchedChain caches the chain of the operator's certificates, because finding it verifies signatures.
type watchedChain struct {
	pem   *link.PEM
	chain []expiry.Watch // this node's certificate first
}

// expiryAlarms returns an alarm for each certificate of tls { } that has expired or will soon.
func (m *Member) expiryAlarms(now time.Time) (out []status.Alarm) {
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
	for _, w := range expiry.Warnings(watched.chain[:own], m.cfg.NodeName, now) {
		out = append(out, alarms.OfExpiry(w, "The other nodes reject an expired one, so renew the files of tls { } in its mesh.conf"))
	}
	for _, w := range expiry.Warnings(watched.chain[own:], "tls { }", now) {
		out = append(out, alarms.OfExpiry(w, "Nodes cannot connect to each other with an expired one, so renew it on all nodes"))
	}
	return out
}

// hasNewCertificates polls the files of tls { }. Only the goroutine of run may call it.
func (mgr *Manager) hasNewCertificates(m *Member) bool {
	files := &m.cfg.TLS
	return files.CA != "" && mgr.renewal.Poll(files.CA, files.Cert, files.Key)
}
