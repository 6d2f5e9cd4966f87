package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/cmd/keepmesh/internal/confine"
	"github.com/keepmesh/keepmesh/cmd/keepmesh/internal/takeover"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/setaside"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

const bothNetworksHelp = "\nIf the adverts have their own network, a new member without --bind uses both that and the clients'\n" +
	"network, unless its address there is public.\n"

func inviteCommand() *cobra.Command {
	q := client.Invite{}
	var list bool
	var revoke string
	cmd := &cobra.Command{
		Use: "invite", Short: "Print the command that lets other hosts join", Args: cobra.NoArgs,
		Long: "If this host is not in a cluster yet, it first forms a new cluster and writes mesh.conf and a key.\n" +
			"No address is interrupted. keepmesh.service is started if it is not running.\n" +
			"On a member, --cluster, --bind and --port must agree with the running cluster.\n" +
			bothNetworksHelp +
			"\nAnyone who has the printed command can join and gets the cluster key. That ends when the\n" +
			"invitation expires, is used up or is revoked, and when the key is rotated.",
		Example: "  keepmesh cluster invite\n  keepmesh cluster invite --uses 2\n  keepmesh cluster invite --role witness --for 10m\n  keepmesh cluster invite --list\n  keepmesh cluster invite --revoke 3f9a1c0b7d2e",
		RunE: func(cmd *cobra.Command, _ []string) error {
			c := daemon(cmd)
			if list {
				open, err := c.Invitations(cmd.Context())
				return answer(cmd, open, err, func(w io.Writer) { writeInvitations(w, open) })
			}
			if cmd.Flags().Changed("revoke") {
				err := c.RevokeInvitation(cmd.Context(), revoke)
				return answer(cmd, struct{}{}, err, func(w io.Writer) { fmt.Fprintf(w, "invitation %s is revoked\n", revoke) })
			}
			q.ClusterGiven = cmd.Flags().Changed("cluster")
			x, err := c.Invite(cmd.Context(), q)
			if errors.Is(err, client.ErrNoDaemon) && !cmd.Flags().Changed("run-dir") {
				if _, err = wake(cmd, c, func() error { return cluster.Found(config.DefaultMeshFile, config.DefaultFile, q) }); err == nil {
					x, err = c.Invite(cmd.Context(), q)
				}
			}
			if err != nil && onTerminal(cmd) && recovered(cmd, c) {
				x, err = c.Invite(cmd.Context(), q)
			}
			return answer(cmd, x, err, func(w io.Writer) {
				hosts := "the new host"
				if x.Uses > 1 {
					hosts = fmt.Sprintf("each new host, up to %d", x.Uses)
				}
				if x.Addr != "" {
					fmt.Fprintf(cmd.ErrOrStderr(), "New hosts must reach this node at %s.\n"+
						"--bind chooses that address when a cluster is formed. To change it now, edit `bind` and `join` in mesh.conf and reload.\n", x.Addr)
				}
				if x.SecondAddr != "" {
					fmt.Fprintf(cmd.ErrOrStderr(), "The cluster's second path is %s. Open the ports on that network too, or the failure of the first\n"+
						"can give an address two holders. `keepmesh preflight` tests both paths.\n", x.SecondAddr)
				}
				if x.Alternative != "" {
					fmt.Fprintf(cmd.ErrOrStderr(), "That network also carries the adverts, so its failure can give an address two holders. The alternative is %s,\n"+
						"on the network of the virtual addresses. If the cluster may use that network, add it to `bind` on each node.\n", x.Alternative)
				}
				if x.AddsThirdVote {
					fmt.Fprintln(cmd.ErrOrStderr(), "With a third vote the cluster fences its addresses. Nobody will serve while two of three nodes are down.\n"+
						"To prefer availability, add `fencing { policy availability }` to mesh.conf and reload.")
				}
				if port, isDefault := cluster.PortOfToken(x.Token); !isDefault {
					fmt.Fprintf(cmd.ErrOrStderr(), "This cluster does not use the default ports. Allow TCP and UDP %d and UDP %d between its hosts.\n", port, port+1)
				}
				fmt.Fprintf(cmd.ErrOrStderr(), "run this on %s; it is valid until %s:\n", hosts, x.Until.Local().Format("15:04 on 2006-01-02"))
				fmt.Fprintf(w, "keepmesh cluster join %s\n", x.Token)
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&q.Role, "role", "voter", "voter, observer (does not vote) or witness (votes, never holds an address)")
	f.DurationVar(&q.For, "for", time.Hour, fmt.Sprintf("how long the invitation is valid, at most %.0fh", cluster.MaxInviteLifetime.Hours()))
	f.IntVar(&q.Uses, "uses", cluster.DefaultInviteUses, fmt.Sprintf("how many hosts may use it, at most %d", cluster.MaxInviteUses))
	f.StringVar(&q.Cluster, "cluster", "keepmesh", "cluster name, if this forms a new cluster")
	f.StringVar(&q.Bind, "bind", "", "this host's cluster address, if this forms a new cluster (default: the source address of its adverts, or else of its default route)")
	f.Uint16Var(&q.Port, "port", 0, "the cluster port, if this forms a new cluster; the next one is used too (default: the first free one from 7946)")
	f.BoolVar(&list, "list", false, "list the open invitations instead of creating one")
	f.StringVar(&revoke, "revoke", "", "cancel the invitation with this `ID`, which --list shows")
	f.Bool("json", false, "print as JSON")
	for _, name := range []string{"role", "for", "uses", "cluster", "bind", "port"} {
		cmd.MarkFlagsMutuallyExclusive("list", "revoke", name)
	}
	return cmd
}

func writeInvitations(w io.Writer, list []client.Invitation) {
	if len(list) == 0 {
		fmt.Fprintln(w, "no invitation is open")
		return
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "ID\tROLE\tEXPIRES\tUSES LEFT\tUSED BY\tCREATED BY")
	for _, x := range list {
		fmt.Fprintf(table, "%s\t%s\t%s\t%d\t%s\t%s\n", x.ID, x.Role, x.Until.Local().Format("2006-01-02 15:04"), x.Uses, cmp.Or(strings.Join(x.UsedBy, ","), "-"), cmp.Or(x.By, "-"))
	}
	_ = table.Flush() // like the other output, a write error is not reported
}

// oneToken accepts one argument, or pasted words that end with a token.
func oneToken(cmd *cobra.Command, args []string) error {
	for n := range args {
		if _, found := cluster.FindToken(strings.Join(args[:n+1], " ")); found {
			return cobra.ExactArgs(n+1)(cmd, args)
		}
	}
	return cobra.ExactArgs(1)(cmd, args)
}

// maxPastedText is how many bytes of standard input are searched for a token.
const maxPastedText = 32 << 10

// readToken reads lines until they contain a token, so that a terminal needs no end of input.
func readToken(in io.Reader) (string, error) {
	var text strings.Builder
	lines := bufio.NewScanner(io.LimitReader(in, maxPastedText))
	for lines.Scan() {
		text.WriteString(lines.Text()) // a line may also break within the token's prefix
		if token, found := cluster.FindToken(text.String()); found {
			return token, nil
		}
	}
	if err := lines.Err(); err != nil {
		return "", fmt.Errorf("cannot read the token from standard input: %w", err)
	}
	return "", errors.New("standard input has no token; pass the whole line that `keepmesh cluster invite` prints on a member")
}

func joinCommand() *cobra.Command {
	q := client.Join{}
	var witness cluster.Witness
	var yes bool
	cmd := &cobra.Command{
		Use: "join TOKEN", Short: "Join the cluster that issued the token", Args: oneToken,
		Long: "Writes mesh.conf and the cluster key on this host and applies them. keepmesh.service is\n" +
			"started if it is not running. The token's secret is sent only after the cluster has proved that\n" +
			"it issued the token.\n" +
			"\nIf the cluster has a pushed configuration, this host runs that instead of its own file. The\n" +
			"command asks first if an address would be lost that way. No other address is interrupted.\n" +
			"It also asks if the cluster fences by default, and that would endanger an address once this host has joined.\n" +
			bothNetworksHelp +
			"\nWith - as TOKEN it is read from standard input, which keeps it out of ps and the shell history.\n" +
			"The token may be part of pasted text, also quoted or wrapped.",
		Example: "  keepmesh cluster join km1.eyJhIjpb...\n  keepmesh cluster join --replace lb1 km1.eyJhIjpb...\n  keepmesh cluster join --witness web km1.eyJhIjpb...\n  cat token.txt | keepmesh cluster join -",
		RunE: func(cmd *cobra.Command, args []string) error {
			q.Token, _ = cluster.FindToken(strings.Join(args, " "))
			if q.Token == "-" {
				var err error
				if q.Token, err = readToken(cmd.InOrStdin()); err != nil {
					return err
				}
			}
			q.KeepAddresses = !yes
			if cmd.Flags().Changed("witness") {
				witness.Port = q.Port
				return joinAsWitness(cmd, &witness, q)
			}
			c := daemon(cmd)
			err := joinAfterAsking(cmd, q, c.Join)
			if errors.Is(err, client.ErrNoDaemon) && !cmd.Flags().Changed("run-dir") {
				var joined bool
				joined, err = wake(cmd, c, func() error { return joinAfterAsking(cmd, q, joinWithoutDaemon) })
				if err == nil && !joined {
					err = joinAfterAsking(cmd, q, c.Join)
				}
			}
			if err != nil {
				return err
			}
			return awaitJoin(cmd, c)
		},
	}
	f := cmd.Flags()
	f.StringVar(&q.Name, "name", "", "name of this node (default: the host name)")
	f.StringVar(&q.Bind, "bind", "", "this host's cluster address (default: the source address of the route to the cluster)")
	f.StringVar(&q.Replace, "replace", "", "the node that this one replaces; it must be permanently gone")
	f.StringVar(&q.CA, "ca", "", "PEM file of the cluster's own CA, if it has one")
	f.StringVar(&q.Cert, "cert", "", "this node's certificate from that CA")
	f.StringVar(&q.Key, "key", "", "the private key of that certificate")
	f.StringVar(&witness.Name, "witness", "", "join with a separate daemon, keepmesh-witness@`NAME`.service, so that this host can be a witness of several clusters")
	f.Uint16Var(&q.Port, "port", 0, "this node's cluster port; the next one is used too (default: that of the inviting node; with --witness, the first free one from 7948)")
	f.BoolVarP(&yes, "yes", "y", false, "join even if an address of this host would be lost, or the host does not suit the fence")
	return cmd
}

func joinWithoutDaemon(ctx context.Context, q client.Join) error {
	return cluster.Join(ctx, config.DefaultMeshFile, config.DefaultFile, q)
}

// awaitJoin waits until a new member has found its cluster, and prints the status.
func awaitJoin(cmd *cobra.Command, c *client.Client) error {
	s, came := awaitStatus(cmd.Context(), c, joinTime, func(s *status.Status) bool { return accompanied(s) && s.Quorum.Have })
	if came {
		s = statusWithActiveVersion(cmd.Context(), c, &s)
	}
	writeAwaited(cmd.OutOrStdout(), &s)
	if !came {
		return errors.New("this node has joined but has no leader yet; `keepmesh status` shows what it is waiting for")
	}
	if note := formerFileNote(cmd.Context(), c, &s); note != "" {
		fmt.Fprintf(cmd.OutOrStdout(), "\n%s\n", note)
	}
	if missing := s.MissingVotes(); len(missing) > 0 {
		fmt.Fprintf(cmd.OutOrStdout(), "\nFailover is not at full speed yet: %s.\nTo wait for that, run `keepmesh status --wait 1m`.\n", strings.Join(missing, "; "))
	}
	return nil
}

// formerFileNote names the file that `cluster leave` has set aside, if a new member runs nothing without it.
func formerFileNote(ctx context.Context, c *client.Client, s *status.Status) string {
	if isWitness(s) || s.Config.Version > 0 || len(s.VirtualServers) > 0 {
		return ""
	}
	own, err := c.Node(ctx)
	if err != nil || len(own.Instances) > 0 {
		return ""
	}
	files, _ := c.Files(ctx) // the files are optional here
	file := cmp.Or(files.OwnFile, config.DefaultFile)
	former := setaside.Latest(file)
	if former == "" {
		return ""
	}
	return fmt.Sprintf("This host runs nothing, because the cluster has no pushed version and %s has no instance.\n"+
		"If its previous file suits this cluster, run `cp -pb %s %[1]s && keepmesh reload`.", file, former)
}

// formerFileHint is formerFileNote for a host whose daemon has yet to be started. It continues a sentence.
func formerFileHint() string {
	former := setaside.Latest(config.DefaultFile)
	if former == "" || hasText(config.File(config.DefaultFile)) {
		return ""
	}
	return ". Unless the cluster has a pushed version, this host runs nothing until you restore " + former
}

// isWitness reports whether the queried node is a witness.
func isWitness(s *status.Status) bool {
	return slices.ContainsFunc(s.Members, func(m status.Member) bool { return m.Name == s.Node && m.Role == status.RoleWitness })
}

// joinAsWitness sets up and starts an instance of keepmesh-witness@.service.
func joinAsWitness(cmd *cobra.Command, w *cluster.Witness, q client.Join) error {
	switch {
	case w.Name == "":
		return errors.New("the witness has no name; give one with --witness NAME")
	case cmd.Flags().Changed("run-dir"):
		return errors.New("a witness has its own run directory; leave out --run-dir")
	}
	if err := confine.CheckHost(); err != nil {
		return err
	}
	if err := joinAfterAsking(cmd, q, w.Join); err != nil {
		return err
	}
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return fmt.Errorf("%s is written, but there is no systemd to start the daemon; start `keepmesh run -f %s --mesh %[1]s --run-dir %[3]s` to continue",
			w.MeshFile(), w.ConfigFile(), w.RunDir())
	}
	// An earlier witness of this name may still run, and would not read the new files.
	_, _ = systemctl("stop", w.Unit()) // starting it reports a missing unit
	if err := confine.Witness(w.Name, cmd.ErrOrStderr()); err != nil {
		return fmt.Errorf("%w; then run `systemctl enable --now %s`", err, w.Unit())
	}
	if said, err := systemctl("enable", "--now", w.Unit()); err != nil {
		return fmt.Errorf("%s did not start (%w, %s); see journalctl -u %[1]s", w.Unit(), err, said)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "%s is started and enabled, on TCP %d and UDP %[2]d and %d\n", w.Unit(), w.Port, w.Port+1)
	fmt.Fprintf(cmd.ErrOrStderr(), "commands on this host reach it with --run-dir %s\n", w.RunDir())
	return awaitJoin(cmd, client.New(w.RunDir()).Escaping())
}

// setupWitnessCommand is for keepmesh-setup-witness@.service and the packages' scripts.
func setupWitnessCommand() *cobra.Command {
	return &cobra.Command{
		Use: "setup-witness NAME", Short: "Create the user of a witness, and give it the witness's files", Args: cobra.ExactArgs(1), Hidden: true,
		Example: "  keepmesh cluster setup-witness web",
		RunE:    func(cmd *cobra.Command, args []string) error { return confine.Witness(args[0], cmd.ErrOrStderr()) },
	}
}

// joinAfterAsking calls join, and asks first if that would lose an address or not suit the cluster's fence.
func joinAfterAsking(cmd *cobra.Command, q client.Join, join func(context.Context, client.Join) error) error {
	err := join(cmd.Context(), q)
	_, isUnsuited := errors.AsType[cluster.ObstacleError](err)
	cost := losesAddresses
	switch {
	case client.LosesAddresses(err):
		fmt.Fprintf(cmd.OutOrStdout(), "warning: %s\nTo keep serving it, first add it with `keepmesh config edit` on a member.\n", err)
	case isUnsuited || client.AddsObstacle(err):
		fmt.Fprintf(cmd.OutOrStdout(), "warning: %s.\n", termtext.Line(err.Error()))
		cost = addsObstacle
	default:
		return err
	}
	if err := confirm(cmd, "Join anyway?", cost); err != nil {
		return err
	}
	q.KeepAddresses = false
	return join(cmd.Context(), q)
}

const (
	// joinTime is how long a new member may take to find its cluster.
	joinTime = 30 * time.Second
	// wakeTime is how long a newly started daemon may take to respond.
	wakeTime = 10 * time.Second
)

// wake starts the service if no daemon responds. The service needs a configuration to start, so if
// there is no mesh.conf, wake first calls member to write it and reports that in written.
func wake(cmd *cobra.Command, c *client.Client, member func() error) (written bool, err error) {
	if os.Geteuid() != 0 {
		return false, errors.New("keepmesh is not running here; run this command as root to start it")
	}
	_, noManager := os.Stat("/run/systemd/system")
	unit := ownUnit()
	if noManager == nil && unit == "keepmesh" && serves(takeover.KeepalivedUnit) {
		return false, errors.New("keepalived is running on this host; run `keepmesh takeover` first, then repeat this command")
	}
	start := []string{"enable", "--now"}
	switch {
	case noManager != nil:
	case unit == "keepalived":
		start = []string{"start"} // the operator has decided whether it starts at boot
	case startsAtBoot(takeover.KeepalivedUnit):
		// With both units enabled, the next boot or upgrade could replace keepmesh with keepalived.
		if err := takeOverStopped(cmd); err != nil {
			return false, fmt.Errorf("keepalived.service is enabled, and `keepmesh takeover` refuses to switch it (%w). Or disable it, then repeat this command", err)
		}
		unit, start = "keepalived", []string{"start"}
	}
	if _, err := os.Stat(config.DefaultMeshFile); errors.Is(err, fs.ErrNotExist) {
		if err := member(); err != nil {
			return false, err
		}
		written = true
	}
	if noManager != nil {
		return written, fmt.Errorf("%s is written, but there is no systemd to start the daemon; start `keepmesh run` to continue%s", config.DefaultMeshFile, formerFileHint())
	}
	if said, err := systemctl(append(start, unit+".service")...); err != nil {
		if state, _ := systemctl("show", "--property=LoadState", "--value", unit+".service"); strings.TrimSpace(state) == "not-found" {
			return written, fmt.Errorf("%s is written, but %s.service is not installed; install the package, or start `keepmesh run` to continue", config.DefaultMeshFile, unit)
		}
		return written, fmt.Errorf("%s.service did not start (%w, %s); see journalctl -u %[1]s", unit, err, said)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "%s.service is %s\n", unit, phrase.Either(startsAtBoot(unit+".service") || start[0] == "enable", "started and enabled", "started, but not enabled at boot"))
	if _, answers := awaitStatus(cmd.Context(), c, wakeTime, func(*status.Status) bool { return true }); !answers {
		return written, fmt.Errorf("%s.service is running but does not respond; see journalctl -u %[1]s", unit)
	}
	return written, nil
}

// takeOverStopped makes a stopped keepalived.service run keepmesh.
func takeOverStopped(cmd *cobra.Command) error {
	return takeover.Run(cmd.Context(), takeoverRequest(cmd, cmd.ErrOrStderr()))
}

func startsAtBoot(unit string) bool {
	state, _ := systemctl("is-enabled", unit) // it fails for every state but a few
	return state == "enabled"
}

// recovered offers to recover a cluster that has lost most of its voters, and reports whether it
// did.
func recovered(cmd *cobra.Command, c *client.Client) bool {
	ctx, cancel := context.WithTimeout(cmd.Context(), joinTime)
	defer cancel()
	s, err := c.Survey(ctx)
	if err != nil || s.Quorum || s.Best == "" {
		return false
	}
	fmt.Fprintln(cmd.OutOrStdout(), "A majority of the voters must admit a new node, but most are unreachable:")
	writeSurvey(cmd.OutOrStdout(), &s)
	if !lostForGood(cmd) {
		return false
	}
	_, err = c.Recover(cmd.Context())
	return err == nil
}
