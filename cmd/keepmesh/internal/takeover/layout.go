package takeover

import (
	"fmt"
	"os"
	"strings"
)

// minSystemd is the first version that reads takeoverUnits.
const minSystemd = 240

// unitFiles are the paths of a switch in one directory of units.
type unitFiles struct{ unit, defaults, commands, alias string }

var (
	attachedFiles = unitFiles{unitCopy, defaultsFile, commandsFile, aliasLink}
	localFiles    = unitFiles{localUnitCopy, localDefaultsFile, localCommandsFile, localAliasLink}
)

// layout returns the files that a switch has on this host, and those that it replaces.
func (t takeover) layout() (own, other unitFiles) {
	if t.hasOldSystemd() {
		return localFiles, attachedFiles
	}
	return attachedFiles, localFiles
}

// hasOldSystemd reports whether systemd is known to be older than minSystemd.
func (t takeover) hasOldSystemd() bool {
	version, isKnown := t.systemdVersion()
	return isKnown && version < minSystemd
}

// canPropagateStops reports whether systemd is known to apply PropagatesStopTo= to a masked unit.
// Earlier versions lack the setting, and later ones may ignore the drop-ins of such a unit.
func (t takeover) canPropagateStops() bool {
	const first, last = 249, 255
	version, isKnown := t.systemdVersion()
	return isKnown && first <= version && version <= last
}

func (t takeover) systemdVersion() (version int, isKnown bool) {
	said, _ := t.systemctl("show", "--property=Version", "--value") // an error leaves no version
	_, err := fmt.Sscanf(said, "%d", &version)
	return version, err == nil
}

// checkLayout fails if systemd would find the files of a switch in neither directory at boot.
func (t takeover) checkLayout() error {
	mount := t.lateMount()
	if mount == "" || !t.hasOldSystemd() {
		return nil
	}
	return fmt.Errorf("nothing was done because the switch would not survive a reboot: %s is a separate mount, and systemd before %d does not read %s. "+
		"Use the drop-in keepalived.service.d/keepmesh.conf from the examples instead", mount, minSystemd, takeoverUnits)
}

// lateMount returns the mount below /usr that has localUnits, or "".
func (t takeover) lateMount() string {
	mounts, _ := os.ReadFile(t.root + "/proc/self/mounts") // without /proc, there is no systemd either
	for line := range strings.Lines(string(mounts)) {
		_, rest, _ := strings.Cut(line, " ")
		mount, _, _ := strings.Cut(rest, " ")
		if strings.HasPrefix(mount, "/usr/") && strings.HasPrefix(localUnits, mount+"/") {
			return mount
		}
	}
	return ""
}
