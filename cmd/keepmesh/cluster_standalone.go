package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

const standaloneRisk = "This node has no majority. In standalone mode it holds addresses without one, as a plain VRRP router.\n" +
	"Risk: if another node is only cut off and serves too, an address has two holders, and both run their MASTER scripts.\n" +
	"Make sure that the other nodes are off or hold nothing, and use this command on one node only."

func standaloneCommand() *cobra.Command {
	var yes, force, off bool
	cmd := &cobra.Command{
		Use: "standalone", Short: "If this node has no majority, let it serve the addresses until one is back", Args: cobra.NoArgs,
		Long: "Under fencing_policy quorum, a node without a majority holds nothing. After this command it runs as a plain\n" +
			"VRRP router, with its notify scripts and cloud moves. Two holders are possible if another node is only cut\n" +
			"off, so the command asks first, and refuses while another host answers for an address.\n" +
			"\nThe mode survives a restart, and is a critical alarm. It ends when a majority has been back for 25 s,\n" +
			"when another member serves its addresses, or with --off.\n" +
			"\nOn a node whose mesh.conf or key is unusable, the command neither asks nor probes, and the mode ends when\n" +
			"both files are usable.",
		Example: "  keepmesh cluster standalone\n  keepmesh cluster standalone --off",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if off {
				return endStandalone(cmd)
			}
			return beginStandalone(cmd, yes, force)
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "accept the risk of two holders, without a prompt")
	cmd.Flags().BoolVar(&force, "force", false, "proceed even if another host answers for an address now")
	cmd.Flags().BoolVar(&off, "off", false, "end the mode; without a majority, this node releases its addresses")
	return cmd
}

func beginStandalone(cmd *cobra.Command, yes, force bool) error {
	c, out := daemon(cmd), cmd.OutOrStdout()
	s, err := c.BeginStandalone(cmd.Context(), yes, force)
	if errors.Is(err, client.ErrUnconfirmed) {
		fmt.Fprintln(out, standaloneRisk)
		if ok, err := ask(cmd, "Serve without a majority?"); !ok {
			return cmp.Or(err, errors.New("nothing was changed"))
		}
		s, err = c.BeginStandalone(cmd.Context(), true, force)
	}
	if err != nil {
		return err
	}
	until := phrase.Either(s.UntilMajority, "a majority is back, another member serves, or you run `keepmesh cluster standalone --off`", "its mesh.conf and key are fixed")
	fmt.Fprintf(out, "This node runs as a plain VRRP router until %s. Two holders are possible.\n", until)
	writeStandalone(out, cmd.ErrOrStderr(), &s)
	return nil
}

func endStandalone(cmd *cobra.Command) error {
	s, err := daemon(cmd).EndStandalone(cmd.Context())
	if err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	fmt.Fprintln(out, phrase.Either(s.Unchanged, "This node is not in standalone mode.", "Standalone mode has ended, and the fencing policy applies again."))
	writeStandalone(out, cmd.ErrOrStderr(), &s)
	return nil
}

func writeStandalone(out, warnings io.Writer, s *client.StandaloneState) {
	if len(s.Held) > 0 {
		fmt.Fprintf(out, "It holds %s.\n", phrase.Abridged(s.Held))
	}
	if len(s.NotHeld) > 0 {
		fmt.Fprintf(out, "It does not hold %s; `keepmesh explain %s` shows why.\n", phrase.Abridged(s.NotHeld), s.NotHeld[0])
	}
	for _, text := range s.Warnings {
		fmt.Fprintln(warnings, "warning: "+text)
	}
}
