package settings

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// program is the fact of how a script's program and user were found on the host.
type program struct {
	Problem  string `json:"problem,omitempty"`  // why it cannot run; the other fields are then empty
	Insecure string `json:"insecure,omitempty"` // how users other than root can modify it

	// As in script.Command, where Name is Args[0].
	Name   string   `json:"name,omitempty"`
	Path   string   `json:"path,omitempty"`
	Shell  bool     `json:"shell,omitempty"`
	UID    uint32   `json:"uid"`
	GID    uint32   `json:"gid"`
	Groups []uint32 `json:"groups,omitempty"`
}

// findProgram resolves a command. Its only error is a hung file system or user directory.
func findProgram(configured script.Command, defaults script.Defaults) (program, error) {
	cmd, err := configured.Resolve(defaults)
	if unusable, ok := errors.AsType[*script.ResolveError](err); ok {
		return program{Problem: unusable.Problem}, nil
	}
	if err != nil {
		return program{}, err
	}
	found := program{Name: cmd.Args[0], Path: cmd.Path, Shell: cmd.Shell, UID: cmd.UID, GID: cmd.GID, Groups: cmd.Groups}
	err = cmd.Check()
	if err != nil && !errors.Is(err, fsguard.ErrHung) {
		found.Insecure, err = err.Error(), nil
	}
	return found, err
}

// Resolve looks up a script's program and user in the given facts, or on the host if they are nil.
// A script that users other than root can modify runs with a warning, unless enable_script_security
// is set.
//
// A script on a hung file system is not an error. Its runs time out until it can be resolved.
func (c *Control) Resolve(s *Command, host *facts.Set, log *slog.Logger) (*script.Command, error) {
	cmd := script.Command{Line: s.Line, Args: s.Args, User: s.User, Group: s.Group}
	defaults := script.Defaults{User: c.ScriptUser, Group: c.ScriptGroup, AllGroups: c.ScriptAllGroups, KeepLinks: c.ScriptKeepLinks, Secure: c.ScriptSecurity}
	subject := fmt.Sprintf("%q %s:%s", s.Args[:min(len(s.Args), 1)], s.User, s.Group)
	// The kind "program" from before capability 7 is not inherited, because it may wrongly name root.
	found, err := facts.Get(host, "script", subject, func() (program, error) { return findProgram(cmd, defaults) })
	switch {
	case errors.Is(err, fsguard.ErrHung):
		log.Warn("cannot access a script, its runs time out until the file system or the user directory responds", "script", s.Line, "err", err)
		return new(cmd.Defer(defaults)), nil
	case err != nil:
		return nil, err
	case found.Problem != "":
		return nil, &script.ResolveError{Line: s.Line, Problem: found.Problem}
	case found.Insecure != "" && c.ScriptSecurity:
		return nil, errors.New(found.Insecure)
	case found.Insecure != "":
		log.Warn("SECURITY VIOLATION: running the script anyway because enable_script_security is not set", "script", s.Line, "err", found.Insecure)
	}
	cmd.Args = slices.Concat([]string{found.Name}, s.Args[1:])
	cmd.Path, cmd.Shell = found.Path, found.Shell
	cmd.UID, cmd.GID, cmd.Groups = found.UID, found.GID, found.Groups
	return &cmd, nil
}
