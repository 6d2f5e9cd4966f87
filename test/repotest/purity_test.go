package repotest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// impureImports are the standard packages that do I/O, wait or draw real randomness.
var impureImports = []string{"context", "crypto/rand", "io/ioutil", "log", "log/slog", "net", "net/http", "os", "os/exec", "os/signal", "sync/atomic", "syscall"}

// clockFunctions are the functions of package time that read the clock or wait.
var clockFunctions = []string{"After", "AfterFunc", "NewTicker", "NewTimer", "Now", "Since", "Sleep", "Tick", "Until"}

// A pure core is a package whose import rule has the word "stdlib".
func TestCoresArePure(t *testing.T) {
	t.Chdir(root)
	const providerInterface = "internal/cloud/provider" // it declares the calls that do I/O
	cores := 0
	for pkg, imports := range importsByPackage(t) {
		if _, r, _ := ruleFor(pkg); !slices.Contains(r.may, "stdlib") || pkg == providerInterface {
			continue
		}
		cores++
		for _, dep := range imports {
			if slices.Contains(impureImports, dep) {
				t.Errorf("%s imports %s: a core does no I/O, so move that to the package that calls it", pkg, dep)
			}
		}
		files, err := filepath.Glob(filepath.Join(pkg, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range files {
			if !strings.HasSuffix(name, "_test.go") {
				checkPurity(t, name)
			}
		}
	}
	if cores < 30 {
		t.Errorf("only %d packages are marked as pure", cores)
	}
}

// checkPurity reports each goroutine, lock and use of the clock in a file.
func checkPurity(t *testing.T, name string) {
	t.Helper()
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(file) {
		if fault := impurity(node); fault != "" {
			t.Errorf("%s: a core %s", positions.Position(node.Pos()), fault)
		}
	}
}

// impurity returns the rule that a node breaks, or "".
func impurity(node ast.Node) string {
	switch n := node.(type) {
	case *ast.GoStmt:
		return "starts no goroutine"
	case *ast.SelectorExpr:
		pkg, isName := n.X.(*ast.Ident)
		switch {
		case !isName:
		case pkg.Name == "time" && slices.Contains(clockFunctions, n.Sel.Name):
			return "reads no clock; pass it the time"
		case pkg.Name == "sync" && !strings.HasPrefix(n.Sel.Name, "OnceValue"): // that only caches a result
			return "takes no lock"
		}
	}
	return ""
}
