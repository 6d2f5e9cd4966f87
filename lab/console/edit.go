package console

import (
	"fmt"
	"slices"
	"strings"
)

// Edit is a change to a configuration, as a page shows it. A line that begins with "+" is added. The others
// must exist, in that order, and give the place. An edit without such lines is appended.
type Edit []string

// Apply returns the configuration after the edit.
func (e Edit) Apply(conf string) (string, error) {
	rest := strings.Split(strings.TrimSuffix(conf, "\n"), "\n")
	var out, pending []string
	hasPlace := false
	for _, line := range e {
		if added, isAdded := strings.CutPrefix(line, "+"); isAdded {
			pending = append(pending, added)
			continue
		}
		at := slices.IndexFunc(rest, func(have string) bool { return strings.TrimSpace(have) == strings.TrimSpace(line) })
		if at < 0 {
			return "", fmt.Errorf("the configuration lacks the line %q", strings.TrimSpace(line))
		}
		if hasPlace {
			out = slices.Concat(out, pending, rest[:at+1])
		} else {
			out = slices.Concat(rest[:at], pending, rest[at:at+1])
		}
		rest, pending, hasPlace = rest[at+1:], nil, true
	}
	if !hasPlace {
		return strings.Join(slices.Concat(rest, pending), "\n") + "\n", nil
	}
	return strings.Join(slices.Concat(out, pending, rest), "\n") + "\n", nil
}
