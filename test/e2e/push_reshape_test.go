package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// shaped returns an instance for all nodes of a fleet, of which n1 is the best.
func shaped(name string, vrid int, lines string, vips ...string) string {
	return fmt.Sprintf("vrrp_instance %s {\ninterface eth0\nvirtual_router_id %d\n@n1 priority 250\n@n2 priority 200\n@n3 priority 150\n"+
		"version 3\nadvert_int %s\n%s\nvirtual_ipaddress {\n%s/24\n}\n}\n", name, vrid, fast, lines, strings.Join(vips, "/24\n"))
}

// stateScripts returns a script for each state. With another tag they are other commands.
func stateScripts(tag string) (lines string) {
	for _, state := range []string{"MASTER", "BACKUP", "FAULT", "DELETED"} {
		lines += fmt.Sprintf("notify_%s \"%s %s x %s\" root\n", strings.ToLower(state), noteScript, tag, state)
	}
	return lines
}

// notingFleet returns a running fleet on whose nodes noteScript exists.
func notingFleet(t *testing.T, opt fleetOptions) *fleet {
	t.Helper()
	opt.advert = fast
	f := newFleet(t, opt)
	for _, m := range f.nodes {
		f.write(m.Host, noteScript, 0o755, noteText)
	}
	f.startAll()
	return f
}

// An address that passes to another instance on its holder stays there, and no other node's scripts
// are promoted.
func TestAddressStaysWhenItsInstanceChanges(t *testing.T) {
	t.Parallel()
	for name, opt := range map[string]fleetOptions{"availability": {}, "quorum": {mesh: underQuorum("")}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := notingFleet(t, opt)
			notify := "notify " + noteScript + " root"
			other := shaped("V", 60, "", second)
			const group = "vrrp_sync_group G {\ngroup {\nV\nB\n}\n}\n"
			f.pushed(f.node(2), shaped(fleetName, fleetVRID, notify, fleetVIP)+other, "--now")
			f.holds(second, "n1")
			for _, step := range []struct{ name, text string }{
				{"another VRID", shaped(fleetName, 52, notify, fleetVIP) + other},
				{"another name", shaped("A", 52, notify, fleetVIP) + other},
				{"merged", shaped("V", 60, notify, second, fleetVIP)},
				{"split, with a new address", other + shaped("A", 53, notify, fleetVIP, "10.7.0.109")},
				{"another name and VRID, in a group", other + shaped("B", 54, notify, fleetVIP) + group},
				{"another VRID in a group", other + shaped("B", 55, notify, fleetVIP) + group},
				{"use_vmac", other + shaped("B", 55, notify+"\nuse_vmac", fleetVIP) + group},
				{"split from a VMAC", other + shaped("B", 55, "use_vmac", "10.7.0.109") + shaped("C", 56, notify, fleetVIP) + group},
			} {
				t.Log(step.name)
				before, p := len(f.notes()), f.prober()
				if out := f.pushed(f.node(2), step.text, "--now"); announcesMove(out) {
					t.Errorf("%s: the push announces a move:\n%s", step.name, out)
				}
				f.pass(f.down(2) + 100*time.Millisecond)
				f.unbroken(p, 0)
				f.primary("n1")
				if notes := f.notes()[before:]; slices.ContainsFunc(notes, func(n note) bool { return n.node != "n1" && n.state == "MASTER" }) {
					t.Errorf("%s: a backup was promoted: %v", step.name, notes)
				}
			}
		})
	}
}

// Under quorum, the scripts of an instance or group that its holder loses are demoted before those of
// the next holder are promoted.
func TestRemovedHolderIsDemotedFirst(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	f := notingFleet(t, fleetOptions{mesh: underQuorum("")})
	exceptN1 := func(text string) (out string) {
		for line := range strings.Lines(text) {
			if !strings.HasPrefix(line, "@") {
				out += "@^n1 " + line
			} else if !strings.HasPrefix(line, "@n1") {
				out += line
			}
		}
		return out
	}
	lone := shaped(fleetName, fleetVRID, stateScripts("db"), fleetVIP)
	grouped := shaped(fleetName, fleetVRID, "", fleetVIP) + shaped("V", 60, "", second) +
		"vrrp_sync_group G {\ngroup {\nV\n" + fleetName + "\n}\n" + strings.Split(stateScripts("group"), "notify_deleted")[0] + "}\n"
	replaced := strings.Replace(shaped("DB", 70, stateScripts("other"), fleetVIP), "@n1 priority 250", "@n1 priority 100", 1)
	for _, c := range []struct {
		name, from, to string
		want           []string // what the scripts of n1 get before those of n2 get MASTER
	}{
		{"instance", lone, exceptN1(lone), []string{"BACKUP", "DELETED"}},
		{"name, VRID and priorities", lone, replaced, []string{"BACKUP", "DELETED"}},
		{"group", grouped, exceptN1(grouped), []string{"BACKUP"}},
	} {
		f.pushed(f.node(2), shaped("X", 99, "", "10.7.0.109"), "--now") // scripts that a reload adds are not told the current state
		f.pushed(f.node(2), c.from, "--now")
		f.holds(fleetVIP, "n1")
		f.primary("n1")
		f.pass(scriptJitter)
		before, p := len(f.notes()), f.prober()
		if out := f.pushed(f.node(2), c.to, "--now"); !strings.Contains(out, "moves from n1 to n2") {
			t.Errorf("%s: the push does not announce the move:\n%s", c.name, out)
		}
		f.primary("n2")
		f.pass(scriptJitter)
		f.unbroken(p, time.Second)
		notes := f.notes()
		for _, state := range c.want {
			if !slices.ContainsFunc(notes[before:], func(n note) bool { return n.node == "n1" && n.state == state }) {
				t.Errorf("%s: the scripts of n1 did not get %s: %v", c.name, state, notes[before:])
			}
		}
		if overlap := f.overlapSince(before); overlap > 0 {
			violated(t, "%s: two primaries for %s: %v", c.name, overlap, notes[before:])
		}
	}
}

// announcesMove reports whether the output of a push says that an address moves or may move.
func announcesMove(out string) bool {
	return regexp.MustCompile(`\bmove`).MatchString(strings.ReplaceAll(out, "nothing moves", ""))
}
