package e2e

import (
	"strings"
	"testing"
)

func TestRemovedHolderHandsOverFirst(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	holder, other := f.node(1), f.node(2)
	code, text := f.cli(other, "cluster", "remove", "--yes", "n1")
	if code != 0 || !strings.Contains(text, fleetName+": n1 released the address") {
		t.Fatalf("remove exits with %d: %s", code, text)
	}
	f.inState(other.Host, fleetName, "MASTER")
	f.cluster(holder, "know that it was removed", func(s *statusOf) bool { return strings.Contains(s.Quorum.State, "removed") })
	f.mustCLI(holder, "cluster", "reset")
	f.cluster(holder, "hold again", func(s *statusOf) bool { return len(s.Maintenance) == 0 && s.Instances[0].State == "MASTER" })

	f.stop(f.node(3).proc)
	f.shows(other, `n3 is missing`)
}

// The witness lacks the script, and no line gives it an interface or a virtual_router_id.
func TestWitnessTakesAPushForOtherHosts(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	witness := f.node(3)
	witness.conf = "\n"
	witness.mesh = edit(t, witness.mesh, "mesh {\n", "mesh {\n    role witness\n")
	for _, m := range f.nodes {
		f.start(m)
	}
	f.cluster(witness, "see three voters", func(s *statusOf) bool { return s.Quorum.Have && s.Quorum.Alive == 3 && len(s.Members) == 3 })
	f.inState(f.node(1).Host, fleetName, "MASTER")
	for _, from := range [][]string{{}, {pushFile}} {
		f.write(witness.Host, pushFile, 0o600, f.node(1).conf)
		if _, merged := f.cli(witness, append([]string{"config", "push"}, from...)...); !strings.Contains(merged, "@n2 priority") || strings.Contains(merged, "@n3") || strings.Contains(merged, "@^n3") {
			t.Errorf("the merge of %v is not that of n1 and n2:\n%s", from, merged)
		}
	}

	const script = "/etc/keepalived/notify.sh"
	for _, m := range f.nodes[:2] {
		f.write(m.Host, script, 0o700, "#!/bin/sh\n")
	}
	text := edit(t, f.node(1).conf, "    interface eth0\n    virtual_router_id 51\n    priority 250\n",
		"@n1 interface eth0\n@n2 interface eth0\n@n1 virtual_router_id 51\n@n2 virtual_router_id 51\n@n1 priority 250\n@n2 priority 200\n    notify "+script+" root\n")
	if code, out := f.push(f.node(1), edit(t, text, "    notify", "@n3 no_such_keyword\n    notify"), "--now"); code == 0 {
		t.Errorf("the witness accepts a syntax error:\n%s", out)
	}
	f.pushed(f.node(1), text, "--now")
	f.version(witness, 1)
}
