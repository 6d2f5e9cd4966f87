package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// idiom is a common form of a tracked script, with the priority of n1. n2 has 100.
type idiom struct {
	priority int
	lines    string
}

// text returns the file of a pair whose check passes while the host has /run/web.
func (i idiom) text() string {
	text := "global_defs {\n script_user root\n vrrp_version 3\n}\n" +
		"vrrp_script chk {\n script \"/usr/bin/test -e /run/web\"\n timeout 10\n" + i.lines + "\n}\n" + pushText("track_script {\n chk\n}")
	return strings.NewReplacer("priority 250", fmt.Sprint("priority ", i.priority), "priority 200", "priority 100", "advert_int 1", "advert_int "+fast).Replace(text)
}

// start starts a pair with the file, and merges it.
func (i idiom) start(t *testing.T) (f *fleet, n1, n2 *member) {
	t.Helper()
	f = newFleet(t, fleetOptions{nodes: 2, advert: fast, conf: func(int, string) string { return i.text() }})
	for _, m := range f.nodes {
		f.run(m.Host, "touch", "/run/web")
		f.start(m)
	}
	f.joined()
	f.holds(fleetVIP, "n1")
	f.pushed(f.node(1), i.text(), "--now")
	return f, f.node(1), f.node(2)
}

func TestPlannedMovesFollowWeightedChecks(t *testing.T) {
	t.Parallel()
	for name, i := range map[string]idiom{"bonus": {101, "weight 2"}, "penalty": {110, "weight -20"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, n1, n2 := i.start(t)
			isRedundant := func(s *statusOf) bool { return found(s) != nil && len(found(s).FitBackups) == 1 }
			for _, command := range []string{"failover " + fleetName, "maintenance on"} {
				f.cluster(n1, "have a backup", isRedundant)
				f.exits(n1, command, 0)
				f.holds(fleetVIP, "n2")
				f.run(n2.Host, "rm", "/run/web")
				f.holds(fleetVIP, "n1")
				f.exits(n1, command, 1, "script:chk")
				f.run(n2.Host, "touch", "/run/web")
				f.holds(fleetVIP, "n2")
				f.exits(n1, "maintenance off", 0)
				f.exits(n2, "maintenance on --force", 0) // ends its hold
				f.holds(fleetVIP, "n1")
				f.exits(n2, "maintenance off", 0)
			}
		})
	}
}

func TestPushJudgesChecksByTheirRuns(t *testing.T) {
	t.Parallel()
	slow := idiom{150, "interval 30\nfall 5"}
	f, n1, _ := slow.start(t)
	typo := edit(t, slow.text(), "/run/web", "/run/wbe")
	for _, how := range []string{"--now", "--watch=1s"} {
		if code, text := f.push(n1, typo, how); code != 1 || !strings.Contains(text, "chk fails on n") || !strings.Contains(text, "(exit 1)") {
			t.Fatalf("a typo with %s exits with %d:\n%s", how, code, text)
		}
	}
	rising := strings.ReplaceAll(idiom{150, "init_fail\nrise 4"}.text(), "chk", "renamed")
	f.pushed(n1, rising, "--watch=1s")
	f.holds(fleetVIP, "n1")
	f.pushed(n1, typo, "--now", "--force")
	f.holds(fleetVIP)
}

func TestFirstPushMergesAnEditedFile(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, advert: fast, conf: func(n int, text string) string {
		return edit(t, text, "    virtual_ipaddress", fmt.Sprintf("    garp_master_delay %d\n    virtual_ipaddress", 10+n))
	}})
	f.startAll()
	f.run(f.node(1).Host, "sed", "-i", "s/router_id 51/router_id 61/", "/etc/keepalived/keepalived.conf")
	f.exits(f.node(1), "config push --yes --now", 1, "`keepmesh reload` on n1")
	f.run(f.node(2).Host, "sed", "-i", "s/priority 200/priority 190/", "/etc/keepalived/keepalived.conf")
	f.exits(f.node(1), "config push --yes --now", 1, "would both hold")
	f.run(f.node(2).Host, "sed", "-i", "s/priority 190/priority 200/", "/etc/keepalived/keepalived.conf")
	f.run(f.node(1).Host, "sed", "-i", "s/router_id 61/router_id 51/", "/etc/keepalived/keepalived.conf")
	f.run(f.node(1).Host, "sh", "-c", "echo '# tidied' >>/etc/keepalived/keepalived.conf")
	f.exits(f.node(1), "config push --yes --watch 1s", 0, "Canary")
	f.exits(f.node(2), "config show --effective", 0, "garp_master_delay 12")
}

func TestFirstPushAppliesAnEditToNodesWithTheSameFile(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, advert: fast})
	f.startAll()
	f.holds(fleetVIP, "n1")
	f.run(f.node(1).Host, "sed", "-i", "s/virtual_router_id 51/virtual_router_id 61/", "/etc/keepalived/keepalived.conf")
	f.exits(f.node(1), "config push --yes --now", 0, "51 -> 61")
	f.exits(f.node(2), "config show --effective", 0, "virtual_router_id 61", "priority 200")
	f.holds(fleetVIP, "n1")
}

func TestRollbackOfTheFirstPushLoadsNoEdit(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, advert: fast, conf: func(int, string) string { return idiom{150, ""}.text() }})
	for _, m := range f.nodes {
		f.run(m.Host, "touch", "/run/web")
	}
	f.startAll()
	f.holds(fleetVIP, "n1")
	for _, m := range f.nodes {
		f.run(m.Host, "sed", "-i", "s,/run/web,/run/wbe,", "/etc/keepalived/keepalived.conf")
	}
	f.exits(f.node(1), "config push --yes --now", 1, "rolled back")
	f.cluster(f.node(1), "have a holder and a backup", func(s *statusOf) bool { return found(s) != nil && len(found(s).FitBackups) == 1 })
	f.holds(fleetVIP, "n1")
}

func TestClustersOfOneAreNotFencedAndCanBeJoined(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, expect: 1, mesh: underQuorum("")})
	cut := f.cutPort(7946)
	for _, m := range f.nodes {
		f.start(m)
	}
	for _, m := range f.nodes {
		f.cluster(m, "form its own cluster", func(s *statusOf) bool { return s.Quorum.Have })
	}
	f.heal(cut)
	for _, m := range f.nodes {
		f.shows(m, `(?s)another cluster of this name.*another cluster of this name`)
		f.cluster(m, "not be fenced", func(s *statusOf) bool { return found(s) != nil && !found(s).Fencing.Fenced })
	}
	f.mustCLI(f.node(2), "cluster", "reset")
	f.mustCLI(f.node(3), "cluster", "put", "key", "value")
	f.exits(f.node(3), "cluster reset", 1, "would be lost")
	f.mustCLI(f.node(3), "cluster", "reset", "--force")
	f.cluster(f.node(1), "be fenced by three voters", func(s *statusOf) bool { return s.Quorum.Voters == 3 && found(s).Fencing.Fenced })
}

func TestPushWaitsForTheFirstRunOfAServersCheck(t *testing.T) {
	t.Parallel()
	var text string
	f, _ := shopsWith(t, 1, "", "", fleetOptions{nodes: 2, advert: fast, conf: func(_ int, own string) string {
		text = own
		return own
	}})
	f.startAll()
	f.holds(fleetVIP, "n1")
	// The check connects, and then waits for a reply beyond both watches.
	silent, err := f.hostNamed("client").Listen("tcp", "10.7.0.200:8100")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	hanging := "HTTP_GET {\nurl {\npath /\n}\nconnect_port 8100\nconnect_timeout 8"
	next := edit(t, text, "TCP_CHECK {\n            connect_timeout 1", hanging)
	if code, out := f.push(f.node(2), next, "--watch=1s"); code != 1 || !strings.Contains(out, "HTTP_GET of") {
		t.Errorf("the push exits with %d:\n%s", code, out)
	}
}
