package e2e

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/lab"
)

// joining is the line that `cluster invite` prints.
var joining = regexp.MustCompile(`keepmesh cluster join km1\.[\w-]+`)

// Three hosts without a mesh form a cluster with one command on the first, and the line it prints
// on the others. The address is held throughout.
func TestInviteAndJoin(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, plain: true})
	for _, m := range f.nodes {
		f.run(m.Host, "rm", "-r", "/etc/keepmesh")
	}
	f.startAll()
	for _, m := range f.nodes {
		f.says(m.proc, "Startup complete") // the address can precede the API
	}
	from := lab.Now()
	began := time.Now()
	code, text := f.cli(f.node(1), "cluster", "invite", "--cluster", "edge", "--uses", "2")
	line := joining.FindString(text)
	if code != 0 || line == "" {
		t.Fatalf("invite exits with %d: %s", code, text)
	}
	join := strings.Fields(line)[1:]
	f.write(f.node(3).Host, "/run/token", 0o600, line+"\n")
	for m, command := range map[*member]string{f.node(2): line, f.node(3): "keepmesh cluster join - </run/token"} {
		if code, text := f.typed(m, "2m", command+" --name "+m.Name(), ""); code != 0 || !strings.Contains(text, "edge: ") || !strings.Contains(text, fleetVIP) {
			t.Fatalf("join exits with %d: %s", code, text)
		}
	}
	if code, text := f.cli(f.node(3), "cluster", "put", "k", "v"); code != 0 {
		t.Fatal(text)
	}
	f.reads(f.node(1), "k", "v")
	t.Logf("a replicated value %s after the first command", time.Since(began))
	for _, m := range f.nodes {
		f.cluster(m, "see three voters", func(s *statusOf) bool { return s.Quorum.Have && s.Quorum.Voters == 3 && len(s.Members) == 3 })
	}
	f.alone(from, "n1", f.down(3))

	// The invitation was valid for only two uses.
	late := f.add(4)
	f.start(late)
	f.inState(late.Host, fleetName, "BACKUP")
	if code, text := f.cli(late, join...); code == 0 || !strings.Contains(text, "is used up or has expired") {
		t.Errorf("a third use exits with %d: %s", code, text)
	}
	if code, text := f.cli(late, "cluster", "join", "km1.nonsense"); code == 0 || !strings.Contains(text, "this is not an invitation") {
		t.Errorf("nonsense exits with %d: %s", code, text)
	}

	var made client.Invited
	if _, text := f.cli(f.node(2), "cluster", "invite", "--json"); json.Unmarshal([]byte(text), &made) != nil {
		t.Fatal(text)
	}
	if _, text := f.cli(f.node(3), "cluster", "invite", "--list"); !regexp.MustCompile(made.ID+` +voter .* 1 +- +root on \S+`).MatchString(text) || strings.Contains(text, made.Token) {
		t.Errorf("--list prints %s", text)
	}
	f.mustCLI(f.node(1), "cluster", "invite", "--revoke", made.ID)
	if code, text := f.cli(late, "cluster", "join", made.Token); code == 0 || !strings.Contains(text, "revoked") {
		t.Errorf("a revoked invitation exits with %d: %s", code, text)
	}

	// A new machine replaces a dead one.
	f.powerOff(f.node(3))
	for _, m := range f.nodes[:2] { // either may get the join request
		f.cluster(m, "know that n3 is dead", func(s *statusOf) bool { return memberStatus(s, "n3") == "dead" })
	}
	_, text = f.cli(f.node(2), "cluster", "invite")
	join = strings.Fields(joining.FindString(text))[1:]
	join = append(join, "--replace", "n3", "--name", "n4")
	// A disk error interrupts the join after n3 was removed. The same command then completes it.
	f.run(late.Host, "sh", "-c", "rm -rf /etc/keepmesh/gossip.key && mkdir -p /etc/keepmesh/gossip.key/x")
	if code, text := f.cli(late, join...); code == 0 || !strings.Contains(text, "run the same command again") {
		t.Errorf("join --replace with an unwritable key file exits with %d: %s", code, text)
	}
	f.run(late.Host, "rm", "-r", "/etc/keepmesh/gossip.key")
	if code, text := f.cli(late, join...); code != 0 {
		t.Fatalf("join --replace exits with %d: %s", code, text)
	}
	f.cluster(late, "vote instead of n3", func(s *statusOf) bool {
		return s.Quorum.Have && s.Quorum.Voters == 3 && s.Quorum.Alive == 3 && memberStatus(s, "n3") == ""
	})
}

// Two nodes of three are lost for good. The survivor explains what blocks an invitation, asks the
// operator for confirmation on a terminal, and admits a new host. The address is held from the answer on.
func TestSurvivorWithoutAMajorityInvites(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 4, advert: fast, expect: 3})
	late := f.node(4)
	late.mesh = ""
	f.nodes = f.nodes[:3]
	f.startAll()
	f.powerOff(f.node(1))
	f.powerOff(f.node(3))
	half := f.node(2)
	f.cluster(half, "have no quorum", func(s *statusOf) bool { return !s.Quorum.Have && s.Quorum.Alive == 1 })
	if code, text := f.cli(half, "cluster", "invite"); code != 1 || !strings.Contains(text, "`keepmesh cluster recover`") {
		t.Errorf("without a terminal invite exits with %d: %s", code, text)
	}
	code, text := f.typed(half, "", "keepmesh cluster invite --run-dir "+lab.RunDir, `yes\n`)
	line := joining.FindString(text)
	if code != 0 || line == "" || !strings.Contains(text, "unreachable") {
		t.Fatalf("with the answer yes it exits with %d: %s", code, text)
	}
	f.holds(fleetVIP, "n2")
	from := lab.Now()
	f.start(late)
	f.inState(late.Host, fleetName, "BACKUP")
	f.mustCLI(late, append(strings.Fields(line)[1:], "--name", "n4")...)
	for _, m := range []*member{half, late} {
		f.cluster(m, "be one of two voters", func(s *statusOf) bool {
			return s.Quorum.Have && s.Quorum.Voters == 2 && s.Quorum.Alive == 2 && len(s.Members) == 2
		})
	}
	f.alone(from, "n2", f.down(3))
}

// A script replaces the dead node of a pair with invite and join. Nothing else removes that node.
func TestSurvivorOfAPairInvites(t *testing.T) {
	t.Parallel()
	const added = "10.7.0.110"
	for _, c := range []struct {
		name, flags      string
		reboots, returns bool // the survivor before the invitation, and its peer after it
		voters           int
	}{
		{name: "another name", flags: "--name n3 --replace n1", voters: 2},
		{name: "the same name after a reboot", flags: "--name n1", reboots: true, voters: 2},
		{name: "the peer returns", flags: "--name n3", returns: true, voters: 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{expect: 2})
			survivor, late := f.node(2), f.node(3)
			late.mesh = ""
			f.nodes = f.nodes[:2]
			f.startAll()
			f.powerOff(f.node(1))
			f.pushed(survivor, pushText("", added+"/24"), "--now")
			if c.reboots {
				f.powerOff(survivor)
				f.powerOn(survivor)
			}
			f.holds(added, "n2")
			invite := func() (x client.Invited) {
				if err := json.Unmarshal([]byte(f.exits(survivor, "cluster invite --json", 0)), &x); err != nil {
					t.Fatal(err)
				}
				return x
			}
			revoked, open := invite(), invite()
			f.exits(survivor, "cluster invite --revoke "+revoked.ID, 0)
			f.exits(survivor, "cluster invite --list", 0, open.ID)
			f.start(late)
			f.inState(late.Host, fleetName, "BACKUP")
			f.exits(late, "cluster join --name n3 "+open.Token, 1, "--replace n1")
			if c.returns {
				f.exits(late, "cluster join --name n3 --replace n1 "+revoked.Token, 1, "invitation")
				f.powerOn(f.node(1))
				f.joined()
			}
			f.exits(late, "cluster join "+c.flags+" "+open.Token, 0)
			for _, m := range []*member{survivor, late} {
				f.cluster(m, "have a vote", func(s *statusOf) bool {
					return s.Quorum.Have && s.Quorum.Voters == c.voters && s.Quorum.Alive == c.voters
				})
				f.version(m, 1)
			}
		})
	}
}
