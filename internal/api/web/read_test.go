package web

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// sources are the functions of a package, by name.
type sources struct {
	files     []*ast.File
	functions map[string][]*ast.FuncDecl
}

func parse(t *testing.T, dir string) *sources {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	s := &sources{functions: map[string][]*ast.FuncDecl{}}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		s.files = append(s.files, f)
		for _, d := range f.Decls {
			if f, ok := d.(*ast.FuncDecl); ok {
				s.functions[f.Name.Name] = append(s.functions[f.Name.Name], f)
			}
		}
	}
	return s
}

var routePattern = regexp.MustCompile(`^(GET|POST|PUT|DELETE) /v1/`)

// packageDirs returns the directories below internal, in any of which a package may have routes.
func packageDirs(t *testing.T) (dirs []string) {
	t.Helper()
	err := filepath.WalkDir("../..", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil || !e.IsDir():
			return err
		case e.Name() == "testdata":
			return fs.SkipDir
		}
		dirs = append(dirs, path)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return dirs
}

// readParameters finds out which parameters of its query each route reads, and as what: by
// route and name the method of host.Query. It follows the handler through all functions that
// get the request or the query.
func readParameters(t *testing.T) map[string]map[string]string {
	t.Helper()
	out := map[string]map[string]string{}
	for _, dir := range packageDirs(t) {
		s := parse(t, dir)
		for _, f := range s.files {
			ast.Inspect(f, func(n ast.Node) bool {
				var parts []ast.Expr
				switch x := n.(type) {
				case *ast.CallExpr:
					parts = x.Args
				case *ast.KeyValueExpr:
					parts = []ast.Expr{x.Key, x.Value}
				}
				for _, route := range routesOf(parts) {
					if out[route] == nil {
						out[route] = map[string]string{}
					}
					for _, part := range parts {
						s.reads(part, out[route], map[*ast.FuncDecl]bool{})
					}
				}
				return true
			})
		}
	}
	if len(out) < 20 || len(out["GET /v1/events"]) < 4 {
		t.Fatalf("%d routes were found, and %v", len(out), out["GET /v1/events"])
	}
	return out
}

// routesOf gives the routes that stand among the arguments of a call. Two are made of a word.
func routesOf(parts []ast.Expr) []string {
	for _, part := range parts {
		sum, ok := part.(*ast.BinaryExpr)
		if ok {
			part = sum.X
		}
		text, isText := part.(*ast.BasicLit)
		if !isText || text.Kind != token.STRING {
			continue
		}
		route, err := strconv.Unquote(text.Value)
		if err != nil || !routePattern.MatchString(route) {
			continue
		}
		if ok {
			return []string{route + "confirm", route + "abort"}
		}
		return []string{route}
	}
	return nil
}

var readers = []string{"Text", "List", "Flag", "Number", "Duration", "Time"}

func (s *sources) reads(n ast.Node, found map[string]string, seen map[*ast.FuncDecl]bool) {
	follow := func(name string) {
		for _, f := range s.functions[name] {
			if !seen[f] && takesRequest(f) {
				seen[f] = true
				s.reads(f.Body, found, seen)
			}
		}
	}
	ast.Inspect(n, func(n ast.Node) bool {
		switch x := n.(type) {
		case *ast.CallExpr:
			if m, ok := x.Fun.(*ast.SelectorExpr); ok && len(x.Args) == 1 && slices.Contains(readers, m.Sel.Name) {
				text, ok := x.Args[0].(*ast.BasicLit)
				if !ok || text.Kind != token.STRING {
					break
				}
				// What is read twice, once to see whether it is there, is no text.
				if name, _ := strconv.Unquote(text.Value); found[name] == "" || found[name] == "Text" {
					found[name] = m.Sel.Name
				}
			}
		case *ast.SelectorExpr:
			follow(x.Sel.Name)
		case *ast.Ident:
			follow(x.Name)
		}
		return true
	})
}

// takesRequest says whether a function gets the request, or its query.
func takesRequest(f *ast.FuncDecl) bool {
	return slices.ContainsFunc(f.Type.Params.List, func(p *ast.Field) bool {
		pointer, ok := p.Type.(*ast.StarExpr)
		if !ok {
			return false
		}
		x, ok := pointer.X.(*ast.SelectorExpr)
		return ok && (x.Sel.Name == "Request" || x.Sel.Name == "Query")
	})
}
