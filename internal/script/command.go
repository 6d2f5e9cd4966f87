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

	"github.com/keepmesh/keepmesh/internal/util/account"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// Command is one script of the configuration.
type Command struct {
	Line string // the text of the configuration, for logs
	// Args are its words. Args[0] is the program as written; Resolve replaces
	// it by the full path found.
	Args []string
	// User and Group are names as configured. An empty User means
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
	Input  []byte   // its standard input; nil for /dev/null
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
}

// Defer returns a command that can be started although Resolve or Check has failed with
// fsguard.ErrHung. Each run resolves it anew, and times out while the file system or the user
// directory hangs.
// With Defaults.Secure, a run fails if Check does.
func (c Command) Defer(d Defaults) Command {
	c.deferred = &deferred{d}
	return c
}

func (c Command) resolveDeferred() (Command, error) {
	d := c.deferred
	c.deferred = nil
	c, err := c.Resolve(d.defaults)
	if err == nil && d.defaults.Secure {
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
	Secure      bool   // enable_script_security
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
	err := c.resolveAccount(d)
	if cause := errors.Unwrap(err); cause != nil && c.User != "" {
		// The names may be the arguments of a command without quotes.
		err = fmt.Errorf("its user or group %w", cause)
	}
	if errors.Is(err, account.ErrUnavailable) {
		return Command{}, err
	}
	if err != nil {
		return fail("%v; create it or name another", err)
	}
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
			return fail("cannot find %s in the path; give its full path (it is run directly, so shell syntax such as "+
				"`if` or VAR=1 needs /bin/sh -c '...')", missingName(c.Args[0]))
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
		case !executable(info, c.UID, c.GID):
			return fail("%s is not executable for uid:gid %d:%d; run chmod +x on it or name another user", path, c.UID, c.GID)
		}
		c.Args[0], c.Path = found, path
		c.Shell = !recognised(path)
		return c, nil
	})
}

// missingName names a program that was not found. The word may really be NAME=VALUE, a URL or a whole
// command line, whose rest may be a password.
func missingName(word string) string {
	if at := strings.IndexAny(word, "=: \t"); at >= 0 {
		return word[:at]
	}
	return word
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

// locate returns the full path of the program as named and the file to run.
func locate(name string) (found, path string, err error) {
	found, err = filepath.Abs(name)
	if err != nil {
		return "", "", err
	}
	real, err := filepath.EvalSymlinks(found)
	dir, above := filepath.EvalSymlinks(filepath.Dir(found))
	if err = cmp.Or(err, above); err != nil {
		return "", "", fmt.Errorf("%s cannot be accessed: %w; correct the path", missingName(name), rootCause(err))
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
