package config

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"

	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

// Text converts a file to UTF-8 if a Windows program saved it as UTF-16, which is recognized by its
// byte-order mark. Other text is returned unchanged; see [CheckByteOrderMark].
func Text(raw string) (text string, was16 bool) {
	text, err := unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder().String(raw)
	if err != nil || raw == "" {
		return raw, false
	}
	return text, true
}

// CheckByteOrderMark returns an error if the file with the given name seems to be UTF-16 without a
// byte-order mark, which [Text] does not convert. The error names the fix, and never quotes the text.
func CheckByteOrderMark(name, raw string) error {
	if len(raw) < 4 {
		return nil
	}
	// A file begins with ASCII, so every other byte is zero.
	var encoding string
	switch [4]bool{raw[0] == 0, raw[1] == 0, raw[2] == 0, raw[3] == 0} {
	case [4]bool{false, true, false, true}:
		encoding = "UTF-16LE"
	case [4]bool{true, false, true, false}:
		encoding = "UTF-16BE"
	default:
		return nil
	}
	return fmt.Errorf("%s is in UTF-16 without a byte-order mark; save it in UTF-8, for example with `iconv -f %s -t UTF-8`", name, encoding)
}

const byteOrderMark = "\ufeff"

// plain removes and reports invisible damage to a file. Where keepalived can read the file too, the
// result is what keepalived reads.
func (r *reader) plain(name, raw string) string {
	text, was16 := Text(raw)
	if was16 && !r.mesh {
		r.problem(Pos{File: name, Line: 1, Col: 1}, divergent, General, "the file is in UTF-16, which keepalived cannot read", "save it in UTF-8, without a byte-order mark")
	}
	if r.mesh {
		text = typed(text)
	}
	at := strings.IndexByte(text, 0)
	if at < 0 {
		return text
	}
	// After a power failure a file can end with NUL bytes in place of unwritten data. Other NUL
	// bytes are kept, so that the damage remains visible.
	pos := Pos{File: name, Line: int32(strings.Count(text[:at], "\n")) + 1, Col: int32(at - strings.LastIndexByte(text[:at], '\n'))}
	if strings.Trim(text[at:], "\x00\r\n") == "" {
		r.problem(pos, divergent, OursOnly, "NUL bytes follow the text, as after a power failure", "check that the text is complete, and save it again")
		return text[:at]
	}
	r.problem(pos, Error, OursOnly, "a NUL byte ends this line, the rest of it is ignored", "the file is damaged; write it again")
	return text
}

// typed replaces invisible characters in a mesh.conf by what the author sees. That is safe because
// keepalived, for which they are part of a word, never reads that file.
func typed(text string) string {
	text = strings.TrimPrefix(text, byteOrderMark)
	if !strings.Contains(text, "\n") {
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	if plainASCII(text) {
		return text
	}
	for n := range lookalikes {
		if l := &lookalikes[n]; l.unseen {
			text = strings.ReplaceAll(text, l.text, l.means)
		}
	}
	return text
}

// lookalike is a character that looks like another. keepalived treats it as part of a word.
type lookalike struct {
	text, name, cure string
	// unseen means that editors show it as a space, a line break or nothing.
	unseen bool
	means  string
}

var lookalikes = []lookalike{
	{"\ufeff", "a byte-order mark", "save the file without it", true, ""},
	{"\u00a0", "a no-break space", "use an ordinary space", true, " "},
	{"\u202f", "a narrow no-break space", "use an ordinary space", true, " "},
	{"\u2003", "an em space", "use an ordinary space", true, " "},
	{"\u2002", "an en space", "use an ordinary space", true, " "},
	{"\u2009", "a thin space", "use an ordinary space", true, " "},
	{"\u3000", "an ideographic space", "use an ordinary space", true, " "},
	{"\u0085", "a next-line character", "write a line feed", true, "\n"},
	{"\u2028", "a line separator", "write a line feed", true, "\n"},
	{"\u200b", "a zero-width space", "delete it", true, ""},
	{"\u200c", "a zero-width non-joiner", "delete it", true, ""},
	{"\u200d", "a zero-width joiner", "delete it", true, ""},
	{"\u2060", "a word joiner", "delete it", true, ""},
	{"\u00ad", "a soft hyphen", "delete it", true, ""},
	{"\u200e", "a left-to-right mark", "delete it", true, ""},
	{"\u200f", "a right-to-left mark", "delete it", true, ""},
	{"\u201c", "a typographic quote", `write "`, false, ""},
	{"\u201d", "a typographic quote", `write "`, false, ""},
	{"\u201e", "a typographic quote", `write "`, false, ""},
	{"\u2018", "a typographic quote", "write '", false, ""},
	{"\u2019", "a typographic quote", "write '", false, ""},
	{"\u2013", "a dash", "write -", false, ""},
	{"\u2014", "a dash", "write -", false, ""},
	{"\u2212", "a minus sign", "write -", false, ""},
}

func (l *lookalike) code() string { return fmt.Sprintf("U+%04X", []rune(l.text)[0]) }

// plainASCII reports whether s cannot contain a lookalike.
func plainASCII(s string) bool {
	for i := 0; i < len(s); i++ {
		if s[i] >= 0x80 {
			return false
		}
	}
	return true
}

// reportLookalikes reports the lookalikes in a line. text has no comment and starts at pos.
func (r *reader) reportLookalikes(text string, pos Pos) {
	for n := range lookalikes {
		l := &lookalikes[n]
		if at := strings.Index(text, l.text); at >= 0 {
			r.problem(Pos{pos.File, pos.Line, pos.Col + int32(at)}, divergent, OursOnly,
				fmt.Sprintf("%s (%s) is read as part of the word", l.name, l.code()), l.cure)
		}
	}
}

// printable replaces lookalikes by their numbers, and escapes control characters.
func printable(s string) string {
	for n := range lookalikes {
		if l := &lookalikes[n]; !plainASCII(s) && strings.Contains(s, l.text) {
			s = strings.ReplaceAll(s, l.text, "<"+l.code()+">")
		}
	}
	return termtext.Line(s)
}

// nameOf returns the name of an instance, a group or a check. One that is not UTF-8 is read as Latin-1,
// because the processes and the nodes exchange names as JSON, which would alter it.
func nameOf(word string) string {
	if utf8.ValidString(word) {
		return word
	}
	letters := make([]rune, len(word))
	for n := range len(word) {
		letters[n] = rune(word[n])
	}
	return string(letters)
}
