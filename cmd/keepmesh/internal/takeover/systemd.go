package takeover

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
)

// alone keeps a job from spreading to the units that require or conflict with its unit.
const alone = "--job-mode=ignore-dependencies"

func runProgram(program string, args ...string) (string, error) {
	out, err := exec.Command(program, args...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (t takeover) systemctl(args ...string) (string, error) { return t.command("systemctl", args...) }

// run runs systemctl for its effect.
func (t takeover) run(args ...string) error {
	if said, err := t.systemctl(args...); err != nil {
		return fmt.Errorf("`systemctl %s` failed (%s)", strings.Join(args, " "), cmp.Or(said, err.Error()))
	}
	return nil
}

// property returns the values of a unit's properties, whose names are separated by commas.
func (t takeover) property(unit, names string) (string, error) {
	value, err := t.systemctl("show", "--property="+names, "--value", unit)
	if err != nil {
		return "", fmt.Errorf("querying systemd for %s: %w (%s)", unit, err, value)
	}
	return value, nil
}

// replace stops the running unit, changes the files, starts keepalived.service, and verifies that it
// works as before. Otherwise it writes the files of undo, and starts the first unit again.
func (t takeover) replace(h hostState, files, undo hostFiles) error {
	running := cmp.Or(h.unit, KeepalivedUnit)
	bound, err := t.property(running, "BoundBy")
	if err != nil {
		return err
	}
	// systemd stops these together with the unit, whatever the job mode.
	dependents := slices.DeleteFunc(strings.Fields(bound), func(unit string) bool { return !t.active(unit) })
	active := t.activeConfig(h)
	before := t.baseline(h, active)
	cancel, err := t.ifKilled(slices.Concat([]string{"start", running}, dependents)...)
	if err != nil {
		return err
	}
	defer cancel()

	advice := "`journalctl -u keepalived` has the cause"
	err = t.restartWith(h, files, KeepalivedUnit, dependents)
	if err == nil {
		t.awaitStartupDelay(active)
		err = t.verify(before, active)
		if err == nil {
			return nil
		}
		if t.anyway && t.active(KeepalivedUnit) {
			fmt.Fprintf(t.out, "warning: after the switch, %v; %s\n", err, advice)
			return nil
		}
		err = fmt.Errorf("the switch was undone, because afterwards %w", err)
		advice += ". If that is expected, as for a check that passes only on the holder, add --anyway"
	}
	if again := t.restartWith(h, undo, running, dependents); again != nil {
		return fmt.Errorf("%w; the previous daemon IS NO LONGER RUNNING EITHER, because %w", err, again)
	}
	return fmt.Errorf("%w; the previous daemon is running again, and %s", err, advice)
}

// activeConfig returns the parts of the configuration that the unit runs, or nil if it cannot be read.
func (t takeover) activeConfig(h hostState) *config.Config {
	var version pushedVersion
	if h.isKeepmesh {
		version, _ = t.pushed() // the file is the next best source
	}
	version.keepalivedID = h.options.Node.NodeID
	c := version.load(t.root + h.options.Node.ConfigFile)
	if c != nil && h.options.Node.NoVRRP {
		c.Instances = nil
	}
	if c != nil && h.options.Node.NoLVS {
		c.VirtualServers = nil
	}
	return c
}

func (t takeover) restartWith(h hostState, files hostFiles, unit string, dependents []string) error {
	if err := t.stopAndWrite(files); err != nil {
		return err
	}
	t.removeStalePIDFiles(h.options)
	if err := t.run("start", unit); err != nil {
		return err
	}
	if !t.active(unit) { // systemctl reports success for a unit whose conditions are not met
		return fmt.Errorf("%s exited right after starting", unit)
	}
	for _, dependent := range dependents {
		if err := t.run("start", dependent); err != nil {
			fmt.Fprintf(t.out, "warning: %v\n", err)
		}
	}
	return nil
}

// removeStalePIDFiles deletes the files of a killed daemon, which SELinux may forbid the other one to open.
func (t takeover) removeStalePIDFiles(options *Options) {
	for _, name := range []string{
		cmp.Or(options.Node.PIDFile, "/run/keepalived.pid"), cmp.Or(options.Node.VRRPPIDFile, "/run/vrrp.pid"),
		cmp.Or(options.Node.ControlPIDFile, "/run/checkers.pid"),
	} {
		if pid, err := strconv.Atoi(strings.TrimSpace(t.read(name).text)); err == nil && !t.exists("/proc/"+strconv.Itoa(pid)) {
			_ = os.Remove(t.root + name) // the daemon reports a file that it cannot replace
		}
	}
}

// stopAndWrite stops both units first. If two loaded units become one, systemd gives it the saved state
// of either on reloading.
func (t takeover) stopAndWrite(files hostFiles) error {
	// One of the units may not exist, which systemctl reports as an error.
	err := t.run("stop", alone, KeepalivedUnit, KeepmeshUnit)
	if err != nil && (t.active(KeepalivedUnit) || t.active(KeepmeshUnit)) {
		return err
	}
	return t.writeAndReload(files)
}

func (t takeover) writeAndReload(files hostFiles) error {
	return errors.Join(t.write(files), t.run("daemon-reload"))
}

// prepareTime is how long keepmesh may take to get ready, while keepalived keeps serving. It equals
// systemd's DefaultTimeoutStartSec.
const prepareTime = 90 * time.Second

// trial starts keepmesh.service beside keepalived until its processes run, and stops it
// again. Meanwhile it waits for keepalived to exit, so it touches no address.
func (t takeover) trial(pid string) error {
	if pid == "" {
		return nil
	}
	cancel, err := t.ifKilled("stop", alone, KeepmeshUnit)
	if err != nil {
		return err
	}
	defer cancel()
	if err := t.after(pid); err != nil {
		return fmt.Errorf("making keepmesh wait for keepalived to exit: %w; run this as root", err)
	}
	defer func() {
		_, _ = t.systemctl("stop", alone, KeepmeshUnit) // after a failure, the switch stops it
		_, _ = t.systemctl("reset-failed", KeepmeshUnit)
		_ = t.after("")
	}()
	// Ignore the dependencies: they would stop keepalived, and the network is already up.
	said, err := t.systemctl("start", "--no-block", alone, KeepmeshUnit)
	for end := time.Now().Add(prepareTime); err == nil; time.Sleep(5 * time.Millisecond) {
		said, err = t.systemctl("show", "--property=ActiveState,SubState,StatusText,Job", KeepmeshUnit)
		switch {
		case strings.Contains(said, launch.Waits+pid):
			return nil
		case err == nil && (!beginning().MatchString(said) || time.Now().After(end)):
			err = errors.New("it did not become ready")
		}
	}
	return fmt.Errorf("%s did not start (%w, %s), and %s keeps running; see journalctl -u %[1]s", KeepmeshUnit, err, strings.Join(strings.Fields(said), " "), KeepalivedUnit)
}

// beginning matches the properties of a unit that is starting or about to start.
var beginning = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?m)^(SubState=start|Job=[1-9].*)$`) })

func (t takeover) active(unit string) bool {
	_, err := t.systemctl("is-active", "--quiet", unit)
	return err == nil
}
