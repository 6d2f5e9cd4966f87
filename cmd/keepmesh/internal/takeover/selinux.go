package takeover

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// selinuxEnforceFile exists while SELinux is enabled, and contains 1 while it is enforcing.
const selinuxEnforceFile = "/sys/fs/selinux/enforce"

// writeSELinuxNote prints a note if the given file of selinuxfs says that SELinux is enforcing.
func writeSELinuxNote(w io.Writer, enforce string) {
	if text, _ := os.ReadFile(enforce); strings.TrimSpace(string(text)) == "1" { // there is no file without SELinux
		fmt.Fprintln(w, "note: keepmesh has no SELinux policy, so it runs unconfined where keepalived may be confined")
	}
}

// selinuxRule labels takeover's directory like the vendor's, also when the whole disk is relabelled.
// `semanage fcontext --add --equal` writes the same line, but many hosts lack that program.
var selinuxRule = filepath.Clean(takeoverUnits) + " /usr/lib/systemd/system\n"

// selinuxRules returns the changes that add selinuxRule to each installed policy, or remove it.
func (t takeover) selinuxRules(isWanted bool) (files hostFiles) {
	dirs, _ := filepath.Glob(t.root + "/etc/selinux/*/contexts/files") // the pattern is valid
	for _, dir := range dirs {
		name := strings.TrimPrefix(dir, t.root) + "/file_contexts.subs"
		rules := t.read(name)
		if hasRule := strings.Contains(rules.text, selinuxRule); hasRule == isWanted || rules.link != "" {
			continue
		}
		if isWanted {
			files.set(name, hostFile{text: selinuxRule + rules.text, mode: 0o644})
		} else {
			files.set(name, hostFile{text: strings.Replace(rules.text, selinuxRule, "", 1), mode: rules.mode})
		}
	}
	return files
}

// labelUnitDirectory gives the directory of takeover's units its SELinux label before any unit is written
// there. New files inherit that label. With the parent's, nobody may start, stop or query the unit.
func (t takeover) labelUnitDirectory(dir string) error {
	if !t.exists(selinuxEnforceFile) {
		return nil
	}
	if err := os.MkdirAll(t.root+dir, 0o755); err != nil {
		return err
	}
	if said, err := t.command("restorecon", "-R", dir); err != nil {
		return fmt.Errorf("cannot set the SELinux label of %s (%s); install policycoreutils, which has restorecon", dir, cmp.Or(said, err.Error()))
	}
	return nil
}
