// Package scriptoutput quotes a script's output in a message, so that it can be removed again for readers
// who may not see secrets. A failing script often prints a password.
//
// Such messages pass through errors, events, the store and other nodes as plain strings, so the quotation
// itself is the mark. It is frozen: nodes of all releases must recognize each other's.
package scriptoutput

import (
	"bytes"
	"regexp"
)

// opening starts a quotation.
const opening = ` with the output `

// earlierOpening marks the output of notify_alarm in events that were stored before capability 16.
const earlierOpening = `; it printed `

// An output may contain quotes, so a quotation extends to the last one of its message. Without a
// closing quote, it extends to the end.
var (
	inText = regexp.MustCompile(`(?s)(?:` + opening + `|` + earlierOpening + `)"(?:.*"|.*)`)
	inJSON = regexp.MustCompile(`(?:` + opening + `|` + earlierOpening + `)\\"(?:` + jsonChars + `\\"|` + jsonChars + `)`)
)

// jsonChars matches characters of a JSON string, and never its end.
const jsonChars = `(?:[^"\\]|\\.)*`

// Quote returns a clause that follows a script's result, or "" if the script has printed nothing.
func Quote(output string) string {
	if output == "" {
		return ""
	}
	return opening + `"` + output + `"`
}

// Hide removes the clauses of Quote from a message.
func Hide(message string) string { return inText.ReplaceAllLiteralString(message, "") }

// HideInJSON applies Hide to each string of a JSON text. It does not modify its argument.
func HideInJSON(text []byte) []byte {
	if !bytes.Contains(text, []byte(opening)) && !bytes.Contains(text, []byte(earlierOpening)) {
		return text // much faster than the expression
	}
	return inJSON.ReplaceAllLiteral(text, nil)
}
