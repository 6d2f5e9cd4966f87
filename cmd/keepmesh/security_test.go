package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Each statement of security.md and security-guarantees.md ends with a comment that names its tests.
// The introductions, and the advice after a compromise, state no behavior of their own.
func TestSecurityModelNamesItsTests(t *testing.T) {
	defined := map[string]bool{}
	function := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	err := filepath.WalkDir(repository, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && d.Name() == ".cache" {
			return fs.SkipDir // has the sources of earlier releases
		}
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, m := range function.FindAllSubmatch(text, -1) {
			defined[string(m[1])] = true
		}
		return err
	})
	page, pageErr := os.ReadFile(filepath.Join(repository, "docs/security.md"))
	details, detailsErr := os.ReadFile(filepath.Join(repository, "docs/internals/security-guarantees.md"))
	if err := errors.Join(err, pageErr, detailsErr); err != nil {
		t.Fatal(err)
	}
	_, statements, _ := strings.Cut(string(page), "\n## ")
	statements, _, found := strings.Cut(statements, "\n## After a compromise")
	if !found {
		t.Fatal("the page has other sections than this test knows")
	}
	_, guarantees, _ := strings.Cut(string(details), "\n## ")
	statements += "\n## " + guarantees
	statements = regexp.MustCompile("(?s)```.*?```|(?m:^\\|[^\n]*\n\\|---[^\n]*)").ReplaceAllString(statements, "") // examples and table headers
	comment := regexp.MustCompile(`<!-- (Test[\w ]+) -->`)
	for line := range strings.Lines("## " + statements) {
		m := comment.FindStringSubmatch(line)
		if m == nil {
			if strings.TrimSpace(line) != "" && line[0] != '#' {
				t.Errorf("no test is named for: %s", line)
			}
			continue
		}
		for name := range strings.FieldsSeq(m[1]) {
			if !defined[name] {
				t.Errorf("there is no %s", name)
			}
		}
	}
}
