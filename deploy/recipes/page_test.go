package recipes

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// step is one command of a page, from a block of the kind console.
type step struct {
	section string // the heading above it
	host    string // its prompt
	command string
	output  []string // lines that its output must contain
}

// page runs the commands of a document on a site.
type page struct {
	*site
	steps []step // those that have not run yet
	token string // the invitation that was printed last
}

var (
	prompt     = regexp.MustCompile(`^(\w+)# (.*)$`)
	invitation = regexp.MustCompile(`km1\.[\w.=-]+`)
	// varying matches the parts of an output that differ between runs.
	varying = regexp.MustCompile(`\b\d+(\.\d+)? ?(ms|s)\b|\d+:\d\d(:\d\d(\.\d+)?)?\b|\d{4}-\d\d-\d\d|(term|commit|epoch) \d+|(by|leader) [a-z]+\d|^push \w+`)
	// readOnly matches commands that are repeated until they print what the page shows, as a person
	// would repeat them.
	readOnly = regexp.MustCompile(`^(keepmesh (status|explain|events)|curl|dig|birdc show|psql|patronictl \S+ \S+ list)`)
)

// open reads a page below docs. The test fails unless it runs all of the page's commands.
func (s *site) open(name string) *page {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join("../../docs", name))
	s.must(err)
	p := &page{site: s}
	section, fence := "", ""
	for line := range strings.SplitSeq(string(text), "\n") {
		switch m := prompt.FindStringSubmatch(line); {
		case strings.HasPrefix(line, "```") && fence == "":
			fence = line
		case line == "```":
			fence = ""
		case fence == "" && strings.HasPrefix(line, "## "):
			section = line[len("## "):]
		case fence != "```console":
		case m != nil:
			p.steps = append(p.steps, step{section: section, host: m[1], command: m[2]})
		default:
			last := &p.steps[len(p.steps)-1]
			last.output = append(last.output, line)
		}
	}
	s.t.Cleanup(func() {
		if len(p.steps) > 0 && !s.t.Failed() {
			s.t.Errorf("%s: the section %q was not run", name, p.steps[0].section)
		}
	})
	return p
}

// follow runs the commands of the next sections.
func (p *page) follow(sections ...string) {
	p.t.Helper()
	for _, section := range sections {
		if len(p.steps) == 0 || p.steps[0].section != section {
			p.t.Fatalf("the next commands are not in the section %q", section)
		}
		for ; len(p.steps) > 0 && p.steps[0].section == section; p.steps = p.steps[1:] {
			hosts := []string{p.steps[0].host}
			if hosts[0] == "all" {
				hosts = p.nodes
			}
			for _, name := range hosts {
				p.perform(name, p.steps[0])
			}
		}
	}
}

func (p *page) perform(name string, x step) {
	p.t.Helper()
	var out string
	if readOnly.MatchString(x.command) {
		p.eventually(name+"# "+x.command+" to print what the page shows", func() (bool, string) {
			var err error
			out, err = p.try(name, x.command)
			return err == nil && firstMissing(x.output, out) == "", out
		})
	} else {
		out = p.run(name, invitation.ReplaceAllLiteralString(x.command, p.token))
	}
	if !strings.HasPrefix(x.command, "apt ") {
		p.t.Logf("%s# %s\n%s", name, x.command, out)
	}
	if line := firstMissing(x.output, out); line != "" {
		p.t.Errorf("%s# %s did not print: %s", name, x.command, line)
	}
	if token := invitation.FindString(out); token != "" {
		p.token = token
	}
}

// firstMissing returns the first of the wanted lines that an output lacks, or "". Times and spacing
// may differ, and three dots stand for any text.
func firstMissing(want []string, output string) string {
	plain := func(line string) string {
		return strings.Join(strings.Fields(varying.ReplaceAllString(line, "TIME")), " ")
	}
	got := strings.Split(output, "\n")
	for _, line := range want {
		pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(plain(line)), `\.\.\.`, ".*") + "$")
		if line != "" && !slices.ContainsFunc(got, func(g string) bool { return pattern.MatchString(plain(g)) }) {
			return line
		}
	}
	return ""
}

// formCluster does what the recipes assume: the first steps of the tutorial.
func (s *site) formCluster() {
	s.t.Helper()
	token := ""
	for n, name := range s.nodes {
		s.run(name, "dpkg -i keepmesh_*.deb")
		if n == 0 {
			token = invitation.FindString(s.run(name, "keepmesh cluster invite --bind $(hostname -I | cut -d' ' -f1)"))
		} else {
			s.run(name, "keepmesh cluster join "+token)
		}
	}
}
