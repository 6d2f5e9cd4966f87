package scriptscan

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// pipeline is one statement of a script: one command, or several that are joined by pipes.
type pipeline struct {
	line     int // where it starts
	commands []string
}

// split divides a script into pipelines, without comments. Quotes and substitutions stay in one
// piece. A quote ends with its line at the latest, so a stray one hides nothing below it.
func split(text string) (all []pipeline) {
	now := pipeline{line: 1}
	var command []byte
	var quote byte
	line, depth := 1, 0
	endCommand := func() {
		now.commands, command = append(now.commands, string(command)), nil
	}
	endPipeline := func() {
		endCommand()
		all, now = append(all, now), pipeline{line: line}
	}
	for n := 0; n < len(text); n++ {
		c, rest := text[n], text[n:]
		switch {
		case strings.HasPrefix(rest, "\\\n"):
			n++
			line++
		case c == '\n':
			line++
			quote, depth = 0, 0
			endPipeline()
		case quote != 0:
			command = append(command, c)
			if c == quote && text[n-1] != '\\' {
				quote = 0
			}
		case c == '"', c == '\'', c == '`':
			command, quote = append(command, c), c
		case c == '#' && (n == 0 || strings.IndexByte(" \t\n;", text[n-1]) >= 0):
			comment, _, _ := strings.Cut(rest, "\n")
			n += len(comment) - 1
		case strings.HasPrefix(rest, "$("):
			command = append(command, c)
			depth++
		case depth > 0:
			command = append(command, c)
			if c == ')' {
				depth--
			}
		case strings.HasPrefix(rest, "&&"), strings.HasPrefix(rest, "||"):
			n++
			endPipeline()
		case c == ';':
			endPipeline()
		case c == '|':
			endCommand()
		default:
			command = append(command, c)
		}
	}
	endPipeline()
	return all
}

type patterns struct{ assignment, reference, redirection, bracket, word *regexp.Regexp }

var syntax = sync.OnceValue(func() patterns {
	return patterns{
		assignment:  regexp.MustCompile(`^\s*(?:(?:then|do|else|export|local|readonly)\s+)*(?:(\w+)=|for\s+(\w+)\s+in\s)(.*)`),
		reference:   regexp.MustCompile(`\$\{?(\w+)\}?`),
		redirection: regexp.MustCompile(`[\d&]?>+&?\s*[^\s)]+`),
		bracket:     regexp.MustCompile(`\[(\w)\]`), // as in grep [k]eepalived
		word:        regexp.MustCompile(`[\w./-]+`),
	}
})

// variables has the text that was last assigned to each shell variable.
type variables map[string]string

// maxValue bounds a value, which could otherwise double with each assignment.
const maxValue = 1024

// expand replaces the known variables in a command, and records an assignment that it makes.
func (v variables) expand(command string) string {
	command = syntax().reference.ReplaceAllStringFunc(command, func(reference string) string {
		if value, known := v[strings.Trim(reference, "${}")]; known {
			return value
		}
		return reference
	})
	if m := syntax().assignment.FindStringSubmatch(command); m != nil && len(m[3]) <= maxValue {
		v[m[1]+m[2]] = strings.Trim(m[3], `"' `)
	}
	return command
}

// wordsOf returns the words of a command without punctuation, so that a command line in a string
// or a list of another language reads the same. A command that only prints text has none.
func wordsOf(command string) []string {
	command = syntax().redirection.ReplaceAllString(command, " ")
	words := syntax().word.FindAllString(syntax().bracket.ReplaceAllString(command, "$1"), -1)
	for _, word := range words {
		if slices.Contains([]string{"echo", "printf", "print", "logger", "log", "mail", "mailx", "wall"}, path.Base(word)) {
			return nil
		}
		if !slices.Contains([]string{"if", "then", "else", "do", "sudo"}, word) {
			break
		}
	}
	return words
}
