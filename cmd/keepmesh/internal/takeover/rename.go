package takeover

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file converts a host that runs keepmesh.service as a unit of its own, without a restart.
//
// On reloading, systemd restores each loaded unit's state by its name. A running keepmesh.service can
// therefore become keepalived.service, but only while systemd has no state for that name. systemd keeps
// a stopped unit loaded as long as another unit refers to it.

const (
	leftoversUnit = "keepmesh-leftovers.service"
	exclusiveUnit = "keepmesh-exclusive.service"
)

// referringUnits are keepmesh's units that refer to keepalived.service.
var referringUnits = []string{KeepmeshUnit, leftoversUnit, exclusiveUnit}

// renameOrRestart makes the running keepmesh.service a name of keepalived.service. It restarts the
// daemon only if systemd keeps keepalived.service loaded.
func (t takeover) renameOrRestart(h hostState) error {
	isUnloaded, err := t.unloadKeepalived()
	if err != nil {
		return errors.Join(err, t.cancelUnload())
	}
	if !isUnloaded {
		if err := t.cancelUnload(); err != nil {
			return err
		}
		fmt.Fprintln(t.out, "note: restarting keepmesh, because another unit refers to keepalived.service or it is enabled")
		return t.restartAsKeepmesh(h, t.filesForKeepmesh(h))
	}
	if err := t.writeAndReload(t.filesForKeepmesh(h)); err != nil {
		return err
	}
	if pid, _ := t.daemonOf(KeepalivedUnit, true); pid != h.pid {
		return fmt.Errorf("systemd no longer knows keepmesh's process; run `kill %s`, and then `systemctl start keepmesh`", h.pid)
	}
	fmt.Fprintln(t.out, "note: the daemon was not restarted; it gets keepalived's options, process name and pid files at the unit's next start")
	return nil
}

// unloadKeepalived hides keepmesh's units behind temporary copies that do not refer to
// keepalived.service, and reports whether systemd has then unloaded it.
func (t takeover) unloadKeepalived() (bool, error) {
	var copies hostFiles
	for _, unit := range referringUnits {
		fragment, err := t.property(unit, "FragmentPath")
		if err != nil {
			return false, err
		}
		if fragment != "" && !t.exists(runtimeUnits+unit) {
			text := generatedHeader + withoutDependenciesOn(KeepalivedUnit, t.read(fragment).text)
			copies.set(runtimeUnits+unit, hostFile{text: text, mode: 0o644})
		}
	}
	_, _ = t.systemctl("reset-failed", KeepalivedUnit) // it fails for a unit that is not loaded
	if err := t.writeAndReload(copies); err != nil {
		return false, err
	}
	loaded, err := t.systemctl("list-units", "--all", "--no-legend", KeepalivedUnit) // unlike show, it loads no unit
	return err == nil && loaded == "", nil
}

// cancelUnload removes the copies of unloadKeepalived, unless they hide an alias that a killed takeover
// has left in localUnits. That alias may appear only after a stop.
func (t takeover) cancelUnload() error {
	if t.isAlias(localAliasLink) {
		return nil
	}
	return t.writeAndReload(t.withoutTemporaryUnits())
}

// withoutTemporaryUnits returns the changes that remove the copies of unloadKeepalived.
func (t takeover) withoutTemporaryUnits() (files hostFiles) {
	for _, unit := range referringUnits {
		t.removeGenerated(&files, runtimeUnits+unit)
	}
	return files
}

// withoutDependenciesOn removes a unit from the conflicts and the ordering in the text of another.
func withoutDependenciesOn(unit, text string) string {
	var kept strings.Builder
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(line, "=")
		if slices.Contains([]string{"Conflicts", "After", "Before"}, key) {
			others := slices.DeleteFunc(strings.Fields(value), func(name string) bool { return name == unit })
			line = key + "=" + strings.Join(others, " ") + "\n"
		}
		kept.WriteString(line)
	}
	return kept.String()
}
