package status

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// ShowCommands adds the arguments to the targets of MISC_CHECKs, for a reader who may see secrets.
func (l *LVS) ShowCommands() {
	for _, v := range l.VirtualServers {
		for _, r := range v.RealServers {
			for _, checks := range [][]Check{r.Checks, r.HolderChecks} {
				for n := range checks {
					checks[n].Target = cmp.Or(checks[n].Command, checks[n].Target)
				}
			}
		}
	}
}

// Write prints a table of real servers for each virtual server.
func (l *LVS) Write(w io.Writer, now time.Time) {
	if l.Kernel != KernelOK {
		fmt.Fprintf(w, "! IPVS is not available: %s\n\n", l.Kernel)
	}
	for _, m := range l.Mistakes {
		fmt.Fprintf(w, "! %s\n\n", m)
	}
	for _, m := range l.Missing {
		fmt.Fprintf(w, "! no report from %s: %s\n\n", m.Node, m.Reason)
	}
	if len(l.VirtualServers) == 0 {
		fmt.Fprintln(w, "no virtual_server is configured")
		return
	}
	for n := range l.VirtualServers {
		if n > 0 {
			fmt.Fprintln(w)
		}
		l.VirtualServers[n].write(w, now)
	}
	for n, d := range l.SyncDaemons {
		if n == 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintf(w, "connection sync daemon: %s on %s, id %d\n", d.Role, d.Interface, d.ID)
		if d.Problem != "" {
			fmt.Fprintf(w, "  ! not running: %s\n", d.Problem)
		}
	}
	if l.Repairs > 0 {
		fmt.Fprintf(w, "\n! %d entries were changed by another program and restored; `keepmesh events` lists them\n", l.Repairs)
	}
}

func (v *VirtualServer) write(w io.Writer, now time.Time) {
	state := v.State
	if !v.Since.IsZero() {
		state += " for " + phrase.Age(now.Sub(v.Since))
	}
	fmt.Fprintf(w, "%s  %s  %s, live weight %d, quorum %d", v.Name, v.Scheduler, state, v.LiveWeight, v.Quorum)
	if v.Hysteresis > 0 {
		fmt.Fprintf(w, "±%d", v.Hysteresis)
	}
	if len(v.Holders) > 0 {
		fmt.Fprintf(w, ", served by %s", phrase.Listed(v.Holders))
	}
	fmt.Fprintln(w)
	if len(v.Services) > 1 {
		fmt.Fprintf(w, "  %s\n", strings.Join(v.Services, ", "))
	}
	if v.Kernel != KernelOK && v.Kernel != "" {
		fmt.Fprintf(w, "  ! %s\n", v.Kernel)
	}
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "  REAL SERVER\tMETHOD\tWEIGHT\tSTATE\tSINCE\tACTIVE\tINACTIVE\tCHECKS")
	for i := range v.RealServers {
		v.RealServers[i].row(t, now)
	}
	if s := v.Sorry; s != nil {
		fmt.Fprintf(t, "  %s\tsorry\t\t%s\t\t\t\t\n", s.Address, phrase.Either(s.InUse, "in use", "standby"))
	}
	_ = t.Flush()
	v.writeDifferences(w)
}

// writeDifferences prints what the table of real servers leaves out: where the directors differ,
// and whether a holder is missing.
func (v *VirtualServer) writeDifferences(w io.Writer) {
	if v.Uncounted != "" {
		fmt.Fprintf(w, "  ! this is the table of %s, and connections may be missing: %s\n", v.Node, v.Uncounted)
	}
	for _, r := range v.RealServers {
		for _, own := range r.Disagree {
			fmt.Fprintf(w, "  ! checks disagree: %s is %s\n", r.Address, own.String())
		}
		if len(r.DrainPending) > 0 {
			fmt.Fprintf(w, "  ! %s is not drained on %s yet\n", r.Address, phrase.Listed(r.DrainPending))
		}
	}
}

// String returns a text such as "down on lb2 (TCP_CHECK: connection refused)".
func (r *OwnResult) String() string {
	text := r.State + " on " + r.Node
	if r.Check != "" {
		text += " (" + strings.TrimSuffix(r.Check+": "+r.Reason, ": ") + ")"
	}
	return text
}

func (r *RealServer) row(w io.Writer, now time.Time) {
	weight := phrase.Either(r.EffectiveWeight == r.Weight, strconv.Itoa(r.Weight), fmt.Sprintf("%d (of %d)", r.EffectiveWeight, r.Weight))
	state := phrase.Either(r.Alive, "up", "down")
	if d := r.Drain; d != nil {
		state += ", draining"
		if d.Until != nil {
			state += " for " + phrase.Age(d.Until.Sub(now))
		}
	}
	active, inactive := "-", "-"
	if c := r.Connections; c != nil {
		active, inactive = fmt.Sprint(c.Active), fmt.Sprint(c.Inactive)
	}
	checks := make([]string, len(r.shownChecks()))
	for i, c := range r.shownChecks() {
		checks[i] = c.Kind + " " + c.State
		if c.Reason != "" && c.State != HealthUp {
			checks[i] += " (" + c.Reason + ")"
		}
		if s := c.Shared; s != nil && s.State != c.State {
			checks[i] += fmt.Sprintf(" (%s %s: down for %d of %d nodes)", s.Why, s.State, s.Down, s.Nodes)
		}
	}
	fmt.Fprintf(w, "  %s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", r.Address, r.Method, weight, state, phrase.Age(now.Sub(r.Since)), active, inactive, strings.Join(checks, ", "))
}

// Explain prints why a virtual server is up or down and why each of its real
// servers gets connections or not.
func (v *VirtualServer) Explain(w io.Writer, now time.Time) {
	in := 0
	for _, r := range v.RealServers {
		in += phrase.Bit(r.TakesClients())
	}
	fmt.Fprintf(w, "%s is %s: %d of %d real servers get connections; live weight %d, quorum %d.\n", v.Name, v.State, in, len(v.RealServers), v.LiveWeight, v.Quorum)
	if len(v.Holders) > 0 {
		fmt.Fprintf(w, "  It is served by %s.\n", phrase.Listed(v.Holders))
	}
	if v.Kernel != KernelOK && v.Kernel != "" {
		fmt.Fprintf(w, "  ! It is not in the kernel's IPVS table: %s\n", v.Kernel)
	}
	if v.Suspended {
		fmt.Fprintln(w, "  Its checks are suspended because its address is not on this host (ha_suspend).")
	}
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for _, r := range v.RealServers {
		place, reason := v.placement(&r, now)
		fmt.Fprintf(t, "  %s\t%s\t%s\n", r.Address, place, reason)
		for _, c := range r.shownChecks() {
			fmt.Fprintf(t, "  \t\t  %s\n", c.explain(now))
		}
	}
	_ = t.Flush()
	v.writeDifferences(w)
	v.explainQuorum(w)
}

// placement says whether a real server gets connections, and the deciding reason.
func (v *VirtualServer) placement(r *RealServer, now time.Time) (place, reason string) {
	since := " for " + phrase.Age(now.Sub(r.Since))
	switch {
	case !r.Alive && r.Drain != nil:
		return "weight 0", "down" + since + ", but its existing connections are kept while it is drained"
	case !r.Alive && r.InTable:
		return "weight 0", "down" + since + ", but its existing connections are kept (inhibit_on_failure)"
	case !r.Alive:
		return "out", "down" + since
	case !r.InTable && v.Sorry != nil && v.Sorry.InUse:
		return "out", "up" + since + ", but the sorry server is in use because there is no quorum"
	case !r.InTable:
		return "out", "up" + since + ", but it is not in the IPVS table"
	case r.Drain != nil && r.Drain.Until != nil:
		return "weight 0", "drained for " + phrase.Age(r.Drain.Until.Sub(now)) + " more"
	case r.Drain != nil:
		return "weight 0", "drained; `keepmesh lvs undrain " + r.Address + "` restores its weight"
	case r.EffectiveWeight != r.Weight:
		return fmt.Sprintf("in, weight %d", r.EffectiveWeight), fmt.Sprintf("up%s; its checks changed the weight from %d", since, r.Weight)
	case r.Weight == 0:
		return "weight 0", "up" + since + "; configured with weight 0"
	}
	return fmt.Sprintf("in, weight %d", r.Weight), "up" + since
}

func (c *Check) explain(now time.Time) string {
	text := c.Kind
	if c.Target != "" {
		text += " " + c.Target
	}
	text += ": " + c.State
	if c.State == HealthUp || c.State == HealthDown {
		text += " for " + phrase.Age(now.Sub(c.Since))
	}
	if c.Reason != "" && c.State != HealthElsewhere {
		text += ", " + c.Reason
	}
	if s := c.Shared; s != nil {
		text += fmt.Sprintf("; counts as %s (%s): down for %d of %d nodes, %d needed", s.State, s.Why, s.Down, s.Nodes, s.Need)
	}
	return text
}

// explainQuorum prints at which live weight the virtual server changes its state.
func (v *VirtualServer) explainQuorum(w io.Writer) {
	sorry := ""
	if v.Sorry != nil {
		sorry = "; " + v.Sorry.Address + " serves " + phrase.Either(v.Sorry.InUse, "until then", "then")
	}
	if v.State == HealthUp {
		fmt.Fprintf(w, "It goes down when the live weight falls below %d%s.\n", max(1, v.Quorum-v.Hysteresis), sorry)
		return
	}
	fmt.Fprintf(w, "It comes up when the live weight reaches %d%s.\n", v.Quorum+v.Hysteresis, sorry)
}
