// Command oneaction rejects new statements that do several things at once, or that must be read twice:
//
//   - an assignment to an existing variable in an if header, unless it also assigns an error
//   - a parallel assignment of three or more expressions
//   - && and || in one expression without parentheses
//   - an empty case in a switch of conditions, which only keeps the later cases from running
//
// Usage:
//
//	oneaction BASELINE TREE
//
// A statement is new if the source tree BASELINE has fewer copies of it, so old code may move.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"log"
	"os"
	"regexp"
	"slices"
	"strings"
)

// finding is a statement that breaks a rule.
type finding struct {
	position token.Position
	source   string // with normalized spacing
	advice   string
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: oneaction BASELINE TREE")
	}
	found, err := newFindings(os.DirFS(os.Args[1]), os.DirFS(os.Args[2]))
	if err != nil {
		log.Fatal(err)
	}
	for _, f := range found {
		fmt.Printf("%s: %s: %s\n", f.position, f.advice, f.source)
	}
	if len(found) > 0 {
		os.Exit(1)
	}
}

func newFindings(baseline, tree fs.FS) ([]finding, error) {
	old, err := scan(baseline)
	if err != nil {
		return nil, err
	}
	allowed := map[string]int{}
	for _, f := range old {
		allowed[f.source]++
	}
	found, err := scan(tree)
	return slices.DeleteFunc(found, func(f finding) bool {
		allowed[f.source]--
		return allowed[f.source] >= 0
	}), err
}

func scan(tree fs.FS) (found []finding, err error) {
	err = fs.WalkDir(tree, ".", func(path string, _ fs.DirEntry, err error) error {
		if slices.Contains([]string{"bin", "dist", ".cache"}, path) {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") {
			return err
		}
		source, err := fs.ReadFile(tree, path)
		if err != nil {
			return err
		}
		inFile, err := scanFile(path, source)
		found = append(found, inFile...)
		return err
	})
	return found, err
}

func scanFile(path string, source []byte) (found []finding, err error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	report := func(n ast.Node, advice string) {
		start := files.Position(n.Pos())
		text := source[start.Offset:files.Position(n.End()).Offset]
		found = append(found, finding{start, strings.Join(strings.Fields(string(text)), " "), advice})
	}
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.IfStmt:
			if hidesAssignment(n.Init) {
				report(n.Init, "move this assignment out of the if header")
			}
		case *ast.AssignStmt:
			if len(n.Rhs) >= 3 {
				report(n, "give each assignment its own line")
			}
		case *ast.BinaryExpr:
			for _, operand := range []ast.Expr{n.X, n.Y} {
				if inner, is := operand.(*ast.BinaryExpr); is && n.Op == token.LOR && inner.Op == token.LAND {
					report(inner, "name this part of the condition, or put it in parentheses")
				}
			}
		case *ast.SwitchStmt:
			for _, guard := range guardsOf(n) {
				report(guard, "replace this empty case with an early return or continue")
			}
		}
	}
	return found, nil
}

// guardsOf returns the empty cases of a switch of conditions. In a switch on a value, they list the values
// that need no action.
func guardsOf(s *ast.SwitchStmt) (guards []*ast.CaseClause) {
	for _, statement := range s.Body.List {
		if c := statement.(*ast.CaseClause); s.Tag == nil && c.List != nil && len(c.Body) == 0 {
			guards = append(guards, c)
		}
	}
	return guards
}

func hidesAssignment(header ast.Stmt) bool {
	switch s := header.(type) {
	case *ast.IncDecStmt:
		return true
	case *ast.AssignStmt:
		checksError := len(s.Rhs) == 1 && errorName.MatchString(types.ExprString(s.Lhs[len(s.Lhs)-1]))
		return s.Tok != token.DEFINE && !checksError
	}
	return false
}

var errorName = regexp.MustCompile(`\berr(no)?$|Err$`)
