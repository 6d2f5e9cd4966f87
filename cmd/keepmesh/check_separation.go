package main

import (
	"context"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
)

// separationProblems reports a mesh.conf that would cut this host's member off from its Raft state.
func separationProblems(cmd *cobra.Command, mesh *config.Mesh, file string) []config.Problem {
	s := cluster.SeparationFrom(activeDataDir(cmd.Context(), mesh, file), mesh)
	if s == nil || mesh.ClusterName == "" {
		return nil
	}
	pos, isSet := mesh.At(s.Keyword)
	if !isSet {
		pos = mesh.Pos
	}
	return []config.Problem{{Pos: pos, Severity: config.Error, Path: "mesh", Keyword: s.Keyword, Message: s.Problem, Hint: s.Remedy}}
}

// activeDataDir returns the data_dir of the main daemon if that runs with the file, and otherwise the file's own.
func activeDataDir(ctx context.Context, mesh *config.Mesh, file string) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	files, _ := client.New(launch.MainRunDir(launch.DefaultRunDir())).Files(ctx) // empty without a daemon
	active, noActive := os.Stat(files.MeshFile)
	checked, noChecked := os.Stat(file)
	if files.DataDir == "" || noActive != nil || noChecked != nil || !os.SameFile(active, checked) {
		return mesh.DataDir
	}
	return files.DataDir
}
