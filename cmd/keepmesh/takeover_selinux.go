package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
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

// labelUnitDirectory gives the directory of takeover's units its SELinux label before any unit is written
// there. New files inherit that label. With the parent's, nobody may start, stop or query the unit.
func (t takeover) labelUnitDirectory(files hostFiles) error {
	addsUnit := slices.ContainsFunc(files, func(c fileChange) bool { return c.path == unitCopy && c.file != hostFile{} })
	if !addsUnit || !t.exists(selinuxEnforceFile) {
		return nil
	}
	if err := os.MkdirAll(t.root+takeoverUnits, 0o755); err != nil {
		return err
	}
	if said, err := t.command("restorecon", "-R", takeoverUnits); err != nil {
		return fmt.Errorf("cannot set the SELinux label of %s (%s); install policycoreutils, which has restorecon", takeoverUnits, cmp.Or(said, err.Error()))
	}
	return nil
}
