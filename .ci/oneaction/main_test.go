package main

import (
	"testing"
	"testing/fstest"
)

func TestOnlyNewDenseStatementsAreRejected(t *testing.T) {
	tree := func(body string) fstest.MapFS {
		return fstest.MapFS{"a.go": {Data: []byte("package a\nfunc f() {" + body + "}")}}
	}
	const old = "if old = 1; ok {};"
	for body, want := range map[string]int{
		old:                                         0,
		old + old:                                   1,
		"if s.x = 1; ok {}":                         1,
		"if n++; ok {}":                             1,
		"if x, err = 1, nil; ok {}":                 1,
		"if x := 1; ok {}":                          0,
		"if x, err = g(); err != nil {}":            0,
		"a, b, c := 1, 2, 3":                        1,
		"a, b, c = g(); a, b = b, a":                0,
		"x = a && b || c":                           1,
		"x = a || b && c":                           1,
		"x = (a && b) || c || d":                    0,
		"x = a && (b || c) && d":                    0,
		"switch { case a: case b: g() }":            1,
		"switch x := g(); { case a: default: g() }": 1,
		"switch { case a: return; default: }":       0,
		"switch x { case a: case b: g() }":          0,
	} {
		if got, err := newFindings(tree(old), tree(body)); err != nil || len(got) != want {
			t.Errorf("%s: got %v, %v; want %d findings", body, got, err, want)
		}
	}
}
