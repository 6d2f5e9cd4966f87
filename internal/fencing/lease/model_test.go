package lease

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/fencing/lease/internal/grants"
)

// An exhaustive check of grants.Tracker and Voter: a breadth-first search of all states that two holders,
// A and B, and three voters can reach within some bounds. The holders follow no policy. They take every
// step that the Tracker offers, at any time. internal/fencing/lease/README.md describes the bounds.

// feature is a set of the steps that a check allows, besides claims, renewals and faults of the network.
type feature uint16

const (
	releases     feature = 1 << iota // a holder releases an address, or retries or resets its claim
	shortLeases                      // a holder requests the short duration too
	urgentClaims                     // a request has both durations, and a claim changes its urgency
	shortens                         // a holder gives back the tail of a lease
	drift                            // each clock is slow or fast in each tick
	suspends                         // a holder's clock stops
	inherits                         // a holder restarts with its saved state
	crashes                          // a holder restarts without it, once
	leaves                           // a voter extends its promises before it stops
	restarts                         // a voter restarts with its memory
	wipes                            // a voter restarts without it
)

// Masks of voters.
const (
	voter1 uint8 = 1 << iota
	voter2
	voter3
	allThree = voter1 | voter2 | voter3
)

// bounds limit one search.
type bounds struct {
	name     string
	features feature
	// links has the voters that each holder sends requests to. Over the faulty ones among them, it sends
	// every kind of request, and datagrams may be lost, repeated and late. Over the others, it only claims
	// all its addresses for the long duration, and is answered at once. The features of a holder apply if
	// it has a faulty link.
	links, faulty [modelHolders]uint8
	// oneSharedVoter leaves the decision to voter 1. A always has the longest grants of voter 2, and B those
	// of voter 3. Without a faulty link, a holder sends no request that is refused entirely.
	oneSharedVoter bool
	restarting     uint8 // the voters that restart
	inFlight       int   // the most datagrams that are late at one time, up to maxInFlight
	addresses      uint8
	tick, fastTick millis // how far a slow clock and a fast one advance in one step

	firstVoters, lastVoters uint8  // Set.Next leads from the first voter set to the last
	setWait                 millis // how long the leader waits before the next set

	maxSteps int // 0: runs of any length
}

func (b *bounds) has(f feature) bool { return b.features&f != 0 }

// isSymmetric reports whether states that differ only in the order of the voters are equivalent.
func (b *bounds) isSymmetric() bool {
	isUniform := func(mask uint8) bool { return mask == 0 || mask == allThree }
	allTakePart := b.firstVoters&b.lastVoters&b.links[0]&b.links[1] == allThree
	return allTakePart && isUniform(b.faulty[0]) && isUniform(b.faulty[1]) && isUniform(b.restarting)
}

// allVoters returns bounds in which both holders reach all voters. A long lease lasts two ticks.
func allVoters(name string, features feature) bounds {
	return bounds{
		name: name, features: features, links: [modelHolders]uint8{allThree, allThree}, restarting: allThree, addresses: 1,
		tick: shortLease, fastTick: shortLease / 5 * 6,
		firstVoters: allThree, lastVoters: allThree, setWait: toMillis(Promise(MaxDuration)),
	}
}

// sharedVoter returns bounds in which the two majorities share only voter 1. A's link to it is faulty.
func sharedVoter(name string, features feature, inFlight int) bounds {
	b := allVoters(name, features)
	b.links, b.faulty = [modelHolders]uint8{voter1, voter1}, [modelHolders]uint8{voter1, 0}
	b.oneSharedVoter = true
	b.restarting, b.inFlight = voter1, inFlight
	return b
}

// growingSet returns bounds in which voter 1 is joined by voter 2, and then by voter 3. A reaches the first
// two, and B the last two.
func growingSet(name string, features feature) bounds {
	b := allVoters(name, features)
	b.links = [modelHolders]uint8{voter1 | voter2, voter2 | voter3}
	b.firstVoters, b.restarting = voter1, voter1
	return b
}

func (b bounds) with(change func(*bounds)) bounds {
	change(&b)
	return b
}

// fineTicks makes a state fall 5 ms before the end of a short lease and 10 ms before that of a long one.
// So the search notices a margin that is 0.3 % too small, and a short lease can be renewed in a later tick.
func fineTicks(b *bounds) {
	b.tick = shortLease - 5
	b.fastTick = b.tick / 5 * 6
}

func twoAddresses(b *bounds) { b.addresses = 2 }

const allFeatures = releases | shortLeases | urgentClaims | shortens | suspends | inherits | crashes | leaves | restarts | wipes

// smallBounds are those of the first tier.
var smallBounds = []bounds{
	allVoters("three voters", 0),
	sharedVoter("release", releases, 1),
	sharedVoter("shorten", shortLeases|shortens, 1),
	sharedVoter("voter stops", leaves, 1),
	sharedVoter("urgent", urgentClaims|shortens|inherits|restarts, 0),
	sharedVoter("restarts", releases|suspends|inherits|crashes|leaves|restarts|wipes, 0),
	sharedVoter("clock rates", drift|shortLeases|shortens|leaves, 0).with(fineTicks),
	sharedVoter("two addresses", releases, 0).with(twoAddresses),
	growingSet("voters join", 0),
}

// largeBounds are those of the soak.
var largeBounds = []bounds{
	allVoters("three voters that restart", restarts|wipes),
	allVoters("three lossy links", 0).with(func(b *bounds) { b.faulty[0] = allThree }),
	allVoters("six faulty links", 0).with(func(b *bounds) {
		b.faulty = b.links
		b.inFlight, b.maxSteps = 1, 6
	}),
	sharedVoter("late datagrams and stops", shortLeases|shortens|leaves|suspends, 1),
	sharedVoter("late datagrams and urgency", urgentClaims|restarts, 1),
	sharedVoter("late datagrams and restarts", releases|suspends|inherits|restarts|wipes, 1),
	sharedVoter("late datagrams and clock rates", drift|shortLeases|shortens, 1).with(fineTicks),
	sharedVoter("two late datagrams", crashes, 2).with(func(b *bounds) { b.maxSteps = 8 }),
	sharedVoter("two faulty holders", releases, 1).with(func(b *bounds) { b.faulty = b.links }),
	sharedVoter("two durations and addresses", urgentClaims|shortens, 0).with(twoAddresses),
	sharedVoter("all steps", allFeatures, 0).with(func(b *bounds) { b.maxSteps = 8 }),
	sharedVoter("all steps and late datagrams", allFeatures, 1).with(func(b *bounds) { b.maxSteps = 5 }),
	growingSet("voters join and restart", wipes),
	growingSet("late datagrams and a new voter", releases).with(func(b *bounds) {
		b.lastVoters = voter1 | voter2
		b.links[1], b.faulty[0] = b.lastVoters, voter1
		b.inFlight, b.maxSteps = 1, 9
	}),
	allVoters("voters leave", 0).with(func(b *bounds) { b.lastVoters = voter3 }),
}

func boundsNamed(t *testing.T, name string) bounds {
	t.Helper()
	all := slices.Concat(smallBounds, largeBounds)
	at := slices.IndexFunc(all, func(b bounds) bool { return b.name == name })
	if at < 0 {
		t.Fatalf("no bounds are named %q", name)
	}
	return all[at]
}

// No two nodes rely on a lease for one address at one time.
func TestModel(t *testing.T) {
	for _, b := range smallBounds {
		t.Run(b.name, func(t *testing.T) { check(t, b) })
	}
}

func TestModelWithLargeBounds(t *testing.T) {
	if os.Getenv("KEEPMESH_SOAK") == "" {
		t.Skip("a part of make soak; set KEEPMESH_SOAK=1 to run it")
	}
	for _, b := range largeBounds {
		t.Run(b.name, func(t *testing.T) { check(t, b) })
	}
}

// check searches all states within the bounds, and makes sure that the search has meant something.
func check(t *testing.T, b bounds) {
	s := explore(b)
	count := len(s.parents)
	t.Logf("%d states, the farthest after %d steps", count, len(s.path()))
	if s.violation != "" {
		t.Fatalf("a shortest counterexample:\n%s", s.counterexample())
	}
	if count > maxStates {
		t.Fatalf("the search was cut off after %d states; tighten its bounds", maxStates)
	}
	if s.lowered {
		t.Error("a lease was lowered by a method that must not do that")
	}
	for h := range modelHolders {
		if !s.held[h] || !s.tookOver[h] {
			t.Errorf("holder %c had a lease: %t, and took one over: %t; want both", 'A'+h, s.held[h], s.tookOver[h])
		}
	}
	for f, do := range actionOfFeature {
		if b.has(f) && !s.changed[do] && !b.mayChangeNothing(do) {
			t.Errorf("action %d has never changed a state", do)
		}
	}
	checkDocumentedCount(t, b.name, count)
}

var actionOfFeature = map[feature]action{
	releases: releaseAddress, urgentClaims: changeUrgency, shortens: limitVoter, suspends: invalidate, inherits: inherit,
	crashes: releaseCrashed, leaves: leave, restarts: restartVoter, wipes: wipeVoter,
}

// mayChangeNothing reports whether an action has no effect within the bounds. A voter's memory has all
// but the urgency.
func (b *bounds) mayChangeNothing(do action) bool { return do == restartVoter && !b.has(urgentClaims) }

// checkDocumentedCount compares the number of states with README.md. A lower number than expected may mean
// that the search no longer reaches some states.
func checkDocumentedCount(t *testing.T, name string, count int) {
	t.Helper()
	page, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(page)) {
		if strings.HasPrefix(line, "| "+name+" |") && strings.HasSuffix(strings.ReplaceAll(line, ",", ""), fmt.Sprintf("| %d |\n", count)) {
			return
		}
	}
	t.Errorf("internal/fencing/lease/README.md does not list %q with %d states; update it if the change is intended", name, count)
}

// The check copies the state of the real types field by field, and would silently drop a new field.
func TestModelKnowsEveryField(t *testing.T) {
	for want, value := range map[string]any{
		"boot round set voters claims common":                            grants.Tracker{},
		"ID Session Until Round SentAt LimitedAt Pending":                grants.Voter{},
		"Round SentAt Until Claims":                                      grants.Pending{},
		"state":                                                          grants.Claim{},
		"Address Urgent Since Granted Kept":                              grants.ClaimState{},
		"memory grants sessions records free urgencies urgent waiters":   Voter{},
		"alias until minUntil":                                           urgency{},
		"urgency minUntil":                                               urgentGrant{},
		"Boot Round Duration Set Claims Releases UrgentDuration Shorten": Request{},
		"Boot Round Session Refused":                                     grants.Reply{},
	} {
		var fields []string
		for field := range reflect.TypeOf(value).Fields() {
			fields = append(fields, field.Name)
		}
		if got := strings.Join(fields, " "); got != want {
			t.Errorf("%T has the fields %q, want %q; update modelcode_test.go, and then this list", value, got, want)
		}
	}
	if headWords != 6 || recordWords != 6 || grantWords != 3 {
		t.Error("Memory has another layout; update modelcode_test.go, and then this test")
	}
}
