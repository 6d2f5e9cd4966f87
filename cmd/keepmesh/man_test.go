package main

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
)

func manual(t *testing.T, page string) string {
	t.Helper()
	var out bytes.Buffer
	root := rootCommand()
	root.SetArgs([]string{"man", page})
	root.SetOut(&out)
	if err := root.Execute(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestManualNamesEachCommandAndFlag(t *testing.T) {
	text := manual(t, "keepmesh")
	var each func(*cobra.Command)
	each = func(c *cobra.Command) {
		if c.Hidden || c.Name() == "completion" || c.Name() == "help" {
			return
		}
		if (!c.HasSubCommands() || c.Example != "") && !strings.Contains(text, "\n.SS "+plainTroff(strings.TrimPrefix(c.CommandPath(), "keepmesh "))) {
			t.Errorf("%s is missing", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			each(sub)
		}
	}
	each(rootCommand())
	if want := `\fB\-f, \-\-file string\fP: path of keepalived.conf (default /etc/keepalived/keepalived.conf)`; !strings.Contains(text, want) {
		t.Errorf("%s is missing", want)
	}
}

// A man page has no hand-aligned columns, which troff would fill. It refers to other man pages and
// to installed files, not to the Markdown files of the source tree.
func TestManualsHaveNoAlignedColumnsOrSourceTreeLinks(t *testing.T) {
	if text := manual(t, "keepmesh"); !strings.Contains(text, "\n.IP \\(bu 2\n\\fBfreezes | thaws\\fP: the daemon is suspended or resumed\n") {
		t.Error("the faults of simulate are not a list")
	}
	examples := regexp.MustCompile(`(?ms)^\.nf$.*?^\.fi$`)
	aligned := regexp.MustCompile(`.*(  |\t).*`)
	document := regexp.MustCompile(`\S*\.md\b`)
	for _, p := range manPages() {
		text := manual(t, p.name)
		for _, line := range aligned.FindAllString(examples.ReplaceAllString(text, ""), -1) {
			t.Errorf("%s has columns outside an example: %s", p.name, line)
		}
		for _, path := range document.FindAllString(text, -1) {
			if !strings.Contains(path, "/usr/share/doc/keepmesh/") {
				t.Errorf("%s refers to %s, which is not an installed file", p.name, path)
			}
		}
		if !strings.Contains(text, "\n.SH SEE ALSO\n") {
			t.Errorf("%s does not refer to the other pages", p.name)
		}
	}
}

func TestManualsOfFilesNameEachKeyword(t *testing.T) {
	for page, rows := range map[string][]config.Keyword{"mesh.conf": config.MeshKeywords(), "keepmesh-keywords": config.Keywords()} {
		text := manual(t, page)
		for _, k := range rows {
			if k.Ours && !strings.Contains(text, "\n.SS "+plainTroff(k.Name)+"\n") {
				t.Errorf("%s: %s is missing", page, k.Name)
			}
		}
	}
}

func TestManualsAreTroff(t *testing.T) {
	request := regexp.MustCompile(`^\.(TH .*|SH .*|SS .*|PP|IP \\\(bu 2|RS 4|RE|nf|fi)$`)
	markdown := regexp.MustCompile("`|\\]\\(|^#+ ")
	for _, p := range manPages() {
		code := false
		for n, line := range strings.Split(manual(t, p.name), "\n") {
			if strings.HasPrefix(line, "'") || strings.HasPrefix(line, ".") && !request.MatchString(line) {
				t.Errorf("%s:%d: troff would read this text as a request: %s", p.name, n+1, line)
			}
			code = (code || line == ".nf") && line != ".fi"
			if !code && markdown.MatchString(line) {
				t.Errorf("%s:%d: Markdown is left: %s", p.name, n+1, line)
			}
		}
		if code {
			t.Errorf("%s: a block is not closed", p.name)
		}
	}
	if got := plainTroff(`.TH \n 'a' -x`); got != `\&.TH \en 'a' \-x` {
		t.Errorf("escaped: %s", got)
	}
}
