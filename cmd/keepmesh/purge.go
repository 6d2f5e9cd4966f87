package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/control"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
)

func purgeCommand() *cobra.Command {
	var file, mesh, nodeID string
	var services bool
	cmd := &cobra.Command{
		Use: "purge", Args: cobra.NoArgs,
		Short: "Remove the addresses, routes and rules that a dead daemon left in the kernel",
		Long: "Nothing is removed while a daemon is running in the run directory.\n" +
			"As ExecStopPost= of a failed unit, it keeps the host's own addresses silent if they need a lease\n" +
			"(fencing_policy quorum). The next start restores them.",
		Example: "  keepmesh purge -f /etc/keepalived/keepalived.conf     # ExecStopPost= of the unit\n" +
			"  keepmesh purge --ipvs      # also its virtual servers, which ends their connections",
		RunE: func(cmd *cobra.Command, _ []string) error {
			// The daemon ran in that namespace, and its run directory is named after it.
			var membership launch.Membership
			if mesh == "" {
				mesh, membership = defaultMeshFor(cmd, file, nodeID)
			}
			if err := enterNamespace(earlyGlobals(mesh, file, nodeID).NetNamespace); err != nil {
				return err
			}
			if err := membership.Err(); err != nil {
				return err
			}
			selectDaemon(cmd, file)
			dir := runDir(cmd)
			if launch.Occupied(dir) {
				return fmt.Errorf("a daemon is running in %s, so nothing was removed; stop it, and it cleans up by itself", dir)
			}
			if launch.IsMeshInUse(mesh) {
				return fmt.Errorf("a running daemon uses the data_dir of %s, so nothing was removed; stop it, and it cleans up by itself", mesh)
			}
			if launch.Preceded() {
				if os.Getenv("SERVICE_RESULT") == "success" {
					return nil // the daemon was stopped while it waited, as in the trial of takeover
				}
				return errors.New("another daemon is still using the addresses; nothing was removed")
			}
			src, id := activeSource(mesh, file, nodeID)
			n, err := launch.PurgeText(src, id, dir, startsAgain(os.Getenv("SERVICE_RESULT")))
			if n > 0 {
				fmt.Fprintf(cmd.OutOrStdout(), "removed %d addresses, routes or rules\n", n)
			}
			err = errors.Join(err, control.PurgeConnectionSync(cmd.Context(), dir))
			if !services || err != nil {
				return err
			}
			c, _ := config.Load(src, config.Options{NodeID: id, Env: os.Getenv})
			n, err = control.PurgeIPVS(cmd.Context(), c, dir)
			if n > 0 {
				fmt.Fprintf(cmd.OutOrStdout(), "removed %d services from the IPVS table\n", n)
			}
			return err
		},
	}
	runDirFlag(cmd)
	cmd.Flags().BoolVar(&services, "ipvs", false, "also remove its virtual servers, their firewall marks and the sync daemons, and restore the sysctls of drains")
	cmd.Flags().StringVarP(&file, "file", "f", config.DefaultFile, "the dead daemon's keepalived.conf; not read if it ran a pushed version")
	cmd.Flags().StringVar(&mesh, "mesh", "", "its mesh.conf (default "+config.DefaultMeshFile+" if it exists)")
	cmd.Flags().StringVar(&nodeID, "node", "", "node name for @id lines (default: the host name)")
	return cmd
}

// startsAgain reports whether the $SERVICE_RESULT that systemd passes to ExecStopPost= means that
// the daemon failed and will be restarted. After a stop timeout it will not.
func startsAgain(result string) bool {
	return result != "" && result != "success" && result != "timeout"
}
