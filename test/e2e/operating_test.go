package e2e

import (
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// step is a command from docs/cluster.md, and the node that its comment says to run it on.
type step struct{ command, where string }

// manual reads the commands of one section of docs/cluster.md.
func manual(t *testing.T, section string) []step {
	t.Helper()
	return stepsOf(t, "cluster.md", section)
}

// stepsOf is like manual for any page.
func stepsOf(t *testing.T, page, section string) []step {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, ok := strings.Cut(string(text), "# "+section+"\n")
	_, rest, fenced := strings.Cut(rest, "```sh\n")
	body, _, ended := strings.Cut(rest, "```")
	if !ok || !fenced || !ended {
		t.Fatalf("docs/%s has no commands for %q", page, section)
	}
	var out []step
	for line := range strings.Lines(body) {
		command, where, ok := strings.Cut(strings.TrimSpace(line), "# on ")
		if !ok {
			t.Fatalf("%q does not say where it is run", line)
		}
		out = append(out, step{strings.TrimSpace(command), strings.ReplaceAll(where, "lb", "n")})
	}
	return out
}

// do runs a step as written, with the lab's node names and the token that an earlier command
// printed.
func (f *fleet) do(s step, token *string) string {
	f.t.Helper()
	on := f.nodes
	if s.where != "each" {
		on = nil
		for _, m := range f.nodes {
			if m.Name() == s.where {
				on = []*member{m}
			}
		}
	}
	if len(on) == 0 {
		f.t.Fatalf("%q is to be run on %q: there is no such node", s.command, s.where)
	}
	var all strings.Builder
	for _, m := range on {
		words := strings.Fields(strings.NewReplacer("lb", "n", "TOKEN", *token).Replace(s.command))
		endsTheFence := strings.HasPrefix(s.command, "keepmesh cluster remove") && len(f.nodes) == 3
		if strings.HasPrefix(s.command, "keepmesh config push") || endsTheFence {
			words = append(words, "--yes") // the reader agrees
		}
		switch {
		case s.command == "systemctl reload keepmesh":
			f.signal(m.proc, syscall.SIGHUP)
		case s.command == "systemctl stop keepmesh":
			f.stop(m.proc)
		case s.command == "systemctl start keepmesh", s.command == "systemctl enable --now keepmesh":
			f.says(f.startAsInstalled(m), "Startup complete") // systemctl waits for READY
		case strings.Contains(s.command, "tar -"):
			f.run(m.Host, "sh", "-c", strings.ReplaceAll(s.command, "/root/", "/run/")) // the hosts share /root
		case words[0] == "keepmesh":
			code, text := f.cli(m, words[1:]...)
			if code != 0 {
				f.t.Fatalf("%q on %s exits with %d: %s", s.command, m.Name(), code, text)
			}
			if strings.Contains(flat(text), "has a copy of its data_dir") {
				f.t.Errorf("%q on %s advises a reset:\n%s", s.command, m.Name(), text)
			}
			if line := joining.FindString(text); line != "" {
				*token = strings.Fields(line)[3]
			}
			all.WriteString(text)
		default:
			f.t.Fatalf("the test cannot run %q", s.command)
		}
	}
	return all.String()
}

// The manual's commands are run on three nodes and a new fourth host. The address is held
// throughout.
func TestManualAddReplaceRemoveAndKeys(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		section string
		gone    bool // n3 loses power first
		members string
	}{
		{"Add a node", false, "n1 n2 n3 n4"},
		{"Replace a node", true, "n1 n2 n4"},
		{"Remove a node", true, "n1 n2"},
		{"Change the key", false, "n1 n2 n3"},
	} {
		t.Run(c.section, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{advert: fast})
			f.startAll()
			if strings.Contains(c.members, "n4") {
				late := f.add(4)
				late.mesh = ""
				f.start(late)
				f.inState(late.Host, fleetName, "BACKUP")
			}
			if c.gone {
				f.powerOff(f.node(3))
				f.cluster(f.node(1), "know that n3 is dead", func(s *statusOf) bool { return memberStatus(s, "n3") == "dead" })
			}
			from, token := lab.Now(), ""
			for _, s := range manual(t, c.section) {
				f.do(s, &token)
			}
			want := strings.Fields(c.members)
			for _, name := range want {
				m := f.node(int(name[1] - '0'))
				f.cluster(m, "see "+c.members, func(s *statusOf) bool {
					for _, n := range want {
						if memberStatus(s, n) != "alive" {
							return false
						}
					}
					return s.Quorum.Have && len(s.Members) == len(want) && s.Quorum.Alive == s.Quorum.Voters && s.Quorum.Voters == min(3, len(want))
				})
			}
			f.alone(from, "n1", f.down(3))
		})
	}
}

func TestManualRecovery(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	f.powerOff(f.node(1))
	f.powerOff(f.node(2))
	f.cluster(f.node(3), "have no quorum", func(s *statusOf) bool { return !s.Quorum.Have && s.Quorum.Alive == 1 })
	steps, token := manual(t, "Recover from a lost majority"), ""
	f.do(steps[0], &token)
	f.mustCLI(f.node(3), "status", "--check")
	f.powerOn(f.node(1))
	f.cluster(f.node(1), "know that it was removed", func(s *statusOf) bool { return strings.Contains(s.Quorum.State, "removed") })
	f.do(steps[1], &token)
	f.cluster(f.node(1), "be one of two", func(s *statusOf) bool { return s.Quorum.Have && s.Quorum.Voters == 2 && len(s.Members) == 2 })
}

func TestManualUpgradeAndCertificates(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	f := newFleet(t, fleetOptions{advert: fast, mesh: withOwnCertificates(t)})
	for _, m := range f.nodes {
		f.give(m, ca, time.Now().Add(time.Hour))
	}
	f.startAll()
	all, token := f.nodes, ""
	for _, m := range all {
		f.nodes = []*member{m} // node by node
		for _, s := range stepsOf(t, "upgrading.md", "Upgrading") {
			if text := f.do(s, &token); strings.HasSuffix(s.command, "members") && !regexp.MustCompile(`(?m)^n1 .*alive$`).MatchString(text) {
				f.eventually("all members to be alive", func() bool {
					_, text = f.cli(m, "cluster", "members")
					return len(regexp.MustCompile(`(?m)^n\d .*alive$`).FindAllString(text, -1)) == len(all)
				}, func() string { return text })
			}
		}
		f.nodes = all
		f.joined()
	}
	for _, m := range f.nodes {
		f.give(m, ca, time.Now().Add(2*time.Hour))
	}
	for _, s := range manual(t, "Renew certificates") {
		f.do(s, &token)
	}
	for _, m := range f.nodes {
		f.says(m.proc, "certificates read")
	}
}
