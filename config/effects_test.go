package config

import (
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var testFunction = regexp.MustCompile(`(?m)^func (Test[A-Z]\w*)\(\w+ \*testing\.T\)`)

// testsOutside returns the names of all tests in the repository outside this package.
func testsOutside(t *testing.T) map[string]bool {
	t.Helper()
	names := map[string]bool{}
	err := filepath.WalkDir("..", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir() && (e.Name() == "config" || e.Name() == "testdata" || strings.HasPrefix(e.Name(), ".") && e.Name() != ".."):
			return filepath.SkipDir
		case e.IsDir() || !strings.HasSuffix(path, "_test.go"):
			return nil
		}
		text, err := os.ReadFile(path)
		for _, m := range testFunction.FindAllSubmatch(text, -1) {
			names[string(m[1])] = true
		}
		return err
	})
	if err != nil || len(names) < 100 {
		t.Fatalf("found %d tests: %v", len(names), err)
	}
	return names
}

func TestEachWorkingKeywordIsObservedOutside(t *testing.T) {
	tests := testsOutside(t)
	for _, x := range []struct {
		table *keywordTable
		list  string
	}{{theTable(), effects}, {meshTable(), meshEffects}} {
		by := map[*Keyword]string{}
		x.table.eachOf(x.list, func(row *Keyword, test string) { by[row] = test })
		for n := range x.table.rows {
			k := &x.table.rows[n]
			switch test := by[k]; {
			case k.Support == Works && !tests[test]:
				t.Errorf("%s %s is attributed to the test %q, which does not exist", k.Section, k.Name, test)
			case k.Support != Works && test != "":
				t.Errorf("%s %s is %s and names a test", k.Section, k.Name, k.Support)
			}
		}
	}
}

func TestEachKeywordHasADescription(t *testing.T) {
	does := meaningOf()
	for _, k := range append(Keywords(), MeshKeywords()...) {
		if k.Instead == "" && does(&k) == "" {
			t.Errorf("%s/%s has no description", k.Section, k.Name)
		}
	}
}

func TestGeneratedDocumentsAreUpToDate(t *testing.T) {
	for file, write := range map[string]func(io.Writer) error{
		"../docs/reference/mesh-conf.md": func(w io.Writer) error { return WriteManual(w, "mesh.conf") },
		"../docs/reference/keywords.md":  func(w io.Writer) error { return WriteManual(w, "keepalived.conf") },
	} {
		var want bytes.Buffer
		if err := write(&want); err != nil {
			t.Fatal(err)
		}
		if *update {
			if err := os.WriteFile(file, want.Bytes(), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		got, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(string(got), want.String()); diff != "" {
			t.Errorf("%s is out of date; run make generate (-file +table):\n%s", file, diff)
		}
	}
}

var effectSections = map[string]string{"": "root", "i": "vrrp_instance", "g": "vrrp_sync_group", "d": "global_defs", "s": "vrrp_script",
	"v": "virtual_server", "r": "virtual_server/real_server"}

// listed splits a SECTION/KEYWORD entry of the effects list, and expands the section's
// abbreviation.
func listed(keyword string) (section, name string) {
	section, name, _ = strings.Cut(keyword, "/")
	if whole, short := effectSections[section]; short {
		section = whole
	}
	return section, name
}

// eachOf calls f for every keyword in a list whose lines have the form WORDS: SECTION/KEYWORD ...
func (t *keywordTable) eachOf(list string, f func(row *Keyword, words string)) {
	for line := range strings.Lines(list) {
		words, keywords, ok := strings.Cut(strings.TrimSpace(line), ": ")
		if !ok {
			continue
		}
		for _, k := range strings.Fields(keywords) {
			section, name := listed(k)
			if n := strings.LastIndexByte(name, '/'); n >= 0 && t.section[section][name] == nil {
				section, name = section+"/"+name[:n], name[n+1:]
			}
			row := t.section[section][name]
			if row == nil {
				panic("config: there is no keyword " + name + " in " + section)
			}
			f(row, words)
		}
	}
}
