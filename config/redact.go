package config

import (
	"cmp"
	"path"
	"regexp"
	"strings"
	"sync"

	"github.com/keepmesh/keepmesh/internal/util/cloudoptions"
)

// omitted stands for the part of a command or URL that may contain a secret.
const omitted = "..."

// Label returns the command without its arguments, which may contain passwords. Messages, status
// and events name a command by its Label.
func (s *ScriptSpec) Label() string { return commandLabel(s.Line) }

func commandLabel(line string) string {
	words, quote := SplitCommand(line)
	if quote != 0 {
		words = strings.Fields(line)
	}
	switch {
	case len(words) == 0:
		return ""
	case len(words) == 1 || ProgramLabel(words[0]) != words[0]:
		return withoutURLs(ProgramLabel(words[0]))
	}
	return withoutURLs(words[0]) + " " + omitted
}

// ProgramLabel returns the first word of a command for a message. If the word is a shell's
// NAME=VALUE, or a whole command line in quotes, the rest is omitted.
func ProgramLabel(word string) string {
	if at := strings.IndexAny(word, "= \t"); at >= 0 {
		return word[:at+1] + omitted
	}
	return word
}

// urlInText matches a URL from the end of its scheme.
var urlInText = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`://[^\s"]+`) })

// withoutURLs leaves only the scheme of each URL in a text. It is for a webhook's URL that was
// written in place of a program.
func withoutURLs(text string) string {
	if !strings.Contains(text, "://") {
		return text
	}
	return urlInText().ReplaceAllString(text, "://"+omitted)
}

// secretKind says which part of a keyword's value may be secret.
type secretKind uint8

const (
	noSecret       secretKind = iota
	secretPassword            // all of it, since it is a password or a key
	secretPayload             // all of it, since it is a request that may contain credentials
	secretCommand             // everything after the program, in COMMAND [USER [GROUP]]
	secretProcess             // everything after the first word
	secretURL                 // the user, password, query and fragment
	secretCloud               // the secrets of the command or the options of cloud_address
)

// holding returns the codec for a value with the given kind of secret.
func (c codec) holding(kind secretKind) codec {
	c.secret = kind
	return c
}

// extensionPrefix precedes the keyword of an extension in a written configuration and in a Change.
const extensionPrefix = "#keepmesh: "

// secretKinds returns the keywords that may have a secret, by their names in a Change.
var secretKinds func() map[string]secretKind

// An initializer would form a cycle, because the readers in the table report problems.
func init() { secretKinds = sync.OnceValue(findSecretKinds) }

func findSecretKinds() map[string]secretKind {
	kinds := map[string]secretKind{}
	for _, k := range theTable().rows {
		if k.Ours {
			k.Name = extensionPrefix + k.Name
		}
		if k.value.secret != noSecret {
			kinds[k.Name] = k.value.secret
		}
	}
	return kinds
}

// secretNamed returns the kind of secret of a keyword, whose extensionPrefix is optional.
func secretNamed(keyword string) secretKind {
	return cmp.Or(secretKinds()[keyword], secretKinds()[extensionPrefix+keyword])
}

// isKeepalivedCommand reports whether keepalived has the keyword, and reads a command after it.
func isKeepalivedCommand(keyword string) bool {
	return secretKinds()[keyword] == secretCommand && !strings.HasPrefix(keyword, extensionPrefix)
}

// IsPassword reports whether the values of the change are passwords or keys.
func (c Change) IsPassword() bool { return secretNamed(c.Keyword) == secretPassword }

// WithoutArguments returns the change without the arguments of commands, the credentials and queries
// of URLs, and the payloads of checks. It does not mask passwords and keys that have their own
// keyword; see IsPassword.
func (c Change) WithoutArguments() Change {
	kind := secretNamed(c.Keyword)
	c.Old = withoutArguments(kind, c.Old)
	c.New = withoutArguments(kind, c.New)
	return c
}

func withoutArguments(kind secretKind, value string) string {
	if value == "" {
		return ""
	}
	switch kind {
	case secretPayload:
		return omitted
	case secretCommand:
		return scriptLabel(value)
	case secretProcess:
		return commandLabel(value)
	case secretURL:
		return urlLabel(value)
	case secretCloud:
		return cloudLabel(value)
	default:
		return value
	}
}

// scriptLabel reduces "COMMAND" [USER [GROUP]] to the program. It omits the user and group too,
// because the arguments of a command without quotes are read as those.
func scriptLabel(value string) string {
	words, _ := SplitCommand(value)
	if len(words) == 0 {
		return omitted
	}
	label := `"` + escapes.Replace(commandLabel(words[0])) + `"`
	if len(words) > 1 {
		return label + " " + omitted
	}
	return label
}

// urlLabel returns a URL or a path without its user, password, query and fragment.
func urlLabel(value string) string {
	label := strings.Trim(value, `"`)
	// keepalived sends a path as it is, so a space may be followed by headers.
	if at := strings.IndexAny(label, "?# \t"); at >= 0 {
		label = label[:at+1] + omitted
	}
	scheme, rest, _ := strings.Cut(label, "://")
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		return scheme + "://" + omitted + rest[at:]
	}
	return label
}

// cloudLabel returns the value of cloud_address without its secrets.
func cloudLabel(value string) string {
	if command, isExec := strings.CutPrefix(value, CloudExec+" "); isExec {
		return joined(CloudExec, scriptLabel(command))
	}
	words := strings.Fields(value)
	for n := 1; n < len(words); n += 2 {
		if n+1 == len(words) || !cloudoptions.IsOption(words[0], words[n]) {
			return joined(joined(words[:n]...), omitted) // the previous value has a space
		}
		words[n+1] = urlLabel(words[n+1])
		fileOption, _ := (&CloudAddress{Provider: words[0]}).Secret()
		if words[n] == fileOption && !path.IsAbs(words[n+1]) {
			words[n+1] = omitted // it may be the credential instead of its file
		}
	}
	return joined(words...)
}
