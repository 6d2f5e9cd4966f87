package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// The buckets of raft.db.
const (
	logBucket    = "logs" // the Raft log: big-endian index to raft.Log in MessagePack
	stableBucket = "conf" // the term, the vote and the cluster's name
)

// errKeyNotFound reports a missing key. Raft recognizes it by its text, which must not change.
var errKeyNotFound = errors.New("not found")

// boltStore keeps Raft's log and stable state in a bbolt file. The format is that of
// hashicorp/raft-boltdb, which releases before capability 4 use. That library is not imported
// because it links the unmaintained boltdb/bolt.
type boltStore struct {
	path string
	file *os.File // bbolt's own

	// mu keeps readers away from the pages that a blocked write has locked.
	mu   sync.RWMutex
	db   *bbolt.DB
	used int64 // bytes of the file up to its last page in use
	// window maps the file for mincore, and is never read. Even asking bbolt for the address of its own
	// mapping touches the first page.
	window []byte
}

// openBolt opens or creates the file. It waits up to a second for another process to release it.
func openBolt(path string) (*boltStore, error) {
	s := &boltStore{path: path}
	open := func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
		s.file, err = safepath.OpenFile(name, flag, mode)
		return s.file, err
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: time.Second, OpenFile: open})
	if err != nil {
		return nil, err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		for _, name := range []string{logBucket, stableBucket} {
			if _, err := tx.CreateBucketIfNotExists([]byte(name)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		_ = db.Close()
		return nil, err
	}
	s.db = db
	s.window, _ = unix.Mmap(int(s.file.Fd()), 0, 2*maxFileBytes, unix.PROT_READ, unix.MAP_SHARED) // without it, nothing is prefetched
	s.measure()
	return s, nil
}

func (s *boltStore) measure() {
	_ = s.db.View(func(tx *bbolt.Tx) error { // it fails only for a closed file
		s.used = tx.Size()
		return nil
	})
}

func (s *boltStore) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.window != nil {
		_ = unix.Munmap(s.window) // it is a valid mapping
		s.window = nil
	}
	return s.db.Close()
}

func (s *boltStore) view(bucket string, f func(*bbolt.Bucket) error) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if err := s.prefetch(); err != nil {
		return err
	}
	return s.db.View(func(tx *bbolt.Tx) error { return f(tx.Bucket([]byte(bucket))) })
}

func (s *boltStore) update(bucket string, f func(*bbolt.Bucket) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.prefetch(); err != nil {
		return err
	}
	if err := s.db.Update(func(tx *bbolt.Tx) error { return f(tx.Bucket([]byte(bucket))) }); err != nil {
		return err
	}
	// The write may have dropped pages from the cache, and measure reads the first two.
	if err := s.prefetch(); err != nil {
		return err
	}
	s.measure()
	return nil
}

func (s *boltStore) FirstIndex() (uint64, error) { return s.indexAt((*bbolt.Cursor).First) }
func (s *boltStore) LastIndex() (uint64, error)  { return s.indexAt((*bbolt.Cursor).Last) }

// indexAt returns the index of the entry that seek moves to, or 0 if the log is empty.
func (s *boltStore) indexAt(seek func(*bbolt.Cursor) (key, value []byte)) (index uint64, err error) {
	err = s.view(logBucket, func(b *bbolt.Bucket) (err error) {
		if key, _ := seek(b.Cursor()); key != nil {
			index, err = decodeUint64(key)
		}
		return err
	})
	return index, err
}

func (s *boltStore) GetLog(index uint64, log *raft.Log) error {
	return s.view(logBucket, func(b *bbolt.Bucket) error {
		value := b.Get(encodeUint64(index))
		if value == nil {
			return raft.ErrLogNotFound
		}
		return decodeLog(value, log)
	})
}

func (s *boltStore) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

func (s *boltStore) StoreLogs(logs []*raft.Log) error {
	return s.update(logBucket, func(b *bbolt.Bucket) error {
		for _, log := range logs {
			value, err := encodeLog(log)
			if err != nil {
				return err
			}
			if err := b.Put(encodeUint64(log.Index), value); err != nil {
				return err
			}
		}
		return nil
	})
}

// DeleteRange deletes the entries from low to high, both included.
func (s *boltStore) DeleteRange(low, high uint64) error {
	last := encodeUint64(high)
	return s.update(logBucket, func(b *bbolt.Bucket) error {
		// Collect the keys first: a cursor can skip entries if its bucket changes.
		var keys [][]byte
		c := b.Cursor()
		for key, _ := c.Seek(encodeUint64(low)); key != nil && bytes.Compare(key, last) <= 0; key, _ = c.Next() {
			keys = append(keys, key)
		}
		for _, key := range keys {
			if err := b.Delete(key); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *boltStore) Set(key, value []byte) error {
	return s.update(stableBucket, func(b *bbolt.Bucket) error { return b.Put(key, value) })
}

func (s *boltStore) Get(key []byte) (value []byte, err error) {
	err = s.view(stableBucket, func(b *bbolt.Bucket) error {
		if value = bytes.Clone(b.Get(key)); value == nil {
			return errKeyNotFound
		}
		return nil
	})
	return value, err
}

func (s *boltStore) SetUint64(key []byte, n uint64) error { return s.Set(key, encodeUint64(n)) }

func (s *boltStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	return decodeUint64(value)
}

func encodeUint64(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

func decodeUint64(b []byte) (uint64, error) {
	if len(b) != 8 {
		return 0, fmt.Errorf("%w: a stored number has %d bytes instead of 8", ErrDamaged, len(b))
	}
	return binary.BigEndian.Uint64(b), nil
}

// logFormat writes times with MarshalBinary, the only form that releases before capability 4 can
// read.
var logFormat = func() *codec.MsgpackHandle {
	h := new(codec.MsgpackHandle)
	h.TimeNotBuiltin = true
	return h
}()

func encodeLog(log *raft.Log) (value []byte, err error) {
	err = codec.NewEncoderBytes(&value, logFormat).Encode(log)
	return value, err
}

// decodeLog decodes through a reader, so that log never points into bbolt's memory mapping.
func decodeLog(value []byte, log *raft.Log) error {
	return codec.NewDecoder(bytes.NewReader(value), logFormat).Decode(log)
}
