package config

import (
	"errors"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/internal/util/account"
)

// defaultScriptUser is the account that keepalived uses without script_user.
const defaultScriptUser = "keepalived_script"

// scriptUser reads script_user. An invalid account stays in the model, and no later line replaces
// it: the scripts that depend on it must not run under another user instead.
func scriptUser(d *decoder, s *stmt, t Token) {
	g := &d.cfg.Global
	group := s.arg(1).Text
	isValid := d.user(s, t, group)
	isRepeated := g.ScriptUser == t.Text && g.ScriptGroup == group
	if d.badScriptUser || isRepeated {
		return
	}
	d.settleGlobalScripts(s, t.Text)
	d.badScriptUser = !isValid
	g.ScriptUser, g.ScriptGroup = t.Text, group
}

// settleGlobalScripts keeps a script_user line from applying to the scripts above it in global_defs.
// keepalived reads that block first, so the order does not matter for other scripts.
func (d *decoder) settleGlobalScripts(s *stmt, user string) {
	g := &d.cfg.Global
	for _, spec := range []*ScriptSpec{g.StartupScript, g.ShutdownScript, g.NotifyFIFO.Script, g.VRRPNotifyFIFO.Script, g.LVSNotifyFIFO.Script} {
		switch {
		case spec == nil || spec.User != "":
		case g.ScriptUser != "":
			spec.User, spec.Group = g.ScriptUser, g.ScriptGroup
		case d.hasDefaultScriptUser():
			spec.User = defaultScriptUser
		case user != "root" || g.ScriptSecurity:
			message := "also applies to the script at " + spec.Pos.String() + ", unlike in keepalived"
			d.problemAt(s.key.Pos, divergent, OursOnly, s.kw.Name, message, "move this line above the script, or name the script's user")
		}
	}
}

func (d *decoder) user(s *stmt, t Token, group string) bool {
	if err := d.account(t.Text, group); err != nil {
		hint := "create it, or name another account"
		if t.Text == defaultScriptUser {
			hint = "name another account; once this one exists, it also runs the scripts of configurations without script_user"
		}
		return d.failAt(s, t, err.Error(), hint)
	}
	d.newerGroup(s, t, group)
	return true
}

// account looks up a script's user and group. A colon before the group also selects the user's
// supplementary groups.
func (d *decoder) account(name, group string) error {
	if d.opt.User == nil {
		return nil
	}
	err := d.opt.User(name, strings.TrimPrefix(group, ":"))
	if errors.Is(err, account.ErrUnavailable) {
		// Removing a check would make the node look healthy. The daemon retries before each run.
		return nil
	}
	return err
}

// runsAsRoot reports whether the configuration gives a script root's user or group. The daemon
// decides by the IDs, and so also recognizes other names for them.
func (d *decoder) runsAsRoot(spec *ScriptSpec) bool {
	user, group := spec.User, spec.Group
	if user == "" {
		user, group = d.cfg.Global.ScriptUser, d.cfg.Global.ScriptGroup
		if user == "" && d.hasDefaultScriptUser() {
			return false
		}
	}
	return user == "" || user == "root" || group == "root"
}

func (d *decoder) hasDefaultScriptUser() bool {
	return d.opt.User != nil && d.account(defaultScriptUser, "") == nil
}

// checkScriptUsers finds commands whose user does not exist. A vrrp_script
// without a user is removed.
func (d *decoder) checkScriptUsers() {
	d.noUser = map[*ScriptSpec]bool{}
	if d.opt.User == nil {
		return
	}
	g := &d.cfg.Global
	var defaultErr error
	switch {
	case d.badScriptUser:
		defaultErr = errors.New("script_user is not valid")
	case g.ScriptSecurity && g.ScriptUser == "":
		defaultErr = d.account(defaultScriptUser, "")
	}
	// Creating defaultScriptUser would also work, but it changes the scripts' user in every version of the
	// configuration, which no rollback undoes.
	hint := "set script_user; `script_user root` keeps the scripts' rights"
	said := false
	d.cfg.Scripts = slices.DeleteFunc(d.cfg.Scripts, func(s *Script) bool {
		if s.BuiltIn() {
			return false
		}
		if s.badUser {
			return true
		}
		if s.Spec.User != "" || defaultErr == nil {
			return false
		}
		said = true
		d.report(s.End, Error, General, "vrrp_script "+s.Name, "script", "there is no user to run it, it is removed: "+defaultErr.Error(), hint)
		return true
	})
	for _, u := range d.scripts {
		if u.spec.User != "" {
			if err := d.account(u.spec.User, u.spec.Group); err != nil {
				d.noUser[u.spec] = true
				code := OursOnly
				if u.keyword == "startup_script" || u.keyword == "shutdown_script" {
					code = General
				}
				problem := Problem{
					Pos: u.spec.Pos, Severity: Error, Code: code, Path: u.path, Keyword: u.keyword,
					Message: err.Error() + ", the script will not be run",
					Hint:    "the words after the command are its user and group; quote a command that has arguments",
				}
				// The names may be the arguments of a command without quotes.
				d.out(problem.replacing(err.Error(), "its user or group does not exist"))
			}
			continue
		}
		if defaultErr != nil {
			d.noUser[u.spec] = true
			code, pos := General, u.spec.Pos
			switch {
			case u.keyword == "misc_path":
				pos = u.end
			case said:
				code = OursOnly // keepalived reports it only once
			}
			said = true
			d.report(pos, Error, code, u.path, u.keyword, "there is no user to run it: "+defaultErr.Error(), hint)
		}
	}
}
