package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func recoverCommand() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "recover", Short: "If most voters are lost for good, continue with the survivors", Args: cobra.NoArgs,
		Long: "Run this on a surviving node. It shows the state of each node and asks you to confirm that the\n" +
			"unreachable ones are off. The cluster continues from the most up-to-date node, and the other\n" +
			"survivors join it. Recent writes that had reached only lost nodes are gone. If a lost node is\n" +
			"still running, the cluster splits and an address can have two holders.\n" +
			"\nThe command returns when the addresses are served again, and exits with 1 if one stays without\n" +
			"a holder. Run `keepmesh cluster reset` on a lost node before you reconnect it.",
		Example: "  keepmesh cluster recover",
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, out := daemon(cmd), cmd.OutOrStdout()
			s, err := c.Survey(cmd.Context())
			if err != nil {
				return err
			}
			if inJSON(cmd) && !yes {
				return printJSON(out, s)
			}
			if !inJSON(cmd) {
				writeSurvey(out, &s)
			}
			if !yes && !s.Quorum && s.Best != "" && !lostForGood(cmd) {
				return errors.New("nothing was changed")
			}
			s, err = c.Recover(cmd.Context())
			err = answer(cmd, s, err, func(w io.Writer) {
				fmt.Fprintf(w, "%s continues with the state of %s. Run `keepmesh cluster reset` on a lost node before you reconnect it.\n", s.Cluster, s.Find(s.Best).Node)
			})
			if err != nil {
				return err
			}
			return awaitService(cmd, c, &s)
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that the lost nodes are off, without a prompt")
	cmd.Flags().Bool("json", false, "print as JSON; without --yes, only the state of each node")
	return cmd
}

const (
	// recoveryTime covers seven voters, each of which loses its vote on leases in a step of its own.
	recoveryTime = 2 * time.Minute
	// calmTime is how long the warnings of a recovery may outlast it. Those that remain have another cause.
	calmTime = 10 * time.Second
)

// awaitService waits until the survivors of a recovery form a cluster that serves its addresses.
func awaitService(cmd *cobra.Command, c *client.Client, survey *client.Survey) error {
	out := progressOutput(cmd)
	fmt.Fprintln(out, "Waiting for the addresses to be served (under fencing_policy quorum, about 7 s for each lost voter).")
	s, done := awaitStatus(cmd.Context(), c, recoveryTime, func(s *status.Status) bool {
		return hasRegrouped(s, survey) && !slices.ContainsFunc(s.Instances, func(i status.Instance) bool { return awaitsHolder(s, &i) })
	})
	if done {
		if calm, _ := awaitStatus(cmd.Context(), c, calmTime, func(s *status.Status) bool { return len(s.Pending()) == 0 }); calm.Node != "" {
			s = calm
		}
	}
	fmt.Fprintln(out)
	writeAwaited(out, &s)
	for n := range s.Instances {
		if i := &s.Instances[n]; i.Held != status.ByOne {
			return fmt.Errorf("the cluster is recovered, but %s does not have one holder; `keepmesh explain %[1]s` shows why", i.Name)
		}
	}
	if !done {
		return fmt.Errorf("the cluster is recovered, but not all survivors have rejoined it after %s; see `keepmesh status` on each", recoveryTime)
	}
	return nil
}

// hasRegrouped reports whether the cluster has a quorum, and all survivors as its members.
func hasRegrouped(s *status.Status, survey *client.Survey) bool {
	return s.Quorum.Have && !slices.ContainsFunc(survey.Nodes, func(n client.Surveyed) bool {
		return n.Answers && !slices.ContainsFunc(s.Members, func(m status.Member) bool { return m.Name == n.Node && m.Status == status.MemberAlive })
	})
}

// awaitsHolder reports whether an instance lacks a single holder although some node could become one.
func awaitsHolder(s *status.Status, i *status.Instance) bool {
	return i.Held != status.ByOne && slices.ContainsFunc(i.Places(s), func(p status.Peer) bool {
		m := s.Maintained(p.Node)
		return p.Live && p.RouterState() != ipc.Fault && (m == nil || !m.Strict)
	})
}

// lostForGood asks the operator to confirm that the unreachable nodes are permanently off.
func lostForGood(cmd *cobra.Command) bool {
	fmt.Fprintln(cmd.OutOrStdout(), "If an unreachable node is still running, the cluster splits and an address can have two holders.")
	fmt.Fprint(cmd.OutOrStdout(), "Are the unreachable nodes off, and will they never return with their disks? Type yes: ")
	word, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
	if strings.TrimSpace(word) == "yes" {
		return true
	}
	fmt.Fprintln(cmd.OutOrStdout(), `The answer was not "yes". Nothing was changed.`)
	return false
}

func writeSurvey(w io.Writer, s *client.Survey) {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "NODE\tADDRESS\tLAST ENTRY\tTERM\t")
	for _, n := range s.Nodes {
		switch {
		case !n.Answers:
			fmt.Fprintf(t, "%s\t%s\t-\t-\tunreachable\n", n.Node, n.Addr)
		case n.UUID == s.Best:
			fmt.Fprintf(t, "%s\t%s\t%d\t%d\tmost up to date\n", n.Node, n.Addr, n.Index, n.Term)
		default:
			fmt.Fprintf(t, "%s\t%s\t%d\t%d\t\n", n.Node, n.Addr, n.Index, n.Term)
		}
	}
	_ = t.Flush()
}
