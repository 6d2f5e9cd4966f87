package config

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Pos is a position in a file. File is the name as given on the command line or in an include. Line
// and Col start at 1, and Col counts bytes.
type Pos struct {
	File string `json:"file"`
	Line int32  `json:"line"`
	Col  int32  `json:"col"`
}

// String returns file:line:col, omitting unknown parts.
func (p Pos) String() string {
	switch {
	case p.Line == 0:
		return p.File
	case p.Col == 0:
		return fmt.Sprintf("%s:%d", p.File, p.Line)
	}
	return fmt.Sprintf("%s:%d:%d", p.File, p.Line, p.Col)
}

// Severity classifies a problem, and determines the exit code of `keepmesh check`.
type Severity int

// The severities.
const (
	Note    Severity = iota // accepted, worth knowing; exit 0
	Warning                 // accepted with a change of meaning; exit 1
	Error                   // ignored or refused; exit 2
)

// String returns "note", "warning" or "error".
func (s Severity) String() string { return [...]string{"note", "warning", "error"}[s] }

// MarshalJSON encodes the severity as its String.
func (s Severity) MarshalJSON() ([]byte, error) { return json.Marshal(s.String()) }

// Code says how `keepalived -t` would treat a problem. It is independent of Severity, since
// keepalived treats a warning like an error.
type Code int

// The codes, each with the exit code of `keepalived -t`.
const (
	OursOnly        Code = iota // advice that only keepmesh gives: exit 0
	General                     // any other report of keepalived's: exit 5
	ScriptSecurity              // scripts run as root without script security: exit 6
	NoInterface                 // an interface does not exist: exit 5
	NoConfigFile                // there is no such file: exit 6
	MissingArgument             // keepalived stops at once: exit 2
	Fatal                       // keepalived cannot go on: exit 4
	NoLink                      // a static or linkbeat interface does not exist: exit 4, or 5 beside any other report
)

// String returns the name that JSON output uses, such as "no-interface".
func (c Code) String() string {
	return [...]string{"ours-only", "general", "script-security", "no-interface", "no-config-file", "missing-argument", "fatal", "no-link"}[c]
}

// MarshalJSON encodes the code as its String.
func (c Code) MarshalJSON() ([]byte, error) { return json.Marshal(c.String()) }

// ProblemKind identifies the problems that need special handling, so that no code depends on their
// wording. It is empty for all others, which Severity, Code, Path and Keyword describe.
type ProblemKind string

// The kinds of problems.
const (
	// KindUnknownKeyword is a statement that is ignored because its keyword is unknown.
	KindUnknownKeyword ProblemKind = "unknown_keyword"
	// KindMissingBrace is a block without its opening brace.
	KindMissingBrace ProblemKind = "missing_brace"
	// KindInstanceIgnored is an error because of which a vrrp_instance does not run.
	KindInstanceIgnored ProblemKind = "instance_ignored"
	// KindNoRealServer is a virtual_server that is ignored because it has no real server.
	KindNoRealServer ProblemKind = "no_real_server"
	// KindPasswordTruncated is an auth_pass beyond 8 characters, which keepalived truncates too.
	KindPasswordTruncated ProblemKind = "password_truncated"
	// KindPushRefused is a statement that is ignored because pushed_commands forbids it.
	KindPushRefused ProblemKind = "push_refused"
	// KindControlsKeepalived is a script that stops, starts or signals keepalived by its name.
	KindControlsKeepalived ProblemKind = "controls_keepalived"
	// KindChecksVirtualAddress is a url that names a virtual address which depends on that check.
	KindChecksVirtualAddress ProblemKind = "checks_virtual_address"
	// KindDropsTraffic is a vrrp_strict or strict_mode that drops the traffic to virtual addresses.
	KindDropsTraffic ProblemKind = "drops_traffic"
	// KindScriptEscapes is a script line whose meaning depends on keepalived's version.
	KindScriptEscapes ProblemKind = "script_escapes"
	// KindExtension is the note that keepalived does not know a keyword.
	KindExtension ProblemKind = "extension"
	// KindTooDeep is a brace beyond the limit of nesting, after which nothing is read.
	KindTooDeep ProblemKind = "too_deep"
)

// Problem is one finding about a configuration. Parsing continues after a problem.
type Problem struct {
	Pos      Pos         `json:"pos"`
	Severity Severity    `json:"severity"`
	Path     string      `json:"path,omitempty"`    // the enclosing blocks: "vrrp_instance VI_1"
	Keyword  string      `json:"keyword,omitempty"` // the statement in question
	Message  string      `json:"message"`           // what is wrong
	Hint     string      `json:"hint,omitempty"`    // what was expected, or what to do
	Code     Code        `json:"code"`
	Kind     ProblemKind `json:"kind,omitempty"`
	Chain    []Pos       `json:"chain,omitempty"` // include and expansion sites, innermost first
	// Follows means that the line itself is valid, but keepalived 2.2.7 misreads it because of an
	// earlier error.
	Follows bool `json:"follows,omitempty"`
	// Lossy marks a Warning by which a part of the configuration does not run, such as an
	// included file that cannot be read.
	Lossy bool `json:"-"`
	// Diverges marks a Warning about a statement that may have another effect than in keepalived.
	Diverges bool `json:"-"`
	// Interface is the missing interface, where that is the problem. The problem ends without a
	// reload when the interface appears.
	Interface string `json:"-"`

	skipsBlock bool   // with KindUnknownKeyword: a block follows the keyword and is ignored too
	key        string // the Key from before a secret was omitted; empty if none was
}

// These are reported in place of Warning to set Problem.Lossy and Problem.Diverges. No caller of the
// package sees them.
const (
	lossy     Severity = -1
	divergent Severity = -2
)

// Degrades reports whether the configuration may run with less than its text asks for.
func (p Problem) Degrades() bool { return p.Severity == Error || p.Lossy }

// String returns `file:line:col: block path: keyword: what is wrong (hint)`.
func (p Problem) String() string { return p.text(p.Pos.String(), p.Path, p.Keyword, p.Message) }

// Key identifies a problem regardless of its line, so that two versions of a file can be compared.
// Nodes store it across upgrades. Unlike the problem's text, it may contain a secret.
func (p Problem) Key() string { return cmp.Or(p.key, p.Path+"\n"+p.Keyword+"\n"+p.Message) }

// ignoredPart ends the message about an unknown keyword.
func (p Problem) ignoredPart() string {
	if p.skipsBlock {
		return ", ignored with its block"
	}
	return ", ignored"
}

// AsKeepalived is like String, but starts as keepalived's lines do (vreport_config_error in
// lib/parser.c). Operators search logs for `(FILE: Line N)` and "Unknown keyword".
func (p Problem) AsKeepalived() string {
	at := ""
	if p.Pos.Line > 0 {
		at = fmt.Sprintf("(%s: Line %d) ", p.Pos.File, p.Pos.Line)
	} else if p.Pos.File != "" {
		at = "(" + p.Pos.File + ") "
	}
	if p.Kind == KindUnknownKeyword {
		in := ""
		if p.Path != "" {
			in = " in " + p.Path
		}
		return at + p.text("Unknown keyword '"+p.Keyword+"'"+in+p.ignoredPart())
	}
	return at + p.text(p.Path, p.Keyword, p.Message)
}

// text joins the non-empty parts, and appends the hint and the include chain.
func (p Problem) text(parts ...string) string {
	var text strings.Builder
	text.WriteString(strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), ": "))
	if p.Hint != "" {
		text.WriteString(" (" + p.Hint + ")")
	}
	for i, c := range p.Chain {
		text.WriteString([...]string{", from ", ", "}[min(i, 1)] + c.String())
	}
	return text.String()
}

// Worst returns the highest severity among the problems, or Note if there are none. It is the exit
// code of `keepmesh check`.
func Worst(problems []Problem) (worst Severity) {
	for _, p := range problems {
		worst = max(worst, p.Severity)
	}
	return worst
}

// KeepalivedCode returns the exit code of `keepalived -t` for the same file. In order of
// precedence, that is 2 for a missing argument, 4 for a fatal error, 5 for a missing interface, 6
// for script security, 5 for any other report, and otherwise 0.
func KeepalivedCode(problems []Problem) int {
	var has [NoLink + 1]bool
	for _, p := range problems {
		has[p.Code] = true
	}
	switch {
	case has[MissingArgument]:
		return 2
	case has[Fatal]:
		return 4
	case has[ScriptSecurity], has[NoConfigFile]:
		return 6
	case has[General], has[NoInterface]:
		return 5
	case has[NoLink]:
		return 4
	}
	return 0
}

// sortProblems puts problems in the order of the text: by file in the order of
// first reading, then line, column, and severity.
func sortProblems(ps []Problem, order map[string]int) {
	slices.SortStableFunc(ps, func(a, b Problem) int {
		return cmp.Or(
			cmp.Compare(order[a.Pos.File], order[b.Pos.File]),
			cmp.Compare(a.Pos.Line, b.Pos.Line),
			cmp.Compare(a.Pos.Col, b.Pos.Col),
			cmp.Compare(b.Severity, a.Severity),
		)
	})
}
