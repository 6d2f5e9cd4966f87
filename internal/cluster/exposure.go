package cluster

import (
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/api"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// exposure is a setting or file by which others may get access that they should not have.
type exposure struct {
	keyword, problem, remedy string
	isMinor                  bool // it is only a note
}

// keyExposures finds the key files that other users can read or replace. A TLS key may be open to
// its group, as with Debian's ssl-cert.
func keyExposures(cfg *config.Mesh, daemon safepath.DaemonUser) (out []exposure) {
	for _, f := range []struct {
		keyword, path string
		forbidden     os.FileMode
	}{{"encrypt_key_file", cfg.EncryptKeyFile, 0o066}, {"tls", cfg.TLS.Key, 0o006}, {"http_tls", cfg.HTTPTLS.Key, 0o006}} {
		if info, err := os.Stat(f.path); err == nil && info.Mode().IsRegular() && info.Mode()&f.forbidden != 0 {
			out = append(out, exposure{f.keyword, fmt.Sprintf("%s has mode %04o, so the key is open to other users", f.path, info.Mode().Perm()), daemon.PrivacyAdvice(f.path, info), false})
		}
	}
	return out
}

// dataDirExposures reports a data_dir in which another user could replace the tokens or a pushed
// configuration. That of a witness belongs to the witness's own user.
func dataDirExposures(cfg *config.Mesh, daemon safepath.DaemonUser) []exposure {
	var st unix.Stat_t
	if unix.Stat(cfg.DataDir, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFDIR {
		return nil
	}
	hasOtherOwner := daemon.Distrusts(st.Uid) && cfg.Role != config.Witness
	hasOtherGroup := daemon == safepath.ThisUser && int(st.Gid) != os.Getegid()
	groupCanWrite := st.Mode&unix.S_IWGRP != 0 && hasOtherGroup
	if !hasOtherOwner && !groupCanWrite && st.Mode&unix.S_IWOTH == 0 {
		return nil
	}
	return []exposure{{
		keyword: "data_dir", problem: fmt.Sprintf("other users can write to %s, and so take over this node", cfg.DataDir),
		remedy: "make the daemon's user its owner, and run chmod 0700 on it",
	}}
}

func listenerExposures(cfg *config.Mesh, daemon safepath.DaemonUser) []exposure {
	if problem, remedy, isMinor := api.Exposure(cfg, daemon); problem != "" {
		return []exposure{{"http_listen", problem, remedy, isMinor}}
	}
	return nil
}

// reportExposures shows the exposures of cfg, which may be nil, in status, and logs the new ones.
// Only run may call it.
func (mgr *Manager) reportExposures(cfg *config.Mesh) {
	const prefix = status.OfSecurity + " "
	now := map[string]status.Alarm{}
	if cfg != nil && cfg.Fault == "" {
		const daemon = safepath.ThisUser
		for _, x := range slices.Concat(keyExposures(cfg, daemon), dataDirExposures(cfg, daemon), listenerExposures(cfg, daemon)) {
			text := x.problem + "; " + x.remedy
			a := status.NewAlarm(status.OfSecurity, text)
			now[prefix+x.keyword] = phrase.Either(x.isMinor, a.As(status.Advice), a)
			if mgr.exposures[prefix+x.keyword].Text != text {
				mgr.log.Warn(text)
			}
		}
	}
	mgr.exposures = now
	mgr.alarms.Replace(prefix, now)
}
