package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
)

func editCommand() *cobra.Command {
	var p pusher
	cmd := &cobra.Command{
		Use: "edit", Short: "Open the active version in $EDITOR and push the result", Args: cobra.NoArgs,
		Long: "Without $EDITOR, the system's editor or vi is used. If someone else pushes in the meantime,\n" +
			"nothing is applied, and the error names a file that holds your edits.",
		Example: "  EDITOR=nano keepmesh config edit --comment 'drop the old address'",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := os.Stat("/bin/sh"); err != nil {
				return errors.New("there is no shell to run an editor, as in the container image; save `keepmesh config show --secrets` to a file, edit that, and push it")
			}
			c := daemon(cmd)
			now, err := c.Configs(cmd.Context())
			if err != nil {
				return err
			}
			if now.Kept == 0 {
				return fmt.Errorf("the cluster has no pushed configuration yet; `keepmesh config push` creates one from %s", now.OwnFile)
			}
			b, err := c.ConfigText(cmd.Context(), now.Kept)
			if err != nil {
				return err
			}
			dir, err := os.MkdirTemp("", "keepmesh-edit-")
			if err != nil {
				return err
			}
			next, err := edit(dir, b)
			if err == nil && slices.Equal(next.Files, b.Files) {
				return errors.Join(errors.New("nothing was changed"), os.RemoveAll(dir))
			}
			if err == nil {
				err = p.push(cmd, c, &pushInput{text: next, over: now.Kept})
			}
			if err != nil {
				return fmt.Errorf("%w; your edits are in %s", err, dir)
			}
			return os.RemoveAll(dir)
		},
	}
	p.changeFlags(cmd)
	return cmd
}

// usualEditor returns Debian's system-wide editor if there is one. sudo drops $EDITOR, and minimal
// hosts have no vi.
func usualEditor() string {
	for _, name := range []string{"editor", "vi", "nano"} {
		if _, err := exec.LookPath(name); err == nil {
			return name
		}
	}
	return "vi"
}

// edit opens the files of a configuration in the editor and reads them back. Files that are
// included by absolute path are not opened.
func edit(dir string, b *config.Bundle) (*config.Bundle, error) {
	next := &config.Bundle{Name: b.Name, Dir: b.Dir, Files: slices.Clone(b.Files)}
	var names []string
	for _, f := range b.Files {
		if !filepath.IsLocal(f.Path) {
			continue
		}
		name := filepath.Join(dir, f.Path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(f.Text), 0o600)); err != nil {
			return nil, err
		}
		names = append(names, name)
	}
	editor := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), usualEditor())
	// The variable may have arguments, as in "code --wait".
	run := exec.Command("/bin/sh", append([]string{"-c", editor + ` "$@"`, editor}, names...)...)
	run.Stdin, run.Stdout, run.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := run.Run(); err != nil {
		return nil, fmt.Errorf("%s: %w", editor, err)
	}
	for i, f := range next.Files {
		if !filepath.IsLocal(f.Path) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, f.Path))
		if err != nil {
			return nil, err
		}
		next.Files[i].Text = string(text)
	}
	return next, nil
}
