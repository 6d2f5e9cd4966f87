package main

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
)

func clusterCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "cluster", Short: "Manage the cluster's nodes, its key and its replicated values"}
	runDirFlag(cmd)
	put := &cobra.Command{
		Use: "put KEY VALUE", Short: "Write a replicated value, from any node", Args: cobra.ExactArgs(2),
		Example: "  keepmesh cluster put note/rack-4 'power work until friday'",
		RunE: func(cmd *cobra.Command, args []string) error {
			v, err := daemon(cmd).Put(cmd.Context(), args[0], []byte(args[1]))
			return answer(cmd, v, err, func(w io.Writer) { fmt.Fprintf(w, "%s is committed at revision %d\n", v.Key, v.Revision) })
		},
	}
	del := &cobra.Command{
		Use: "delete KEY", Short: "Remove a replicated value", Args: cobra.ExactArgs(1),
		Example: "  keepmesh cluster delete note/rack-4",
		RunE: func(cmd *cobra.Command, args []string) error {
			return daemon(cmd).Delete(cmd.Context(), args[0])
		},
	}
	initialise := &cobra.Command{
		Use: "init", Short: "Form a single-node cluster that other nodes can join", Args: cobra.NoArgs,
		Example: "  keepmesh cluster init     # once, where mesh.conf has no bootstrap_expect",
		RunE:    func(cmd *cobra.Command, _ []string) error { return daemon(cmd).Init(cmd.Context()) },
	}
	var wide bool
	members := &cobra.Command{
		Use: "members", Short: "List the nodes of the cluster", Args: cobra.NoArgs,
		Example: "  keepmesh cluster members --json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := daemon(cmd).Status(cmd.Context())
			if err == nil && !inJSON(cmd) && len(s.Members) == 0 {
				return errors.New("this node is not in a cluster; keepmesh status shows why, and keepmesh cluster invite forms one")
			}
			all := s.AllMembers()
			return answer(cmd, all, err, func(w io.Writer) {
				wide = wide || isTerminal(cmd.OutOrStdout()) // w is a buffer
				writeMembers(w, all, wide)
				if wide && s.Quorum.Leader != "" {
					fmt.Fprintln(cmd.ErrOrStderr(), "Leader: "+s.Quorum.Leader) // scripts parse the rows
				}
			})
		},
	}
	members.Flags().BoolVar(&wide, "wide", false, "add a header, and each node's version, capability and configuration version (the default on a terminal)")
	members.Flags().Bool("json", false, "print as JSON")
	addGroup(cmd, "Form and change the cluster:", initialise, inviteCommand(), joinCommand(), setupWitnessCommand(), members, leaveCommand(), removeCommand(), keysCommand())
	addGroup(cmd, "Repair it:", recoverCommand(), resetCommand(), standaloneCommand(), vouchCommand())
	addGroup(cmd, "Replicated values:", put, getCommand(), del)
	return cmd
}

// addGroup adds subcommands under a title in --help.
func addGroup(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range commands {
		c.GroupID = title
	}
	parent.AddCommand(commands...)
}
