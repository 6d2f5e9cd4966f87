package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func explainCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "explain NAME|ADDRESS", Args: cobra.ExactArgs(1),
		Short: "Explain the state of an instance, a sync group or a virtual server",
		Long: "NAME is a vrrp_instance, one of its addresses, a vrrp_sync_group, or a virtual server (an address,\n" +
			"ADDRESS:PORT, a group or \"fwmark N\"). For an instance, it also shows what happens if the holder dies.\n" +
			"For a sync group, it shows each of its instances. For a virtual server, it shows why each real\n" +
			"server is in or out, and what its quorum requires.\n" +
			"With --json, an address selects its virtual servers, or its instance if it has none.",
		Example: "  keepmesh explain VI_1\n  keepmesh explain 10.0.0.100\n  keepmesh explain 10.0.0.100:80",
	}
	runDirFlag(cmd)
	cmd.Flags().Bool("json", false, "print as JSON")
	cmd.ValidArgsFunction = completeInstances
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), requestTimeout)
		defer cancel()
		c := daemon(cmd)
		s, err := c.Status(ctx)
		if err != nil {
			return err
		}
		found := s.Explained(args[0])
		if len(found) == 0 {
			return explainVirtual(ctx, cmd, c, args[0], s.Unknown(args[0]))
		}
		if inJSON(cmd) && !slices.ContainsFunc(found, func(i *status.Instance) bool { return i.Name == args[0] }) {
			// For compatibility, JSON output prefers the virtual servers of an address.
			if l, err := c.LVS(ctx); err == nil && len(l.Named(args[0])) > 0 {
				return printJSON(cmd.OutOrStdout(), l.Named(args[0]))
			}
		}
		if inJSON(cmd) {
			for _, i := range found {
				if err := printJSON(cmd.OutOrStdout(), i); err != nil {
					return err
				}
			}
			return nil
		}
		s.ExplainAll(cmd.OutOrStdout(), args[0])
		if len(s.VirtualServers)+len(s.Directors) == 0 {
			return nil
		}
		// The address may also belong to a virtual server.
		if l, err := c.LVS(ctx); err == nil {
			for _, v := range l.Named(args[0]) {
				fmt.Fprintln(cmd.OutOrStdout())
				v.Explain(cmd.OutOrStdout(), time.Now())
			}
		}
		return nil
	}
	return cmd
}

func explainVirtual(ctx context.Context, cmd *cobra.Command, c *client.Client, name, unknown string) error {
	l, err := c.LVS(ctx)
	if err != nil {
		return err
	}
	found := l.Named(name)
	if len(found) == 0 {
		return fmt.Errorf("no instance, sync group or virtual server %q is known here; %s", name, unknown)
	}
	return answer(cmd, found, nil, func(w io.Writer) {
		for i := range found {
			found[i].Explain(w, time.Now())
		}
	})
}
