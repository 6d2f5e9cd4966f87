package vrrp_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestBehaviourListMatchesTestsAndTraces checks testdata/behaviour.tsv in both directions: each test and trace that
// it names exists, and it names each trace.
func TestBehaviourListMatchesTestsAndTraces(t *testing.T) {
	text, err := os.ReadFile("testdata/behaviour.tsv")
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	traces := map[string]bool{} // whether it is named
	for _, f := range files {
		traces[strings.TrimSuffix(filepath.Base(f), ".txt")] = false
	}
	tests := map[string]string{} // by folder
	lines := strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
	if len(lines) < 40 {
		t.Fatalf("only %d lines", len(lines))
	}
	for n, line := range lines[2:] { // skip the comment and the column names
		f := strings.Split(line, "\t")
		if len(f) != 3 || f[1] == "" {
			t.Fatalf("line %d: %q", n+3, line)
		}
		for shown := range strings.SplitSeq(f[2], "|") {
			if trace, ok := strings.CutPrefix(shown, "trace:"); ok {
				if _, exists := traces[trace]; !exists {
					t.Errorf("line %d: there is no trace %q", n+3, trace)
				}
				traces[trace] = true
				continue
			}
			folder, name, _ := strings.Cut(shown, ".")
			if tests[folder] == "" {
				tests[folder] = sources(t, folder)
			}
			if name == "" || !strings.Contains(tests[folder], "func "+name+"(") {
				t.Errorf("line %d: there is no test %q in %s", n+3, name, folder)
			}
		}
	}
	for trace, named := range traces {
		if !named {
			t.Errorf("the trace %s is not listed", trace)
		}
	}
}
