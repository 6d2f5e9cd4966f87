package vrrpd

import (
	"cmp"
	"fmt"
	"os"
	"strconv"

	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

// authSettings loads the keys of auth_hmac into out. If the active key is unusable it returns the
// reason, and the instance must then neither send nor accept adverts.
func (p *process) authSettings(name string, s *settings.Instance, out *fencing.Settings) (unusable string) {
	if s.HMAC == nil {
		return ""
	}
	cfg := &packet.HMACConfig{Active: s.HMAC.Active, Mode: s.HMAC.Mode, Window: s.HMAC.Window}
	for _, k := range s.HMAC.Keys {
		p.warnOpenKey(name, &k)
		secret, err := k.Secret()
		switch {
		case err == nil:
			cfg.Keys = append(cfg.Keys, packet.HMACKey{ID: k.ID, Secret: secret})
		case k.ID == s.HMAC.Active:
			return fmt.Sprintf("auth_hmac key %d: %v; fix the key, then reload", k.ID, err)
		default:
			p.log.Error("auth_hmac key ignored", "instance", name, "key", k.ID, "err", err)
		}
	}
	for _, peer := range s.Peers {
		cfg.Peers = append(cfg.Peers, peer.Addr)
	}
	out.HMAC = cfg
	return ""
}

// warnOpenKey warns if other users can read or change a key file.
func (p *process) warnOpenKey(name string, k *settings.HMACKey) {
	if k.Open == "" {
		return
	}
	path := k.File()
	p.log.Warn("the key file of auth_hmac can be read by other users", "instance", name, "file", path, "why", k.Open)
	owner := phrase.Either(os.Geteuid() == 0, "root", strconv.Itoa(os.Geteuid())) // the daemon must still read it
	p.event(reasoncode.KeyFileExposed, name, fmt.Sprintf("the key file %s of auth_hmac %s: chown %s %[1]s; chmod 0600 %[1]s", path, k.Open, owner))
}

// reportConfig sets the tracker that keeps an instance in FAULT while its configuration is
// unusable.
func (p *process) reportConfig(i *instance) {
	if i.settings.Fault == "" && i.settings.HMAC == nil {
		return
	}
	p.track("config:"+i.cfg.Name, cmp.Or(i.settings.Fault, i.keyError))
}
