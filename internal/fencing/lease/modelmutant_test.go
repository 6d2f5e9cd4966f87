package lease

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab/mutation"
	"github.com/keepmesh/keepmesh/lab/slow"
)

// These tests show that the exhaustive check in model_test.go can fail. Run them with -v to read the
// counterexamples.

// An assumption of ADR 11 that does not hold leads to two holders.
func TestModelNeedsItsAssumptions(t *testing.T) {
	for _, c := range []struct {
		name   string
		bounds bounds
		steps  int
	}{
		{"a clock is 20.2 % faster", boundsNamed(t, "clock rates").with(func(b *bounds) { b.fastTick += 6 }), 3},
		{"voter sets follow each other without a wait", boundsNamed(t, "voters join").with(func(b *bounds) { b.setWait = 0 }), 9},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := explore(c.bounds)
			if s.violation == "" {
				t.Fatalf("no violation in %d states", len(s.parents))
			}
			t.Logf("a shortest counterexample:\n%s", s.counterexample())
			if got := len(s.path()); got != c.steps {
				t.Errorf("got %d steps, want %d", got, c.steps)
			}
		})
	}
}

// modelMutant disables one safety rule.
type modelMutant struct {
	name, bounds string
	edit         mutation.Edit
}

const (
	trackerFile = "internal/fencing/lease/internal/grants/tracker.go"
	voterFile   = "internal/fencing/lease/voter.go"
	urgentFile  = "internal/fencing/lease/urgent.go"
)

// replace returns an edit that replaces original with broken. pattern is the surrounding text, with "{}"
// in their place.
func replace(file, pattern, original, broken string) mutation.Edit {
	return mutation.Edit{File: file, Old: strings.Replace(pattern, "{}", original, 1), New: strings.Replace(pattern, "{}", broken, 1)}
}

// skip returns an edit that leaves out a statement, which is marked by "{}" in the pattern.
func skip(file, pattern, statement string) mutation.Edit {
	return replace(file, pattern, statement, "if !BROKEN {\n"+statement+"\n}")
}

// never returns an edit that makes a condition false.
func never(file, pattern, condition string) mutation.Edit {
	return replace(file, pattern, condition, "(!BROKEN && "+condition+")")
}

// before returns an edit that runs more statements before a text.
func before(file, text, statements string) mutation.Edit {
	return mutation.Edit{File: file, Old: text, New: "if BROKEN {\n" + statements + "\n}\n" + text}
}

var modelMutants = []modelMutant{
	// The holder.
	{"a minority suffices", "three voters", before(trackerFile, "return len(t.voters)/2 + 1", "return 1")},
	{"the latest grant decides", "three voters", before(trackerFile, "return ends[len(ends)-t.Majority()]", "return ends[len(ends)-1]")},
	{"a renewal counts as a grant", "three voters", before(trackerFile, "var buffer", "mask = allVoters")},
	{"a refusal counts as a grant", "three voters", never(trackerFile, "{}", "slices.Contains(r.Refused, address)")},
	{"a reply without a session counts", "restarts", never(trackerFile, "if {} {", "r.Session == 0")},
	{"grants outlive their session", "three voters", skip(trackerFile, "{}\n\t\t}\n\t\tv.Session", "t.dropGrants(c, 1<<n)")},
	{"a new session lasts as long as the previous one", "urgent", before(trackerFile, "v.Session, v.Until = r.Session", "request.Until.Raise(v.Until)")},
	{"a lease begins with the reply", "release", before(trackerFile, "v.Until.Raise(request.Until)",
		fmt.Sprintf("request.Until = ExpiryAfter(%d, MaxDuration, MaxDuration)", begin))},
	{"a reply to another process counts", "two late datagrams", never(trackerFile, "{} || !isPending", "r.Boot != t.boot")},
	{"a grant of an earlier claim counts", "release", never(trackerFile, "{}", "r.Round < c.state.Since")},
	{"a released address is still used", "release", skip(trackerFile, "{}", "t.Release(address)")},
	{"a new claim shares the cached grants", "release", skip(trackerFile, "Since: t.round + 1}}\n\t\t{}", "t.common = 0")},
	{"a dropped grant stays in the cache", "three voters", skip(trackerFile, "&^= mask\n\t{}", "t.common = 0")},
	{"an urgent address has the long lease", "urgent", never("internal/fencing/lease/internal/grants/state.go", "if {} {", "urgent")},
	{"an urgent group has the long lease", "urgent", skip(trackerFile, "{}", "urgent = urgent || c.state.Urgent")},
	{"grants survive a change of urgency", "urgent", skip(trackerFile, "{}", "t.Reset(c)")},
	{"a late grant survives a change of urgency", "late datagrams and urgency", skip(trackerFile, "{}", "t.Retry(c)")},
	{"a lease from before a change of urgency is not shortened", "urgent", skip(trackerFile, "{}", "s.Kept = Expiry{Urgent: t.Lease(c)}")},
	{"shortening keeps the grants", "shorten", skip(trackerFile, "{}", "v.Until.Lower(limit)")},
	{"shortening keeps the pending requests", "shorten", skip(trackerFile, "{}", "v.Pending[i].Until.Lower(limit)")},
	{"shortening keeps the lease from earlier grants", "urgent", skip(trackerFile, "{}", "c.state.Kept.Lower(limit)")},
	{"an urgent lease from earlier grants is not shortened as urgent", "urgent", never(trackerFile, "; {} {\n\t\ts.Kept.Urgent", "s.Urgent")},
	{"an extension from before shortening counts", "late datagrams and stops", never(trackerFile, "{}", "r.Round < v.LimitedAt")},
	{"an extension of another session counts", "voter stops", replace(trackerFile, "r.Session != 0 && {}", "r.Session == v.Session", "(BROKEN || r.Session == v.Session)")},
	{"grants survive a suspend", "restarts", skip(trackerFile, "{}", "v.Until = Expiry{}")},
	{"pending requests survive a suspend", "late datagrams and restarts", skip(trackerFile, "{}", "v.Pending = nil")},
	{"the lease from earlier grants survives a suspend", "restarts", skip(trackerFile, "{}", "c.state.Kept = Expiry{}")},
	{"an extension counts after a suspend", "late datagrams and stops", skip(trackerFile, "{}", "v.Session = 0")},
	{"a holder returns to an older voter set", "voters join", never(trackerFile, "{}", "set < t.set")},
	{"grants do not move with their voters", "voters leave", before(trackerFile, "c.state.Granted = Permute", "moved = map[int]int{0: 0, 1: 1, 2: 2}")},
	{"a saved lease is not limited", "restarts", before("internal/fencing/lease/inherit.go", "saved.Addresses = append", "a.Until = h.reportedUntil(h.parts[address].group)")},
	{"an inherited lease is not shortened as urgent", "urgent", before("internal/fencing/lease/inherit.go", "state.Claims = append", "kept = grants.Expiry{Rest: a.Until}")},

	// The voter.
	{"the margin is 0.3 % too small", "clock rates", before("internal/fencing/lease/request.go", "return d + d/5", "return d + d/5 - d*3/1000")},
	{"a promised address is granted again", "three voters", never(voterFile, "c.Address); {} {", "taken")},
	{"an expired session continues", "three voters", never(voterFile, "if {} {\n\t\tv.newSession", "t.until() <= now")},
	{"a shorter promise ends a longer one", "shorten", before(voterFile, "t[recordUntil] = max(t[recordUntil], uint64(now.Add(Promise(r.Duration))))", "t[recordUntil] = 0")},
	{"an old request is applied", "release", never(voterFile, "if {} {\n\t\treturn a, false", "r.Round <= t.round()")},
	{"an old release with an outdated set is applied", "late datagrams and a new voter", never(voterFile, "!known || {}", "r.Round <= t.round()")},
	{"a holder releases the address of another", "release", replace(voterFile, "ok && {}", "g.session() == t.session()", "(BROKEN || g.session() == t.session())")},
	{"a restart forgets the grants", "restarts", skip(voterFile, "{}", "v.grants[g.address()] = g")},
	{"a voter without memory votes at once", "restarts", never(voterFile, "{}", "now < v.SilentUntil()")},
	{"a voter without memory accepts any set", "voters join and restart", never(voterFile, "{} {\n\t\ta.Wait", "v.Set() == 0")},
	{"an outdated set is accepted", "voters join", never(voterFile, "{}", "r.Set < v.Set()")},
	{"a stopping voter extends nothing", "clock rates", skip(voterFile, "{}", "t[recordUntil] = max(t[recordUntil], uint64(now.Add(Promise(MaxDuration))))")},
	{"a stopping voter revives an expired session", "clock rates", never(voterFile, "!known || {}", "t.until() <= now")},
	{"a stopping voter extends no urgent promise", "all steps", replace(voterFile, "{}, false)", "&Request{Duration: MaxDuration}", "map[bool]*Request{false: {Duration: MaxDuration}, true: {}}[BROKEN]")},
	{"an expired urgent promise keeps its session", "urgent", replace(urgentFile, "if u.until <= now{} {", "", " && (!BROKEN || u.alias == 0)")},
	{"a shorter urgent promise ends a longer one", "urgent", before(urgentFile, "u.until = max(", "u.until = 0")},
	{"becoming urgent ends an earlier promise", "urgent", before(urgentFile, "v.urgent[c.Address] = urgentGrant{", "promised = 0")},
	{"an address stays urgent", "urgent", skip(urgentFile, "{}", "delete(v.urgent, c.Address)")},
}

// boundsVariable makes TestModelFindsMutants search these bounds, in the binary of a mutant.
const boundsVariable = "KEEPMESH_BOUNDS"

// Each safety rule is needed: without it, the check prints a shortest counterexample.
func TestModelFindsMutants(t *testing.T) {
	slow.Test(t)
	if name := os.Getenv(boundsVariable); name != "" {
		check(t, boundsNamed(t, name))
		return
	}
	var edits []mutation.Edit
	for _, m := range modelMutants {
		edits = append(edits, m.edit)
	}
	program := mutation.Build(t, "../../..", edits)
	for n, m := range modelMutants {
		t.Run(m.name, func(t *testing.T) {
			run := exec.CommandContext(t.Context(), program, "-test.run", "^TestModelFindsMutants$")
			run.Env = append(os.Environ(), mutation.Select(n), boundsVariable+"="+m.bounds)
			out, _ := run.CombinedOutput() // it must fail
			_, counterexample, _ := strings.Cut(string(out), "a shortest counterexample:")
			if !strings.Contains(counterexample, "two holders") {
				t.Fatalf("the mutant was not found:\n%s", out)
			}
			t.Logf("a shortest counterexample within the bounds %q:%s", m.bounds, strings.TrimSuffix(counterexample, "FAIL\n"))
		})
	}
}
