// Command apidiff reports incompatible changes of the public Go API between two source trees.
//
//	apidiff OLD NEW
//
// The public packages are those that NEW/doc.go links to. A type of another package of the module
// is public too if a public package exposes it, for example as a field or a result. So is each name
// that the example of a public package uses.
//
// The removal of a name is accepted if NEW/.ci/apidiff/removed lists it and NEW/CHANGELOG.md names it.
package main

import (
	"errors"
	"fmt"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

const module = "github.com/keepmesh/keepmesh/"

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: apidiff OLD NEW")
		os.Exit(2)
	}
	changes, err := incompatible(os.Args[1], os.Args[2])
	if err != nil {
		fmt.Fprintln(os.Stderr, "apidiff:", err)
		os.Exit(2)
	}
	if len(changes) > 0 {
		fmt.Printf("Incompatible changes of the public Go API:\n  %s\n", strings.Join(changes, "\n  "))
		os.Exit(1)
	}
}

// incompatible returns one line for each change that can break a program built against oldDir.
func incompatible(oldDir, newDir string) ([]string, error) {
	public, err := publicPackages(newDir)
	if err != nil {
		return nil, err
	}
	// A package that became public after the release has nothing to be compared with.
	public = slices.DeleteFunc(public, func(path string) bool {
		_, err := os.Stat(filepath.Join(oldDir, strings.TrimPrefix(path, module)))
		return errors.Is(err, os.ErrNotExist)
	})
	roots, err := load(oldDir, public)
	if err != nil {
		return nil, err
	}
	exposed := surface{}
	for _, pkg := range roots {
		exposed.addPackage(pkg)
	}
	if err := errors.Join(exposed.addExamples(oldDir, public), exposed.addExamples(newDir, public)); err != nil {
		return nil, err
	}
	// Export data describes imported packages only in part, so load each package itself.
	paths := exposed.packages()
	before, err := load(oldDir, paths)
	if err != nil {
		return nil, err
	}
	var changes []string
	paths = slices.DeleteFunc(paths, func(path string) bool {
		dir := strings.TrimPrefix(path, module)
		_, err := os.Stat(filepath.Join(newDir, dir))
		if errors.Is(err, os.ErrNotExist) {
			changes = append(changes, dir+": removed")
		}
		return errors.Is(err, os.ErrNotExist)
	})
	after, err := load(newDir, paths)
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		exposed.addConstants(before[path])
		for _, c := range apidiff.Changes(before[path], after[path]).Changes {
			// This constant names the running release, so each release raises it.
			isReleaseNumber := path == module+"mesh/capability" && strings.HasPrefix(c.Message, "Current: value changed")
			isOfEmbeddedType := strings.HasPrefix(c.Message, module) // its own package reports that
			if !c.Compatible && !isReleaseNumber && !isOfEmbeddedType && (roots[path] != nil || exposed[path][subject(c)]) {
				changes = append(changes, strings.TrimPrefix(path, module)+": "+c.Message)
			}
		}
	}
	slices.Sort(changes)
	return withoutAccepted(changes, newDir)
}

var (
	docLink    = regexp.MustCompile(`\[(` + regexp.QuoteMeta(module) + `[^\]]+)\]`)
	identifier = regexp.MustCompile(`[\pL_][\pL\pN_]*`)
)

// subject returns the package-level name that a change concerns: T for "(*T).M: removed", and
// for "E.M, method set of *T: removed".
func subject(c apidiff.Change) string {
	name, _, _ := strings.Cut(c.Message, ": ")
	if _, outer, promoted := strings.Cut(name, ", method set of "); promoted {
		name = outer
	}
	return identifier.FindString(name)
}

// publicPackages returns the import paths that the root's doc.go links to.
func publicPackages(dir string) ([]string, error) {
	file := filepath.Join(dir, "doc.go")
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, link := range docLink.FindAllSubmatch(text, -1) {
		paths = append(paths, string(link[1]))
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("%s lists no public package", file)
	}
	return paths, nil
}

// load returns the packages of the module in dir, by import path.
func load(dir string, paths []string) (map[string]*types.Package, error) {
	loaded, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.NeedName | packages.NeedTypes}, paths...)
	if err != nil {
		return nil, err
	}
	byPath := map[string]*types.Package{}
	for _, pkg := range loaded {
		if len(pkg.Errors) > 0 {
			return nil, fmt.Errorf("cannot load %s in %s: %w", pkg.ID, dir, pkg.Errors[0])
		}
		byPath[pkg.PkgPath] = pkg.Types
	}
	return byPath, nil
}
