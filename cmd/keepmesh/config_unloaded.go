package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/confmerge"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// hasUnloadedEdit reports whether a node's file differs from the text that it runs in more than comments
// and layout. file is the unpacked form of reported.
func hasUnloadedEdit(reported *client.ConfigFile, file *confmerge.File) bool {
	if !reported.Edited {
		return false
	}
	loaded, err := versions.Unpack(reported.Loaded)
	if err != nil {
		return true
	}
	if !slices.Equal(statementsOf(loaded), statementsOf(file.Bundle)) {
		return true
	}
	// A #keepmesh: comment is a setting.
	before, _ := config.Load(loaded, config.Options{NodeID: file.ID})
	after, _ := config.Load(file.Bundle, config.Options{NodeID: file.ID})
	return before == nil || after == nil || len(config.Diff(before, after)) > 0
}

// statementsOf returns the words of a configuration, without its comments.
func statementsOf(b *config.Bundle) (words []string) {
	for _, f := range b.Files {
		for line := range strings.Lines(f.Text) {
			words = append(words, strings.Fields(config.Statement(strings.TrimRight(line, "\r\n")))...)
		}
	}
	return words
}

// refusePartialEdit fails if only some files have unloaded edits. A merge would apply those to their own
// nodes only, although they may be meant for all. A node without a configuration does not count.
func (own *nodeFiles) refusePartialEdit() error {
	var edited, others []string
	var path string
	for _, f := range own.files {
		switch {
		case slices.Contains(own.unloaded, f.Node):
			edited = append(edited, f.Node)
			if path == "" {
				path = filepath.Join(f.Bundle.Dir, f.Bundle.Name)
			}
		case !f.Bundle.Empty():
			others = append(others, f.Node)
		}
	}
	if len(edited) == 0 || len(others) == 0 {
		return nil
	}
	return fmt.Errorf("the file of %s was edited since it was loaded, and a merge would not apply the edit to %s. "+
		"To keep it that way, run `keepmesh reload` on %[1]s and push again. "+
		"To apply one file to all nodes, name it, as in `keepmesh config push %[3]s` on %[4]s",
		phrase.Listed(edited), phrase.Listed(others), path, edited[0])
}
