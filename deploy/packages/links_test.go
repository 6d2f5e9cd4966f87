package main

import (
	"path/filepath"
	"strings"
	"testing"
)

// The tests of cmd/keepmesh check the anchors, which the packages do not change.
func TestLinksOfTheInstalledManualResolve(t *testing.T) {
	files, err := release{root: "../.."}.files(func(...string) ([]byte, error) { return nil, nil })
	if err != nil {
		t.Fatal(err)
	}
	exists, pages := map[string]bool{}, map[string]string{}
	for _, f := range files {
		for path := f.path; path != "/"; path = filepath.Dir(path) {
			exists[path] = true
		}
		if filepath.Ext(f.path) == ".md" {
			pages[f.path] = string(f.data)
		}
	}
	for path, text := range pages {
		for _, link := range relativeLink.FindAllStringSubmatch(text, -1) {
			if !exists[filepath.Join(filepath.Dir(path), link[1])] {
				t.Errorf("%s links to %s, which is not installed", path, link[1])
			}
		}
	}
	if exists[docs+"/internals"] {
		t.Error("the packages install the pages for contributors")
	}
	for page, link := range map[string]string{
		"index.md":    sourceURL + "docs/internals/architecture.md",
		"README.md":   sourceURL + "CONTRIBUTING.md",
		"tutorial.md": "index.md#recipes",
		"install.md":  "examples/two-nodes.conf",
	} {
		if !strings.Contains(pages[docs+"/"+page], "]("+link+")") {
			t.Errorf("%s has no link to %s", page, link)
		}
	}
}
