package repotest

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

//go:generate go test -vet=off -count=1 -run ^TestJSONNamesAreExplicitAndPinned$ -update .

var update = flag.Bool("update", false, "record added JSON keys in "+jsonNamesFile)

// jsonNamesFile has one line for each struct that is sent or stored as JSON: its keys with their
// options, a tab, and its Go name. The Go name only helps the reader and is not compared.
const jsonNamesFile = "test/repotest/testdata/json-names.golden"

// TestJSONNamesAreExplicitAndPinned protects the API, the node-to-node protocols and the stored
// files from a rename in Go. Keys may be added (make generate), but never changed or removed.
func TestJSONNamesAreExplicitAndPinned(t *testing.T) {
	t.Chdir(root)
	current := jsonStructs(t)
	golden, err := os.ReadFile(jsonNamesFile)
	if err != nil {
		t.Fatal(err)
	}
	added := slices.Clone(current)
	for line := range strings.Lines(string(golden)) {
		keys, name, _ := strings.Cut(strings.TrimSpace(line), "\t")
		pinned := strings.Fields(keys)
		if i := slices.IndexFunc(added, func(s jsonStruct) bool { return slices.Equal(s.keys, pinned) }); i >= 0 {
			added = slices.Delete(added, i, i+1)
		} else if !slices.ContainsFunc(current, func(s jsonStruct) bool { return s.hasAll(pinned) }) {
			t.Errorf("%s changed or lost a JSON key; other nodes and stored files use these: %s", name, keys)
		}
	}
	if *update && !t.Failed() {
		var text strings.Builder
		for _, s := range current {
			fmt.Fprintf(&text, "%s\t%s\n", strings.Join(s.keys, " "), s.name)
		}
		if err := os.WriteFile(jsonNamesFile, []byte(text.String()), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	for _, s := range added {
		t.Errorf("%s has new JSON keys; run make generate to pin them", s.name)
	}
}

type jsonStruct struct {
	name string
	keys []string // sorted
}

func (s jsonStruct) hasAll(keys []string) bool {
	return !slices.ContainsFunc(keys, func(key string) bool { return !slices.Contains(s.keys, key) })
}

// jsonStructs returns the product's structs that have a JSON tag.
func jsonStructs(t *testing.T) (found []jsonStruct) {
	files := token.NewFileSet()
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		notProduct := path == "lab" || path == "deploy/client" || path == "bin" || entry.Name() == "testdata" || path != "." && strings.HasPrefix(path, ".")
		if entry.IsDir() && notProduct {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		var declaration string
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.TypeSpec:
				declaration = n.Name.Name
			case *ast.FuncDecl:
				declaration = n.Name.Name + "()"
			case *ast.StructType:
				keys, unnamed := jsonKeys(n)
				if len(keys) == 0 {
					break
				}
				found = append(found, jsonStruct{filepath.Dir(path) + "." + declaration, keys})
				if len(unnamed) > 0 {
					t.Errorf("%s: give these fields an explicit JSON name: %v", files.Position(n.Pos()), unnamed)
				}
			}
			return true
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.SortStableFunc(found, func(a, b jsonStruct) int { return strings.Compare(a.name, b.name) })
	return found
}

// jsonKeys returns the JSON tags of a struct, and the exported fields that have no explicit name.
func jsonKeys(s *ast.StructType) (keys, unnamed []string) {
	for _, field := range s.Fields.List {
		var tag string
		if field.Tag != nil {
			tag = reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("json")
		}
		if tag != "" && tag != "-" {
			keys = append(keys, tag)
		}
		name, _, _ := strings.Cut(tag, ",")
		for _, id := range field.Names {
			if id.IsExported() && name == "" {
				unnamed = append(unnamed, id.Name)
			}
		}
	}
	slices.Sort(keys)
	return keys, unnamed
}
