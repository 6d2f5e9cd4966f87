package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// writeMembers prints one line for each member. Scripts rely on the narrow form, which has no header
// and ends with the status.
func writeMembers(w io.Writer, members []status.Member, wide bool) {
	versionWidth := len("VERSION")
	for _, m := range members {
		versionWidth = max(versionWidth, len(m.Release))
	}
	row := func(name, addr, role, state, version, capability string) {
		if wide {
			state = fmt.Sprintf("%-8s %-*s %s", state, versionWidth, version, capability)
		}
		fmt.Fprintf(w, "%-20s %-24s %-9s %s\n", name, addr, role, state)
	}
	if wide {
		row("NAME", "ADDRESS", "ROLE", "STATUS", "VERSION", "CAPABILITY")
	}
	for _, m := range members {
		capability := "-"
		if m.Capability > 0 {
			capability = strconv.Itoa(m.Capability)
		}
		row(m.Name, m.Addr, m.Role, m.Status, cmp.Or(m.Release, "-"), capability)
	}
}

func isTerminal(w io.Writer) bool {
	f, ok := unguarded(w).(*os.File)
	if !ok {
		return false
	}
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}
