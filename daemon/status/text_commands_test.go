package status

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Every suggested command comes from the table.
func TestAdviceComesFromOneTable(t *testing.T) {
	own := regexp.MustCompile(`status\.Alarm\{[^}]*Try: *(fmt\.|")|\.Try = (fmt\.|")`)
	err := filepath.WalkDir("../../internal", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		text, err := os.ReadFile(name)
		if found := own.Find(text); found != nil {
			t.Errorf("%s: %s", name, found)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
