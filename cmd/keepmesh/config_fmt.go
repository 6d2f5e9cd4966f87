package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

func formatCommand() *cobra.Command {
	var write bool
	cmd := &cobra.Command{
		Use: "fmt FILE", Short: "Format a configuration file, keeping its comments", Args: cobra.ExactArgs(1),
		Long: "Prints FILE, or standard input for -, with one statement per line and four spaces per level.\n" +
			"The result is verified to be equivalent before it is written. Included files are not changed.",
		Example: "  keepmesh config fmt keepalived.conf | diff keepalived.conf -\n  keepmesh config fmt -w keepalived.conf",
		RunE: func(cmd *cobra.Command, args []string) error {
			name := args[0]
			if write && name == "-" {
				return fmt.Errorf("-w needs a file, not standard input")
			}
			source, err := sourceOf(cmd, name)
			if err != nil {
				return err
			}
			text, err := source.Read(source.Main())
			if err != nil {
				return err
			}
			out, err := config.Format(text)
			if err != nil {
				return fmt.Errorf("%s: %w; keepmesh check %s shows the cause", name, err, name)
			}
			switch {
			case !write:
				_, err = io.WriteString(cmd.OutOrStdout(), out)
				return err
			case out == text:
				return nil
			}
			return replaceFile(name, out)
		},
	}
	cmd.Flags().BoolVarP(&write, "write", "w", false, "write the result back to FILE")
	return cmd
}

// replaceFile atomically replaces a file's content. It keeps the mode and the owner, and follows a
// symbolic link unless another user controls it.
func replaceFile(name, text string) error {
	real, err := filepath.EvalSymlinks(name)
	if err != nil {
		return err
	}
	old, err := safepath.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer old.Close()
	st, err := old.Stat()
	if err != nil {
		return err
	}
	if target, err := os.Lstat(real); err != nil || !os.SameFile(st, target) {
		return fmt.Errorf("%s was replaced meanwhile; run the command again", name)
	}
	return safepath.Replace(real, st.Mode().Perm(), func(f *os.File) error {
		_, err := io.WriteString(f, text)
		return errors.Join(err, keepOwner(f, st), f.Sync())
	})
}

// keepOwner gives a new file the owner of the one it will replace.
func keepOwner(f *os.File, st fs.FileInfo) error {
	owner, ok := st.Sys().(*syscall.Stat_t)
	if !ok || int(owner.Uid) == os.Geteuid() && int(owner.Gid) == os.Getegid() {
		return nil
	}
	return f.Chown(int(owner.Uid), int(owner.Gid))
}
