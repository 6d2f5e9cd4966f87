// Package facts records what the daemon finds on its host while it loads a configuration: which
// interfaces, users and scripts exist, and what key files contain.
//
// A startup or a reload begins with an empty [Set], and so reads the host. `keepmesh restart` passes
// the [Record] to the next process, whose Set returns the same results without reading anything.
// Only a fact that the previous release did not record is read again.
//
// A Record crosses releases. A kind keeps its name and the JSON of its value; a new meaning needs a
// new kind.
package facts

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"maps"
	"sync"
	"syscall"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// Record holds facts by their kind and subject, such as "mtu eth0".
type Record map[string]Fact

// Fact is the result of reading one property of the host.
type Fact struct {
	Value json.RawMessage `json:"value,omitempty"`
	Err   string          `json:"err,omitempty"`   // empty if the read succeeded
	Errno syscall.Errno   `json:"errno,omitempty"` // the cause of Err, if a system call failed
}

// recordedError is the error of a Fact.
type recordedError struct {
	text  string
	errno syscall.Errno
}

func (e recordedError) Error() string { return e.text }

func (e recordedError) Unwrap() error {
	if e.errno == 0 {
		return nil
	}
	return e.errno
}

// Set reads each fact at most once. It is safe for concurrent use. A nil Set records nothing.
type Set struct {
	inherited Record // never modified

	mu   sync.Mutex
	read map[string]result
}

// result is a fact as its reader returned it.
type result struct {
	value any
	err   error
}

// New returns a Set that starts with the given facts, which may be nil.
func New(inherited Record) *Set { return &Set{inherited: inherited, read: map[string]result{}} }

// Get returns a fact, and calls read if it is not known yet. A timeout on a hung file system is not
// a fact, so the next call reads again. The caller must not modify the value.
func Get[T any](s *Set, kind, subject string, read func() (T, error)) (T, error) {
	if s == nil {
		return read()
	}
	key := kind + " " + subject
	s.mu.Lock()
	r, known := s.read[key]
	s.mu.Unlock()
	if value, ok := r.value.(T); known && ok {
		return value, r.err
	}
	var value T
	var err error
	if fact, ok := s.inherited[key]; !ok || json.Unmarshal(fact.Value, &value) != nil {
		value, err = read()
	} else if fact.Err != "" {
		err = recordedError{fact.Err, fact.Errno}
	}
	if !errors.Is(err, fsguard.ErrHung) {
		s.mu.Lock()
		s.read[key] = result{value, err}
		s.mu.Unlock()
	}
	return value, err
}

// Value is Get for a fact whose reader cannot fail.
func Value[T any](s *Set, kind, subject string, read func() T) T {
	value, _ := Get(s, kind, subject, func() (T, error) { return read(), nil })
	return value
}

// ReadFile returns the content of a file, such as a key or a certificate. Its read has a timeout.
func (s *Set) ReadFile(path string) ([]byte, error) {
	return Get(s, "file", path, func() ([]byte, error) { return fsguard.ReadFile(path) })
}

// Record returns all facts that are known now.
func (s *Set) Record() Record {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	record := make(Record, len(s.read))
	maps.Copy(record, s.inherited)
	for key, r := range s.read {
		value, err := jsonv2.Marshal(r.value, json.DefaultOptionsV1(), jsontext.AllowInvalidUTF8(false))
		if err != nil {
			continue // JSON cannot hold a name that is not UTF-8, so the successor must read it again
		}
		fact := Fact{Value: value}
		if r.err != nil {
			fact.Err = r.err.Error()
			fact.Errno, _ = errors.AsType[syscall.Errno](r.err)
		}
		record[key] = fact
	}
	return record
}
