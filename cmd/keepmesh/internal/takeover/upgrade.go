package takeover

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
)

// upgrade rewrites the files of a switch after the package's upgrade, and moves those of 99a53bb9 and
// 9a6f338b. It never stops keepmesh.
func (t takeover) upgrade() error {
	if !t.hasCommandsFile() || !t.exists("/run/systemd/system") {
		return nil
	}
	h, err := t.readHost()
	if err != nil {
		return err
	}
	// The host has booted with a separate /usr/local, where systemd did not find the drop-ins.
	isUndone := h.unit == KeepalivedUnit && !h.isKeepmesh && t.exists(localCommandsFile)
	if h.unit != "" && !isUndone && !t.isInPlace(h) {
		return nil
	}
	if err := t.checkLayout(); err != nil {
		return err
	}
	files := t.filesForKeepmesh(h)
	if isUndone && t.mayRestartKeepalived(h) {
		fmt.Fprintln(t.out, "note: a reboot had undone the switch, so keepalived.service is restarted with keepmesh")
		return t.replace(h, files, t.current(files))
	}
	if isUndone {
		fmt.Fprintln(t.out, "warning: a reboot had undone the switch, and keepalived runs until the unit's next start; "+
			"run `keepmesh takeover` when its addresses may move")
	}
	return t.writeAndReload(files)
}

// mayRestartKeepalived reports whether the host's policy allows a restart, and keepalived serves nothing
// that the restart would move. With another configuration than the cluster's, it may be a second holder.
func (t takeover) mayRestartKeepalived(h hostState) bool {
	if t.hasOwnPolicy() {
		if _, err := t.command(policyFile, KeepalivedUnit, "restart"); err != nil {
			return false
		}
	}
	pushed, err := t.configuration(h)
	if err == nil && checkStoredVersion(io.Discard, pushed, t.root+h.options.Node.ConfigFile) != nil {
		return true
	}
	active := t.activeConfig(h)
	if active == nil || len(active.Instances) == 0 || h.options.Namespace != "" {
		return false
	}
	for _, instance := range active.Instances {
		for _, a := range instance.Addresses() {
			if t.hasIP(a.Prefix.Addr()) {
				return false
			}
		}
	}
	return true
}

// hostHasIP reports whether an interface has the address. If they cannot be read, it assumes so.
func hostHasIP(ip netip.Addr) bool {
	all, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(all, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr() == ip
	})
}
