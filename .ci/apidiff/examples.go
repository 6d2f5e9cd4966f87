package main

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// addExamples adds the names of the module that the example_test.go of each package uses.
func (s surface) addExamples(dir string, packages []string) error {
	for _, pkg := range packages {
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, strings.TrimPrefix(pkg, module), "example_test.go"), nil, 0)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		for _, spec := range file.Imports {
			imported := strings.Trim(spec.Path.Value, `"`)
			qualifier := path.Base(imported)
			if spec.Name != nil {
				qualifier = spec.Name.Name
			}
			if strings.HasPrefix(imported, module) {
				s.addSelectors(file, qualifier, imported)
			}
		}
	}
	return nil
}

func (s surface) addSelectors(file *ast.File, qualifier, imported string) {
	for node := range ast.Preorder(file) {
		if selector, ok := node.(*ast.SelectorExpr); ok && types.ExprString(selector.X) == qualifier {
			if s[imported] == nil {
				s[imported] = map[string]bool{}
			}
			s[imported][selector.Sel.Name] = true
		}
	}
}
