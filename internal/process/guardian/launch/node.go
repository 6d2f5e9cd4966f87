// Package launch is the composition root of the first process. It turns command line options into a
// running guardian.
package launch

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
)

// Waits starts the systemd status line of a daemon that waits for another one to exit.
const Waits = "waiting for the end of process "

// Options are the daemon's command line options.
type Options struct {
	ConfigFile string
	MeshFile   string // empty for plain keepalived behavior
	MeshLater  bool   // MeshFile may be missing, as an invitation can write it later
	NodeID     string // for @id lines; default: the mesh's node_name, or the host name
	RunDir     string // default: DefaultRunDir
	Given      Given

	NoVRRP   bool    // -C
	NoLVS    bool    // -P
	KeepVIPs bool    // -V
	KeepIPVS bool    // -I
	Umask    *uint32 // -u; if nil, the configuration's
	// SNMP enables all MIBs (-x). SNMPSocket, if set, is the master agent's socket (-A).
	SNMP       bool
	SNMPSocket string
	// MaskedDumps omits passwords from the dumps. It is off in keepalived mode, where scripts
	// expect the dumps of keepalived 2.2.7.
	MaskedDumps bool
	// OwnName means that the daemon does not run under keepalived's name; see config.Options.
	OwnName bool
	// Describe formats a problem for the log. The default is config.Problem.String.
	Describe func(config.Problem) string
	guardian.Surroundings

	claim *claim // of RunDir, if ChooseRunDir has made it
}

// keepalived's exit codes.
const (
	ExitOK         = 0
	ExitFatal      = 1
	ExitConfig     = 2
	ExitPermission = 4
	ExitNoConfig   = 6
)

// ErrConfig marks an invalid configuration, ErrNoConfig a missing one, and ErrPermission missing
// privileges.
var (
	ErrConfig     = errors.New("configuration")
	ErrNoConfig   = errors.New("no configuration file")
	ErrPermission = errors.New("not permitted")
)

// configError is an ErrConfig that does not add a prefix to its text.
type configError struct{ error }

func (configError) Is(target error) bool { return target == ErrConfig }
func (e configError) Unwrap() error      { return e.error }

// missingFileError is an ErrNoConfig for the file with this name.
type missingFileError string

func (e missingFileError) Error() string      { return string(e) + " does not exist" }
func (missingFileError) Is(target error) bool { return target == ErrNoConfig }

func misconfigured(format string, args ...any) error { return configError{fmt.Errorf(format, args...)} }

// ExitCode returns keepalived's exit code for an error from Run.
func ExitCode(err error) int {
	switch {
	case err == nil:
		return ExitOK
	case errors.Is(err, ErrNoConfig):
		return ExitNoConfig
	case errors.Is(err, ErrConfig), errors.Is(err, guardian.ErrContradiction):
		return ExitConfig
	case errors.Is(err, ErrPermission):
		return ExitPermission
	}
	return ExitFatal
}

// Run runs the daemon until it is told to stop or fails.
func Run(opt Options) error {
	if err := permitted(); err != nil {
		return err
	}
	opt.Inherit()
	opt.RunDir = cmp.Or(opt.RunDir, DefaultRunDir())
	if err := MakeRunDir(opt.RunDir); err != nil {
		return fmt.Errorf("creating the run directory: %w; choose another with --run-dir", err)
	}
	dir := opt.lockRunDir()
	defer vacate(opt.RunDir)
	defer dir.release()
	recordIdentity := func() {
		if err := opt.identity().recordIn(opt.RunDir, 0o644); err != nil {
			opt.Log.Debug("cannot record which daemon uses the run directory", "err", err)
		}
	}
	if opt.Inherited != nil {
		go recordIdentity() // the configuration file may be on a hung file system
	}
	l := newLoader(opt)
	l.dataDirs = &dataDirLocks{}
	l.gate = &gateOwner{record: recordIn(opt.RunDir), runDir: opt.RunDir}
	return guardian.Run(guardian.Options{
		Surroundings: opt.Surroundings, TextSize: opt.textSize(), Again: l.again,
		// Children run this process's binary even if an upgrade has replaced the file, because two
		// releases could misread each other's messages.
		Program: "/proc/self/exe",
		Turn: func(stop <-chan struct{}) bool {
			return turn(turnFile, stop, func(pid string) {
				opt.Log.Info("waiting for the previous daemon to exit", "pid", pid)
				_ = opt.Manager.Status(Waits + pid)
			})
		},
		Alone: func() error {
			err := dir.alone()
			if err == nil {
				recordIdentity()
			}
			return err
		},
		Load:     l.load,
		Refresh:  l.refresh,
		Resume:   l.resume,
		Describe: opt.describe,
		Unedited: l.unedited,
		Record:   l.gate,
		Purge: func(v *settings.VRRP) (int, error) {
			h, wrongRecord := recordIn(opt.RunDir).read()
			h.Virtuals = append(h.Virtuals, holdingsOf(v).Virtuals...)
			n, err := h.purge(instancesOf(v)...)
			return n, errors.Join(err, wrongRecord)
		},
		Silence: func(v *settings.VRRP, silent func()) error {
			h := &holdings{}
			if v != nil {
				h = holdingsOf(v)
			}
			return h.silence(l.gate.id, v != nil, silent)
		},
	})
}

// lockRunDir takes the shared lock of the run directory.
func (opt *Options) lockRunDir() (dir *claim) {
	var err error
	dir = opt.claim
	if dir != nil {
		err = dir.share()
	} else {
		dir, err = claimRunDir(opt.RunDir)
	}
	if err != nil {
		opt.Log.Warn("cannot lock the run directory, so keepmesh purge cannot detect this daemon", "dir", opt.RunDir, "err", err)
	}
	if isSiblingDir(opt.RunDir) {
		opt.Log.Info("this is not the host's main daemon, so commands reach it with --run-dir", "dir", opt.RunDir)
	}
	return dir
}

// newLoader returns the loader of a daemon, and reads the host name unless that is inherited.
func newLoader(opt Options) *loader {
	l := &loader{opt: opt, log: opt.Log, again: wakeup.New()}
	if state := opt.Inherited; state != nil && state.Loaded != nil {
		l.host = state.Loaded.Host
	} else {
		l.host, _ = os.Hostname() // without one, no @id line matches
	}
	return l
}

// textSize returns the approximate size of the first configuration in bytes.
func (opt *Options) textSize() (size int) {
	if opt.Inherited != nil {
		for _, f := range opt.Inherited.Config.Files {
			size += len(f.Text)
		}
	} else if st, err := os.Stat(opt.ConfigFile); err == nil {
		size = int(st.Size())
	}
	return size
}

// permitted checks the required capabilities, to give one clear error instead of many later ones.
func permitted() error {
	hdr := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	if err := unix.Capget(&hdr, &data[0]); err != nil {
		return nil // unknown; later system calls will report it
	}
	var missing []string
	for _, c := range []struct {
		bit  uint
		name string
	}{{unix.CAP_NET_ADMIN, "CAP_NET_ADMIN"}, {unix.CAP_NET_RAW, "CAP_NET_RAW"}} {
		if data[c.bit/32].Effective&(1<<(c.bit%32)) == 0 {
			missing = append(missing, c.name)
		}
	}
	if len(missing) > 0 && os.Geteuid() == 0 {
		return fmt.Errorf("root may not change addresses or open raw sockets here (missing %s); start a container with "+
			"--cap-add NET_ADMIN --cap-add NET_RAW, and add BPF, SYS_ADMIN, SYS_NICE and IPC_LOCK for fencing and quick failovers (%w)",
			strings.Join(missing, " and "), ErrPermission)
	}
	if len(missing) > 0 {
		return fmt.Errorf("this user may not change addresses or open raw sockets (missing %s); run it as root, or give "+
			"the service AmbientCapabilities=CAP_NET_ADMIN CAP_NET_RAW (%w)",
			strings.Join(missing, " and "), ErrPermission)
	}
	return nil
}
