package main

import (
	"errors"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// removedFile lists the accepted removals, one "PACKAGE" or "PACKAGE: NAME" on each line. A name may
// also stay and change its type or value. Lines with # are comments.
const removedFile = ".ci/apidiff/removed"

// isRemoval reports whether a change ends an entry, or replaces its type or value.
func isRemoval(change, entry string) bool {
	kind, isOfEntry := strings.CutPrefix(change, entry+": ")
	return isOfEntry && (kind == "removed" || strings.HasPrefix(strings.TrimPrefix(kind, "value "), "changed from "))
}

// withoutAccepted drops the removals that removedFile in dir lists. It adds a line for each entry that the
// changelog does not name, or that was not removed.
func withoutAccepted(changes []string, dir string) ([]string, error) {
	list, err := os.ReadFile(filepath.Join(dir, removedFile))
	if errors.Is(err, os.ErrNotExist) {
		return changes, nil
	}
	if err != nil {
		return nil, err
	}
	changelog, err := os.ReadFile(filepath.Join(dir, "CHANGELOG.md"))
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(list)) {
		entry := strings.TrimSpace(line)
		if entry == "" || strings.HasPrefix(entry, "#") {
			continue
		}
		at := slices.IndexFunc(changes, func(c string) bool { return isRemoval(c, entry) })
		switch name := changelogName(entry); {
		case at < 0:
			changes = append(changes, entry+": not removed; delete its line in "+removedFile)
		case !strings.Contains(string(changelog), name):
			changes[at] += "; name " + name + " in CHANGELOG.md"
		default:
			changes = slices.Delete(changes, at, at+1)
		}
	}
	return changes, nil
}

// changelogName returns how the changelog writes an entry: `b.T.M` for "a/b: (*T).M", and a package by its path.
func changelogName(entry string) string {
	pkg, name, hasName := strings.Cut(entry, ": ")
	if !hasName {
		return "`" + pkg + "`"
	}
	return "`" + path.Base(pkg) + "." + strings.NewReplacer("(*", "", ")", "").Replace(name) + "`"
}
