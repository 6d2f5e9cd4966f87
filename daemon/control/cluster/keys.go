package cluster

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/xslices"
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

// keysFor returns the keys for a node that is being admitted, and remembers that it has them.
func (m *Member) keysFor(name string) ([][]byte, error) {
	m.keyMu.Lock()
	defer m.keyMu.Unlock()
	all, err := readKeys(m.cfg.EncryptKeyFile)
	if err == nil {
		m.joining.Store(name, time.Now())
	}
	return all, err
}

// noteJoined forgets the invited nodes that have joined or have run out of time. A rotation treats
// a node that has joined like any other member, and does not wait for one that was removed since.
func (m *Member) noteJoined() {
	for name, since := range m.joining.Range {
		state := m.raft.State()
		joined := slices.ContainsFunc(m.peers(), func(p consensus.Peer) bool { return p.Name == name && p.Alive && state.Nodes[p.UUID].UUID != "" })
		if joined || time.Since(since.(time.Time)) > joinTimeout {
			m.joining.CompareAndDelete(name, since)
		}
	}
}

// useKeysLocked activates keys, the primary one first. The caller holds m.keyMu.
func (m *Member) useKeysLocked(all [][]byte) error {
	if err := m.id.SetKeys(all[0], all[1:]...); err != nil {
		return err
	}
	m.keys.Store(&all)
	return m.mesh.SetKeys(all[0], all[1:]...)
}

// rereadKeys activates what the operator has written to encrypt_key_file.
func (m *Member) rereadKeys() (changed bool, err error) {
	m.keyMu.Lock()
	defer m.keyMu.Unlock()
	all, err := readKeys(m.cfg.EncryptKeyFile)
	if err != nil || slices.EqualFunc(all, *m.keys.Load(), bytes.Equal) {
		return false, err
	}
	return true, m.useKeysLocked(all)
}

// KeyIDs identifies the cluster keys in use without revealing them, the primary key first.
func (m *Member) KeyIDs() []string {
	return xslices.Map(*m.keys.Load(), keyID)
}

func (m *Member) primaryKeyID() string {
	m.keyMu.Lock()
	defer m.keyMu.Unlock()
	return keyID((*m.keys.Load())[0])
}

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
func (m *Member) keyFileAlarms() []status.Alarm {
	text := m.manager.keyProblem.Load()
	if text == nil {
		return nil
	}
	return []status.Alarm{status.NewAlarm(status.OfMesh, *text).Because(status.CauseKeyUnusable)}
}
