package sim

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/mutation"
	"github.com/keepmesh/keepmesh/lab/slow"
)

// mutants each break one rule of the daemon in one place. The old text must occur exactly once, so
// update a mutant when its rule changes. BROKEN is true while that mutant runs.
var mutants = []struct {
	name, file, old, new string
	scenario, finds      string
}{
	{
		"a promise lasts no longer than the lease", "internal/fencing/lease/request.go",
		"return d + d/5", "if BROKEN {\nreturn d\n}\nreturn d + d/5",
		"standstills", "two holders",
	},
	{
		"the gate ignores the lease", "internal/fencing/gatedeadline/keeper.go",
		"if h.Leases && h.LeaseEnd != 0 {", "if !BROKEN && h.Leases && h.LeaseEnd != 0 {",
		"quorum", "two holders",
	},
	{
		"the gate shuts 100 ms late", "internal/fencing/gatedeadline/keeper.go",
		"	return until\n}\n\n// Advertised", "	if BROKEN && until != Open {\nuntil += uint64(100*time.Millisecond)\n}\nreturn until\n}\n\n// Advertised",
		"quick", "two holders",
	},
	{
		"a node claims without the voters", "internal/fencing/lease/internal/grants/tracker.go",
		"return len(t.voters)/2 + 1", "if BROKEN {\nreturn 1\n}\nreturn len(t.voters)/2 + 1",
		"quick", "two holders",
	},
	{
		"a lease needs every voter", "internal/fencing/lease/internal/grants/tracker.go",
		"return len(t.voters)/2 + 1", "if BROKEN {\nreturn len(t.voters)\n}\nreturn len(t.voters)/2 + 1",
		"quorum", "no recovery",
	},
	{
		"a shorter promise ends a longer one", "internal/fencing/lease/voter.go",
		"t[recordUntil] = max(t[recordUntil], uint64(now.Add(Promise(r.Duration))))", "if BROKEN {\nt[recordUntil] = 0\n}\nt[recordUntil] = max(t[recordUntil], uint64(now.Add(Promise(r.Duration))))",
		"quick", "two holders",
	},
	{
		"the tail is given back before the lease is lowered", "internal/fencing/lease/internal/grants/tracker.go",
		"limit Expiry) {\n", "limit Expiry) {\nif BROKEN {\nreturn\n}\n",
		"quick", "two holders",
	},
	{
		"the tail of a long lease is kept", "internal/fencing/lease/voter.go",
		"if r.Shorten {", "if r.Shorten && !BROKEN {",
		"failovers", "slow failover",
	},
	{
		"a free lease waits for VRRP's timer", "internal/fencing/quorum_vacancy.go",
		"if g.short == 0 ||", "if BROKEN || g.short == 0 ||",
		"imperfect", "slow recovery",
	},
	{
		"a deaf holder keeps renewing", "internal/fencing/lease/deaf.go",
		"|| h.stopping {", "|| h.stopping || BROKEN {",
		"failovers", "slow failover",
	},
	{
		"a holder is not notified that urgent addresses were free", "internal/fencing/lease/urgent.go",
		"if u.until <= now {", "if u.until <= now && (!BROKEN || u.alias == 0) {",
		"speeds", "two holders",
	},
	{
		"urgent addresses use the lease duration of the others", "internal/fencing/lease/internal/grants/state.go",
		"if urgent {", "if urgent && !BROKEN {",
		"speeds", "two holders",
	},
	{
		"scripts stay MASTER while the lease has lapsed", "internal/fencing/quorum_demotion.go",
		"at == 0 || at > now {", "at == 0 || at > now {\nreturn\n} else if BROKEN {\nq.demoteAt = 0",
		"scripts-quick", "two primaries",
	},
	{
		"the lease is returned before the scripts have started", "internal/fencing/quorum.go",
		"if q.needsHandover(in) {", "if q.needsHandover(in) && !BROKEN {",
		"scripts", "two primaries",
	},
	{
		"a holder does not yield to a better one", "vrrp/active.go",
		"	case order > 0:\n", "	case order > 0 && !BROKEN:\n",
		"plain", "not settled",
	},
	{
		"another cluster's adverts are obeyed", "internal/fencing/guard_foreign.go",
		"return x.Obey != Ignored", "return BROKEN || x.Obey != Ignored",
		"strangers", "nobody",
	},
	{
		"shared addresses are not probed", "internal/fencing/lanprobe/dupcheck.go",
		"c.taken = slices.ContainsFunc(", "c.taken = !BROKEN && slices.ContainsFunc(",
		"hidden", "not settled",
	},
	{
		"a link that is down passes its LAN test", "internal/fencing/lanprobe/carrier.go",
		"!known || link.Up {", "!known || link.Up || BROKEN {",
		"sites", "worse than plain VRRP",
	},
	{
		"a holder yields a sync group that is being edited", "internal/override/yielder.go",
		"case !i.IsMaster:", "case !i.IsMaster || BROKEN:",
		"sites", "no rest",
	},
	{
		"a director preempts while it could not leave", "internal/director/ranking/planner.go",
		"u.demotion(isPaused); ok", "u.demotion(isPaused && !BROKEN); ok",
		"directors", "slow escape",
	},
	{
		"a push ignores the nodes that it does not reach", "internal/push/effects/clashes.go",
		"v := Verdict{Refusal: Refusal(routers, clashes)}", "v := Verdict{}\nif !BROKEN {\nv.Refusal = Refusal(routers, clashes)\n}",
		"pushes", "two holders",
	},
	{
		"addresses move node by node", "internal/push/effects/clashes.go",
		"{ return !c.Stays }) ||", "{ return !BROKEN && !c.Stays }) ||",
		"pushes", "two holders",
	},
}

// The search must find each mutant's violation.
func TestSearchFindsMutants(t *testing.T) {
	slow.Test(t)
	var edits []mutation.Edit
	for _, m := range mutants {
		edits = append(edits, mutation.Edit{File: m.file, Old: m.old, New: m.new})
	}
	program := mutation.Build(t, "../..", edits)
	for n, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			run := exec.CommandContext(ctx, program, "-test.v", "-test.run", "^TestSoak$")
			run.Env = append(os.Environ(), "KEEPMESH_SOAK=4m", "KEEPMESH_SEED=", "KEEPMESH_SCENARIO="+m.scenario, wantedVariable+"="+m.finds, mutation.Select(n))
			out, err := run.CombinedOutput()
			if err == nil || !strings.Contains(string(out), m.finds) {
				t.Errorf("the mutant was not found: %v\n%s", err, out)
			}
			t.Logf("%s", out)
		})
	}
}
