package web

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// api is what of an OpenAPI document is compared.
type api struct {
	OpenAPI string
	Paths   map[string]map[string]struct {
		Summary   string
		Responses map[string]any
	}
}

// Every route that the daemon serves is described, and nothing else. A pattern that
// ends with " or / is continued by the code: the document has what follows.
func TestEveryRouteIsDescribed(t *testing.T) {
	var doc api
	if err := json.Unmarshal(OpenAPI, &doc); err != nil {
		t.Fatal(err)
	}
	described := map[string]bool{}
	for path, methods := range doc.Paths {
		for method, x := range methods {
			described[strings.ToUpper(method)+" "+path] = false
			if x.Summary == "" || len(x.Responses) == 0 {
				t.Errorf("%s %s has no summary or no responses", method, path)
			}
		}
	}
	var files []string
	for _, dir := range packageDirs(t) {
		names, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, names...)
	}
	// Orders between nodes stand without their method, and so do paths with a name.
	route := regexp.MustCompile(`"((?:GET|POST|PUT|DELETE) /[^"]*)"|"(/v1/node/[a-z]+)"|Path = "(/v1/[^"]*)"`)
	found := 0
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range route.FindAllStringSubmatch(string(text), -1) {
			pattern := strings.TrimSuffix(m[1], "{$}")
			if m[2] != "" {
				pattern = "POST " + m[2]
			}
			if m[3] != "" {
				pattern = m[3]
			}
			found++
			known := false
			for d := range described {
				if d == pattern || m[3] != "" && strings.HasSuffix(d, " "+m[3]) || strings.HasSuffix(pattern, "/") && pattern != "GET /" && strings.HasPrefix(d, pattern) {
					described[d], known = true, true
				}
			}
			if !known {
				t.Errorf("%s: %s stands not in openapi.json: describe it there", filepath.Base(name), pattern)
			}
		}
	}
	for _, d := range slices.Sorted(maps.Keys(described)) {
		if !described[d] {
			t.Errorf("openapi.json describes %s, which nobody serves", d)
		}
	}
	if found < 30 {
		t.Errorf("only %d routes were found in the sources", found)
	}
}

// The page has to work without a route to anywhere else.
func TestPageLoadsNothingFromElsewhere(t *testing.T) {
	if m := regexp.MustCompile(`(?i)https?://|src=|@import|url\(`).Find(Page()); m != nil {
		t.Errorf("the page has %q in it", m)
	}
	if len(Page()) > 100<<10 {
		t.Errorf("the page has %d bytes", len(Page()))
	}
}
