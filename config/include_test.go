package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// scriptText is a block whose name shows that its file was read.
func scriptText(n int) string {
	return fmt.Sprintf("vrrp_script s%04d {\n script /bin/true\n}\n", n)
}

// loadTree writes etc/keepalived.conf and other files below etc, and loads them. The bundle that
// a push would send must read the same.
func loadTree(t *testing.T, main string, files map[string]string) (scripts []string, includeErrors []string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "etc")
	files["keepalived.conf"] = strings.ReplaceAll(main, "DIR", dir)
	for name, text := range files {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	names := func(c *Config) []string { return each(c.Scripts, func(s *Script) string { return s.Name }) }
	c, problems := Load(File(filepath.Join(dir, "keepalived.conf")), Options{})
	for _, p := range problems {
		if p.Keyword == "include" {
			includeErrors = append(includeErrors, p.String())
		}
	}
	if pushed, _ := Load(c.Bundle, Options{}); !slices.Equal(names(pushed), names(c)) {
		t.Errorf("the bundle has %d scripts, the files have %d", len(pushed.Scripts), len(c.Scripts))
	}
	return names(c), includeErrors
}

func numbered(n int, format string, text func(int) string) map[string]string {
	files := map[string]string{}
	for i := range n {
		files[fmt.Sprintf(format, i)] = text(i)
	}
	return files
}

func TestIncludeLimits(t *testing.T) {
	flat := func(n int) map[string]string { return numbered(n, "d/%04d.conf", scriptText) }
	chain := func(n int) map[string]string {
		files := numbered(n, "%d.conf", func(i int) string { return scriptText(i) + fmt.Sprintf("include %d.conf\n", i+1) })
		files[fmt.Sprintf("%d.conf", n-1)] = scriptText(n - 1)
		return files
	}
	for _, c := range []struct {
		name, main string
		files      map[string]string
		scripts    int
		problem    string
	}{
		{"most files", "include d/*.conf\n", flat(maxFiles - 1), maxFiles - 1, ""},
		{"one file too many", "include d/*.conf\n", flat(maxFiles), maxFiles - 1, "more than 4096 files"},
		{"far too many files", "include d/*.conf\n", flat(maxFiles + 50), 0, "may have 4096 files"},
		{"loop", "~SEQ(i,0,99) include DIR/${i}.conf\n", numbered(100, "%d.conf", scriptText), 100, ""},
		{"braces", "include d/0{0,1,2,3}{0,1,2,3,4,5,6,7,8,9}{0,1,2,3,4,5,6,7,8,9}.conf\n", flat(400), 400, ""},
		{"too many braces", "include " + strings.Repeat("{a,b}", 40) + "\n", flat(0), 0, "more than 4096 alternatives"},
		{"deepest nesting", "include 0.conf\n", chain(maxDepth - 1), maxDepth - 1, ""},
		{"too deep", "include 0.conf\n", chain(maxDepth + 5), maxDepth - 1, "more than 32 nested"},
		{"sibling", "include d/*.conf\n", map[string]string{"d/a.conf": scriptText(1) + "include b.conf\n", "d/b.conf": "# shared\n"}, 1, ""},
		{"cycle", "include a.conf\n", map[string]string{"a.conf": scriptText(1) + "include b.conf", "b.conf": "include a.conf"}, 1, "a.conf includes itself"},
		{"outside the directory", "include ../other/*.conf\n", numbered(2, "../other/%d.conf", scriptText), 2, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			if len(c.files) >= maxFiles-1 {
				slow.Test(t)
			}
			scripts, problems := loadTree(t, c.main, c.files)
			if len(scripts) != c.scripts {
				t.Errorf("%d files were read, want %d", len(scripts), c.scripts)
			}
			if strings.Contains(c.main, "*") && !slices.IsSorted(scripts) {
				t.Error("the files were not read in the order of their names")
			}
			if len(problems) != min(len(c.problem), 1) || !strings.Contains(strings.Join(problems, ""), c.problem) {
				t.Errorf("%d problems, want one with %q: %.500q", len(problems), c.problem, problems[:min(len(problems), 3)])
			}
		})
	}
}

func TestUnreadIncludesDegradeTheConfiguration(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.MkdirAll(dir+"/d/sub", 0o755), os.Symlink("loop", dir+"/loop")); err != nil {
		t.Fatal(err)
	}
	for pattern, want := range map[string]bool{"absent.conf": true, "loop/*.conf": true, "absent/*.conf": false, "d/*.conf": false, "d/*": false} {
		if err := os.WriteFile(dir+"/k.conf", []byte("include "+pattern+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		_, problems := Load(File(dir+"/k.conf"), Options{})
		if Worst(problems) != Warning || slices.ContainsFunc(problems, Problem.Degrades) != want {
			t.Errorf("%s: %v, want a warning that degrades: %t", pattern, problems, want)
		}
	}
}

// Files that all include each other could be read in factorially many orders.
func TestMutualIncludesTerminate(t *testing.T) {
	slow.Test(t)
	files := numbered(12, "d/%d.conf", func(int) string { return "include *.conf\n" })
	if _, problems := loadTree(t, "include d/*.conf\n", files); len(problems) == 0 {
		t.Error("no problem is reported")
	}
}

// A quadratic comparison takes minutes for these lists, and a linear one a fraction of a second.
func TestDiffOfLongLists(t *testing.T) {
	var old, now []string
	for i := range sampleSize(300_000) {
		old, now = append(old, fmt.Sprint("a", i)), append(now, fmt.Sprint("b", i))
	}
	began := time.Now()
	if got := diffList("", "list", old, now, nil); len(got) != 2*len(old) {
		t.Errorf("%d changes, want %d", len(got), 2*len(old))
	}
	if took := time.Since(began); slow.Requested() && took > 20*time.Second {
		t.Errorf("the comparison took %v", took)
	}
}

func TestBundleHasAnAbsoluteIncludeOfARelativeFile(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	for name, text := range map[string]string{"main.conf": "include " + dir + "/*.inc\n", "a.inc": "vrrp_script a {\nscript /bin/true\n}\n"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	fromFiles, _ := Load(File("main.conf"), Options{})
	if fromBundle, problems := Load(fromFiles.Bundle, Options{}); len(fromFiles.Scripts) != 1 || len(fromBundle.Scripts) != 1 {
		t.Errorf("the files have %d scripts, and their bundle %d: %v", len(fromFiles.Scripts), len(fromBundle.Scripts), problems)
	}
}
