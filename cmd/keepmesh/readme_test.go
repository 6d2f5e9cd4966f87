package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// repository is the path from this package to the repository root.
const repository = "../.."

// document is a Markdown file, split into prose and fenced blocks.
type document struct {
	name   string // relative to the root
	prose  string
	blocks []block
}

type block struct {
	kind, text string
	line       int
}

func documents(t *testing.T) []document {
	t.Helper()
	var all []document
	for _, pattern := range []string{
		"README.md", "CHANGELOG.md", "SECURITY.md", "CONTRIBUTING.md", "docs/*.md", "docs/*/*.md", "docs/*/*/*.md",
		"lab/*.md", "lab/*/README.md", "internal/sim/README.md", "internal/fencing/lease/README.md",
		"*/DESIGN.md", "*/*/DESIGN.md", "internal/*/*/DESIGN.md", "internal/*/*/*/DESIGN.md", "cmd/*/internal/*/DESIGN.md",
	} {
		names, err := filepath.Glob(filepath.Join(repository, pattern))
		if err != nil || len(names) == 0 {
			t.Fatalf("%s: %v, %v", pattern, names, err)
		}
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			d := document{name: strings.TrimPrefix(name, repository+"/")}
			inside := false
			for n, line := range strings.Split(string(text), "\n") {
				switch {
				case strings.HasPrefix(line, "```") && !inside:
					d.blocks = append(d.blocks, block{kind: line[3:], line: n + 1})
					inside = true
				case strings.HasPrefix(line, "```"):
					inside = false
				case inside:
					b := &d.blocks[len(d.blocks)-1]
					b.text += line + "\n"
				default:
					d.prose += line + "\n"
				}
			}
			if inside {
				t.Errorf("%s: the last fenced block is not closed", d.name)
			}
			all = append(all, d)
		}
	}
	return all
}

// checkLine validates a command line that starts with keepmesh or make. It ignores other programs
// and returns false for them.
func checkLine(t *testing.T, where, line string) bool {
	t.Helper()
	line, _, _ = strings.Cut(line, " #")
	line, _, _ = strings.Cut(line, " > ")
	words, open := config.SplitCommand(strings.NewReplacer("[", "", "]", "").Replace(line))
	if open != 0 {
		t.Errorf("%s: `%s`: a quote %c is open", where, line, open)
		return false
	}
	if pipe := slices.Index(words, "|"); pipe >= 0 {
		words = words[:pipe]
	}
	if len(words) > 0 && words[0] == "sudo" {
		words = words[1:]
	}
	if len(words) == 0 {
		return false
	}
	switch filepath.Base(words[0]) {
	case "make":
		text, err := os.ReadFile(filepath.Join(repository, "Makefile"))
		if err != nil {
			t.Fatal(err)
		}
		for _, target := range words[1:] {
			if !strings.Contains(target, "=") && !strings.Contains(string(text), "\n"+target+":") {
				t.Errorf("%s: `%s`: there is no target %s", where, line, target)
			}
		}
		return true
	case "keepmesh":
		checkKeepmesh(t, where, line, words[1:])
		return true
	}
	return false
}

func checkKeepmesh(t *testing.T, where, line string, args []string) {
	t.Helper()
	cmd, rest, err := rootCommand().Find(args)
	if err != nil || !cmd.Runnable() && len(rest) > 0 {
		t.Errorf("%s: `%s` is not a command: %v", where, line, err)
		return
	}
	if cmd.DisableFlagParsing { // the command line of keepalived or genhash
		var flags []string
		for _, w := range rest {
			if w != "$DAEMON_ARGS" {
				flags = append(flags, w)
			}
		}
		var err error
		if cmd.Name() == "genhash" {
			_, _, err = parseGenhash(flags)
		} else {
			_, _, err = parseKeepalived(flags)
		}
		if err != nil {
			t.Errorf("%s: `%s`: %v", where, line, err)
		}
		return
	}
	if !cmd.Runnable() {
		return // the line names a command group
	}
	if err := cmd.ParseFlags(rest); err != nil {
		t.Errorf("%s: `%s`: %v", where, line, err)
		return
	}
	// A command that is only named in a sentence has no arguments.
	if args := cmd.Flags().Args(); len(args) > 0 {
		if err := cmd.ValidateArgs(args); err != nil {
			t.Errorf("%s: `%s`: %v", where, line, err)
		}
	}
}

var (
	inlineCode    = regexp.MustCompile("`([^`\n]+)`")
	consolePrompt = regexp.MustCompile(`^\w+# `)
)

func TestEveryCommandLineInTheDocumentsExists(t *testing.T) {
	found := map[string]int{}
	for _, d := range documents(t) {
		for _, b := range d.blocks {
			for line := range strings.Lines(b.text) {
				if m := consolePrompt.FindString(line); b.kind == "console" && m != "" {
					line = line[len(m):]
				} else if b.kind != "sh" {
					continue
				}
				if checkLine(t, d.name, strings.TrimSpace(line)) {
					found[d.name]++
				}
			}
		}
		for _, m := range inlineCode.FindAllStringSubmatch(d.prose, -1) {
			if strings.HasPrefix(m[1], "keepmesh ") || strings.HasPrefix(m[1], "make ") {
				checkLine(t, d.name, m[1])
				found[d.name]++
			}
		}
	}
	if found["README.md"] < 10 {
		t.Errorf("only %d command lines were found in README.md", found["README.md"])
	}
}

func TestEveryAdvisedCommandExists(t *testing.T) {
	for _, way := range status.Ways {
		if args, ours := strings.CutPrefix(way.Command, "keepmesh "); ours {
			checkKeepmesh(t, "the advice for "+way.About, way.Command, strings.Fields(args))
		}
	}
}

func TestEveryCommandLineOfTheUnitsExists(t *testing.T) {
	found := 0
	for _, pattern := range []string{"*.service", "*.d/*.conf"} {
		names, err := filepath.Glob(filepath.Join(repository, "deploy/systemd", pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			for line := range strings.Lines(string(text)) {
				key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
				// The word after @PROGRAM is argv[0], which selects the command here.
				value = strings.Replace(value, "@/usr/bin/keepmesh /usr/sbin/keepalived", "/usr/bin/keepmesh keepalived", 1)
				if strings.HasPrefix(key, "Exec") && checkLine(t, name, value) {
					found++
				}
			}
		}
	}
	if found != 9 {
		t.Errorf("%d command lines, want ExecStart, ExecReload and ExecStopPost of two units, the first two of the witness, and its setup", found)
	}
}

func TestEveryConfigurationInTheDocumentsParses(t *testing.T) {
	found := map[string]int{}
	for _, d := range documents(t) {
		for _, b := range d.blocks {
			switch b.kind {
			case "conf", "mesh":
				found[b.kind]++
				file := filepath.Join(t.TempDir(), "snippet."+b.kind)
				if err := os.WriteFile(file, []byte(b.text), 0o644); err != nil {
					t.Fatal(err)
				}
				var problems []config.Problem
				if b.kind == "mesh" {
					_, problems = config.LoadMesh(file)
				} else {
					_, problems = config.Load(config.File(file), config.Options{NodeID: "lb1"})
				}
				for _, p := range problems {
					if p.Severity != config.Note {
						t.Errorf("%s:%d: %s", d.name, b.line, p)
					}
				}
			case "json":
				if !json.Valid([]byte(b.text)) {
					t.Errorf("%s:%d: invalid JSON", d.name, b.line)
				}
			case "sh", "console", "diff", "dockerfile", "hcl", "text", "mermaid", "yaml": // promtool checks the YAML, in package deploy
			default:
				t.Errorf("%s:%d: a block of kind %q is not known; use conf, diff, mesh, json, sh, console, dockerfile, hcl, text, mermaid or yaml", d.name, b.line, b.kind)
			}
		}
	}
	if found["conf"] == 0 || found["mesh"] == 0 {
		t.Errorf("found %v", found)
	}
}

var (
	link    = regexp.MustCompile(`\]\(([^)#]*)(#[^)]*)?\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
	noSlug  = regexp.MustCompile(`[^\pL\pN _-]`)
)

// anchors returns the link anchors of a text's headings.
func anchors(prose string) map[string]bool {
	all := map[string]bool{"": true}
	for _, m := range heading.FindAllStringSubmatch(prose, -1) {
		all["#"+strings.ReplaceAll(noSlug.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")] = true
	}
	return all
}

func TestEveryLinkInTheDocumentsResolves(t *testing.T) {
	all := documents(t)
	headings := map[string]map[string]bool{}
	for _, d := range all {
		headings[d.name] = anchors(d.prose)
	}
	for _, d := range all {
		for _, m := range link.FindAllStringSubmatch(d.prose, -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			name := d.name
			if m[1] != "" {
				name = filepath.Join(filepath.Dir(d.name), m[1])
			}
			if _, err := os.Stat(filepath.Join(repository, name)); err != nil {
				t.Errorf("%s: %v", d.name, err)
			}
			if known := headings[name]; known != nil && !known[m[2]] {
				t.Errorf("%s: %s has no heading %s", d.name, name, m[2])
			}
		}
	}
}

// The files in the code path tables of architecture.md declare the names that the tables mention.
func TestDocumentedCodePathsMatchTheCode(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(repository, "docs/internals/architecture.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, ways, _ := strings.Cut(string(text), "## Paths through the code\n")
	ways, _, _ = strings.Cut(ways, "\n## ")
	declares := func(file, names string) {
		code, err := os.ReadFile(filepath.Join(repository, file))
		if err != nil {
			t.Error(err)
		}
		for _, n := range regexp.MustCompile("`(\\w+)`").FindAllStringSubmatch(names, -1) {
			if n[1] != "global_defs" && !regexp.MustCompile(`(?m)^(func (\(.*\) )?|type )`+n[1]+`\b`).Match(code) {
				t.Errorf("%s has no %s", file, n[1])
			}
		}
	}
	row := regexp.MustCompile(`(?m)^\| \[.*\]\(\.\./\.\./(.*)\) \| (.*) \|$`)
	rows := row.FindAllStringSubmatch(ways, -1)
	for _, r := range rows {
		declares(r[1], r[2])
	}
	others := regexp.MustCompile("(?m)^\\| `.*` \\| (.* → .*) \\|$").FindAllStringSubmatch(ways, -1)
	if len(rows) == 0 || len(others) == 0 {
		t.Error("a table of code paths is missing")
	}
	for _, o := range others {
		for s := range strings.SplitSeq(o[1], " → ") {
			link := regexp.MustCompile(`^\[.*\]\(\.\./\.\./(.*)\) (.*)$`).FindStringSubmatch(s)
			if link == nil {
				t.Errorf("no file and function: %s", s)
				continue
			}
			declares(link[1], link[2])
		}
	}
}

// The README lists exactly the keywords that have no effect.
func TestReadmeListsTheKeywordsWithoutEffect(t *testing.T) {
	idle := map[string]bool{}
	for _, k := range config.Keywords() {
		if k.Support == config.Accepted && k.Instead == "" {
			idle[k.Name] = true
		}
	}
	text, err := os.ReadFile(filepath.Join(repository, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n- Read, without effect so far:")
	section, _, _ = strings.Cut(section, "\n")
	for _, w := range inlineCode.FindAllStringSubmatch(section, -1) {
		if !idle[w[1]] {
			t.Errorf("README.md says that %s has no effect, but it works", w[1])
		}
		delete(idle, w[1])
	}
	for name := range idle {
		t.Errorf("README.md does not say that %s has no effect so far", name)
	}
}

// Every command explains itself.
func TestEveryCommandHasAnExample(t *testing.T) {
	var visit func(*cobra.Command)
	visit = func(c *cobra.Command) {
		for _, sub := range c.Commands() {
			visit(sub)
		}
		if !c.Runnable() || c.HasSubCommands() {
			return
		}
		if c.Short == "" || c.Example == "" {
			t.Errorf("%s has no description or no example", c.CommandPath())
		}
		for line := range strings.Lines(c.Example) {
			if line = strings.TrimSpace(line); strings.HasPrefix(line, "keepmesh ") {
				first, _, _ := strings.Cut(line, " | ")
				checkLine(t, c.CommandPath(), first)
			}
		}
	}
	visit(rootCommand())
}

// `make recipes` runs this example on hosts with systemd.
func TestReadmeStartsWithTheRecommendedConfiguration(t *testing.T) {
	example, err := os.ReadFile(filepath.Join(repository, "deploy/examples/three-nodes.conf"))
	if err != nil {
		t.Fatal(err)
	}
	_, want, _ := strings.Cut(string(example), "\n") // without its comment
	blocks := documents(t)[0].blocks
	if first := blocks[slices.IndexFunc(blocks, func(b block) bool { return b.kind == "conf" })]; first.text != want {
		t.Errorf("README.md:%d differs from three-nodes.conf:\n%s", first.line, first.text)
	}
	pair, err := os.ReadFile(filepath.Join(repository, "deploy/examples/two-nodes.conf"))
	if err != nil {
		t.Fatal(err)
	}
	if _, got, _ := strings.Cut(string(pair), "\n"); got != strings.Replace(want, "    fencing_policy quorum\n", "", 1) {
		t.Errorf("the README tells a pair to remove one line, but two-nodes.conf is:\n%s", got)
	}
}
