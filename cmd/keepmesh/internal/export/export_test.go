package export

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// textOf returns the text of a file, or "" if it cannot be read.
func textOf(path string) string {
	text, _ := os.ReadFile(path)
	return string(text)
}

func TestWrite(t *testing.T) {
	for name, c := range map[string]struct {
		link, previous string
		isReplaced     bool
	}{
		"no file":             {},
		"a file":              {previous: "old"},
		"a link":              {link: "managed/a.conf", previous: "old"},
		"two links":           {link: "managed/current", previous: "old"},
		"a dangling link":     {link: "managed/a.conf"},
		"a missing directory": {link: "gone/a.conf", isReplaced: true},
		"a directory":         {link: "managed", isReplaced: true},
		"a loop":              {link: "keepalived.conf", isReplaced: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			f := File{Path: filepath.Join(dir, "keepalived.conf"), Copy: filepath.Join(dir, "copy")}
			must(t, errors.Join(os.Mkdir(dir+"/managed", 0o755), os.Symlink("a.conf", dir+"/managed/current")))
			if c.link != "" {
				must(t, os.Symlink(c.link, f.Path))
			}
			if c.previous != "" {
				must(t, os.WriteFile(f.Path, []byte(c.previous), 0o644))
			}
			var said strings.Builder
			undo, err := f.Write(&said, []byte("new"))
			must(t, err)
			info, err := os.Stat(f.Path)
			must(t, err)
			if textOf(f.Path) != "new" || textOf(f.Copy) != c.previous || info.Mode() != 0o600 {
				t.Errorf("the file has %q and the mode %v, and the copy %q", textOf(f.Path), info.Mode(), textOf(f.Copy))
			}
			link, _ := os.Readlink(f.Path)
			if (link != c.link) != c.isReplaced || strings.Contains(said.String(), "is replaced") != c.isReplaced {
				t.Errorf("the link leads to %q after %q", link, &said)
			}
			must(t, undo())
			if link, _ := os.Readlink(f.Path); link != c.link || textOf(f.Path) != c.previous || textOf(f.Copy) != "" {
				t.Errorf("after undo, the link leads to %q and the file has %q", link, textOf(f.Path))
			}
		})
	}
}

func TestWriteFollowsNoLinkOfAnotherUser(t *testing.T) {
	dir := t.TempDir()
	f := File{Path: dir + "/keepalived.conf", Copy: dir + "/copy"}
	must(t, errors.Join(os.WriteFile(dir+"/private", []byte("private"), 0o600), os.Symlink("private", f.Path)))
	if err := os.Lchown(f.Path, 64123, 64123); err != nil {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatal(err)
		}
		t.Skip("it needs root:", err)
	}
	_, err := f.Write(t.Output(), []byte("new"))
	if err != nil || textOf(f.Path) != "new" || textOf(dir+"/private") != "private" || textOf(f.Copy) != "" {
		t.Errorf("got %v, and the target has %q", err, textOf(dir+"/private"))
	}
}
