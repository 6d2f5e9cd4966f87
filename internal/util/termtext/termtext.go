// Package termtext keeps text from other people and programs from controlling a terminal. Reasons,
// comments, keys and script output could otherwise clear the screen or forge a line.
//
// Escapes are written as in Go and JSON. A backslash is left alone, so escaping twice changes
// nothing.
package termtext

import (
	"fmt"
	"io"
	"reflect"
	"strings"
	"unicode"
	"unicode/utf8"
)

// dangerous reports whether a terminal acts on r, or reorders the text around it.
func dangerous(r rune) bool {
	return unicode.IsControl(r) || unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// Line escapes all control characters and invalid UTF-8 in s, so that it prints as one line.
func Line(s string) string { return escape(s, false) }

// Lines is Line for a message that may have several lines. It indents all but the first, so that
// none can pass for other output.
func Lines(s string) string { return strings.ReplaceAll(escape(s, true), "\n", "\n  ") }

// escape leaves tabs and line ends alone if layout is set.
func escape(s string, layout bool) string {
	var b strings.Builder
	done := 0 // s[:done] has been written to b
	for at := 0; at < len(s); {
		r, size := utf8.DecodeRuneInString(s[at:])
		var escaped string
		switch {
		case r == utf8.RuneError && size == 1:
			escaped = fmt.Sprintf(`\x%02x`, s[at])
		case !dangerous(r), layout && (r == '\n' || r == '\t' || strings.HasPrefix(s[at:], "\r\n")):
		case r == '\n':
			escaped = `\n`
		case r == '\r':
			escaped = `\r`
		case r == '\t':
			escaped = `\t`
		case r < ' ':
			escaped = fmt.Sprintf(`\x%02x`, r)
		default: // encoding/json leaves these unescaped, so the form must be valid in JSON too
			escaped = fmt.Sprintf(`\u%04x`, r)
		}
		if at += size; escaped != "" {
			b.WriteString(s[done : at-size])
			b.WriteString(escaped)
			done = at
		}
	}
	if done == 0 {
		return s
	}
	return b.String() + s[done:]
}

// Fields applies Line to every exported string that is reachable from the pointer p, including map
// keys. The value must have no cycles, as is true of decoded JSON.
func Fields(p any) { fields(reflect.ValueOf(p)) }

func fields(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		if v.CanSet() {
			v.SetString(Line(v.String()))
		}
	case reflect.Pointer:
		fields(v.Elem())
	case reflect.Interface:
		if !v.IsNil() && v.CanSet() {
			v.Set(escapedCopy(v.Elem()))
		}
	case reflect.Struct:
		for f, value := range v.Fields() {
			if f.IsExported() || f.Anonymous {
				fields(value)
			}
		}
	case reflect.Slice, reflect.Array:
		for n := 0; v.Type().Elem().Kind() != reflect.Uint8 && n < v.Len(); n++ {
			fields(v.Index(n))
		}
	case reflect.Map:
		if v.IsNil() || !v.CanSet() {
			return
		}
		m := reflect.MakeMapWithSize(v.Type(), v.Len())
		for key, value := range v.Seq2() {
			m.SetMapIndex(escapedCopy(key), escapedCopy(value))
		}
		v.Set(m)
	default:
	}
}

func escapedCopy(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	fields(c)
	return c
}

// Writer escapes everything but tabs and line ends. It is for text that must stay unchanged in a
// pipe, such as a configuration or a value. Each Write must end on a whole character.
type Writer struct{ Terminal io.Writer }

// Write writes p to the terminal, escaped.
func (w Writer) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.Terminal, escape(string(p), true)); err != nil {
		return 0, err
	}
	return len(p), nil
}
