package e2e

import (
	"strings"
	"testing"
)

// Two of three nodes are off. Commands that need a majority report that, name the missing nodes and
// the fix, and do not mention internal storage keys.
func TestCommandsWithoutAQuorum(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	f.powerOff(f.node(1))
	f.powerOff(f.node(2))
	last := f.node(3)
	f.cluster(last, "have no quorum", func(s *statusOf) bool { return !s.Quorum.Have && s.Quorum.Alive == 1 && s.Quorum.Leader == "" })
	f.write(last.Host, "/etc/keepalived/new.conf", 0o644, edit(t, last.conf, fleetVIP+"/24", fleetVIP+"/24\n        10.7.0.101/24"))
	for command, cannot := range map[string]string{
		"config push --yes /etc/keepalived/new.conf": "the configuration cannot be pushed",
		"config push /etc/keepalived/new.conf":       "the configuration cannot be pushed",
		"config abort":                               "the push cannot be aborted",
		"config confirm":                             "the push cannot be confirmed",
		"config release --all":                       "the version of the cluster cannot be released",
		"cluster invite":                             "cannot create the invitation",
		"cluster remove n2":                          "n2 cannot be removed",
		"cluster put k v":                            `"k" cannot be written`,
		"cluster delete k":                           `"k" cannot be deleted`,
		"cluster get k":                              `cannot read "k" from the cluster`,
	} {
		code, text := f.cli(last, strings.Fields(command)...)
		want := cannot + ": there is no quorum, 1 of 3 voters can write and 2 are needed; bring back n1 or n2"
		if code != 1 || !strings.Contains(text, "keepmesh: "+want) || strings.Contains(text, "config/") || strings.Contains(text, "cluster/") || strings.Contains(text, "[y/N]") {
			t.Errorf("%q exits with %d: %s", command, code, text)
		}
	}
	if code, text := f.cli(last, "config", "plan", "/etc/keepalived/new.conf"); code != 1 || !strings.Contains(text, "the configuration cannot be pushed: there is no quorum") {
		t.Errorf("config plan exits with %d: %s", code, text)
	}
	// It has the only reachable copy of the data.
	if code, text := f.cli(last, "cluster", "reset"); code != 1 || !strings.Contains(text, "keepmesh cluster recover") {
		t.Errorf("reset exits with %d: %s", code, text)
	}
	if code, text := f.cli(last, "cluster", "recover", "--yes"); code != 0 {
		t.Errorf("recover exits with %d: %s", code, text)
	}
}
