package guardian

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/restart"
)

// Origin is how the guardian was started, and so how a restart starts the next one.
type Origin struct {
	// Program is the path at which the binary is installed. Symbolic links in it are not resolved,
	// because an upgrade may change them.
	Program   string
	Args, Env []string
	Dir       string
	// FlushLog, if not nil, writes the queued log lines, which an exec would lose.
	FlushLog func()
}

// CurrentOrigin describes this process. Call it before the environment or the working directory
// changes.
func CurrentOrigin() Origin {
	o := Origin{Program: installedPath(), Args: os.Args, Env: os.Environ()}
	o.Dir, _ = os.Getwd() // without one, no relative path can be in use
	o.Unset(restart.Variable)
	return o
}

// installedPath returns the path by which the running binary was found.
func installedPath() string {
	resolved, _ := os.Executable() // if it is unknown, a restart reports the empty path
	path, err := exec.LookPath(os.Args[0])
	if err == nil {
		path, err = filepath.Abs(path)
	}
	if err != nil {
		return resolved
	}
	named, err := os.Stat(path)
	if running, _ := os.Stat("/proc/self/exe"); err != nil || running == nil || !os.SameFile(named, running) {
		return resolved
	}
	return path
}

// Unset removes a variable from the next guardian's environment.
func (o *Origin) Unset(name string) {
	o.Env = slices.DeleteFunc(slices.Clone(o.Env), func(v string) bool { return strings.HasPrefix(v, name+"=") })
}

// Set sets a variable in the next guardian's environment.
func (o *Origin) Set(name, value string) {
	o.Unset(name)
	o.Env = append(o.Env, name+"="+value)
}

// exec replaces this process with a binary, and passes it the state unless that is nil. It returns
// only if that fails, with errTold if a stop signal has arrived first.
func (o Origin) exec(binary string, state *restart.Daemon, signals *Signals) error {
	if state != nil {
		file, err := restart.Write(state)
		if err != nil {
			return err
		}
		defer file.Close()
		if _, err := unix.FcntlInt(file.Fd(), unix.F_SETFD, 0); err != nil {
			return fmt.Errorf("passing on the state: %w", err)
		}
		o.Set(restart.Variable, strconv.Itoa(int(file.Fd())))
	}
	if here, err := os.Getwd(); err == nil && o.Dir != "" && os.Chdir(o.Dir) == nil {
		defer func() { _ = os.Chdir(here) }()
	}
	if o.FlushLog != nil {
		o.FlushLog()
	}
	pending, restore, err := signals.suspend()
	defer restore()
	if err != nil {
		return err
	}
	if state != nil && len(pending) > 0 {
		o.Set(restart.SignalsVariable, signalNumbers(pending))
	}
	return fmt.Errorf("executing %s: %w", binary, syscall.Exec(binary, o.Args, o.Env))
}
