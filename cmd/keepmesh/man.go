package main

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
)

// manPage is a manual page. Its Markdown is generated from the program's own tables.
type manPage struct {
	name, section, about string
	write                func(w io.Writer, root *cobra.Command) error
}

func manPages() []manPage {
	keywords := func(file string) func(io.Writer, *cobra.Command) error {
		return func(w io.Writer, _ *cobra.Command) error {
			if err := config.WriteManual(w, file); err != nil {
				return err
			}
			_, err := io.WriteString(w, "\n# SEE ALSO\n\nkeepmesh(8), mesh.conf(5), keepmesh-keywords(5), keepalived.conf(5)\n")
			return err
		}
	}
	return []manPage{
		{"keepmesh", "8", "keepalived-compatible VRRP and load balancing with a cluster", writeCommands},
		{"mesh.conf", "5", "local settings of one node in a keepmesh cluster", keywords("mesh.conf")},
		{"keepmesh-keywords", "5", "keywords of keepmesh in keepalived.conf", keywords("keepalived.conf")},
	}
}

func manCommand() *cobra.Command {
	pages := manPages()
	names := make([]string, len(pages))
	for n, p := range pages {
		names[n] = p.name
	}
	return &cobra.Command{
		Use: "man [PAGE]", Short: "Print a manual page: " + strings.Join(names, ", "), Args: cobra.MaximumNArgs(1),
		Long:      "The output is roff for man(1). The packages install all pages.",
		Example:   "  keepmesh man | man -l -\n  keepmesh man mesh.conf > /usr/local/share/man/man5/mesh.conf.5",
		ValidArgs: names,
		RunE: func(cmd *cobra.Command, args []string) error {
			n := 0
			if len(args) > 0 {
				if n = slices.Index(names, args[0]); n < 0 {
					return fmt.Errorf("there is no manual page %q; choose %s", args[0], strings.Join(names, ", "))
				}
			}
			var text bytes.Buffer
			if err := pages[n].write(&text, cmd.Root()); err != nil {
				return err
			}
			_, err := io.WriteString(cmd.OutOrStdout(), pages[n].troff(text.String()))
			return err
		},
	}
}

// writeCommands writes each command with its --help text.
func writeCommands(w io.Writer, root *cobra.Command) error {
	var b strings.Builder
	b.WriteString("# keepmesh\n\n`keepmesh COMMAND [FLAGS]`\n\n" + root.Short + ".\n\n" +
		"`keepmesh run` is the daemon. The other commands talk to it or work on files. When it is " +
		"called as `keepalived` or `genhash`, the program accepts their flags.\n\n# COMMANDS\n\n" +
		"Each command that talks to the daemon also accepts `--run-dir DIR`, the " + runDirUsage + " (default /run/keepmesh).\n")
	writeRemoteFlags(&b, root)
	writeOwnFlag := func(f *pflag.Flag) {
		if f.Usage != runDirUsage && !isRemoteFlag(f) {
			writeFlag(&b, f)
		}
	}
	var each func(*cobra.Command)
	each = func(c *cobra.Command) {
		if c.Hidden || c.Name() == "help" || c.Name() == "completion" {
			return
		}
		if c.HasParent() && (!c.HasSubCommands() || c.Example != "") {
			fmt.Fprintf(&b, "\n## %s\n\n%s.\n", strings.TrimSuffix(strings.TrimPrefix(c.UseLine(), root.Name()+" "), " [flags]"), strings.TrimSuffix(c.Short, "."))
			if c.Long != "" {
				fmt.Fprintf(&b, "\n%s\n", itemized(c.Long))
			}
			b.WriteString("\n")
			c.LocalFlags().VisitAll(writeOwnFlag)
			c.InheritedFlags().VisitAll(writeOwnFlag)
			if c.Example != "" {
				fmt.Fprintf(&b, "\n```sh\n%s\n```\n", c.Example)
			}
		}
		for _, sub := range c.Commands() {
			each(sub)
		}
	}
	each(root)
	b.WriteString("\n# FILES\n\n" +
		"- `/etc/keepalived/keepalived.conf`: addresses and servers, as keepalived reads them\n" +
		"- `" + config.DefaultMeshFile + "`: this node's name, address and peers in a cluster; see mesh.conf(5)\n" +
		"- `/var/lib/keepmesh`: the node's persistent state\n" +
		"- `/usr/share/doc/keepmesh`: the operator's manual and examples\n" +
		"\n# SEE ALSO\n\nmesh.conf(5), keepmesh-keywords(5), keepalived.conf(5)\n")
	// In a network namespace the default run directory contains that namespace's number.
	_, err := io.WriteString(w, strings.ReplaceAll(b.String(), launch.DefaultRunDir(), "/run/keepmesh"))
	return err
}

// writeRemoteFlags describes --url and its companions once, with the commands that accept them.
func writeRemoteFlags(w io.Writer, root *cobra.Command) {
	paths := slices.Concat(urlUses[takesURL], urlUses[takesURLWithNode], urlUses[takesURLWithFile])
	fmt.Fprintf(w, "\nThese commands also work from another host: `%s`. The other commands that need a daemon refuse a URL. "+
		"An explicit `--run-dir` overrides the variables.\n\n", strings.Join(paths, "`, `"))
	example, _, _ := root.Find(paths[:1]) // a test finds every path
	example.Flags().VisitAll(func(f *pflag.Flag) {
		if isRemoteFlag(f) {
			writeFlag(w, f)
		}
	})
}

func isRemoteFlag(f *pflag.Flag) bool {
	return slices.ContainsFunc(remoteFlags, func(r remoteFlag) bool { return r.usage == f.Usage })
}

// columns matches the gap between a term and its description in a help text.
var columns = regexp.MustCompile(`  +`)

// itemized turns the columns of a help text into a list, since a manual page has a different width.
func itemized(text string) string {
	var out []string
	list := false
	for line := range strings.SplitSeq(text, "\n") {
		row, is := strings.CutPrefix(line, "  ")
		if is != list {
			out = append(out, "")
		}
		if list = is; list {
			word, meaning, more := strings.Cut(columns.ReplaceAllString(row, "\t"), "\t")
			if line = "- `" + word + "`"; more {
				line += ": " + meaning
			}
		}
		out = append(out, line)
	}
	return strings.Join(out, "\n")
}

func writeFlag(w io.Writer, f *pflag.Flag) {
	if f.Hidden || f.Name == "help" {
		return
	}
	value, usage := pflag.UnquoteUsage(f)
	name := "--" + f.Name
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	if value != "" {
		name += " " + value
	}
	if f.DefValue != "" && f.DefValue != "false" && f.DefValue != "0" && f.DefValue != "0s" && f.DefValue != "[]" {
		usage += " (default " + f.DefValue + ")"
	}
	fmt.Fprintf(w, "- `%s`: %s\n", name, usage)
}

var (
	markdownLink = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)
	markdownCode = regexp.MustCompile("`([^`]*)`")
)

// troff converts a page's Markdown to man(7) macros. It supports what our generated texts use:
// headings, paragraphs, flat lists, fenced blocks, code and links. The page's name replaces the
// first heading.
func (p manPage) troff(markdown string) string {
	var b strings.Builder
	fmt.Fprintf(&b, ".TH \"%s\" %s \"\" keepmesh\n.SH NAME\n%s \\- %s\n.SH DESCRIPTION\n",
		strings.ToUpper(p.name), p.section, plainTroff(p.name), plainTroff(p.about))
	fenced, first := false, true
	for line := range strings.Lines(markdown) {
		line = strings.TrimRight(line, "\n")
		switch {
		case strings.HasPrefix(line, "```"):
			if fenced = !fenced; fenced {
				b.WriteString(".PP\n.RS 4\n.nf\n")
			} else {
				b.WriteString(".fi\n.RE\n")
			}
		case fenced:
			b.WriteString(plainTroff(line) + "\n")
		case strings.HasPrefix(line, "Generated from "): // a note for editors of the document
		case strings.HasPrefix(line, "# ") && first:
			first = false
		case strings.HasPrefix(line, "# "):
			b.WriteString(".SH " + plainTroff(line[2:]) + "\n")
		case strings.HasPrefix(line, "## "):
			b.WriteString(".SS " + plainTroff(line[3:]) + "\n")
		case strings.HasPrefix(line, "- "):
			b.WriteString(".IP \\(bu 2\n" + richTroff(line[2:]) + "\n")
		case line == "":
			b.WriteString(".PP\n")
		default:
			b.WriteString(richTroff(line) + "\n")
		}
	}
	return b.String()
}

// plainTroff escapes text for troff.
func plainTroff(s string) string {
	s = strings.NewReplacer(`\`, `\e`, "-", `\-`, "`", `\(ga`, "^", `\(ha`, "~", `\(ti`).Replace(s)
	if strings.HasPrefix(s, ".") || strings.HasPrefix(s, "'") {
		s = `\&` + s
	}
	return s
}

// readOn rewrites links to the places where the packages install their targets.
var readOn = strings.NewReplacer("[mesh-conf.md]", "[mesh.conf(5)]", "[keywords.md]", "[keepmesh-keywords(5)]", "[keepalived-keywords.md]", "[/usr/share/doc/keepmesh/reference/keepalived-keywords.md]")

// richTroff sets code in bold, and replaces a link by its text or by the page that it refers to.
func richTroff(s string) string {
	s = readOn.Replace(s)
	s = plainTroff(markdownCode.ReplaceAllString(markdownLink.ReplaceAllString(s, "$1"), "\x01$1\x02"))
	return strings.NewReplacer("\x01", `\fB`, "\x02", `\fP`).Replace(s)
}
