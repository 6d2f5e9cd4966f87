package vrrpd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// reportFailure reports why the addresses are not guarded, when that changes. gate_on_stall off is
// reported only if leases need the gate.
func (g *gates) reportFailure(err error, cfg *settings.VRRP, instances []*instance) {
	leases := anyLeases(instances)
	reason := ""
	switch {
	case err != nil:
		reason = err.Error()
	case leases && cfg.Ungated:
		reason = "gate_on_stall is off"
	}
	if reason == g.failed {
		return
	}
	g.failed, g.refused = reason, ""
	if _, ok := errors.AsType[*netif.GateRefused](err); ok {
		g.refused = "no gate in the kernel, so a frozen daemon would keep answering for its addresses: " + reason
	}
	switch {
	case reason == "":
	case leases:
		g.event(reasoncode.GateFailed, "", g.fault(instances))
		g.log.Warn(g.fault(instances))
	case g.refused != "":
		g.log.Warn(g.refused)
	default:
		g.log.Info("no gate in the kernel: if this process hangs, its addresses keep answering", "err", reason)
	}
}

// anyLeases reports whether any instance needs a lease.
func anyLeases(instances []*instance) bool {
	return slices.ContainsFunc(instances, func(i *instance) bool { return i != nil && i.settings.Leases() })
}

// missing returns why there is no gate, or "" if there is one.
func (g *gates) missing(cfg *settings.VRRP) string {
	switch {
	case cfg.Ungated:
		return "gate_on_stall is off"
	case g.gate == nil:
		return cmp.Or(g.failed, "the kernel has no gate")
	}
	return ""
}

// fault describes a problem with the gate for status. It returns "" if the gate works or is not
// needed.
func (g *gates) fault(instances []*instance) string {
	if g.failed != "" && anyLeases(instances) {
		return "fencing_policy quorum has no gate in the kernel, so a frozen daemon keeps answering after its lease has expired: " + g.failed
	}
	return strings.Join(g.faults, "; ")
}

// sendPlaces sends the gate's interfaces to the control process, which checks them once a second.
func (g *gates) sendPlaces() { g.send(&ipc.Message{Gate: new(ipc.Gate(g.attached))}) }

// gateFaultRepeat is how long the same fault is not reported again.
const gateFaultRepeat = 10 * time.Minute

// repair reattaches the gate where another program has removed it or runs before it.
func (g *gates) repair(faults []ipc.GateFault, links map[int]*netif.Link) {
	g.faults = nil
	if g.gate == nil {
		return
	}
	now, on := speaker.Now(), g.attached.On
	for _, f := range faults {
		l := links[f.Index]
		// While the worker removes the gate from an interface, that is still listed as attached.
		needsGate := slices.Contains(on, f.Index) && slices.Contains(g.wanted, f.Index)
		if l == nil || !needsGate {
			continue // the interface is gone, or no longer needs the gate
		}
		text := fmt.Sprintf("another program removed the gate from %s, restoring it; until then a frozen daemon would keep answering there", l.Name)
		switch {
		case f.NeedsTCX:
			text = fmt.Sprintf("this node is not fenced: %s runs before the gate on %s and can bypass it, so a frozen daemon would keep answering. "+
				"Grant CAP_SYS_ADMIN to the container (--cap-add SYS_ADMIN) or the service, so that the gate can run first", f.Before, l.Name)
		case f.Before != "":
			text = fmt.Sprintf("%s runs before the gate on %s: a frozen daemon keeps answering what it accepts", f.Before, l.Name)
		}
		g.faults = append(g.faults, text)
		if !f.NeedsTCX {
			g.backoff.attempt(speaker.Now, "The gate on "+l.Name, func() {
				g.doubted = append(g.doubted, f.Index)
				g.misplaced, g.stale = true, true
			})
		}
		if at, ok := g.reportedAt[text]; ok && now.Sub(at) < gateFaultRepeat {
			continue
		}
		if g.reportedAt == nil || len(g.reportedAt) > 100 {
			g.reportedAt = map[string]vrrp.Instant{}
		}
		g.reportedAt[text] = now
		g.log.Warn(text)
		g.event(reasoncode.GateFailed, "", text)
	}
}
