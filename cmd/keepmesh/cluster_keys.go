package main

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// keyBytes is the length of a new gossip key: AES-256.
const keyBytes = 32

func keysCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "keys", Short: "Generate or rotate the cluster key"}
	cmd.AddCommand(rotateCommand(), &cobra.Command{
		Use: "generate", Short: "Print a new cluster key, for encrypt_key_file on every node", Args: cobra.NoArgs,
		Long:    "An empty file at standard output gets mode 0600.",
		Example: "  keepmesh cluster keys generate > /etc/keepmesh/gossip.key",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := makePrivate(cmd.OutOrStdout()); err != nil {
				return err
			}
			key := make([]byte, keyBytes)
			rand.Read(key) // never fails
			_, err := fmt.Fprintln(cmd.OutOrStdout(), base64.StdEncoding.EncodeToString(key))
			return err
		},
	})
	return cmd
}

func rotateCommand() *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use: "rotate", Short: "Replace the cluster key on all nodes", Args: cobra.NoArgs,
		Long:    "Afterwards the old key is useless to removed nodes and to anyone who copied it.\nAll invitations are revoked. No address moves.",
		Example: "  keepmesh cluster keys rotate",
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := daemon(cmd).Rotate(cmd.Context(), force)
			return answer(cmd, r, err, func(w io.Writer) { fmt.Fprintf(w, "the new key is active on %s\n", strings.Join(r.Nodes, ", ")) })
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "rotate even if a node is unreachable, which locks that node out")
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}
