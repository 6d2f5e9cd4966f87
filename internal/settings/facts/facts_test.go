package facts

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// restarted returns the Set of a successor.
func restarted(t *testing.T, s *Set) *Set {
	t.Helper()
	text, err := json.Marshal(s.Record())
	if err != nil {
		t.Fatal(err)
	}
	var record Record
	if err := json.Unmarshal(text, &record); err != nil {
		t.Fatal(err)
	}
	return New(record)
}

// Files that were found or missing stay so through any number of restarts, until a new Set reads them.
func TestASuccessorFindsTheSameFiles(t *testing.T) {
	dir := t.TempDir()[1:]
	found, missing := filepath.Join(dir, "found"), filepath.Join(dir, "missing")
	if err := os.WriteFile("/"+found, []byte("\xff key"), 0o640); err != nil {
		t.Fatal(err)
	}
	describe := func(s *Set) string {
		files := s.Names()
		text, _ := fs.ReadFile(files, found)
		entries, _ := fs.ReadDir(files, dir)
		info, _ := fs.Stat(files, found)
		_, err := fs.Stat(files, missing)
		key, _ := s.ReadFile("/" + found)
		return fmt.Sprintf("%q %v %v %v %t %q", text, entries, info, err, errors.Is(err, fs.ErrNotExist), key)
	}
	first := New(nil)
	before := describe(first)
	if err := os.Rename("/"+found, "/"+missing); err != nil {
		t.Fatal(err)
	}
	if now := describe(restarted(t, restarted(t, first))); now != before {
		t.Errorf("after two restarts:\n%s\nbefore:\n%s", now, before)
	}
	if describe(New(nil)) == before {
		t.Error("a reload does not see the change")
	}
}

func TestWhatIsReadAgain(t *testing.T) {
	for name, tc := range map[string]struct {
		value string
		err   error
		reads int
	}{
		"a value":                  {"x", nil, 1},
		"an error":                 {"", fs.ErrPermission, 1},
		"a hung file system":       {"", fsguard.ErrHung, 3},
		"a name that is not UTF-8": {"\xe9", nil, 2},
		"a name with U+FFFD":       {"\ufffd", nil, 1},
	} {
		reads := 0
		first := New(nil)
		for _, set := range []func() *Set{func() *Set { return first }, func() *Set { return first }, func() *Set { return restarted(t, first) }} {
			value, err := Get(set(), "kind", "subject", func() (string, error) {
				reads++
				return tc.value, tc.err
			})
			if value != tc.value || fmt.Sprint(err) != fmt.Sprint(tc.err) {
				t.Errorf("%s: got %q and %v", name, value, err)
			}
		}
		if reads != tc.reads {
			t.Errorf("%s is read %d times, want %d", name, reads, tc.reads)
		}
	}
}
