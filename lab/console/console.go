// Package console reads the commands of the tutorial and the recipes, so that tests can run them as
// they are written.
package console

import (
	"regexp"
	"slices"
	"strings"
)

// Step is one command of a page, from a block of the kind console.
type Step struct {
	Section string // the heading above it
	Host    string // its prompt
	Command string
	Output  []string // lines that its output must contain
	Edit    Edit     // what `keepmesh config edit` changes; empty for other commands
}

var (
	prompt = regexp.MustCompile(`^(\w+)# (.*)$`)
	// varying matches the parts of an output that differ between runs.
	varying  = regexp.MustCompile(`\b\d+(\.\d+)? ?(ms|s)\b|\d+:\d\d(:\d\d(\.\d+)?)?\b|\d{4}-\d\d-\d\d|(term|commit|epoch) \d+|(by|leader) [a-z]+\d|^push \w+`)
	pushes   = regexp.MustCompile(`keepmesh config (push|edit|rollback)`)
	readOnly = regexp.MustCompile(`^(keepmesh (status|explain|events|lvs$)|curl|dig|birdc show|journalctl|psql|patronictl \S+ \S+ list)`)
)

// Parse returns the steps of a page.
func Parse(markdown string) (steps []Step) {
	section, fence := "", ""
	var edit Edit // the last block that shows a configuration
	for line := range strings.SplitSeq(markdown, "\n") {
		switch m := prompt.FindStringSubmatch(line); {
		case strings.HasPrefix(line, "```") && fence == "":
			fence = line
			if fence == "```diff" || fence == "```conf" {
				edit = nil
			}
		case line == "```":
			fence = ""
		case fence == "" && strings.HasPrefix(line, "## "):
			section = line[len("## "):]
		case fence == "```diff":
			edit = append(edit, line)
		case fence == "```conf":
			edit = append(edit, "+"+line)
		case fence != "```console":
		case m != nil && strings.HasPrefix(m[2], "keepmesh config edit"):
			steps = append(steps, Step{Section: section, Host: m[1], Command: m[2], Edit: edit})
		case m != nil:
			steps = append(steps, Step{Section: section, Host: m[1], Command: m[2]})
		default:
			last := &steps[len(steps)-1]
			last.Output = append(last.Output, line)
		}
	}
	return steps
}

// IsReadOnly reports whether the command may be repeated until it prints what the page shows, as a
// person would repeat it.
func (s *Step) IsReadOnly() bool { return readOnly.MatchString(s.Command) }

// Asks reports whether the command prints a plan and waits for the reader's consent.
func (s *Step) Asks() bool {
	return pushes.MatchString(s.Command) && !strings.Contains(s.Command, "--yes")
}

// FirstMissing returns the first line of the page that an output lacks, or "". Times and spacing may
// differ, and three dots stand for any text.
func (s *Step) FirstMissing(output string) string {
	plain := func(line string) string {
		line = strings.ReplaceAll(line, "served by", "holder") // unlike the node that verified it, it must match
		return strings.Join(strings.Fields(varying.ReplaceAllString(line, "TIME")), " ")
	}
	got := strings.Split(output, "\n")
	for _, line := range s.Output {
		pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(plain(line)), `\.\.\.`, ".*") + "$")
		if line != "" && !slices.ContainsFunc(got, func(g string) bool { return pattern.MatchString(plain(g)) }) {
			return line
		}
	}
	return ""
}
