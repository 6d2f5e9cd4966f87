package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

func removeCommand() *cobra.Command {
	var force, yes bool
	cmd := &cobra.Command{
		Use: "remove NODE", Short: "Permanently remove a node from the cluster", Args: cobra.ExactArgs(1), ValidArgsFunction: completeMembers,
		Long: "NODE is a name, or a UUID from `keepmesh cluster members --json`. A running node first hands over\n" +
			"its addresses and enters maintenance. It loses its vote, and from then on takes an address only if\n" +
			"no member does. The command waits up to 15 s until it has recorded that. On that host,\n" +
			"`keepmesh cluster leave` takes it out for good, and `keepmesh cluster reset` makes it a new member.\n" +
			"If an address would lose its service, its spare or its fencing, the command asks, and needs --yes in a script.\n" +
			"\n" + turnHelp + voterWaitHelp +
			"\nIf the node is down, keep it off or reset it, because it may still honor a lease that it granted.",
		Example: "  keepmesh cluster remove lb3",
		RunE: func(cmd *cobra.Command, args []string) error {
			var warning string
			t, err := agreeInTurn(cmd, client.TurnRequest{Command: client.TurnOfRemove, Force: force}, force || yes, func() (p proposal, err error) {
				p, err = proposeRemoval(cmd, args[0], force || yes)
				warning = p.summary
				return p, err
			})
			if err != nil {
				return err
			}
			defer t.release()
			r, err := removeNode(cmd, t.daemon, args[0], force)
			reply := struct {
				client.Removed
				Warning string `json:"warning,omitempty"`
			}{r, warning}
			return answer(cmd, reply, err, func(w io.Writer) {
				handover := cmp.Or(r.Handover, &client.RemovalHandover{})
				printHandedOver(w, handover.Done)
				if len(handover.Done) > 0 {
					fmt.Fprintf(w, "%s stays in maintenance until `keepmesh cluster reset` or `keepmesh maintenance off` is run there\n", r.Node)
				}
				if len(handover.Kept) > 0 {
					fmt.Fprintf(w, "warning: %s could not hand over %s. It keeps holding as a plain VRRP router, except under fencing_policy quorum\n", r.Node, strings.Join(handover.Kept, ", "))
				}
				fmt.Fprintf(w, "before: %s\n%s is removed\nafter:  %s\n%[2]s still has the cluster key; invalidate it with `keepmesh cluster keys rotate`\n", survives(r.Before), r.Node, survivesAfter(&r))
				if !r.Recorded {
					fmt.Fprintf(w, "warning: %s has not confirmed that it has recorded its removal. If it still runs, or before it is used again, run `keepmesh cluster leave --force` there\n", r.Node)
				}
			})
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "remove it even if the cluster loses its quorum or an address loses its holder; implies --yes")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation, even if an address loses its spare or its fencing")
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

const voterWaitHelp = "Under fencing_policy quorum, a running node first waits up to 30 s until the set of lease voters can\n" +
	"drop it. After that time the command refuses, unless you give --force.\n"

// removeNode removes a node, given by its name or UUID, and says on standard error if the daemon waits first.
func removeNode(cmd *cobra.Command, c *client.Client, node string, force bool) (client.Removed, error) {
	s, _ := c.StatusForDecision(cmd.Context()) // the removal reports a daemon that does not reply
	named := slices.DeleteFunc(slices.Clone(s.AllMembers()), func(m status.Member) bool { return m.Name != node && m.UUID != node })
	// Of several nodes with one name, the daemon removes a dead one.
	if len(named) == 1 && s.DelaysRemoval(named[0].UUID) {
		fmt.Fprintf(cmd.ErrOrStderr(), "waiting up to %.0f s until the set of lease voters can drop %s\n", status.MaxRemovalWait.Seconds(), named[0].Name)
	}
	return c.Remove(cmd.Context(), node, force)
}

// proposeRemoval asks before a removal that ends a service or takes its spare. The summary is the warning.
func proposeRemoval(cmd *cobra.Command, node string, isAccepted bool) (proposal, error) {
	s, err := daemon(cmd).StatusForDecision(cmd.Context())
	if err != nil {
		return proposal{}, err
	}
	if slices.Contains(s.Reinstalled, node) {
		return proposal{}, nil // only its former identity goes
	}
	if at := slices.IndexFunc(s.Members, func(m status.Member) bool { return m.UUID == node }); at >= 0 {
		node = s.Members[at].Name
	}
	warning := s.RemovalWarning(node)
	return proposal{warning, func() error { return guard(cmd, warning, "Remove "+node+" anyway?", isAccepted) }}, nil
}

// survivesAfter describes the failure tolerance that a removal leaves.
func survivesAfter(r *client.Removed) string {
	if r.After == 0 && r.Standby != "" {
		return survives(0) + " until " + r.Standby + " votes, in about 8 s"
	}
	return survives(r.After)
}

func survives(losses int) string {
	if losses < 0 {
		return "the cluster has no quorum"
	}
	if losses == 0 {
		return "the cluster cannot tolerate a failure"
	}
	return fmt.Sprintf("the cluster survives the loss of %d", losses)
}

func resetCommand() *cobra.Command {
	var force, yes bool
	cmd := &cobra.Command{
		Use: "reset", Short: "If this node was removed or its data_dir is damaged, rejoin with a new identity", Args: cobra.NoArgs,
		Long: "Use this on a node that was removed, has a damaged store, or has the state of another cluster.\n" +
			"The node rejoins automatically and receives the cluster's state. Never delete files from\n" +
			"data_dir instead: a node that forgets its vote but keeps its identity can vote twice.\n" +
			"\n" + turnHelp +
			"In a working cluster of three or more, a voter also waits up to 30 s until the others can do without\n" +
			"its vote. After that time the command refuses, unless you give --force.\n" +
			"\nUnder fencing_policy quorum the node gives up its addresses, so a holder asks first.",
		Example: "  keepmesh cluster reset",
		RunE: func(cmd *cobra.Command, _ []string) error {
			t, err := agreeInTurn(cmd, client.TurnRequest{Command: client.TurnOfReset, Force: force}, force || yes, func() (proposal, error) {
				if force || yes {
					return proposal{}, nil
				}
				return proposeReset(cmd)
			})
			if err != nil {
				return err
			}
			defer t.release()
			if err := t.daemon.Reset(cmd.Context(), force); err != nil {
				return err
			}
			s, found := awaitStatus(cmd.Context(), daemon(cmd), findTime, accompanied)
			if found {
				_, err := fmt.Fprintln(cmd.OutOrStdout(), "this node has a new identity and is joining the cluster")
				return err
			}
			out := cmd.OutOrStdout()
			fmt.Fprintf(out, "this node has a new identity; it has not found its cluster within %s and keeps trying\n", findTime)
			for _, a := range s.Alarms {
				if a.Kind == status.OfMesh {
					fmt.Fprintln(out, "! "+a.Text)
				}
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "reset even if the cluster loses its quorum or the only copy of its data; implies --yes")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation, even if an address would be lost")
	return cmd
}

// proposeReset asks before a reset ends the leases under which this node holds addresses.
func proposeReset(cmd *cobra.Command) (proposal, error) {
	s, err := daemon(cmd).StatusForDecision(cmd.Context())
	if err != nil {
		return proposal{}, err
	}
	var lost []string
	var effects strings.Builder
	for n := range s.Instances {
		i := &s.Instances[n]
		if i.Owner != s.Node || i.Fencing.Policy != config.PolicyQuorum {
			continue
		}
		vips := i.Addresses()
		if i.Failover != nil && i.Failover.Successor != "" {
			fmt.Fprintf(&effects, "%s fails over to %s\n", i.Name, i.Failover.Successor)
			vips = i.LostAtFailover(&s)
		}
		for _, vip := range vips {
			lost = append(lost, vip+" ("+i.Name+")")
		}
	}
	if len(lost) > 0 {
		fmt.Fprintf(&effects, "%s until %s has rejoined\n", lossWarning(lost), s.Node)
	}
	return proposal{effects.String(), func() error {
		fmt.Fprint(cmd.OutOrStdout(), effects.String())
		return confirm(cmd, "Reset "+s.Node+"?", lossOf(lost))
	}}, nil
}

func vouchCommand() *cobra.Command {
	return &cobra.Command{
		Use: "vouch", Short: "If this node's disk comes from another machine, confirm that the old one is off", Args: cobra.NoArgs,
		Long: "A node whose data_dir comes from another machine has no vote until more than half of the other\n" +
			"voters confirm that the old machine is silent. Two machines with one vote could cause two\n" +
			"holders. If too few voters are left, this command confirms it instead. The old machine must\n" +
			"never run with that data_dir again.",
		Example: "  keepmesh cluster vouch",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := daemon(cmd).Vouch(cmd.Context()); err != nil {
				return err
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "this node is now an active member")
			return err
		},
	}
}

// findTime is how long the command waits for a reset node to find its cluster. A node reports
// unreachable seeds after five seconds.
const findTime = 10 * time.Second

// writeAwaited prints the result of awaitStatus, which is empty if the daemon has never replied.
func writeAwaited(w io.Writer, s *status.Status) {
	if s.Node == "" {
		fmt.Fprintln(w, "The daemon did not report its status in time; run `keepmesh status`.")
		return
	}
	s.Write(w)
}

// awaitStatus polls the daemon until its status satisfies the condition or the time is up, and
// returns the last status.
func awaitStatus(ctx context.Context, c *client.Client, limit time.Duration, hoped func(*status.Status) bool) (s status.Status, came bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		// Errors are expected while the mesh or the daemon is starting.
		now, err := c.Status(ctx)
		if err == nil {
			s = now
			if hoped(&s) {
				return s, true
			}
		}
		if errors.Is(err, client.ErrRejected) || !clock.Wait(ctx, 200*time.Millisecond) {
			return s, false
		}
	}
}

// accompanied reports whether the node knows another live member.
func accompanied(s *status.Status) bool {
	return slices.ContainsFunc(s.Members, func(m status.Member) bool { return m.Name != s.Node && m.Status == status.MemberAlive })
}
