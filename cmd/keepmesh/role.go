package main

import (
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
)

// takeRole drops the default mesh.conf from the options of a daemon that is not the host's member of the
// cluster. Call it before the paths that the flags leave open are set.
func takeRole(opt *launch.Options, namespace string) launch.Membership {
	if opt.Inherited != nil {
		return launch.Membership{}
	}
	opt.Given = launch.Given{PIDFile: opt.PIDFile, RunDir: opt.RunDir, Namespace: namespace}
	m := opt.Membership()
	if m.Role != launch.Member {
		opt.MeshFile, opt.MeshLater = "", false
	}
	return m
}

// reportRole fails for a daemon that must not run, and logs why one runs without the host's cluster. Call it
// in the daemon's own network namespace.
func reportRole(m launch.Membership, log *slog.Logger) error {
	if m.Role == launch.Standalone {
		log.Warn("running without the cluster, because this host's member is the daemon for another file; "+
			"if this daemon replaces it, add --mesh "+config.DefaultMeshFile, "member_file", m.MemberFile)
	}
	return m.Err()
}

// defaultMeshFor returns the default mesh.conf if it exists and the daemon for the file that -f names uses
// it, or else "".
func defaultMeshFor(cmd *cobra.Command, file, nodeID string) (string, launch.Membership) {
	if !cmd.Flags().Changed("file") {
		return usualMesh(), launch.Membership{}
	}
	opt := launch.Options{ConfigFile: file, NodeID: nodeID, MeshFile: config.DefaultMeshFile, MeshLater: true}
	if cmd.Flags().Changed("run-dir") {
		opt.Given.RunDir = runDir(cmd)
	} else if dir := launch.RunDirOf(launch.DefaultRunDir(), file); dir != launch.DefaultRunDir() {
		opt.Given.RunDir = dir
	}
	m := opt.Membership()
	if m.Role != launch.Member {
		return "", m
	}
	return usualMesh(), m
}

// selectDaemon points --run-dir at the daemon for the file that -f names, unless --run-dir is given too.
func selectDaemon(cmd *cobra.Command, file string) {
	if flag := cmd.Flags().Lookup("run-dir"); !flag.Changed && cmd.Flags().Changed("file") {
		_ = cmd.Flags().Set(flag.Name, launch.RunDirOf(flag.DefValue, file)) // any string is valid
	}
}
