package config

import (
	"regexp"
	"slices"
	"strings"
)

// TextWithoutArguments cuts each line of a file after the first keyword whose value [Change.WithoutArguments]
// would shorten, also in comments. It does the same after a $NAME, which can stand for anything.
func TextWithoutArguments(text string) string {
	word := regexp.MustCompile(`\$\{?\w*\}?|\w+`)
	var out strings.Builder
	isContinued := false // the previous line was cut, and ends with a backslash
	for line := range strings.Lines(text) {
		words := word.FindAllStringIndex(line, -1)
		at := slices.IndexFunc(words, func(w []int) bool {
			kind := secretNamed(line[w[0]:w[1]])
			mayBeSecret := line[w[0]] == '$' || (kind != noSecret && kind != secretPassword)
			return mayBeSecret && strings.Trim(line[w[1]:], " \t\r\n{") != ""
		})
		if at < 0 && !isContinued {
			out.WriteString(line)
			continue
		}
		if !isContinued {
			out.WriteString(line[:words[at][1]] + " " + omitted + "\n")
		}
		isContinued = strings.HasSuffix(strings.TrimSpace(line), `\`)
	}
	return out.String()
}
