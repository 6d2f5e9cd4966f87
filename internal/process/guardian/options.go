package guardian

import (
	"log/slog"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
	"github.com/keepmesh/keepmesh/internal/util/sdnotify"
)

// Version is a loaded configuration, translated for the child processes.
type Version struct {
	VRRP    settings.VRRP
	Control settings.Control
	Summary string // "3 instances, 2 problems"
	// Problems lists the first of the problems that Summary counts, except those in Mistakes.
	Problems []string
	// Mistakes lists the parts that keep their previous configuration, because an error in the file
	// would have removed an address or a server.
	Mistakes  []ipc.ConfigError
	Known     map[string]bool // keys of the errors that removed nothing, which the next reload ignores
	Errors    int             // how many errors the configuration has
	ChildWait time.Duration   // how long a child may take to exit (child_wait_time)
	// run before the first child starts, and after the last one exits
	Startup, Shutdown *settings.Once
	Reload            Reload
	ProcessName       string // the guardian's process name; empty leaves it unchanged
	// Loaded is what the version was built from, for a restart. Facts replaces the field of that name.
	Loaded restart.Loaded
	Facts  *facts.Set
	// CheckSubnets compares the interfaces that subnets stand for with the host. It is nil if no instance
	// has a subnet, or a cloud address that seems to be the node's own. Any goroutine may call it.
	CheckSubnets func() SubnetCheck
}

// SubnetCheck is the result of Version.CheckSubnets.
type SubnetCheck struct {
	IsStale bool              // the version needs Options.Refresh
	Chosen  map[string]string // the interface that each subnet should stand for now
	// Warnings has a sentence for each subnet whose interface a new start of the daemon would not choose.
	Warnings []string
}

// Reload holds a configuration's settings for the next reload.
type Reload struct {
	// Check rejects the reload for any problem that keepalived reports, and writes the problems to
	// CheckLog (reload_check_config).
	Check    bool
	CheckLog string
	File     string // an empty file that exists while the configuration is read (reload_file)
	TimeFile string // a file with the time of the next reload; daily with Repeat
	Repeat   bool
}

// Options connect the guardian to the configuration loader and the kernel.
type Options struct {
	// Load reads the configuration. running is the active one, or nil at startup. An error at
	// startup ends the daemon; on a reload it keeps the running configuration.
	Load func(running *Version) (*Version, error)
	// Refresh builds a stale version again from its own text, with the current interfaces. It ignores
	// edits of the files, since nobody has asked for a reload.
	Refresh func(running *Version) (*Version, error)
	// Purge removes the addresses of a version from the kernel, after its vrrp
	// process died without doing so.
	Purge func(*settings.VRRP) (int, error)
	// Silence is called after Purge. It gates those of the host's own addresses that need a lease
	// under v, until another vrrp process takes charge. If v is nil no process will, and everything
	// is ungated. It calls silent as soon as the gate is in that state, and may continue
	// afterwards.
	Silence func(v *settings.VRRP, silent func()) error

	// Turn waits until no other daemon serves this host's addresses. It returns false if stop was
	// closed first.
	Turn func(stop <-chan struct{}) bool

	// Alone fails if another daemon is running whose addresses this one would remove.
	Alone func() error

	// Again, if not nil, triggers a reload because the active configuration has changed without a
	// signal.
	Again <-chan struct{}

	// Describe returns the state for a restart.
	Describe func(running *Version) *restart.Daemon
	// Resume replaces the first Load after a restart, and returns the version that Inherited
	// describes. outdated asks for a reload. If it returns a version together with an error, that
	// version cannot continue with the state of the running children.
	Resume func() (v *Version, outdated bool, err error)
	// Unedited fails if a startup would find another configuration in the files. It is called on
	// another goroutine than Load.
	Unedited func(running *Version) error

	Record   Record // survives the daemon; may be nil
	Program  string // the executable of the children
	TextSize int    // approximate number of bytes that Load will read
	Surroundings
}

// Surroundings are the options that come from the caller and not from the configuration.
type Surroundings struct {
	Args []string // argv of the children; if nil, this process's name and their role
	Env  []string // additional environment of the children
	// discard the children's output, because a caller waits for this process's output to close
	Mute                                 bool
	PIDFile, VRRPPIDFile, ControlPIDFile string
	NoRespawn                            bool
	NoInterrupt                          bool // SIGINT does not stop the daemon
	// Ready is called once, when both processes have applied the configuration.
	Ready   func()
	Manager *sdnotify.Notifier // the service manager; nil if there is none
	Log     *slog.Logger

	Origin Origin
	// Inherited is the state of the previous guardian after a restart, and otherwise nil.
	Inherited *restart.Daemon
	// Signals are the result of Heed.
	Signals *Signals
}

// Record lists what a daemon may have added to the kernel, so that its successor can clean up if
// all its processes were killed.
type Record interface {
	// Left reports whether a record exists, which means that a daemon did not exit cleanly.
	Left() bool
	Write(v *settings.VRRP) error
	Purge() (removed int, err error)
	Remove()
}

// FileError is an error from [Options.Load] that is caused by a line of a configuration file.
type FileError struct {
	File string
	Err  error
}

// Error returns the text of Err, which already names the file and the line.
func (e *FileError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *FileError) Unwrap() error { return e.Err }
