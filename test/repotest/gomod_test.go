package repotest

import (
	"os"
	"regexp"
	"slices"
	"testing"
)

// A toolchain line has no effect under GOTOOLCHAIN=local, so only the go line keeps out a Go that cannot
// build the project. The Makefile reads that line too.
func TestAllModulesRequireTheSameGo(t *testing.T) {
	t.Chdir(root)
	versionLine := regexp.MustCompile(`(?m)^(go|toolchain) .*`)
	var want []string
	for _, file := range []string{"go.mod", "deploy/packages/go.mod", "deploy/client/go.mod", ".ci/apidiff/go.mod"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		got := versionLine.FindAllString(string(text), -1)
		if want == nil {
			want = got[:1]
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s has %q; write only %q", file, got, want)
		}
	}
}
