package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// grownFile returns the file of host n of a pair, as guides have it. Its priority is below the default, and
// its commands name the host.
func grownFile(n int) string {
	return fmt.Sprintf(`global_defs {
    lvs_id n%[1]d
    script_user root
    vrrp_version 3
}
vrrp_script chk {
    script "/usr/bin/test -n n%[1]d"
    timeout 10
}
vrrp_instance VI_1 {
    state %[2]s
    interface eth0
    virtual_router_id 51
    priority %[3]d
    advert_int %[4]s
    notify_master "/usr/bin/touch /run/promoted-n%[1]d"
    virtual_ipaddress {
        %[5]s/24 // web
    }
    track_script {
        chk
    }
}
`, n, []string{"MASTER", "SLAVE"}[n-1], 60-10*n, fast, fleetVIP)
}

// Two keepalived hosts with different files become a fenced cluster of three. The address moves only
// while its holder changes its daemon, and when that host dies in the end.
func TestPairFromKeepalivedGrowsIntoAFencedCluster(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Keepalived)
	for name, grow := range map[string]func(f *fleet){"third host": growByAHost, "witness": growByAWitness} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{advert: fast, plain: true})
			for _, m := range f.nodes {
				f.run(m.Host, "rm", "-r", "/etc/keepmesh")
			}
			n1, n2 := f.node(1), f.node(2)
			n3 := f.node(3)
			n1.conf, n2.conf = grownFile(1), grownFile(2)
			n3.conf = "\n"
			holder := f.keepalived(n1.Host, n1.conf)
			f.holds(fleetVIP, "n1")
			backup := f.keepalived(n2.Host, n2.conf)
			f.says(backup, "Entering BACKUP STATE")

			p := f.prober()
			f.stop(backup)
			f.says(f.start(n2), "Startup complete")
			f.inState(n2.Host, fleetName, "BACKUP")
			f.unbroken(p, 0)
			f.stop(holder)
			f.holds(fleetVIP, "n2")
			f.says(f.start(n1), "Startup complete")
			f.holds(fleetVIP, "n1")

			p = f.prober()
			from := lab.Now()
			f.joinAs(n2, "voter")
			f.says(f.start(n3), "Startup complete")
			grow(f)
			f.editVersion("    track_script {", "    fencing_policy quorum\n    track_script {")
			f.cluster(n1, "be fenced and have no alarm", func(s *statusOf) bool {
				i := found(s)
				return i != nil && i.Fencing.Policy == "quorum" && i.Fencing.Advice == "" && s.Quorum.Voters == 3 && s.Code() == 0
			})
			f.alone(from, "n1", f.down(3))
			f.unbroken(p, 0)

			f.run(n2.Host, "rm", "/run/promoted-n2")
			f.powerOff(n1)
			f.holds(fleetVIP, "n2")
			f.text(n2.Host, "/run/promoted-n2", "^$")
		})
	}
}

// growByAHost adds a host after the merge. It gets its check before it joins, and its notify_master as the note advises.
func growByAHost(f *fleet) {
	f.t.Helper()
	const advice = "`@n3 notify_master ...`"
	f.exits(f.node(1), "config push --yes", 0)
	f.editVersion("@n2 script", "@n3 script \"/usr/bin/test -n n3\"\n@n2 script")
	if said := strings.Join(strings.Fields(f.joinAs(f.node(3), "voter")), " "); !strings.Contains(said, advice) {
		f.t.Errorf("join does not name the missing line: %s", said)
	}
	f.reports(f.node(3).Host, fleetName, "have the last place", func(i *instanceOf) bool { return i.Priority == 39 })
	f.cluster(f.node(1), "have a note, and no alarm", func(s *statusOf) bool { return notesMissingLines(s) && s.Code() == 0 })
	f.editVersion("@n2 notify_master", "@n3 notify_master \"/usr/bin/touch /run/promoted-n3\"\n@n2 notify_master")
	f.cluster(f.node(1), "have no note", func(s *statusOf) bool { return !notesMissingLines(s) })
}

// growByAWitness adds a witness before the merge, which gives it a vrrp_script without a command.
func growByAWitness(f *fleet) {
	f.t.Helper()
	f.joinAs(f.node(3), "witness")
	f.exits(f.node(1), "config push --yes --wait 1m", 0)
	// With this line, a missing value would stop the witness from loading the version.
	f.editVersion("vrrp_script chk {", "@n1 $DELAY=5\n@n2 $DELAY=5\n@n3 $DELAY=\nvrrp_script chk {\n    interval $DELAY")
	if s := f.cluster(f.node(3), "run the version", func(s *statusOf) bool { return s.Config.Version == 2 }); notesMissingLines(&s) {
		f.t.Errorf("the witness has a note: %+v", s.Alarms)
	}
}

func notesMissingLines(s *statusOf) bool {
	return slices.ContainsFunc(s.Alarms, func(a status.Alarm) bool { return a.Cause == status.CauseLinesMissing })
}

// joinAs lets a running host join n1 by an invitation, and returns the output.
func (f *fleet) joinAs(m *member, role string) string {
	f.t.Helper()
	_, invitation := f.cli(f.node(1), "cluster", "invite", "--role", role)
	line := joining.FindString(invitation)
	if line == "" {
		f.t.Fatalf("invite prints %s", invitation)
	}
	code, said := f.cli(m, strings.Fields(line)[1:]...)
	if code != 0 {
		f.t.Fatalf("join exits with %d: %s", code, said)
	}
	return said
}

// editVersion pushes the active version with one replacement.
func (f *fleet) editVersion(old, replacement string) {
	f.t.Helper()
	_, text := f.cli(f.node(1), "config", "show", "--secrets")
	f.pushed(f.node(1), edit(f.t, text, old, replacement), "--now", "--wait", "1m")
}
