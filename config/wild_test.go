package config

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var wildMark = regexp.MustCompile(`(?m)^== (\S+)\n`)

// wildTexts returns the configurations in testdata/wild.txt by name. They are what people write,
// errors included. A name's prefix selects what the file itself cannot hold: CRLF line endings, no
// final newline, or a byte order mark.
func wildTexts(t *testing.T) map[string]string {
	t.Helper()
	raw, err := os.ReadFile("testdata/wild.txt")
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{}
	marks := wildMark.FindAllSubmatchIndex(raw, -1)
	for i, m := range marks {
		end := len(raw)
		if i+1 < len(marks) {
			end = marks[i+1][0]
		}
		name, text := string(raw[m[2]:m[3]]), string(raw[m[1]:end])
		switch {
		case strings.HasPrefix(name, "crlf-"):
			text = strings.ReplaceAll(text, "\n", "\r\n")
		case strings.HasPrefix(name, "nonl-"):
			text = strings.TrimRight(text, "\n")
		case strings.HasPrefix(name, "bom-"):
			text = "\ufeff" + text
		}
		texts[name] = text
	}
	if len(texts) < 150 {
		t.Fatalf("only %d texts", len(texts))
	}
	return texts
}

func TestWildConfigurationsAgreeWithKeepalived(t *testing.T) {
	dir := t.TempDir()
	for name, text := range wildTexts(t) {
		if err := os.WriteFile(filepath.Join(dir, name+".conf"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	compare(t, dir, map[string]string{
		"fifo.conf":          "2.2.7 silently skips a second FIFO when the first one's user does not exist",
		"newer-24.conf":      "keywords of 2.4.0",
		"process-names.conf": "2.2.7 gives up without an exit code when it cannot enter the namespace",
		"strict-off.conf":    "2.2.7 treats any value of vrrp_strict as on",
	})
}

// keepmesh reports a problem on every line on which keepalived reports one, both with and without
// the interfaces.
func TestCorpusAgreesWithKeepalivedLineByLine(t *testing.T) {
	dir := t.TempDir()
	for _, pattern := range []string{"testdata/corpus/*.conf", "testdata/tutorials/*.conf"} {
		names, err := filepath.Glob(pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("%s: %v", pattern, err)
		}
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			// Both must report an interface that no machine has as missing.
			for prefix, is := range map[string]string{"with": "", "without": "xq"} {
				text := strings.NewReplacer("interface eth", "interface "+is+"eth", "interface ens", "interface "+is+"ens").Replace(string(text))
				if err := os.WriteFile(filepath.Join(dir, prefix+"-"+filepath.Base(name)), []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	compare(t, dir, nil)
}
