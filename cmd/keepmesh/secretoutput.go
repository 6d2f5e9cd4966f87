package main

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
)

// protectSecrets runs before every command, and applies makePrivate to its output if --secrets is given.
func protectSecrets(cmd *cobra.Command, _ []string) error {
	if printsSecrets, _ := cmd.Flags().GetBool("secrets"); printsSecrets { // not every command has it
		return makePrivate(cmd.OutOrStdout())
	}
	return nil
}

// makePrivate gives mode 0600 to an empty regular file, as a shell creates it for `>`. A file with content,
// such as a log, has other readers and keeps its mode.
func makePrivate(w io.Writer) error {
	f, isFile := w.(*os.File)
	if !isFile {
		return nil
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() || info.Size() > 0 {
		return nil
	}
	const groupAndOthers = 0o077
	if err := f.Chmod(0o600); err != nil && info.Mode()&groupAndOthers != 0 {
		return fmt.Errorf("the output would be readable by other users (%w); redirect it to a file that you own", err)
	}
	return nil
}
