package consensus

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// written returns the content of a store like one that Raft leaves behind, with free pages, deep
// trees and overflow pages.
func written(t *testing.T) []byte {
	t.Helper()
	dir := t.TempDir()
	d, err := openDisk(dir)
	if err != nil {
		t.Fatal(err)
	}
	for i := uint64(1); i <= 600; i++ {
		size := 50
		if i%100 == 0 {
			size = 20000
		}
		if err := d.StoreLog(&raft.Log{Index: i, Term: 1, Data: bytes.Repeat([]byte{byte(i)}, size)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(d.DeleteRange(1, 200), d.SetUint64([]byte("CurrentTerm"), 3), d.Close()); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "raft.db"))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestIntactStorePassesThePageCheck(t *testing.T) {
	text := written(t)
	if err := checkPages(bytes.NewReader(text), int64(len(text))); err != nil {
		t.Error(err)
	}
}

// readAll opens a store with this content, reads all of it and writes to it.
func readAll(t interface{ Fatal(...any) }, text []byte) error {
	dir, err := os.MkdirTemp("", "store")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := os.WriteFile(filepath.Join(dir, "raft.db"), text, 0o600); err != nil {
		t.Fatal(err)
	}
	d, err := openDisk(dir)
	if err != nil {
		if !strings.Contains(err.Error(), "keepmesh cluster reset") {
			t.Fatal(err, "does not say what to do")
		}
		return err
	}
	s := newStore(d, 5*time.Second, func(error) {})
	defer s.Close()
	for i := uint64(1); i <= 600; i++ {
		if err := s.GetLog(i, new(raft.Log)); err != nil && !errors.Is(err, raft.ErrLogNotFound) {
			return err
		}
	}
	return s.StoreLog(&raft.Log{Index: 601, Data: make([]byte, 9000)})
}

func TestDamagedStoreIsAnError(t *testing.T) {
	whole, page := written(t), os.Getpagesize()
	garbage := func(b []byte) { rand.NewChaCha8([32]byte{1}).Read(b) }
	for name, corrupt := range map[string]func([]byte) []byte{
		"short":         func(b []byte) []byte { return b[:12000] },
		"very short":    func(b []byte) []byte { return b[:100] },
		"one page":      func(b []byte) []byte { return b[:page] },
		"no meta pages": func(b []byte) []byte { garbage(b[:2*page]); return b },
		"pages 2 to 9":  func(b []byte) []byte { garbage(b[2*page : 10*page]); return b },
		"zeros":         func(b []byte) []byte { clear(b[2*page:]); return b },
		"a long array in an unknown field": func(b []byte) []byte {
			return bytes.ReplaceAll(b, []byte("\xa4Data\xda\x00\x32\xfe\xfe"), []byte("\xa4data\xdd\xaa\xaa\xaa\xaa"))
		},
	} {
		if readAll(t, corrupt(bytes.Clone(whole))) == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// However the file is corrupted, opening and reading it returns a result or an error. The process
// never crashes.
func TestDamagedStoreNeverCrashes(t *testing.T) {
	slow.Test(t)
	whole, page := written(t), os.Getpagesize()
	rapid.Check(t, func(t *rapid.T) {
		text := bytes.Clone(whole)
		for range rapid.IntRange(1, 4).Draw(t, "places") {
			at := rapid.IntRange(0, len(text)-8).Draw(t, "at")
			if rapid.Bool().Draw(t, "head") { // page headers matter most
				at = at/page*page + at%64
			}
			copy(text[at:], rapid.SliceOfN(rapid.Byte(), 1, 8).Draw(t, "bytes"))
		}
		_ = readAll(t, text)
	})
}

// The file is truncated while it is open, as a failing disk or a careless copy would do.
func TestStoreTruncatedWhileOpen(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "raft.db"), written(t), 0o600); err != nil {
		t.Fatal(err)
	}
	d, err := openDisk(dir)
	if err != nil {
		t.Fatal(err)
	}
	failed := make(chan error, 1)
	s := newStore(d, 5*time.Second, func(err error) { failed <- err })
	defer s.Close()
	if err := os.Truncate(filepath.Join(dir, "raft.db"), 8192); err != nil {
		t.Fatal(err)
	}
	if err := s.GetLog(400, new(raft.Log)); !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v", err)
	}
	<-failed
}
