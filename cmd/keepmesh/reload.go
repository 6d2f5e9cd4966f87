package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
)

func reloadCommand() *cobra.Command {
	var file, nodeID string
	cmd := &cobra.Command{
		Use: "reload", Short: "Reload this node's configuration file and report the result", Args: cobra.NoArgs,
		Long: "The daemon rereads its files, as on SIGHUP, and this command waits until it has finished.\n" +
			"An error in the file removes no address or server, and costs no instance a check or its fencing,\n" +
			"because the affected block keeps its previous configuration.\n" +
			"Exit codes: 0 the file was loaded, possibly without the lines that the printed problems name; 1 the\n" +
			"daemon is unreachable; 2 the file was refused, or a block keeps its previous configuration.",
		Example: "  keepmesh check /etc/keepalived/keepalived.conf\n  keepmesh reload     # ExecReload= of the unit",
	}
	runDirFlag(cmd)
	cmd.Flags().Bool("json", false, "print as JSON")
	cmd.Flags().StringVarP(&file, "file", "f", config.DefaultFile, "the daemon's keepalived.conf, which selects it among several and gives its net_namespace")
	cmd.Flags().StringVar(&nodeID, "node", "", "node name for @id lines (default: the host name)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		// The daemon runs in that namespace, and its run directory is named after it.
		mesh, _ := defaultMeshFor(cmd, file, nodeID)
		if err := enterNamespace(earlyGlobals(mesh, file, nodeID).NetNamespace); err != nil {
			return err
		}
		selectDaemon(cmd, file)
		r, err := reloadThere(cmd.Context(), newClient(cmd).Escaping(), runDir(cmd))
		err = answer(cmd, r, err, func(w io.Writer) {
			for _, m := range r.Mistakes {
				fmt.Fprintln(w, "! "+m)
			}
			if r.Refused != "" {
				fmt.Fprintln(w, "! refused: "+r.Refused)
			}
			for _, warning := range r.Warnings {
				fmt.Fprintln(w, "warning: "+warning)
			}
			fmt.Fprintln(w, "active: "+r.Summary)
			for _, problem := range r.Problems {
				fmt.Fprintln(w, "  "+problem)
			}
		})
		if err == nil && (r.Refused != "" || len(r.Mistakes) > 0) {
			return exitError{code: 2}
		}
		return err
	}
	return cmd
}

// startTime is how long a newly started daemon may take to open its socket.
const startTime = 5 * time.Second

// reloadThere reloads the daemon in runDir. It waits for one that is still starting or restarting,
// which may have read the file before the last change, and fails at once if none is running.
func reloadThere(ctx context.Context, c *client.Client, runDir string) (client.Reloaded, error) {
	end := time.Now().Add(startTime)
	interrupted := false // by a restart, during which the run directory is free for a moment
	for {
		r, err := c.Reload(ctx)
		switch {
		case errors.Is(err, client.ErrNoReply) && !interrupted && ctx.Err() == nil:
			interrupted, end = true, time.Now().Add(startTime)
		case !errors.Is(err, client.ErrNoDaemon), time.Now().After(end), !interrupted && !launch.Occupied(runDir):
			return r, err
		}
		time.Sleep(50 * time.Millisecond)
	}
}
