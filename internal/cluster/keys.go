package cluster

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh/link"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// readKeys returns the cluster keys in a file, the primary one first.
func readKeys(file string) ([][]byte, error) {
	key, others, err := link.ReadKeyFile(file)
	return append([][]byte{key}, others...), err
}

// keyError returns why the key file cannot be used, or nil.
func keyError(file string) error {
	if file == "" {
		return nil
	}
	_, err := readKeys(file)
	return err
}

// KeyIDs identifies the cluster keys in use without revealing them, the primary key first.
func (m *Member) KeyIDs() []string { return xslices.Map(m.keys.all(), keyID) }

func keyID(key []byte) string {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte("keepmesh key id"))
	return hex.EncodeToString(mac.Sum(nil)[:4])
}

const keyCheckInterval = 2 * time.Second

// checkKeyFile logs each new problem with the key file once.
func (mgr *Manager) checkKeyFile(file string) {
	err := keyError(file)
	if err == nil {
		mgr.keyProblem.Store(nil)
		return
	}
	text := err.Error() + ". Otherwise this node drops out of the cluster at its next restart"
	if old := mgr.keyProblem.Swap(&text); old == nil || *old != text {
		mgr.log.Warn("the cluster's key file is unusable", "err", err)
		mgr.proc.Event(reasoncode.KeyUnusable, "", text)
	}
}

// keyFileAlarms reports a key file that became unusable while the mesh runs with the key in memory.
func (mgr *Manager) keyFileAlarms() []status.Alarm {
	text := mgr.keyProblem.Load()
	if text == nil {
		return nil
	}
	return []status.Alarm{status.NewAlarm(status.OfMesh, *text).Because(status.CauseKeyUnusable)}
}
