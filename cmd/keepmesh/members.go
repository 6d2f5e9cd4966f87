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
	nameWidth, addrWidth := 20, 24
	versionWidth := len("VERSION")
	if wide {
		nameWidth, addrWidth = len("NAME"), len("ADDRESS") // so that it fits 80 columns
	}
	for _, m := range members {
		if wide {
			nameWidth, addrWidth = max(nameWidth, len(m.Name)), max(addrWidth, len(m.Addr))
		}
		versionWidth = max(versionWidth, len(m.Release))
	}
	row := func(name, addr, role, state, version, capability, config string) {
		if wide {
			state = fmt.Sprintf("%-8s %-*s %-10s %s", state, versionWidth, version, capability, config)
		}
		fmt.Fprintf(w, "%-*s %-*s %-9s %s\n", nameWidth, name, addrWidth, addr, role, state)
	}
	if wide {
		row("NAME", "ADDRESS", "ROLE", "STATUS", "VERSION", "CAPABILITY", "CONFIG")
	}
	for _, m := range members {
		row(m.Name, m.Addr, m.Role, m.Status, cmp.Or(m.Release, "-"), numberCell(uint64(m.Capability)), numberCell(m.ConfigVersion))
	}
}

// numberCell formats a number for which 0 means none or unknown.
func numberCell(n uint64) string {
	if n == 0 {
		return "-"
	}
	return strconv.FormatUint(n, 10)
}

func isTerminal(w io.Writer) bool {
	f, ok := unguarded(w).(*os.File)
	if !ok {
		return false
	}
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}
