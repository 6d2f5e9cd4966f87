package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/inforce"
	"github.com/keepmesh/keepmesh/daemon/status"
)

const asksFirst = "The command shows what would change and asks first. Without a terminal it proceeds, unless an\n" +
	"address would be lost."

// switcher holds what the commands detach and release share.
type switcher struct{ yes, force bool }

func (s *switcher) flags(cmd *cobra.Command) {
	runDirFlag(cmd)
	cmd.Flags().BoolVarP(&s.yes, "yes", "y", false, "do not ask for confirmation, even if an address would be lost")
	cmd.Flags().BoolVar(&s.force, "force", false, "even if an address would have two holders; implies --yes")
}

func (s *switcher) query() url.Values {
	q := url.Values{"who": {userName()}}
	if s.force {
		q.Set("force", "true")
	}
	return q
}

// agree prints the plan of a switch and has it confirmed. The plan is empty if the daemon is too old
// to make one.
func (s *switcher) agree(cmd *cobra.Command, c *client.Client, q client.ConfigSwitch) (client.ConfigPreview, error) {
	q.Force = s.force
	plan, err := c.PreviewConfig(cmd.Context(), q)
	unplanned := errors.Is(err, client.ErrNoPreview)
	switch {
	case unplanned && q.Node != "":
		return plan, fmt.Errorf("%w; run `keepmesh restart` here, or `keepmesh config release` on %s", err, q.Node)
	case unplanned:
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s\n", err)
	case err != nil:
		return plan, err
	default:
		writePreview(cmd.OutOrStdout(), &plan)
	}
	changes := slices.ContainsFunc(plan.Checks, func(n client.ConfigCheck) bool { return len(n.Effects.Changes) > 0 })
	harmless := !unplanned && !changes && len(plan.Lost) == 0 && plan.Kind != client.SwitchRelease
	if s.yes || s.force || harmless {
		return plan, nil
	}
	if err := confirm(cmd, "Apply it?", len(plan.Lost) > 0); err != nil || unplanned || !onTerminal(cmd) {
		return plan, err
	}
	now, err := c.PreviewConfig(cmd.Context(), q)
	if err == nil && (now.Kind != plan.Kind || now.Version != plan.Version || !slices.Equal(now.Lost, plan.Lost)) {
		err = errors.New("nothing was changed, because the plan is outdated; run the command again")
	}
	return plan, err
}

func writePreview(w io.Writer, plan *client.ConfigPreview) {
	switch plan.Kind {
	case client.SwitchDetach:
		fmt.Fprintln(w, "This node will run its own file.")
	case client.SwitchReattach:
		fmt.Fprintln(w, "The detached node will follow the cluster's configuration again.")
	case client.SwitchRelease:
		fmt.Fprintf(w, "ALL nodes will run their own files instead of version %d.\n", plan.Version)
	}
	printChanges(w, plan.Checks)
	printByNode(w, plan.Checks, func(n *client.ConfigCheck) []string {
		mayMove := len(n.Effects.Changes) > 0 // only a push predicts its moves
		return nodeLines(n, mayMove)
	})
	if len(plan.Away) > 0 {
		fmt.Fprintf(w, "unreachable: %s; they switch when they return\n", strings.Join(plan.Away, ", "))
	}
	if len(plan.Lost) > 0 {
		fmt.Fprintln(w, lossWarning(plan.Lost))
	}
}

func detachCommand() *cobra.Command {
	var s switcher
	var limit time.Duration
	var mesh string
	cmd := &cobra.Command{
		Use: "detach", Short: "Make this node run its own file; works without other nodes or a running daemon", Args: cobra.NoArgs,
		Long:    asksFirst,
		Example: "  keepmesh config detach --for 1h",
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, when, node := daemon(cmd), "", ""
			plan, err := s.agree(cmd, c, client.ConfigSwitch{Kind: client.SwitchDetach})
			if errors.Is(err, client.ErrNoDaemon) {
				err, when = detachOffline(cmp.Or(mesh, usualMesh()), limit), " from its next start"
			} else if err == nil {
				q := s.query()
				q.Set("for", limit.String())
				err = c.SayConfig(cmd.Context(), "detach", q)
			}
			if err != nil {
				return err
			}
			if len(plan.Checks) > 0 {
				node = " " + plan.Checks[0].Node
			}
			fmt.Fprintf(cmd.OutOrStdout(), "this node runs its own file%s; reattach it with `keepmesh config release%s`\n", when, node)
			return nil
		},
	}
	s.flags(cmd)
	cmd.Flags().DurationVar(&limit, "for", 0, "reattach automatically after this time")
	cmd.Flags().StringVar(&mesh, "mesh", "", "mesh.conf, if the daemon is not running (default "+config.DefaultMeshFile+")")
	return cmd
}

// detachOffline detaches a node whose daemon cannot start with its pushed version.
func detachOffline(meshFile string, limit time.Duration) error {
	mesh, problems := config.LoadMesh(meshFile)
	if mesh == nil {
		return fmt.Errorf("no daemon responds, and its data_dir is unknown (%s); name its mesh.conf with --mesh", problems[0])
	}
	return inforce.In(mesh.DataDir).Update(func(j *inforce.Journal) error { return j.Detach(clock.Now(), limit) })
}

func releaseCommand() *cobra.Command {
	var s switcher
	cmd := &cobra.Command{
		Use: "release [NODE]", Short: "Reattach a detached node, or return all nodes to their own files", Args: cobra.MaximumNArgs(1),
		Long: "With NODE, that node runs the cluster's version again; this works from any node. Without NODE,\n" +
			"this node is reattached if it is detached, and otherwise all nodes return to their own files.\n\n" + asksFirst,
		Example:           "  keepmesh config release lb2\n  keepmesh config release",
		ValidArgsFunction: completeNodes,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, q := daemon(cmd), client.ConfigSwitch{Kind: client.SwitchRelease}
			if len(args) > 0 {
				q = client.ConfigSwitch{Kind: client.SwitchReattach, Node: args[0]}
			}
			plan, err := s.agree(cmd, c, q)
			switch {
			case err != nil:
			case plan.Kind == client.SwitchReattach:
				err = c.Reattach(cmd.Context(), q.Node)
			default:
				if err = c.SayConfig(cmd.Context(), "release", s.query()); err == nil {
					err = awaitOwnFiles(cmd, c, plan.Version)
				}
			}
			if err == nil {
				fmt.Fprintln(cmd.OutOrStdout(), "released")
			}
			return err
		},
	}
	s.flags(cmd)
	return cmd
}

// releaseTime is how long the nodes may take to load their own files.
const releaseTime = 30 * time.Second

// awaitOwnFiles waits until no reachable node runs the released version, which is 0 if it is unknown.
func awaitOwnFiles(cmd *cobra.Command, c *client.Client, version uint64) error {
	var behind []string
	_, done := awaitStatus(cmd.Context(), c, releaseTime, func(s *status.Status) bool {
		behind = nil
		for _, m := range s.Members {
			if version > 0 && m.ConfigVersion == version {
				behind = append(behind, m.Name)
			}
		}
		return len(behind) == 0
	})
	if !done {
		return fmt.Errorf("version %d is released, but still runs on %s; `keepmesh status` shows why", version, cmp.Or(strings.Join(behind, ", "), "some nodes"))
	}
	return nil
}
