package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// mutants each break one rule of the daemon in one place. The old text must occur exactly once, so
// update a mutant when its rule changes. BROKEN is true while that mutant runs.
var mutants = []struct {
	name, file, old, new string
	scenario, finds      string
}{
	{
		"a promise lasts no longer than the lease", "vrrp/lease/request.go",
		"return d + d/5", "if BROKEN {\nreturn d\n}\nreturn d + d/5",
		"standstills", "two holders",
	},
	{
		"the gate ignores the lease", "daemon/core/gatedeadline/keeper.go",
		"if h.Leases && h.LeaseEnd != 0 {", "if !BROKEN && h.Leases && h.LeaseEnd != 0 {",
		"quorum", "two holders",
	},
	{
		"the gate shuts 100 ms late", "daemon/core/gatedeadline/keeper.go",
		"	return until\n}\n\n// Advertised", "	if BROKEN && until != Open {\nuntil += uint64(100*time.Millisecond)\n}\nreturn until\n}\n\n// Advertised",
		"quick", "two holders",
	},
	{
		"a node claims without the voters", "vrrp/lease/internal/grants/tracker.go",
		"return len(t.voters)/2 + 1", "if BROKEN {\nreturn 1\n}\nreturn len(t.voters)/2 + 1",
		"quick", "two holders",
	},
	{
		"a lease needs every voter", "vrrp/lease/internal/grants/tracker.go",
		"return len(t.voters)/2 + 1", "if BROKEN {\nreturn len(t.voters)\n}\nreturn len(t.voters)/2 + 1",
		"quorum", "no recovery",
	},
	{
		"a shorter promise ends a longer one", "vrrp/lease/voter.go",
		"t[recordUntil] = max(t[recordUntil], uint64(now.Add(Promise(r.Duration))))", "if BROKEN {\nt[recordUntil] = 0\n}\nt[recordUntil] = max(t[recordUntil], uint64(now.Add(Promise(r.Duration))))",
		"quick", "two holders",
	},
	{
		"the tail is given back before the lease is lowered", "vrrp/lease/internal/grants/tracker.go",
		"limit Expiry) {\n", "limit Expiry) {\nif BROKEN {\nreturn\n}\n",
		"quick", "two holders",
	},
	{
		"the tail of a long lease is kept", "vrrp/lease/voter.go",
		"if r.Shorten {", "if r.Shorten && !BROKEN {",
		"failovers", "slow failover",
	},
	{
		"a free lease waits for VRRP's timer", "vrrp/meshspeaker/quorum_vacancy.go",
		"if g.short == 0 ||", "if BROKEN || g.short == 0 ||",
		"imperfect", "slow recovery",
	},
	{
		"a deaf holder keeps renewing", "vrrp/lease/deaf.go",
		"|| h.stopping {", "|| h.stopping || BROKEN {",
		"failovers", "slow failover",
	},
	{
		"a holder is not notified that urgent addresses were free", "vrrp/lease/urgent.go",
		"if u.until <= now {", "if u.until <= now && (!BROKEN || u.alias == 0) {",
		"speeds", "two holders",
	},
	{
		"urgent addresses use the lease duration of the others", "vrrp/lease/internal/grants/state.go",
		"if urgent {", "if urgent && !BROKEN {",
		"speeds", "two holders",
	},
	{
		"scripts stay MASTER while the lease has lapsed", "vrrp/meshspeaker/quorum_demotion.go",
		"at == 0 || at > now {", "at == 0 || at > now {\nreturn\n} else if BROKEN {\nq.demoteAt = 0",
		"scripts-quick", "two primaries",
	},
	{
		"the lease is returned before the scripts have started", "vrrp/meshspeaker/quorum.go",
		"if q.needsHandover(in) {", "if q.needsHandover(in) && !BROKEN {",
		"scripts", "two primaries",
	},
	{
		"a holder does not yield to a better one", "vrrp/active.go",
		"	case order > 0:\n", "	case order > 0 && !BROKEN:\n",
		"plain", "not settled",
	},
	{
		"another cluster's adverts are obeyed", "vrrp/meshspeaker/guard_foreign.go",
		"return x.Obey != Ignored", "return BROKEN || x.Obey != Ignored",
		"strangers", "nobody",
	},
	{
		"shared addresses are not probed", "vrrp/lanprobe/dupcheck.go",
		"c.taken = slices.ContainsFunc(", "c.taken = !BROKEN && slices.ContainsFunc(",
		"hidden", "not settled",
	},
	{
		"a link that is down passes its LAN test", "vrrp/lanprobe/carrier.go",
		"!known || link.Up {", "!known || link.Up || BROKEN {",
		"sites", "worse than plain VRRP",
	},
	{
		"a holder yields a sync group that is being edited", "daemon/core/override/yielder.go",
		"case !i.IsMaster:", "case !i.IsMaster || BROKEN:",
		"sites", "no rest",
	},
	{
		"a director preempts while it could not leave", "daemon/core/reach/planner.go",
		"u.demotion(isPaused); ok", "u.demotion(isPaused && !BROKEN); ok",
		"directors", "slow escape",
	},
	{
		"a push ignores the nodes that it does not reach", "daemon/effects/clashes.go",
		"v := Verdict{Refusal: Refusal(routers, clashes)}", "v := Verdict{}\nif !BROKEN {\nv.Refusal = Refusal(routers, clashes)\n}",
		"pushes", "two holders",
	},
	{
		"addresses move node by node", "daemon/effects/clashes.go",
		"{ return !c.Stays }) ||", "{ return !BROKEN && !c.Stays }) ||",
		"pushes", "two holders",
	},
}

// mutantVariable selects the mutant that runs.
const mutantVariable = "KEEPMESH_MUTANT"

// buildMutants builds one test binary that contains all mutants.
func buildMutants(t *testing.T) (program string) {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{} // by file
	for n, m := range mutants {
		if texts[m.file] == "" {
			text, err := os.ReadFile(filepath.Join(root, m.file))
			if err != nil {
				t.Fatal(err)
			}
			texts[m.file] = string(text)
		}
		if n := strings.Count(texts[m.file], m.old); n != 1 {
			t.Fatalf("%s has %q %d times; if the rule has changed, update its mutant", m.file, m.old, n)
		}
		broken := strings.ReplaceAll(m.new, "BROKEN", fmt.Sprintf("(mutant == %q)", fmt.Sprint(n)))
		texts[m.file] = strings.Replace(texts[m.file], m.old, broken, 1)
		folder := path.Dir(m.file)
		texts[folder+"/mutant.go"] = fmt.Sprintf("package %s\n\nimport \"os\"\n\nvar mutant = os.Getenv(%q)\n", path.Base(folder), mutantVariable)
	}
	dir, replace := t.TempDir(), map[string]string{}
	write := func(name, text string) string {
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	for file, text := range texts {
		replace[filepath.Join(root, file)] = write(strings.ReplaceAll(file, "/", "-"), text)
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	program = filepath.Join(dir, "sim.test")
	build := exec.Command("go", "test", "-c", "-vet=off", "-overlay", write("overlay.json", string(overlay)), "-o", program, ".")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// The search must find each mutant's violation.
func TestSearchFindsMutants(t *testing.T) {
	slow.Test(t)
	program := buildMutants(t)
	for n, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			run := exec.CommandContext(ctx, program, "-test.v", "-test.run", "^TestSoak$")
			run.Env = append(os.Environ(), "KEEPMESH_SOAK=4m", "KEEPMESH_SEED=", "KEEPMESH_SCENARIO="+m.scenario, wantedVariable+"="+m.finds, fmt.Sprintf("%s=%d", mutantVariable, n))
			out, err := run.CombinedOutput()
			if err == nil || !strings.Contains(string(out), m.finds) {
				t.Errorf("the mutant was not found: %v\n%s", err, out)
			}
			t.Logf("%s", out)
		})
	}
}
