package launch

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// reloading returns a configuration's settings for the next reload.
func (l *loader) reloading(g *config.Global) guardian.Reload {
	r := guardian.Reload{
		Check: g.ReloadCheckConfig, CheckLog: g.ReloadCheckLog, File: g.ReloadFile, TimeFile: g.ReloadTimeFile, Repeat: g.ReloadRepeat,
	}
	if r.File == "-" {
		dir, name := l.opt.RunDir, "keepalived"
		if l.opt.PIDFile != "" {
			dir = filepath.Dir(l.opt.PIDFile)
		}
		if g.Instance != "" {
			name += "_" + g.Instance
		}
		r.File = filepath.Join(dir, name+".reload")
	}
	return r
}

// valid rejects what `keepalived -t` would reject, and writes the problems to the log file of
// reload_check_config.
func (l *loader) valid(problems []config.Problem, log string) error {
	var b bytes.Buffer
	for _, p := range problems {
		if p.Severity != config.Note {
			fmt.Fprintln(&b, p.Severity.String()+": "+l.describe(p))
		}
	}
	see := ""
	if log != "" {
		if err := fsguard.Run(log, func() error { return safepath.WriteFile(log, b.Bytes(), 0o644) }); err != nil {
			l.log.Warn("cannot write the log of reload_check_config", "err", err)
		} else {
			see = ", see " + log
		}
	}
	if code := config.KeepalivedCode(problems); code != 0 {
		return invalidAt(first(problems), "%s is not valid (%s)%s", l.opt.ConfigFile, first(problems), see)
	}
	return nil
}

// followed is the result of follow.
type followed struct {
	mistakes []ipc.ConfigError
	known    map[string]bool // see guardian.Version
	altered  config.Bundle   // the effective configuration, if it differs from the file
}

// follow adjusts a reloaded configuration c so that an error does not remove an address, a server,
// a check or a fencing policy that works now. It fails if the affected parts cannot be isolated.
func (l *loader) follow(c *config.Config, problems []config.Problem, in *input, machine *config.Options, running *guardian.Version) (followed, error) {
	out := followed{known: map[string]bool{}}
	begins := running == nil || len(running.Control.Bundle.Files) == 0
	isPushed := in.text.Mark.Version > 0 // its plan has shown what the warnings cost
	var fresh []config.Problem
	for n := range problems {
		if p := &problems[n]; p.Severity != config.Error && (!p.Lossy || isPushed) {
			continue
		} else if key := p.Key(); begins || running.Known[key] {
			out.known[key] = true
		} else {
			fresh = append(fresh, *p)
		}
	}
	found := textFinding{
		first: begins, newErrors: len(fresh) > 0,
		emptied:  !begins && in.text.Mark.Version == 0 && c.Bundle.Empty() && !running.Control.Bundle.Empty(),
		released: !begins && running.Control.InForce.Version > 0 && in.text.Mark.Version == 0,
	}
	switch found.choice() {
	case runAsWritten:
		return out, nil
	case refuseEmpty:
		return out, misconfigured("%s is missing or empty; write it first (`keepmesh config show --secrets` prints the active configuration)", l.opt.ConfigFile)
	case keepWorkingParts:
	}
	asLoaded := config.Options{
		NodeID: machine.NodeID, Env: os.Getenv, Names: machine.Names, PushedTo: running.Control.InForce.PushedTo(cmp.Or(in.mesh, running.Control.Mesh)),
		Chosen: in.chosen,
	}
	if running.Facts != nil && len(running.Control.Altered.Files) == 0 {
		// A script that was disabled at the last load is not running. An altered text omits it already.
		then := running.Facts.Machine()
		asLoaded.Scripts, asLoaded.User, asLoaded.Dir = then.Scripts, then.User, then.Dir
	}
	was, _ := config.Load(*running.Control.Effective(), asLoaded)
	if was == nil {
		return out, misconfigured("the running configuration cannot be read again")
	}
	names, err := machine.Interfaces()
	f := c.Follow(was, fresh, func(dev string) bool { return err != nil || slices.Contains(names, dev) })
	if f.Refused != nil {
		return out, invalidAt(f.Refused, "%s", f.Refused)
	}
	for _, k := range f.Kept {
		out.mistakes = append(out.mistakes, ipc.ConfigError{Text: k.String(), File: k.Cause.Pos.File, Key: k.Cause.Key()})
	}
	if len(f.Kept) == 0 {
		// Nothing was held back, so the next reload can ignore these errors.
		for n := range fresh {
			out.known[fresh[n].Key()] = true
		}
	}
	if f.Altered {
		var text strings.Builder
		if err := c.WriteEffective(&text); err != nil {
			return out, err
		}
		out.altered = config.Bundle{Name: c.Bundle.Name, Dir: c.Bundle.Dir, Files: []config.BundleFile{{Path: c.Bundle.Name, Text: text.String()}}}
	}
	return out, nil
}

// initFiles creates missing tracked files (init_file). At startup it also rewrites those marked
// overwrite, so that they do not keep a value from the last maintenance.
func initFiles(files []*config.TrackFile, reload bool, log *slog.Logger) {
	for _, f := range files {
		if !f.Init {
			continue
		}
		err := fsguard.Run(f.Path, func() error {
			if _, err := os.Stat(f.Path); !errors.Is(err, fs.ErrNotExist) && (reload || !f.Overwrite) {
				return nil
			}
			return safepath.WriteFile(f.Path, fmt.Appendf(nil, "%d\n", f.InitValue), 0o666)
		})
		if err != nil {
			log.Error("cannot create a tracked file", "file", f.Path, "err", err)
		}
	}
}
