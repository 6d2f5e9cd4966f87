package api

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// conditions are the preconditions of a request: If-Match and If-None-Match (RFC 9110, section
// 13.1).
type conditions struct {
	match, none entityTags
}

// entityTags is the value of one such header.
type entityTags struct {
	given, any bool // any stands for *
	list       []entityTag
}

type entityTag struct {
	weak bool
	text string
}

func parseConditions(r *http.Request) (c conditions, err error) {
	if c.match, err = parseTags(r.Header.Values("If-Match")); err != nil {
		return c, fmt.Errorf("If-Match: %w", err)
	}
	if c.none, err = parseTags(r.Header.Values("If-None-Match")); err != nil {
		return c, fmt.Errorf("If-None-Match: %w", err)
	}
	return c, nil
}

var errTags = errors.New("expected * or ETags of earlier responses, such as \"value-7\", \"value-8\"")

// oneTag matches a tag and the separator after it. A list may have empty elements.
var oneTag = regexp.MustCompile(`^(W/)?"([^"]*)"(?:[, \t]+|$)`)

// parseTags reads `*` or a list of tags. A single tag may lack its quotes, as people often write
// it. A header without any tag is given, and matches nothing.
func parseTags(lines []string) (entityTags, error) {
	text := strings.TrimSpace(strings.Join(lines, ","))
	t := entityTags{given: len(lines) > 0, any: text == "*"}
	if text == "" || t.any {
		return t, nil
	}
	if !strings.ContainsAny(text, "\", \t*") {
		t.list = []entityTag{{text: text}}
		return t, nil
	}
	for rest := strings.TrimLeft(text, ", \t"); rest != ""; {
		m := oneTag.FindStringSubmatch(rest)
		if m == nil {
			return t, errTags
		}
		t.list = append(t.list, entityTag{weak: m[1] != "", text: m[2]})
		rest = rest[len(m[0]):]
	}
	return t, nil
}

// matches reports whether the header lists the current tag. Weak tags match only if weak is set, as
// for If-None-Match.
func (t *entityTags) matches(current string, weak bool) bool {
	return t.any || slices.ContainsFunc(t.list, func(tag entityTag) bool { return tag.text == current && (weak || !tag.weak) })
}

// hold reports whether the request may proceed while the resource has the given tag. The tag is
// empty if the resource does not exist.
func (c *conditions) hold(current string) bool {
	if c.match.given && (current == "" || !c.match.matches(current, false)) {
		return false
	}
	return !c.none.given || current == "" || !c.none.matches(current, true)
}

// notModified sets the ETag, and replies with 304 if the client already has that version. A
// malformed condition is ignored.
func notModified(w http.ResponseWriter, r *http.Request, quoted string) bool {
	w.Header().Set("ETag", quoted)
	c, err := parseConditions(r)
	if err != nil || !c.none.given || !c.none.matches(strings.Trim(quoted, `"`), true) {
		return false
	}
	w.WriteHeader(http.StatusNotModified)
	return true
}

// conditionalWriter applies notModified to the response of a handler that only sets an ETag.
type conditionalWriter struct {
	http.ResponseWriter
	r                *http.Request
	started, dropped bool
}

func (w *conditionalWriter) WriteHeader(code int) {
	if w.started {
		return
	}
	tag := w.Header().Get("ETag")
	w.started, w.dropped = true, code == http.StatusOK && tag != "" && notModified(w.ResponseWriter, w.r, tag)
	if !w.dropped {
		w.ResponseWriter.WriteHeader(code)
	}
}

func (w *conditionalWriter) Write(b []byte) (int, error) {
	if w.WriteHeader(http.StatusOK); w.dropped {
		return len(b), nil
	}
	return w.ResponseWriter.Write(b)
}
