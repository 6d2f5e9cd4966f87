package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var sample = map[string]string{
	"go.mod": "module github.com/keepmesh/keepmesh\n\ngo 1.27\n",
	"doc.go": "// Public: [" + module + "public]\npackage keepmesh\n",
	"public/p.go": `package public
import "` + module + `inner"
func Open(name string) map[string]*inner.Handle { return nil }
`,
	"inner/i.go": `package inner
type Handle struct { States []State; Size int; cache Private }
func (*Handle) Close() {}
type State int
const Ready State = 1
type Private struct { Count int }
func Helper() {}
func Dial() {}
`,
	"public/example_test.go": "package public_test\nimport \"" + module + "inner\"\nfunc Example() { inner.Dial() }\n",
}

// tree writes the sample module with one replacement.
func tree(t *testing.T, from, to string) string {
	dir := t.TempDir()
	for name, text := range sample {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(strings.ReplaceAll(text, from, to)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestIncompatible(t *testing.T) {
	old := tree(t, "", "")
	for _, c := range []struct{ name, from, to, want string }{
		{"signature", "name string", "name []byte", "public: Open: changed"},
		{"field of an exposed type", "Size int", "Length int", "inner: Handle.Size: removed"},
		{"method of an exposed type", "Close()", "Stop()", "inner: (*Handle).Close: removed"},
		{"constant of an exposed type", "State = 1", "State = 2", "inner: Ready: value changed"},
		{"function that an example calls", "Dial", "Connect", "inner: Dial: removed"},
		{"new field", "Size int", "Size, Length int", ""},
		{"type that is not exposed", "Count int", "Total int", ""},
		{"function of an internal package", "Helper", "Other", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			changes, err := incompatible(old, tree(t, c.from, c.to))
			if err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(changes, "\n"); !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
