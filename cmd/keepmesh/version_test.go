package main

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
)

func TestVersionComesFromTheLinkerOrBuildInfo(t *testing.T) {
	for _, c := range []struct{ linked, module, want string }{
		{"v1.2.0-3-gabc1234", "v1.0.0", "v1.2.0-3-gabc1234"},
		{"", "v1.2.3", "v1.2.3"},
		{"", "v0.0.0-20260102150405-0123456789ab", release + "-20260102150405.0123456789ab"},
		{"", "v0.0.0-20260102150405-0123456789ab+dirty", release + "-20260102150405.0123456789ab+dirty"},
		{"", "(devel)", release + "-unknown"},
		{"", "", release + "-unknown"},
	} {
		read := func() (*debug.BuildInfo, bool) {
			return &debug.BuildInfo{Main: debug.Module{Version: c.module}}, c.module != ""
		}
		if got := versionOf(c.linked, read); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestArchiveKnowsItsVersion(t *testing.T) {
	const commit = "1767366245 0123456789abcdef0123456789abcdef01234567 "
	for text, want := range map[string]string{
		"$Format:%ct %H$":       "",
		commit:                  release + "-20260102150405.0123456789ab",
		commit + "%(describe)":  release + "-20260102150405.0123456789ab", // from a git that lacks that placeholder
		commit + "v1.2.0-3-gab": "v1.2.0-3-gab",
	} {
		if got := archiveVersion(text + "\n"); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestChangelogStartsWithTheRelease(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(repository, "CHANGELOG.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, entries, _ := strings.Cut(string(text), "\n## ")
	if first, _, _ := strings.Cut(entries, "\n"); "v"+first != release {
		t.Errorf("the first entry is %q, but the release is %s", first, release)
	}
}
