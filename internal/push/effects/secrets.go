package effects

import (
	"regexp"
	"strings"
	"sync"

	"github.com/keepmesh/keepmesh/config"
)

const mask = "********"

// secret matches the statements with secret arguments: those of authentication and auth_hmac
// blocks, and the password of the SSL key. A block may be on one line, and a quoted secret may
// contain a comment character.
var secret = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?m)((?:^|[{}])[\t ]*(?:@\S+[\t ]+)?(?:auth_pass|password|key[\t ]+\S+)[\t ]+)((?:"[^"\n]*"?|\$\{[^}\n]*\}|[^"\n#!{}])+)`)
})

// Hidden returns c with its values masked if they are passwords or keys.
func Hidden(c config.Change) config.Change {
	if !c.IsPassword() {
		return c
	}
	if c.Old != "" {
		c.Old = mask
	}
	if c.New != "" {
		c.New = mask
	}
	return c
}

// Hide masks the secrets in a configuration. A secret that comes from a $variable is masked
// wherever it appears.
func Hide(text string) string {
	var known []string
	text = secret().ReplaceAllStringFunc(text, func(line string) string {
		m := secret().FindStringSubmatch(line)
		value := strings.Trim(strings.TrimSpace(m[2]), `"'`)
		if strings.HasPrefix(value, "$") {
			known = append(known, definition(text, strings.Trim(value, "${}")))
			return line
		}
		return m[1] + mask
	})
	for _, value := range known {
		if value != "" {
			text = strings.ReplaceAll(text, value, mask)
		}
	}
	return text
}

// HiddenLine returns the number of the first line that Hide has masked, or 0. Such a configuration
// must not replace the one with the real secrets.
func HiddenLine(text string) int {
	n := 0
	for line := range strings.Lines(text) {
		n++
		if before, _, ok := strings.Cut(line, mask); ok && !strings.ContainsAny(before, "#!") {
			return n
		}
	}
	return 0
}

// definition returns the value of a $NAME.
func definition(text, name string) string {
	m := regexp.MustCompile(`(?m)^[\t ]*(?:@\S+[\t ]+)?\$` + regexp.QuoteMeta(name) + `[\t ]*=[\t ]*(\S[^\n]*)`).FindStringSubmatch(text)
	if m == nil {
		return ""
	}
	return strings.Trim(strings.TrimSpace(m[1]), `"'`)
}
