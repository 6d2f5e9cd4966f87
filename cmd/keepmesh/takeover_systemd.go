package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/guardian/node"
)

// alone keeps a job from spreading to the units that require or conflict with its unit.
const alone = "--job-mode=ignore-dependencies"

func systemctl(args ...string) (string, error) {
	out, err := exec.Command("systemctl", args...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func processArguments(pid string) ([]string, error) {
	line, err := os.ReadFile("/proc/" + pid + "/cmdline")
	if err != nil {
		return nil, err
	}
	return strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")[1:], nil
}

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

// replace stops a unit, changes the files, and starts and enables keepalived.service. If that fails,
// it restores the files and starts the first unit again.
//
// No unit may run while an alias is added or removed: on reloading, systemd would give one unit the
// saved state of the other.
func (t takeover) replace(running string, files hostFiles) error {
	bound, err := t.property(running, "BoundBy")
	if err != nil {
		return err
	}
	// systemd stops these together with the unit, whatever the job mode.
	dependents := slices.DeleteFunc(strings.Fields(bound), func(unit string) bool { return !t.active(unit) })
	previous := t.current(files)
	err = t.restartWith(files, keepalivedUnit)
	if err != nil {
		if again := t.restartWith(previous, running); again != nil {
			return fmt.Errorf("%w; the previous daemon IS NO LONGER RUNNING EITHER, because %w", err, again)
		}
		err = fmt.Errorf("%w; the previous daemon is running again, and `journalctl -u keepalived` has the cause", err)
	} else {
		err = t.run("enable", keepalivedUnit)
	}
	for _, unit := range dependents {
		err = errors.Join(err, t.run("start", unit))
	}
	return err
}

func (t takeover) restartWith(files hostFiles, unit string) error {
	if err := t.stopAndWrite(files); err != nil {
		return err
	}
	if err := t.run("start", unit); err != nil {
		return err
	}
	if !t.active(unit) { // systemctl reports success for a unit whose conditions are not met
		return fmt.Errorf("%s exited right after starting", unit)
	}
	return nil
}

func (t takeover) stopAndWrite(files hostFiles) error {
	// One of the units may not exist, which systemctl reports as an error.
	err := t.run("stop", alone, keepalivedUnit, keepmeshUnit)
	if err != nil && (t.active(keepalivedUnit) || t.active(keepmeshUnit)) {
		return err
	}
	return errors.Join(t.write(files), t.run("daemon-reload"))
}

// prepareTime is how long keepmesh may take to get ready, while keepalived keeps serving. It equals
// systemd's DefaultTimeoutStartSec.
const prepareTime = 90 * time.Second

// trial starts keepmesh.service beside keepalived until it has loaded the configuration, and stops it
// again. Meanwhile it waits for keepalived to exit, so it touches no address.
func (t takeover) trial() error {
	pid, err := t.property(keepalivedUnit, "MainPID")
	if err != nil || pid == "0" {
		return err
	}
	if err := t.after(pid); err != nil {
		return fmt.Errorf("making keepmesh wait for keepalived to exit: %w; run this as root", err)
	}
	defer func() {
		_, _ = t.systemctl("stop", alone, keepmeshUnit) // after a failure, the switch stops it
		_, _ = t.systemctl("reset-failed", keepmeshUnit)
		_ = t.after("")
	}()
	// Ignore the dependencies: they would stop keepalived, and the network is already up.
	said, err := t.systemctl("start", "--no-block", alone, keepmeshUnit)
	for end := time.Now().Add(prepareTime); err == nil; time.Sleep(5 * time.Millisecond) {
		said, err = t.systemctl("show", "--property=ActiveState,SubState,StatusText,Job", keepmeshUnit)
		switch {
		case strings.Contains(said, node.Waits+pid):
			return nil
		case err == nil && (!beginning().MatchString(said) || time.Now().After(end)):
			err = errors.New("it did not become ready")
		}
	}
	return fmt.Errorf("%s did not start (%w, %s), and %s keeps running; see journalctl -u %[1]s", keepmeshUnit, err, strings.Join(strings.Fields(said), " "), keepalivedUnit)
}

// beginning matches the properties of a unit that is starting or about to start.
var beginning = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?m)^(SubState=start|Job=[1-9].*)$`) })

func (t takeover) active(unit string) bool {
	_, err := t.systemctl("is-active", "--quiet", unit)
	return err == nil
}
