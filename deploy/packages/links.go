package main

import (
	"path/filepath"
	"regexp"
)

// sourceURL is where a page finds the files that the packages do not install.
const sourceURL = "https://github.com/keepmesh/keepmesh/blob/HEAD/"

// relativeLink matches a Markdown link to a file, with its path and its anchor.
var relativeLink = regexp.MustCompile(`\]\(([^:)#]+)(#[^)]*)?\)`)

// relink adapts the links of a page to the layout of the packages. source is the page's path in the
// repository, and installed maps such paths to those in the packages.
func relink(page []byte, source string, installed map[string]string) []byte {
	return relativeLink.ReplaceAllFunc(page, func(link []byte) []byte {
		parts := relativeLink.FindStringSubmatch(string(link))
		target := filepath.Join(filepath.Dir(source), parts[1])
		to := sourceURL + target
		if path, ok := installed[target]; ok {
			to, _ = filepath.Rel(filepath.Dir(installed[source]), path) // both are absolute
		}
		return []byte("](" + to + parts[2] + ")")
	})
}
