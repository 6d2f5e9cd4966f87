package launch

import (
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// Several daemons can run in one network namespace, as with keepalived. The first gets the usual run
// directory, where commands look for it. Each sibling gets a subdirectory that is named after its pid file.

const (
	siblingPrefix = "daemon-"
	// choiceLockName is the file in the usual directory whose lock lets one daemon choose at a time.
	choiceLockName = "choice.lock"
	choiceLockTime = 10 * time.Second
	defaultTable   = "keepalived" // the name of the nftables tables, unless the configuration has another
)

// ChooseRunDir sets RunDir to the usual directory, or to a subdirectory if that belongs to another daemon.
// A daemon that runs beside the host's cluster leaves the usual one to the member. PIDFile must be set.
func (opt *Options) ChooseRunDir(usual string, role Role) {
	id := opt.identity()
	own := siblingDir(usual, id.PIDFile)
	opt.RunDir = own
	// A daemon that was killed in its subdirectory finds its leftovers only there.
	if _, wasThere := readIdentity(own); wasThere || role == Standalone {
		return
	}
	opt.RunDir = usual
	if MakeRunDir(usual) != nil {
		return // Run reports it
	}
	unlock := lockChoice(usual)
	defer unlock()
	for _, dir := range RunDirsIn(usual) {
		if isInUse(dir) && !opt.mayRunBeside(dir, usual) {
			opt.RunDir = dir // where Run refuses it
			return
		}
	}
	if isInUse(usual) {
		opt.RunDir = own
		return
	}
	opt.claim, _ = claimRunDir(usual) // Run tries again and reports an error
	_ = id.recordIn(usual, 0o644)     // the same
}

// isInUse is Occupied, but also covers the moment in which a restart in place releases the lock.
func isInUse(dir string) bool { return Occupied(dir) || hasAPI(dir) }

// mayRunBeside reports whether something sets this daemon apart from the one that runs in dir.
func (opt *Options) mayRunBeside(dir, usual string) bool {
	first, isRecorded := readIdentity(dir)
	if !isRecorded {
		first = identity{ConfigFile: config.DefaultFile}
	}
	if opt.identity().duplicates(first) {
		return false
	}
	ours, theirs := servedBy(config.File(opt.ConfigFile), opt.NodeID), servedBy(config.File(first.ConfigFile), first.NodeID)
	if opt.Given.isApartFrom(first, ours, theirs) {
		return true
	}
	// At boot, the daemon with a pid file or an instance name of its own may be the first to start.
	defaults := []string{"", "/run/keepalived.pid", "/run/keepalived/keepalived.pid", usual + "/keepalived.pid", usual + "/keepmesh.pid"}
	isFirstApart := !slices.Contains(defaults, first.PIDFile) || theirs.instance != ours.instance
	wouldCompete := !first.NoVRRP && !opt.NoVRRP && ours.sharedWith(theirs).IsValid()
	return isFirstApart && !wouldCompete
}

// RunDirsIn returns the usual run directory, and then those of the siblings.
func RunDirsIn(usual string) []string {
	dirs := []string{usual}
	entries, _ := os.ReadDir(usual) // it may not exist
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), siblingPrefix) {
			dirs = append(dirs, filepath.Join(usual, e.Name()))
		}
	}
	return dirs
}

// lockChoice lets one daemon choose at a time. Without the lock, claim.alone still refuses a second daemon.
func lockChoice(usual string) (unlock func()) {
	const maxOpens = 20 // each daemon that was faster has removed the file
	path := filepath.Join(usual, choiceLockName)
	for range maxOpens {
		fd, err := safepath.Open(path, unix.O_RDWR|unix.O_CREAT, 0o600)
		if err != nil {
			break
		}
		err = flock(fd).take(unix.LOCK_EX, choiceLockTime)
		if err == nil && flock(fd).isLinked() {
			return func() {
				_ = safepath.Remove(path) // a file that is left does no harm
				_ = unix.Close(fd)
			}
		}
		_ = unix.Close(fd)
		if err != nil {
			break
		}
	}
	return func() {}
}

func siblingDir(usual, pidFile string) string {
	const maxNameLength = 24 // the path of the API socket is limited to 108 bytes
	name := strings.TrimSuffix(filepath.Base(pidFile), ".pid")
	return filepath.Join(usual, fmt.Sprintf("%s%.*s-%s", siblingPrefix, maxNameLength, name, shortHash(pidFile)))
}

func shortHash(text string) string {
	h := fnv.New32a()
	_, _ = h.Write([]byte(text)) // cannot fail
	return fmt.Sprintf("%08x", h.Sum32())
}

// isSiblingDir reports whether a run directory is a result of siblingDir.
func isSiblingDir(dir string) bool {
	isBelowUsual := strings.HasPrefix(filepath.Base(filepath.Dir(dir)), "keepmesh") || filepath.Dir(dir) == DefaultRunDir()
	return isBelowUsual && strings.HasPrefix(filepath.Base(dir), siblingPrefix)
}

// tableName returns the name of a daemon's nftables tables. Siblings would overwrite each other's rules.
func tableName(configured, runDir string) string {
	if configured == defaultTable && isSiblingDir(runDir) {
		return configured + "_" + shortHash(runDir)
	}
	return configured
}

// RunDirOf returns the run directory of the daemon for a configuration file. That is the usual one, unless
// a sibling has the file.
func RunDirOf(usual, configFile string) string {
	for _, dir := range RunDirsIn(usual) {
		if id, isRecorded := readIdentity(dir); isRecorded && isSameFile(id.ConfigFile, absolute(configFile)) {
			return dir
		}
	}
	return usual
}

// MainRunDir returns the run directory of the daemon that commands reach by default. That is the one for the
// default file, unless it runs beside the member of a cluster.
func MainRunDir(usual string) string {
	dir := RunDirOf(usual, config.DefaultFile)
	if id, _ := readIdentity(dir); id.NoMesh && exists(config.DefaultMeshFile) {
		return usual
	}
	return dir
}

// vacate removes the identity from a run directory, unless a daemon runs there or has left something in
// the kernel. It also removes a sibling's directory, if that is empty then.
func vacate(dir string) {
	if Occupied(dir) || recordIn(dir).Left() {
		return
	}
	_ = safepath.Remove(filepath.Join(dir, identityName)) // it may not exist
	if isSiblingDir(dir) {
		_ = os.Remove(dir)
	}
}
