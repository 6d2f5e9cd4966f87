package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/mesh/link"
)

// keyring has the cluster keys of one mesh session, and keeps encrypt_key_file, the identity and gossip
// in agreement about them.
type keyring struct {
	file             string // encrypt_key_file
	identity, gossip keyUser

	// mu guards change and writes of keys, and serialises the steps of a rotation. No other lock of this
	// package is taken while it is held.
	mu     sync.Mutex
	keys   atomic.Pointer[[][]byte] // the keys in use, the primary one first
	change keyChange                // the last rotation that this node took part in
	// joining has, by name, the time.Time at which an invited node was given the keys, until the
	// store lists that node. Entries are added under mu, so a rotation step either finds the entry or
	// has changed the keys that the node gets.
	joining sync.Map
}

// keyUser encrypts with the cluster keys.
type keyUser interface {
	SetKeys(primary []byte, others ...[]byte) error
}

// newKeyring returns a keyring with the keys that identity and gossip already use.
func newKeyring(file string, keys [][]byte, identity, gossip keyUser) *keyring {
	k := &keyring{file: file, identity: identity, gossip: gossip}
	k.keys.Store(&keys)
	return k
}

// all returns the keys in use, the primary one first. They must not be modified.
func (k *keyring) all() [][]byte { return *k.keys.Load() }

func (k *keyring) primaryID() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return keyID(k.all()[0])
}

// reread activates what the operator has written to encrypt_key_file.
func (k *keyring) reread() (changed bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	all, err := readKeys(k.file)
	if err != nil || slices.EqualFunc(all, k.all(), bytes.Equal) {
		return false, err
	}
	return true, k.useLocked(all)
}

// applyStep does one step of a rotation on this node alone.
func (k *keyring) applyStep(q *keyStep) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.change.admit(q, time.Now()); err != nil {
		return err
	}
	previous, err := readKeys(k.file)
	if err != nil {
		return err
	}
	all := q.apply(previous)
	if all == nil {
		return fmt.Errorf("unknown rotation step %q; run the same release on every node", q.Step)
	}
	if err := link.WriteKeyFile(k.file, all[0], all[1:]...); err != nil {
		return err
	}
	return k.useLocked(all)
}

// useLocked activates keys, the primary one first. The caller holds k.mu.
func (k *keyring) useLocked(all [][]byte) error {
	if err := k.identity.SetKeys(all[0], all[1:]...); err != nil {
		return err
	}
	k.keys.Store(&all)
	return k.gossip.SetKeys(all[0], all[1:]...)
}

// keysFor returns the keys for a node that is being admitted, and remembers that it has them.
func (k *keyring) keysFor(name string) ([][]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	all, err := readKeys(k.file)
	if err == nil {
		k.joining.Store(name, time.Now())
	}
	return all, err
}

// joiningNodes yields the name of each invited node that has the keys but has not joined yet, and when it
// got them.
func (k *keyring) joiningNodes(yield func(name string, since time.Time) bool) {
	k.joining.Range(func(name, since any) bool { return yield(name.(string), since.(time.Time)) })
}

// noteJoined forgets the invited nodes that have joined or have run out of time. A rotation treats
// a node that has joined like any other member, and does not wait for one that was removed since.
func (k *keyring) noteJoined(hasJoined func(name string) bool) {
	for name, since := range k.joiningNodes {
		if hasJoined(name) || time.Since(since) > joinTimeout {
			k.joining.CompareAndDelete(name, since)
		}
	}
}

// noteRemoved forgets an invited node that was removed from the cluster.
func (k *keyring) noteRemoved(name string) { k.joining.Delete(name) }
