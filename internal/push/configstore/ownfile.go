package configstore

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
)

// OwnFile compares a node's own keepalived.conf with the pushed version that it runs instead.
type OwnFile struct {
	Path    string
	Version uint64
	// Edits are the changes of the file since the version arrived. There are none if the file now
	// means the same as the version.
	Edits []config.Change
	// Outdated means that the file differs from the version apart from its edits. Pushing it would
	// undo other changes.
	Outdated bool
	// Differences are what the file would change in the version. An empty file has none.
	Differences []config.Change
	// Shared means that the file was the version's exact text, with the lines of all nodes.
	Shared bool
	// Inputs are the files and directories on which the comparison depends.
	Inputs []string
}

// ownCopy returns the path of the copy of the own file from the time when a version arrived.
func (d Disk) ownCopy(version uint64) string { return filepath.Join(d.version(version), "own.json") }

// NodeID returns the ID with which a node reads the @id lines of a configuration.
type NodeID func(config.Source) string

// load parses a configuration. It returns nil if that is missing or unreadable.
func (id NodeID) load(src config.Source) *config.Config {
	c, _ := config.Load(src, config.Options{NodeID: id(src)})
	return c
}

// loadUnlessSame returns known if it has the same text as b, and otherwise parses b. known may be nil.
func (id NodeID) loadUnlessSame(b *config.Bundle, known *config.Config) *config.Config {
	if known != nil && Hash(b) == Hash(&known.Bundle) {
		return known
	}
	return id.load(b)
}

// RecordOwnFile stores a copy of the own file with a version. Later changes count as edits.
func (d Disk) RecordOwnFile(version uint64, path string, id NodeID) error {
	own := config.Bundle{Name: path, Files: []config.BundleFile{{Path: path}}} // a missing file is empty
	if c := id.load(config.File(path)); c != nil {
		own = c.Bundle
	}
	text, err := json.Marshal(versions.BundleOf(&own))
	if err != nil {
		return err
	}
	return atomicfile.Write(d.ownCopy(version), text)
}

// originalOwnFile returns the own file as it was when a version arrived, or nil if that is unknown.
// There is no copy yet if the version was fetched at startup, or stored before capability 7.
func (d Disk) originalOwnFile(version uint64, path string, id NodeID, own *config.Config) *config.Config {
	var b versions.Bundle
	if text, err := os.ReadFile(d.ownCopy(version)); err == nil && json.Unmarshal(text, &b) == nil {
		return id.loadUnlessSame(b.Unpack(), own)
	}
	stored, err := os.Stat(filepath.Join(d.version(version), "version.json"))
	if err != nil {
		return nil
	}
	if file, err := os.Stat(path); err == nil && file.ModTime().After(stored.ModTime()) {
		return nil
	}
	_ = d.RecordOwnFile(version, path, id) // the next call tries again
	return own
}

// CompareOwnFile finds out whether the own file was edited since a version arrived.
func (d Disk) CompareOwnFile(version uint64, path string, id NodeID) OwnFile {
	out := OwnFile{Path: path, Version: version, Inputs: []string{path, d.ownCopy(version)}}
	own := id.load(config.File(path))
	original := d.originalOwnFile(version, path, id, own)
	pushed, err := d.Bundle(version)
	if own == nil || err != nil {
		return out // a missing file has no edit, and a damaged version has its own alarm
	}
	for _, f := range own.Bundle.Files {
		name := f.Path
		if !filepath.IsAbs(name) {
			name = filepath.Join(own.Bundle.Dir, name)
		}
		out.Inputs = append(out.Inputs, name, filepath.Dir(name))
	}
	active := id.loadUnlessSame(pushed, own)
	if active == nil || active == own {
		return out
	}
	differences := config.Diff(active, own)
	if len(own.Instances)+len(own.VirtualServers) > 0 {
		out.Differences = differences
	}
	switch {
	case len(differences) == 0:
	case original == nil:
		out.Edits, out.Outdated = differences, true
	case original == own:
		out.Outdated = true
	default:
		out.Edits = config.Diff(original, own)
		out.Outdated = len(config.Diff(original, active)) > 0
		out.Shared = Hash(&original.Bundle) == Hash(pushed)
	}
	return out
}

// Summary names the first few edited settings. It has no values, which may be secret.
func (f *OwnFile) Summary() string { return summarize(f.Edits) }

// Unused says that a new node runs the version instead of its file, and how to change that.
func (f *OwnFile) Unused() string {
	return fmt.Sprintf("%s differs from the active version %d (%s), and is not used; if the file is right, run `keepmesh config push %[1]s` on that node, "+
		"and otherwise update its source from `keepmesh config show`", f.Path, f.Version, summarize(f.Differences))
}

func summarize(changes []config.Change) string {
	const maxListed = 3
	var list []string
	for _, change := range changes {
		setting := strings.TrimSpace(change.Path + " " + change.Keyword)
		switch {
		case slices.Contains(list, setting):
		case len(list) == maxListed:
			return strings.Join(list, ", ") + " and more"
		default:
			list = append(list, setting)
		}
	}
	return strings.Join(list, ", ")
}

// Problem says that the edits are not active, and how to apply them without losing anything.
func (f *OwnFile) Problem() string {
	advice := "make the same change with `keepmesh config edit`, which keeps the other nodes' settings and later pushes"
	if f.Shared {
		advice = fmt.Sprintf("apply it to all nodes with `keepmesh config push %s` on that node", f.Path)
	}
	return fmt.Sprintf("the edit of %s (%s) is not active, because the node runs version %d of the cluster's configuration; %s",
		f.Path, f.Summary(), f.Version, advice)
}
