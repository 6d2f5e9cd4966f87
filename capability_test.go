package keepmesh

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Compatibility code can only be removed if it says which releases it serves.
func TestFallbacksNameTheirCapability(t *testing.T) {
	vague := regexp.MustCompile(`(?i)\b(an\s+(earlier|older)\s+release|(earlier|older)\s+releases)\b`)
	files := token.NewFileSet()
	check := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(files, path, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		for _, comment := range file.Comments {
			if words := vague.FindString(comment.Text()); words != "" {
				t.Errorf(`%s: instead of %q, write "before capability N"; see mesh/capability`, files.Position(comment.Pos()), words)
			}
		}
		return nil
	}
	for _, dir := range []string{"checks", "cmd", "consensus", "daemon", "lvs", "mesh", "netif", "vrrp"} {
		if err := filepath.WalkDir(dir, check); err != nil {
			t.Fatal(err)
		}
	}
}
