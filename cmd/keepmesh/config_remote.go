package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
)

// runnerFiles is a configuration on a host that is no node. It notices the includes that a node would
// probably find, and that a push from here would silently drop.
type runnerFiles struct {
	config.Source
	missed error // the first such include
}

// Glob implements config.Source.
func (f *runnerFiles) Glob(dir, pattern string) ([]string, error) {
	names, err := f.Source.Glob(dir, pattern)
	f.noteDenied(err)
	if len(names) == 0 && filepath.IsAbs(pattern) {
		f.missed = cmp.Or(f.missed, fmt.Errorf("the include %s matches no file on this host, where includes are read with a URL; "+
			"keep the files beside the main file, and include them by a relative path", pattern))
	}
	return names, err
}

// Read implements config.Source.
func (f *runnerFiles) Read(name string) (string, error) {
	text, err := f.Source.Read(name)
	f.noteDenied(err)
	return text, err
}

func (f *runnerFiles) noteDenied(err error) {
	if errors.Is(err, fs.ErrPermission) {
		f.missed = cmp.Or(f.missed, fmt.Errorf("an include cannot be read on this host (%w); make it readable for this user", err))
	}
}

// gatherFor is gather for a command that may use a URL.
func gatherFor(cmd *cobra.Command, file config.Source, nodes []string) (*config.Bundle, error) {
	if !isRemote(cmd) {
		return gather(file, nodes)
	}
	files := &runnerFiles{Source: file}
	b, err := gather(files, nodes)
	return b, cmp.Or(err, files.missed)
}

// remoteVersion returns the number of the version that the node at the URL runs.
func remoteVersion(cmd *cobra.Command) (string, error) {
	now, err := daemon(cmd).Configs(cmd.Context())
	if err != nil {
		return "", err
	}
	if now.Runs.Version == 0 {
		return "", fmt.Errorf("%s runs its own file, and only pushed versions can be shown through a URL; run the command on that node", now.Node)
	}
	return strconv.FormatUint(now.Runs.Version, 10), nil
}

// fileReadAsFor is fileReadAs for a command that may use a URL. A file is then read as the contacted node
// would read it, like a version.
func fileReadAsFor(cmd *cobra.Command, file, nodeID string) string {
	if !isRemote(cmd) {
		return fileReadAs(file, usualMesh(), nodeID)
	}
	if nodeID != "" {
		return nodeID
	}
	now, _ := daemon(cmd).Configs(cmd.Context()) // files can be read without a daemon
	if !isRegularFile(file) {
		return now.IDOf(now.Node)
	}
	return config.ReadingID(config.File(file), now.IDOf(now.Node), "", now.Members...)
}
