package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

type scriptUse struct {
	spec          *ScriptSpec
	end           Pos // of the MISC_CHECK that has it
	keyword, path string
	tracked       *Script
}

// commandPath is the search path for commands without a slash.
var commandPath = []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"}

// maxScriptHead limits how many bytes of a script are read.
const maxScriptHead = 64 << 10

// checkScripts locates each command as the daemon would. A missing tracked script is an error.
// Running a script as root without enable_script_security is keepalived's SECURITY VIOLATION.
func (d *decoder) checkScripts() {
	d.dropRefusedScripts()
	uses := d.scripts
	for _, s := range d.cfg.Scripts {
		if !s.BuiltIn() {
			uses = append(uses, scriptUse{spec: &s.Spec, keyword: "script", path: "vrrp_script " + s.Name, tracked: s})
		}
	}
	for _, f := range []*FIFO{&d.cfg.Global.NotifyFIFO, &d.cfg.Global.VRRPNotifyFIFO, &d.cfg.Global.LVSNotifyFIFO} {
		if f.Script != nil && f.Path == "" {
			d.report(f.Script.Pos, Warning, OursOnly, "global_defs", "notify_fifo_script", "has no FIFO to read, it is not started", "add the notify_fifo line that belongs to it")
		}
	}
	d.checkShellLines(uses)
	if d.opt.Scripts == nil {
		return
	}
	d.checkDaemonControl(uses)
	var violation *scriptUse
	disabled, insecure := map[string]bool{}, false
	for n := range uses {
		u := &uses[n]
		if d.noUser[u.spec] || !d.looksAt(u) {
			continue
		}
		x, runs := d.checkScriptFile(u)
		d.checkPrivileges(u, x)
		if !runs {
			if u.tracked != nil && !redirection(u.spec.Args[0]) {
				disabled[u.tracked.Name] = true
				d.noteIneffective(u)
			}
			continue
		}
		user := cmp.Or(u.spec.User, d.cfg.Global.ScriptUser, "root")
		if user != "root" && user != "0" || u.keyword == "cloud_address" {
			// keepalived does not know the others
			continue
		}
		if violation == nil || !d.ofVRRP(u) && d.ofVRRP(violation) {
			violation = u
		}
		insecure = insecure || x.bad != "" && !d.cfg.Global.ScriptSecurity
	}
	d.dropScripts(disabled)
	if violation != nil && !d.cfg.Global.ScriptSecurity {
		message := "scripts run as root without script security"
		if insecure {
			message += ", and some of them are writable by users other than root"
		}
		code := ScriptSecurity
		if at := violation.spec.Pos; d.lost.Line > 0 && at.File == d.lost.File && at.Line > d.lost.Line || d.noInterface && d.ofVRRP(violation) {
			code = General
		}
		d.report(violation.spec.Pos, Warning, code, violation.path, violation.keyword, message, "keepalived calls this a SECURITY VIOLATION; set enable_script_security and script_user in global_defs")
	}
}

// noteIneffective records that a tracked script cannot move the instances that track it.
func (d *decoder) noteIneffective(u *scriptUse) {
	isTrack := func(t Track) bool { return t.Name == u.tracked.Name }
	var names []string
	for _, i := range d.cfg.Instances {
		byGroup := slices.ContainsFunc(d.cfg.SyncGroups, func(g *SyncGroup) bool {
			return g.Name == i.SyncGroup && slices.ContainsFunc(g.TrackScripts, isTrack)
		})
		if byGroup || slices.ContainsFunc(i.TrackScripts, isTrack) {
			names = append(names, i.Name)
		}
	}
	if len(names) > 0 {
		d.cfg.IneffectiveChecks = append(d.cfg.IneffectiveChecks, IneffectiveCheck{Name: u.tracked.Name, Instances: names, Pos: u.spec.Pos})
	}
}

// dropScripts removes scripts that cannot run, and the lines that track them, as keepalived does.
func (d *decoder) dropScripts(disabled map[string]bool) {
	untracked := func(t Track) bool { return disabled[t.Name] }
	d.cfg.Scripts = slices.DeleteFunc(d.cfg.Scripts, func(s *Script) bool { return disabled[s.Name] })
	for _, i := range d.cfg.Instances {
		i.TrackScripts = slices.DeleteFunc(i.TrackScripts, untracked)
	}
	for _, g := range d.cfg.SyncGroups {
		g.TrackScripts = slices.DeleteFunc(g.TrackScripts, untracked)
	}
}

// ofVRRP reports whether keepalived's vrrp process checks the command. It does not if an interface
// is missing.
func (d *decoder) ofVRRP(u *scriptUse) bool {
	switch {
	case strings.HasPrefix(u.path, "virtual_server"), u.keyword == "startup_script", u.keyword == "shutdown_script", u.keyword == "lvs_notify_fifo_script":
		return false
	case u.keyword == "notify_alarm": // it also runs on a director without instances
		return false
	case u.keyword == "notify_fifo_script":
		return len(d.cfg.VirtualServers) == 0
	}
	return true
}

// looksAt reports whether the part of the configuration that uses the command exists.
func (d *decoder) looksAt(u *scriptUse) bool {
	if d.ofVRRP(u) {
		return d.vrrp
	}
	return u.keyword != "lvs_notify_fifo_script" || len(d.cfg.VirtualServers) > 0
}

// scriptFile caches the result for one program. Hundreds of scripts often share a program and
// differ only in their arguments.
type scriptFile struct {
	file        string
	err         error
	bad, reason string      // the part of its path that other users than root can change, and how
	interpreter string      // the program that would run it, if that is missing
	bash        bashUse     // bash syntax in it, if sh runs it
	head        string      // its start; empty unless it is a script
	scan        *scriptScan // of head; see scanned
}

func (d *decoder) scriptFile(command string) *scriptFile {
	if x := d.scriptFiles[command]; x != nil {
		return x
	}
	files := d.opt.Scripts
	x, err := fsguard.Do(command, func() (*scriptFile, error) {
		x := &scriptFile{}
		if x.file, x.err = findCommand(files, command); x.err == nil {
			x.bad, x.reason = insecurePath(files, x.file)
			x.head = scriptHead(files, x.file)
			x.interpreter, x.bash = missingInterpreter(files, x.head), bashIn(x.head)
		}
		return x, nil
	})
	if err != nil {
		x = &scriptFile{err: err}
	}
	d.scriptFiles[command] = x
	return x
}

// checkScriptFile checks the program of a command, and reports in runs whether it would run. A
// command that only a shell can interpret has no file.
func (d *decoder) checkScriptFile(u *scriptUse) (x *scriptFile, runs bool) {
	say := func(sev Severity, code Code, message, hint string) {
		d.report(u.spec.Pos, sev, code, u.path, u.keyword, message, hint)
	}
	command := u.spec.Args[0]
	if redirection(command) {
		return &scriptFile{}, false
	}
	hint, start := "check the path", command
	if strings.Contains(command, "/") && !path.IsAbs(command) {
		start = path.Join("/", d.opt.Dir, command)
		hint = "a relative path starts at " + cmp.Or(d.opt.Dir, "/")
	}
	if strings.ContainsAny(command, "“”„‘’") {
		hint = `use straight quotes (")`
	}
	x = d.scriptFile(start)
	if errors.Is(x.err, fsguard.ErrHung) {
		// Disabling a check would make the node look healthy. The daemon checks the file before it runs it.
		say(divergent, OursOnly, fmt.Sprintf("cannot check %s because its file system does not respond", printable(ProgramLabel(command))), "the script times out until the mount works again")
		return x, true
	}
	if x.err != nil {
		what := fmt.Sprintf("%s is not found", printable(ProgramLabel(command)))
		if errors.Is(x.err, fs.ErrPermission) {
			what = fmt.Sprintf("%s cannot be read", printable(ProgramLabel(command)))
		}
		switch {
		case u.tracked != nil:
			say(Error, General, what+", the script is disabled", hint)
		case u.keyword == "misc_path" || u.keyword == "cloud_address":
			say(divergent, OursOnly, what+", it will not be run", hint)
		default:
			say(Warning, OursOnly, what+", it will not be run", hint)
		}
		return x, false
	}
	if x.bad != "" && d.cfg.Global.ScriptSecurity && d.runsAsRoot(u.spec) {
		code := OursOnly
		if u.tracked != nil {
			code = General
		}
		say(Error, code, fmt.Sprintf("%s %s, the script is disabled", x.bad, x.reason), "every part of the path must belong to root and be writable only by root")
		return x, false
	}
	if x.interpreter != "" {
		// It stays in the configuration, because a disabled check would make the node look healthy.
		say(Warning, OursOnly, fmt.Sprintf("%s needs the interpreter %q, which is not installed, so it always fails", printable(x.file), x.interpreter),
			"install it, or correct the #! line")
	}
	if b := x.bash; b.line > 0 {
		say(divergent, OursOnly, fmt.Sprintf("%s:%d: %s is bash syntax; %s", x.file, b.line, b.name, b.runner), b.hint+"; or begin the file with #!/bin/bash")
	}
	return x, true
}

// redirection reports whether a command is a shell redirection such as </dev/tcp/HOST/PORT.
// keepalived does not look for such a file.
func redirection(command string) bool { return strings.HasPrefix(command, "</") }

func findCommand(files fs.FS, command string) (string, error) {
	if path.IsAbs(command) {
		st, err := fs.Stat(files, strings.TrimPrefix(path.Clean(command), "/"))
		switch {
		case err != nil:
			return "", err
		case !st.Mode().IsRegular():
			return "", fs.ErrNotExist
		}
		return path.Clean(command), nil
	}
	for _, dir := range commandPath {
		file := path.Join(dir, command)
		if st, err := fs.Stat(files, file[1:]); err == nil && st.Mode().IsRegular() && st.Mode()&0o111 != 0 {
			return file, nil
		}
	}
	return "", fs.ErrNotExist
}

// insecurePath returns the first part of a path that other users than root can change, and how. A
// sticky directory counts as safe.
func insecurePath(files fs.FS, file string) (part, reason string) {
	for at := 1; at <= len(file); at++ {
		if at < len(file) && file[at] != '/' {
			continue
		}
		st, err := fs.Stat(files, file[1:at])
		if err != nil {
			continue
		}
		mode := st.Mode()
		owner, ok := st.Sys().(*syscall.Stat_t)
		switch {
		case ok && owner.Uid != 0:
			return file[:at], "does not belong to root"
		case mode.IsDir() && mode&fs.ModeSticky != 0:
		case mode.Perm()&0o002 != 0:
			return file[:at], "is writable by everybody"
		case ok && owner.Gid != 0 && mode.Perm()&0o020 != 0:
			return file[:at], "is writable by a group other than root's"
		}
	}
	return "", ""
}

// bashForm is a syntax that bash supports and sh does not.
type bashForm struct {
	signs []string // substrings, one of which occurs in every match
	form  *regexp.Regexp
	name  string
	hint  string
}

// bashForms are compiled on first use, because most processes never check a script.
var bashForms = sync.OnceValue(func() []bashForm {
	return []bashForm{
		{[]string{"/dev/"}, regexp.MustCompile(`[<>]&?\s*/dev/(tcp|udp)/`), "/dev/tcp redirection", `bash -c "..." , or nc -z HOST PORT`},
		{[]string{"[["}, regexp.MustCompile(`(^|[\s;&|!(])\[\[(\s|$)`), "[[ ... ]]", "[ ... ], or bash"},
		{[]string{"<<<"}, regexp.MustCompile(`<<<`), "<<<", "printf ... |, or bash"},
		{[]string{"<(", ">("}, regexp.MustCompile(`(^|\s)[<>]\(`), "<( ... )", "a temporary file, or bash"},
		{[]string{"&>"}, regexp.MustCompile(`(^|[\s;&|])&>`), "&>", ">FILE 2>&1"},
		{[]string{"function"}, regexp.MustCompile(`(^|[\s;&|])function\s+[A-Za-z_]`), "function NAME", "NAME() { ... }"},
	}
})

func bashism(text string) (name, hint string, ok bool) {
	for _, b := range bashForms() {
		if slices.ContainsFunc(b.signs, func(s string) bool { return strings.Contains(text, s) }) && b.form.MatchString(text) {
			return b.name, b.hint, true
		}
	}
	return "", "", false
}

// checkShellLines finds bash syntax in commands that sh would interpret.
func (d *decoder) checkShellLines(uses []scriptUse) {
	for _, u := range uses {
		if len(u.spec.Args) == 0 {
			continue
		}
		if shell := path.Base(u.spec.Args[0]); shell == "bash" || shell == "zsh" || shell == "ksh" {
			continue
		}
		if name, hint, ok := bashism(u.spec.Line); ok {
			d.report(u.spec.Pos, Warning, OursOnly, u.path, u.keyword, name+" is bash syntax, but sh runs this", hint)
		}
	}
}

var shebang = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^#!\s*(\S+)(?:\s+(\S+))?`) })

// bashUse is the position of bash syntax in a file that sh would run. Its line is 0 if there is
// none.
type bashUse struct {
	line               int
	name, hint, runner string
}

// scriptHead returns the start of a script, or "" for a binary or an unreadable file.
func scriptHead(files fs.FS, file string) string {
	head, err := beginning(files, file[1:], maxScriptHead)
	if err != nil || strings.IndexByte(head, 0) >= 0 {
		return ""
	}
	return head
}

// beginning returns the start of a file, up to the limit.
func beginning(files fs.FS, name string, limit int64) (string, error) {
	f, err := files.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, limit))
	return string(text), err
}

// missingInterpreter returns the program that would run a script with this beginning, if that program
// does not exist. Otherwise it returns "".
func missingInterpreter(files fs.FS, head string) string {
	if head == "" {
		return ""
	}
	programs := []string{"/bin/sh"}
	if line, found := strings.CutPrefix(head, "#!"); found {
		line, _, _ = strings.Cut(line, "\n")
		programs = strings.FieldsFunc(line, func(r rune) bool { return r == ' ' || r == '\t' }) // a carriage return is part of the name
	}
	if len(programs) == 0 {
		return ""
	}
	needed := programs[:1]
	if len(programs) == 2 && path.Base(programs[0]) == "env" && !strings.HasPrefix(programs[1], "-") {
		needed = programs
	}
	for _, program := range needed {
		if _, err := findCommand(files, program); errors.Is(err, fs.ErrNotExist) {
			return program
		}
	}
	return ""
}

// bashIn finds bash syntax in a file whose #! line names sh or is missing.
func bashIn(head string) (none bashUse) {
	runner := "it has no #! line, so sh runs it"
	if m := shebang().FindStringSubmatch(head); m != nil {
		shell := path.Base(m[1])
		if shell == "env" {
			shell = m[2]
		}
		if shell != "sh" && shell != "dash" {
			return none
		}
		runner = "its #! line names " + shell
	}
	for n, line := range strings.Split(head, "\n") {
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		if name, hint, ok := bashism(line); ok {
			return bashUse{n + 1, name, hint, runner}
		}
	}
	return none
}
