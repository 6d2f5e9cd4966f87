package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// An include reads the files that glob(3) finds and that are readable. It skips editors' hidden
// copies, dangling symlinks and directories.
func TestIncludedDirectoryIsReadAsByKeepalived(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a.conf", ".old.conf", "b.conf~", "10.conf", "9.conf", "B.conf"} {
		text := strings.Replace(followTwo, "vrrp_instance B", "vrrp_instance "+name, 1)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("nowhere", filepath.Join(dir, "link.conf")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(dir, "dir.conf"), 0o755); err != nil {
		t.Fatal(err)
	}
	for pattern, want := range map[string]string{
		"*.conf": "10.conf 9.conf B.conf a.conf", ".*.conf": ".old.conf", `[\!a-zA-Z]*.conf`: "10.conf", "[[:digit:]].conf": "9.conf",
		"{a,9}.conf": "a.conf 9.conf", `"a.conf"`: "", "?.conf": "9.conf B.conf a.conf",
	} {
		main := filepath.Join(dir, "main")
		if err := os.WriteFile(main, []byte("include "+pattern+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		c, problems := Load(File(main), Options{})
		var got []string
		for _, i := range c.Instances {
			got = append(got, i.Name)
		}
		if pattern == `[\!a-zA-Z]*.conf` {
			want = "" // the ! starts a comment, even after a backslash
		}
		if diff := cmp.Diff(want, strings.Join(got, " ")); diff != "" {
			t.Errorf("%s (-want +got):\n%s\n%v", pattern, diff, problems)
		}
		for _, p := range problems {
			if p.Code == General && p.Keyword == "include" {
				t.Errorf("%s: %s", pattern, p)
			}
		}
	}
}

func TestNamesMatchAsByGlob(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		want          bool
	}{
		{"*", "a", true}, {"*", ".a", false}, {".*", ".a", true}, {"a*c*", "abcd", true}, {"a*c", "abcd", false}, {"[!a]", "b", true}, {"[!a]", "a", false},
		{"[]a]", "]", true}, {"[a-c]x", "bx", true}, {"[a-]", "-", true}, {"[", "[", true}, {`\*`, "*", true}, {`\*`, "a", false}, {"?", "", false}, {"**", "", true},
		{"[[:alpha:]1]", "1", true}, {"[[:alpha:]]", "1", false}, {"a*b*c", "aXbYbZc", true},
	} {
		if got := matchName(c.pattern, c.name); got != c.want {
			t.Errorf("%s matches %q: %v", c.pattern, c.name, got)
		}
	}
}

// Characters that an editor does not show are reported with their position.
func TestInvisibleCharactersAreReported(t *testing.T) {
	for text, want := range map[string]string{
		"\ufeff# lb1\n":                        "1:1 a byte-order mark (U+FEFF)",
		"global_defs {\n  router_id\u00a0x\n}": "2:12 a no-break space (U+00A0)",
		"global_defs {\n router_id x\u200b\n}": "2:13 a zero-width space (U+200B)",
		"vrrp_script c {\n script “x”\n}":      "2:9 a typographic quote (U+201C)",
		"global_defs {\n router_id x # “y”\n}": "",
	} {
		_, problems := Load(bundleOf(text), Options{})
		got := ""
		for _, p := range problems {
			if strings.Contains(p.Message, "is read as part of the word") && got == "" {
				got = strings.TrimPrefix(p.Pos.String(), "keepalived.conf:") + " " + strings.TrimSuffix(p.Message, " is read as part of the word")
			}
		}
		if got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

// A name that is also a keyword is written so that it is read back as a name.
func TestInterfaceNamedLikeAKeywordIsWrittenAsAName(t *testing.T) {
	text := strings.Replace(followTwo, "    virtual_router_id", "    use_vmac name group group 4\n    virtual_router_id", 1)
	c, _ := Load(bundleOf(text), Options{})
	var b strings.Builder
	if err := c.WriteEffective(&b); err != nil {
		t.Fatal(err)
	}
	again, problems := Load(bundleOf(b.String()), Options{})
	if v := again.Instances[0].VMAC; v == nil || v.Name != "group" || v.Group != "4" {
		t.Errorf("read again as %+v: %v\n%s", v, problems, b.String())
	}
}
