package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// PushedCommands is the value of pushed_commands in mesh.conf. The zero value is `any`.
type PushedCommands struct {
	Restricted bool     // false for `any`
	Dirs       []string // clean absolute paths; empty for `none`
}

// String returns the value as mesh.conf spells it.
func (p PushedCommands) String() string {
	switch {
	case !p.Restricted:
		return "any"
	case len(p.Dirs) == 0:
		return "none"
	}
	return strings.Join(each(p.Dirs, quote), " ")
}

// pushedCommands reads the keyword. Repeated lines add directories, and any error means `none`.
func pushedCommands(d *decoder, s *stmt) {
	p := &d.mesh.PushedCommands
	first, _ := d.mesh.At(s.kw.Name)
	if word := s.arg(0).Text; len(s.args) == 1 && first == s.key.Pos && (word == "any" || word == "none") {
		p.Restricted = word == "none"
		return
	}
	dirs := p.Dirs
	*p = PushedCommands{Restricted: true}
	const hint = "write any, none, or absolute paths of directories"
	if _, ok := d.need(s, 0); !ok {
		return
	}
	if first != s.key.Pos && len(dirs) == 0 {
		d.fail(s, "conflicts with the line at "+first.String(), "only lists of directories can be repeated")
		return
	}
	for _, t := range s.args {
		if !path.IsAbs(t.Text) || hasDotDot(t.Text) {
			d.failAt(s, t, fmt.Sprintf("%q is not an absolute path without ..", printable(t.Text)), hint)
			return
		}
		dirs = append(dirs, path.Clean(t.Text))
	}
	p.Dirs = dirs
}

// access is what a keyword does on the host with the path or name that it is given.
type access int

const (
	readsOnly      access = iota // nothing that pushed_commands restricts
	runsProgram                  // executes it
	writesState                  // creates, overwrites or deletes it, with content that the configuration cannot choose
	writesText                   // writes text from the configuration into the file
	writesTextInto               // does so in the directory
	namesFiles                   // uses it as a part of file names
)

// pathAccess lists the exceptions to the rule in accessOf.
var pathAccess = map[string]access{
	"notify_fifo": writesState, "vrrp_notify_fifo": writesState, "lvs_notify_fifo": writesState,
	"reload_file": writesState, "reload_time_file": writesState,
	"instance": namesFiles, "net_namespace": namesFiles, "net_namespace_ipvs": namesFiles,
	"ca": readsOnly, "certificate": readsOnly, "key": readsOnly, "tls_ca": readsOnly,
	"iproute_usr_dir": readsOnly, "iproute_etc_dir": readsOnly, "tmp_config_directory": readsOnly,
	"file":          readsOnly, // endTrackFile checks it together with init_file
	"cloud_address": readsOnly, // cloudProgram checks exec
	"path":          readsOnly, // of a URL
	"process":       readsOnly, // compared with running processes
}

// accessOf classifies a keyword by the placeholders in its Args. A new keyword that takes a path
// gets the strictest rule until pathAccess says otherwise. Commands are checked where they are
// parsed, in scriptArg.
func accessOf(k *Keyword) access {
	if a, ok := pathAccess[k.Name]; ok {
		return a
	}
	switch {
	case strings.Contains(k.Args, "DIR"):
		return writesTextInto
	case strings.Contains(k.Args, "PATH"), strings.Contains(k.Args, "FILE"):
		return writesText
	}
	return readsOnly
}

// forWitness reports whether the configuration was pushed to a witness. Its host may have the keys of other
// clusters, so no path of the configuration is used or examined there. The exception is the program of
// notify_alarm, for which pushed_commands decides.
func (d *decoder) forWitness() bool {
	return d.opt.PushedTo != nil && d.opt.PushedTo.Role == Witness
}

// examinesFiles reports whether the certificates and credentials that the configuration names are checked.
func (d *decoder) examinesFiles() bool { return d.opt.Scripts != nil && !d.forWitness() }

// readsNames reports whether iproute2's name files are read. The configuration can choose their directories.
func (d *decoder) readsNames() bool { return d.opt.Names != nil && !d.forWitness() }

// restricted reports whether pushed_commands or the node's role limits the configuration that is being read.
func (d *decoder) restricted() bool {
	return d.forWitness() || (d.opt.PushedTo != nil && d.opt.PushedTo.PushedCommands.Restricted)
}

// permits reports whether pushed_commands allows the path in a statement, and reports a refusal.
func (d *decoder) permits(s *stmt) bool {
	if !d.restricted() || s.arg(0).Text == "" {
		return true
	}
	return d.allowed(accessOf(s.kw), s.args[0].Text, s.args[0].Pos, d.path(0), s.kw.Name)
}

// mayRun is permits for a command in the given block.
func (d *decoder) mayRun(sp *ScriptSpec, block, keyword string) bool {
	return !d.restricted() || d.allowed(runsProgram, sp.Args[0], sp.Pos, block, keyword)
}

// verdictKey identifies a cached result of PushedCommands.objection.
type verdictKey struct {
	access access
	name   string
}

// allowed checks one access, and reports a refusal at the given place.
func (d *decoder) allowed(a access, name string, pos Pos, block, keyword string) bool {
	if a == readsOnly || !d.restricted() {
		return true
	}
	if d.forWitness() && keyword != "notify_alarm" {
		return false
	}
	if !d.opt.PushedTo.PushedCommands.Restricted {
		return true
	}
	m, key := d.opt.PushedTo, verdictKey{a, name}
	reason, known := d.verdicts[key]
	if !known {
		reason = m.PushedCommands.objection(a, name)
		d.verdicts[key] = reason
	}
	if reason == "" {
		return true
	}
	verb := "write"
	switch a {
	case runsProgram:
		verb = "run"
	case namesFiles:
		verb = "name files after"
	default:
	}
	d.out(Problem{
		Pos: pos, Severity: Error, Code: OursOnly, Kind: KindPushRefused, Path: block, Keyword: keyword,
		Message: fmt.Sprintf("%s refuses to %s %s, %s", m.NodeName, verb, printable(ProgramLabel(name)), reason),
		Hint:    fmt.Sprintf("its mesh.conf has pushed_commands %s; change this line or that setting", m.PushedCommands),
	})
	return false
}

// objection returns why an access is refused, as a clause that follows the name, or "".
func (p PushedCommands) objection(a access, name string) string {
	switch {
	case a == namesFiles && strings.Contains(name, "/"):
		return "which contains a slash"
	case a == namesFiles:
		return ""
	case len(p.Dirs) == 0:
		return "because it allows no pushed programs or files"
	case !path.IsAbs(name) || hasDotDot(name):
		return "which is not an absolute path without .."
	}
	if a == writesTextInto || a == writesText && strings.HasSuffix(name, "/") {
		name = path.Join(name, "keepalived") // stands for any file in that directory
	}
	name = path.Clean(name)
	reason, err := fsguard.Do(name, func() (string, error) { return p.objectionOnDisk(a, name) })
	if err != nil {
		return "which cannot be checked (" + printable(err.Error()) + ")"
	}
	return reason
}

// objectionOnDisk requires a name to be in an allowed directory both as written and with its
// symbolic links resolved. A link elsewhere could be redirected after the check.
func (p PushedCommands) objectionOnDisk(a access, name string) (string, error) {
	var dirs []string
	for _, dir := range p.Dirs {
		if real, err := resolve(dir); err == nil { // a directory that cannot be resolved allows nothing
			dirs = append(dirs, real)
		}
	}
	if !slices.ContainsFunc(slices.Concat(p.Dirs, dirs), func(dir string) bool { return below(name, dir) }) {
		return "which is outside the allowed directories", nil
	}
	real, err := resolve(name)
	if err != nil {
		return "", err
	}
	if dirs = slices.DeleteFunc(dirs, func(dir string) bool { return !below(real, dir) }); len(dirs) == 0 {
		return "which leads to " + printable(real) + " outside the allowed directories", nil
	}
	if a == runsProgram {
		return "", nil
	}
	// A push must not be able to rewrite a program that it may run, or a file that one includes.
	if st, err := os.Stat(real); err == nil && isProgram(st) {
		return "which is a program", nil
	}
	if a == writesState {
		return "", nil
	}
	innermost := slices.MaxFunc(dirs, func(a, b string) int { return len(a) - len(b) })
	program, err := firstProgram(innermost)
	if program != "" {
		return "because " + printable(innermost) + " also has programs, such as " + printable(program), nil
	}
	return "", err
}

func hasDotDot(name string) bool { return slices.Contains(strings.Split(name, "/"), "..") }

// below reports whether a clean path is inside dir, and not dir itself.
func below(name, dir string) bool {
	return name != dir && strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/")
}

// resolve follows the symbolic links in a clean absolute path whose end need not exist. A dangling
// link is an error, since writing through it would create its target.
func resolve(name string) (string, error) {
	real, err := filepath.EvalSymlinks(name)
	if !errors.Is(err, fs.ErrNotExist) {
		return real, err
	}
	if _, err := os.Lstat(name); err == nil {
		return "", fmt.Errorf("%s is a dangling symbolic link", name)
	}
	dir, err := resolve(path.Dir(name))
	return path.Join(dir, path.Base(name)), err
}

func isProgram(st fs.FileInfo) bool { return st.Mode().IsRegular() && st.Mode()&0o111 != 0 }

// firstProgram returns an executable file at any depth of dir, or "".
func firstProgram(dir string) (found string, err error) {
	err = filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
		var st fs.FileInfo
		if err == nil {
			st, err = e.Info()
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err == nil && isProgram(st):
			found = name
			return fs.SkipAll
		}
		return err
	})
	return found, err
}

// dropRefusedScripts removes each vrrp_script that may not run, and all of them for a witness. A script
// beside a url is only for keepalived.
func (d *decoder) dropRefusedScripts() {
	refused := map[string]bool{}
	for _, s := range d.cfg.Scripts {
		if d.forWitness() || (!s.BuiltIn() && !d.mayRun(&s.Spec, "vrrp_script "+s.Name, "script")) {
			refused[s.Name] = true
		}
	}
	d.dropScripts(refused)
}
