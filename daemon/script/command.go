package script

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/keepmesh/keepmesh/internal/fsguard"
)

// DefaultUser is the account that scripts run under when neither script_user
// nor the script names one and the account exists.
const DefaultUser = "keepalived_script"

// Command is one script of the configuration.
type Command struct {
	Line string // the text of the configuration, for logs
	// Args are its words. Args[0] is the program as written; Resolve replaces
	// it by the full path found.
	Args []string
	// User and Group are names or numbers as configured. An empty User means
	// the defaults of Resolve, an empty Group the user's own. A Group that begins
	// with a colon asks for the user's supplementary groups too.
	User, Group string
	// Log sends the script's output to the daemon's log, line by line, instead
	// of /dev/null.
	Log     bool
	Capture bool // keeps the last line of the output for Run.LastLine; not together with Log or Output
	// receives the script's output instead; the caller keeps it open until the run ends
	Output *os.File
	Stderr *os.File // with Output, receives standard error separately
	Whole  bool     // also kill the processes that the script leaves in the background
	// NeedsHome sets HOME to the user's home directory if the daemon has no HOME, as under systemd.
	NeedsHome bool

	// The rest is filled by Resolve.

	// UID and GID are what the script runs under, Groups the supplementary
	// groups: GID alone, unless those of the user are asked for.
	UID, GID uint32
	Groups   []uint32
	// Path is the file that is executed: Args[0] with symbolic links followed
	// when they lead into another directory (as keepalived does, so that $0 of
	// a script is the same), unless Defaults.KeepLinks is set.
	Path  string
	Shell bool // the words are run by /bin/sh -c, see Resolve

	home     string    // the user's home directory; empty if unknown
	deferred *deferred // set by Defer
}

// deferred is what a run needs to resolve its command.
type deferred struct {
	defaults Defaults
	secure   bool
}

// Defer returns a command that can be started although Resolve or Check has failed with
// fsguard.ErrHung. Each run resolves it anew, and times out while the file system hangs.
// With secure, a run fails if Check does.
func (c Command) Defer(d Defaults, secure bool) Command {
	c.deferred = &deferred{d, secure}
	return c
}

func (c Command) resolveDeferred() (Command, error) {
	d := c.deferred
	c.deferred = nil
	c, err := c.Resolve(d.defaults)
	if err == nil && d.secure {
		err = c.Check()
	}
	return c, err
}

// environment returns the script's environment, given that of the daemon.
func (c *Command) environment(env []string) []string {
	if !c.NeedsHome || slices.ContainsFunc(env, func(kv string) bool { return strings.HasPrefix(kv, "HOME=") }) {
		return env
	}
	return append(slices.Clip(env), "HOME="+cmp.Or(c.home, ownHome()))
}

// ownHome is the home directory of the daemon's user.
var ownHome = sync.OnceValue(func() string {
	if u, err := user.LookupId(strconv.Itoa(os.Geteuid())); err == nil && u.HomeDir != "" {
		return u.HomeDir
	}
	return "/"
})

// key identifies a configured command.
func (c Command) key() string { return strings.Join(c.Args, "\x00") }

// Defaults are the settings that apply to all scripts.
type Defaults struct {
	User, Group string // script_user; both may be empty
	AllGroups   bool   // set_supplementary_groups
	KeepLinks   bool   // use_symlink_paths
}

// ResolveError says why a script cannot run at all; keepalived disables such
// a script when it reads the configuration.
type ResolveError struct {
	Line    string
	Problem string // ends with what to do
}

// Error names the script and the problem.
func (e *ResolveError) Error() string { return fmt.Sprintf("script %q: %s", e.Line, e.Problem) }

// Resolve looks up the user and the program and returns the Command ready to
// start. A program without a slash is looked for in PATH (keepalived warns:
// the caller may compare Args[0] before and after). Links are followed as Path
// says; argv[0] keeps the name under which the program was found, so that
// programs which look at their name work (`pidof` is a link to `killall5` on
// Debian, which keepalived 2.2.7 then runs by that name, always failing).
//
// Two forms are run by /bin/sh -c instead: a first word `<` followed by a
// path, such as `</dev/tcp/127.0.0.1/80`, and a file without `#!` and ELF
// header. The further words are quoted, as keepalived does. sh is dash on
// Debian, which has no /dev/tcp: such a check fails there.
//
// The error is a *ResolveError, or wraps fsguard.ErrHung; see Defer.
func (c Command) Resolve(d Defaults) (Command, error) {
	fail := func(format string, a ...any) (Command, error) {
		return Command{}, &ResolveError{Line: c.Line, Problem: fmt.Sprintf(format, a...)}
	}
	if len(c.Args) == 0 {
		return Command{}, errors.New("no script given; write the full path of a program")
	}
	uid, gid, groups, err := c.account(d)
	if err != nil {
		return fail("%v", err)
	}
	c.UID, c.GID, c.Groups = uid, gid, groups
	c.Args = slices.Clone(c.Args)

	if name := c.Args[0]; strings.HasPrefix(name, "<") && strings.HasPrefix(strings.TrimLeft(name[1:], " \t"), "/") {
		c.Shell, c.Path = true, "/bin/sh"
		return c, nil
	}
	name := c.Args[0]
	if !strings.Contains(name, "/") {
		if name, err = LookPath(name); errors.Is(err, fsguard.ErrHung) {
			return Command{}, err
		} else if err != nil {
			// The value in NAME=VALUE may be a password.
			name, _, _ := strings.Cut(c.Args[0], "=")
			return fail("cannot find %s in the path; give its full path (it is run directly, so shell syntax such as "+
				"`if` or VAR=1 needs /bin/sh -c '...')", name)
		}
	}
	return fsguard.Do(name, func() (Command, error) {
		found, path, err := locate(name)
		if err != nil {
			return fail("%v", err)
		}
		if d.KeepLinks {
			path = found
		}
		info, err := os.Stat(path)
		switch {
		case err != nil:
			return fail("cannot be accessed: %v; correct the path or the permissions above it", rootCause(err))
		case !info.Mode().IsRegular():
			return fail("%s is not an executable file; name a program", path)
		case !executable(info, uid, gid):
			return fail("%s is not executable for uid:gid %d:%d; run chmod +x on it or name another user", path, uid, gid)
		}
		c.Args[0], c.Path = found, path
		c.Shell = !recognised(path)
		return c, nil
	})
}

// LookPath is exec.LookPath with a timeout. It skips directories of PATH that hang, and
// returns fsguard.ErrHung if no other directory has the program.
func LookPath(name string) (string, error) {
	if strings.Contains(name, "/") {
		return fsguard.Do(name, func() (string, error) { return exec.LookPath(name) })
	}
	notFound := exec.ErrNotFound
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		if !filepath.IsAbs(dir) {
			continue
		}
		path, err := fsguard.Do(dir, func() (string, error) { return exec.LookPath(filepath.Join(dir, name)) })
		if err == nil {
			return path, nil
		}
		if errors.Is(err, fsguard.ErrHung) {
			notFound = err
		}
	}
	return "", notFound
}

// account returns the credentials for a command: its own user, else the default one, else
// keepalived_script, else the daemon's. It notes the home directory of a named user.
func (c *Command) account(d Defaults) (uid, gid uint32, groups []uint32, err error) {
	name, group := c.User, c.Group
	if name == "" {
		name, group = d.User, d.Group
	}
	if name == "" {
		if _, err := user.Lookup(DefaultUser); err != nil {
			return uint32(os.Geteuid()), uint32(os.Getegid()), []uint32{uint32(os.Getegid())}, nil
		}
		name = DefaultUser
	}
	u, err := user.Lookup(name)
	if err != nil {
		if u, err = user.LookupId(name); err != nil {
			return 0, 0, nil, fmt.Errorf("user %q does not exist; create it or name another", name)
		}
	}
	c.home = u.HomeDir
	group, all := strings.CutPrefix(group, ":")
	gidText := u.Gid
	if group != "" {
		g, err := user.LookupGroup(group)
		if err != nil {
			if g, err = user.LookupGroupId(group); err != nil {
				return 0, 0, nil, fmt.Errorf("group %q does not exist; create it or name another", group)
			}
		}
		gidText = g.Gid
	}
	u64, err1 := strconv.ParseUint(u.Uid, 10, 32)
	g64, err2 := strconv.ParseUint(gidText, 10, 32)
	if err := errors.Join(err1, err2); err != nil {
		return 0, 0, nil, fmt.Errorf("ids of user %q: %w", name, err)
	}
	uid, gid, groups = uint32(u64), uint32(g64), []uint32{uint32(g64)}
	if all || d.AllGroups {
		if groups, err = groupsOf(u); err != nil {
			return 0, 0, nil, fmt.Errorf("groups of user %q: %w", name, err)
		}
	}
	return uid, gid, groups, nil
}

// groupsOf returns all groups of a user, including the primary one.
func groupsOf(u *user.User) ([]uint32, error) {
	ids, err := u.GroupIds()
	if err != nil {
		return nil, err
	}
	groups := make([]uint32, 0, len(ids))
	for _, id := range ids {
		n, err := strconv.ParseUint(id, 10, 32)
		if err != nil {
			return nil, err
		}
		groups = append(groups, uint32(n))
	}
	return groups, nil
}

// locate returns the full path of the program as named and the file to run.
func locate(name string) (found, path string, err error) {
	found, err = filepath.Abs(name)
	if err != nil {
		return "", "", err
	}
	real, err := filepath.EvalSymlinks(found)
	dir, above := filepath.EvalSymlinks(filepath.Dir(found))
	if err = cmp.Or(err, above); err != nil {
		return "", "", fmt.Errorf("%s cannot be accessed: %w; correct the path", name, rootCause(err))
	}
	if filepath.Dir(real) == dir {
		return found, filepath.Join(dir, filepath.Base(found)), nil
	}
	return found, real, nil
}

// recognised reports whether the kernel can execute the file's format. An unreadable file is
// assumed to be valid, since the kernel needs no read permission for ELF.
func recognised(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return true
	}
	defer f.Close()
	head := make([]byte, 4)
	n, err := io.ReadFull(f, head)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, io.EOF) {
		return true
	}
	return bytes.HasPrefix(head[:n], []byte("#!")) || bytes.Equal(head[:n], []byte("\x7fELF"))
}

// rootCause strips the operation and path that the caller names itself.
func rootCause(err error) error {
	if pe, ok := errors.AsType[*os.PathError](err); ok {
		return pe.Err
	}
	return err
}

// execArgs is the argument vector for execve with extra words appended.
func (c Command) execArgs(extra []string) (path string, argv []string) {
	argv = slices.Concat(c.Args, extra)
	if !c.Shell {
		return c.Path, argv
	}
	if !strings.HasPrefix(argv[0], "<") {
		argv[0] = c.Path
	}
	return "/bin/sh", []string{"sh", "-c", shellLine(argv)}
}

// shellLine returns the text that keepalived passes to system(). A first word that is a redirection
// stays as it is, and all other words are quoted.
func shellLine(args []string) string {
	quoted := make([]string, len(args))
	for n, a := range args {
		quoted[n] = "'" + strings.ReplaceAll(a, "'", `'\''`) + "'"
	}
	if strings.HasPrefix(args[0], "<") {
		quoted[0] = args[0]
	}
	return strings.Join(quoted, " ")
}

// Security checks the path of a script that runs under uid as keepalived
// does: run as root, every part of the path must belong to root and must not
// be writable by others nor by a group other than root's, except directories
// with the sticky bit. For any other uid it returns nil. Symbolic links are
// followed first, since the followed path is what is run.
//
// With enable_script_security such a script is disabled; without it keepalived
// logs the violation and runs it (and -t exits with 6).
func Security(path string, uid uint32) error {
	if uid != 0 {
		return nil
	}
	abs, err := filepath.Abs(path)
	if err != nil {
		return fmt.Errorf("script %s: %w", path, err)
	}
	real, err := filepath.EvalSymlinks(abs)
	if err != nil {
		return fmt.Errorf("script '%s' cannot be accessed: %w; correct the path", path, rootCause(err))
	}
	for at := real; ; at = filepath.Dir(at) {
		info, err := os.Lstat(at)
		if err != nil {
			return fmt.Errorf("script '%s' cannot be accessed: %w; correct the path", path, rootCause(err))
		}
		if why, fix := weakness(at, info); why != "" {
			return fmt.Errorf("unsafe permissions found for script '%s': %s %s; %s", real, at, why, fix)
		}
		if at == "/" {
			return nil
		}
	}
}

// Check is Security for a resolved command, with a timeout (fsguard.ErrHung). A command that sh reads from a
// redirection has no file to check.
func (c Command) Check() error {
	if c.Shell && strings.HasPrefix(c.Args[0], "<") {
		return nil
	}
	_, err := fsguard.Do(c.Path, func() (struct{}, error) { return struct{}{}, Security(c.Path, c.UID) })
	return err
}

func weakness(path string, info os.FileInfo) (why, fix string) {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return "has an unknown owner", "move the script to a local file system"
	}
	sticky := info.IsDir() && info.Mode()&os.ModeSticky != 0
	perm := info.Mode().Perm()
	switch {
	case st.Uid != 0:
		return fmt.Sprintf("belongs to uid %d, not to root", st.Uid), "run: chown root " + path
	case perm&0o002 != 0 && !sticky:
		return "is writable by everybody", "run: chmod o-w " + path
	case perm&0o020 != 0 && st.Gid != 0 && !sticky:
		return fmt.Sprintf("is writable by group %d, not root's", st.Gid), "run: chmod g-w " + path
	}
	return "", ""
}

// executable reports whether uid and gid may execute the file. Root may if any execute bit is set.
func executable(info os.FileInfo, uid, gid uint32) bool {
	perm := info.Mode().Perm()
	st, ok := info.Sys().(*syscall.Stat_t)
	switch {
	case uid == 0 || !ok:
		return perm&0o111 != 0
	case st.Uid == uid:
		return perm&0o100 != 0
	case st.Gid == gid:
		return perm&0o010 != 0
	}
	return perm&0o001 != 0
}
