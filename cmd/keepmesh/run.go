package main

import (
	"cmp"
	"os"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
	"github.com/keepmesh/keepmesh/internal/util/sdnotify"
)

func runCommand() *cobra.Command {
	var opt launch.Options
	var log logOptions
	var foregroundSyslog bool
	cmd := &cobra.Command{
		Use: "run", Short: "Run the daemon in the foreground", Args: cobra.NoArgs,
		Example: "  keepmesh run -f /etc/keepalived/keepalived.conf\n" +
			"  keepmesh run -f keepalived.conf --mesh mesh.conf --run-dir /run/keepmesh-2",
		RunE: func(*cobra.Command, []string) error {
			if err := restartable(&opt); err != nil {
				return err
			}
			log.Console, log.Syslog = !foregroundSyslog, foregroundSyslog
			sink, err := log.openForGuardian(opt.Inherited != nil)
			if err != nil {
				return err
			}
			defer sink.Close()
			opt.Log, opt.MaskedDumps, opt.Origin.FlushLog = sink.Logger(), true, sink.Flush
			opt.OwnName = true
			if opt.MeshFile == "" && opt.Inherited == nil {
				opt.MeshFile, opt.MeshLater = config.DefaultMeshFile, true
			}
			membership := takeRole(&opt, "")
			if err = enterNamespace(startupGlobals(&opt, opt.MeshFile).NetNamespace); err == nil {
				err = reportRole(membership, opt.Log)
			}
			if err != nil {
				return exitError{code: launch.ExitFatal, text: err.Error()}
			}
			if opt.Manager, err = sdnotify.FromEnv(); err != nil {
				opt.Log.Warn("cannot reach the service manager", "err", err)
			}
			if opt.RunDir == "" {
				opt.PIDFile = launch.DefaultRunDir() + "/keepmesh.pid"
				opt.ChooseRunDir(launch.DefaultRunDir(), membership.Role)
			}
			opt.Env = log.environ(opt.RunDir)
			opt.PIDFile, opt.VRRPPIDFile, opt.ControlPIDFile = opt.RunDir+"/keepmesh.pid", opt.RunDir+"/vrrp.pid", opt.RunDir+"/cluster.pid"
			meshFile := cmp.Or(opt.MeshFile, "none")
			if _, err := os.Stat(meshFile); opt.MeshLater && err != nil {
				meshFile = "none"
			}
			opt.Log.Info("starting keepmesh", "version", version, "config", opt.ConfigFile, "mesh", meshFile)
			if err := launch.Run(opt); err != nil {
				return exitError{code: launch.ExitCode(err), text: err.Error()}
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVarP(&opt.ConfigFile, "file", "f", config.DefaultFile, "path of keepalived.conf")
	f.StringVar(&opt.MeshFile, "mesh", "", "path of mesh.conf (default "+config.DefaultMeshFile+" if it exists; otherwise plain VRRP until the node joins a cluster)")
	f.StringVar(&opt.RunDir, "run-dir", "", "directory of the API socket and pid files (default "+launch.DefaultRunDir()+")")
	f.StringVar(&opt.NodeID, "node", "", "node name for @id lines (default: node_name in mesh.conf, or the host name)")
	f.BoolVarP(&log.Detail, "detail", "D", false, "log at debug level")
	f.StringVar(&log.File, "log-file", "", "also log to FILE, FILE_vrrp and FILE_cluster, one for each process; the suffix goes before an extension")
	f.BoolVar(&foregroundSyslog, "syslog", false, "log to syslog instead of the terminal")
	return cmd
}
