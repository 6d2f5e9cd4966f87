package recipes

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/lab/console"
)

// page runs the commands of a document on a site.
type page struct {
	*site
	text      string
	steps     []console.Step // those that have not run yet
	failsNext string         // a command that the page shows failing once
	token     string         // the invitation that was printed last
}

var invitation = regexp.MustCompile(`km1\.[\w.=-]+`)

// open reads a page below docs. The test fails unless it runs all of the page's commands.
func (s *site) open(name string) *page {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join("../../docs", name))
	s.must(err)
	p := &page{site: s, text: string(text), steps: console.Parse(string(text))}
	s.t.Cleanup(func() {
		if len(p.steps) > 0 && !s.t.Failed() {
			s.t.Errorf("%s: the section %q was not run", name, p.steps[0].Section)
		}
	})
	return p
}

// follow runs the commands of the next sections.
func (p *page) follow(sections ...string) {
	p.t.Helper()
	for _, section := range sections {
		if len(p.steps) == 0 || p.steps[0].Section != section {
			p.t.Fatalf("the next commands are not in the section %q", section)
		}
		for ; len(p.steps) > 0 && p.steps[0].Section == section; p.steps = p.steps[1:] {
			hosts := []string{p.steps[0].Host}
			if hosts[0] == "all" {
				hosts = p.nodes
			}
			for _, name := range hosts {
				p.perform(name, p.steps[0])
			}
		}
	}
}

// withAnyHolder ignores the names of nodes in the output, because any node may win an election
// among equal priorities.
func (p *page) withAnyHolder() {
	node := regexp.MustCompile(`(by )?lb\d`)
	for _, step := range p.steps {
		for i, line := range step.Output {
			step.Output[i] = node.ReplaceAllString(line, "...")
		}
	}
}

// omit drops sections that another test runs.
func (p *page) omit(sections ...string) {
	p.steps = slices.DeleteFunc(p.steps, func(x console.Step) bool { return slices.Contains(sections, x.Section) })
}

func (p *page) perform(name string, x console.Step) {
	p.t.Helper()
	if x.Command == "reboot" {
		p.reboot(name)
		return
	}
	if strings.HasPrefix(x.Command, "scp -p ") {
		p.copyFiles(name, strings.Fields(x.Command)[2:])
		return
	}
	var out string
	if x.Asks() {
		out = p.pushAtTerminal(name, x)
	} else if x.IsReadOnly() {
		p.eventually(name+"# "+x.Command+" to print what the page shows", func() (bool, string) {
			var err error
			out, err = p.try(name, x.Command)
			return err == nil && x.FirstMissing(out) == "", out
		})
	} else if p.failsNext == x.Command {
		p.failsNext = ""
		var err error
		if out, err = p.try(name, invitation.ReplaceAllLiteralString(x.Command, p.token)); err == nil {
			p.t.Errorf("%s# %s succeeded, but the page shows an error", name, x.Command)
		}
	} else {
		out = p.run(name, invitation.ReplaceAllLiteralString(x.Command, p.token))
	}
	if !strings.HasPrefix(x.Command, "apt ") {
		p.t.Logf("%s# %s\n%s", name, x.Command, out)
	}
	if line := x.FirstMissing(out); line != "" {
		p.t.Errorf("%s# %s did not print: %s", name, x.Command, line)
	}
	if token := invitation.FindString(out); token != "" {
		p.token = token
	}
}

// copyFiles stands in for `scp -p FILE... HOST:DIRECTORY`, because the hosts run no SSH server.
func (p *page) copyFiles(from string, args []string) {
	p.t.Helper()
	to, directory, _ := strings.Cut(args[len(args)-1], ":")
	for _, file := range args[:len(args)-1] {
		target := filepath.Join(directory, filepath.Base(file))
		p.run(to, "test -d "+directory)
		p.write(to, target, p.run(from, "cat "+file)+"\n")
		p.run(to, "chmod "+p.run(from, "stat -c %a "+file)+" "+target)
	}
}

// block returns the page's first code block of a kind.
func (p *page) block(kind string) string {
	p.t.Helper()
	_, rest, found := strings.Cut(p.text, "```"+kind+"\n")
	if !found {
		p.t.Fatalf("the page has no block of the kind %s", kind)
	}
	text, _, _ := strings.Cut(rest, "```")
	return text
}

// only drops all sections but the given ones.
func (p *page) only(sections ...string) {
	p.steps = slices.DeleteFunc(p.steps, func(x console.Step) bool { return !slices.Contains(sections, x.Section) })
}

// formCluster joins the nodes without a configuration, for the pages that say that they start so.
func (s *site) formCluster() {
	s.t.Helper()
	token := ""
	for n, name := range s.nodes {
		s.run(name, "dpkg -i keepmesh_*.deb")
		if n == 0 {
			token = invitation.FindString(s.run(name, fmt.Sprintf("keepmesh cluster invite --uses %d --bind $(hostname -I | cut -d' ' -f1)", len(s.nodes))))
		} else {
			s.run(name, "keepmesh cluster join "+token)
		}
	}
}
