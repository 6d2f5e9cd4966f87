package config

import (
	"slices"
	"strconv"
	"strings"
)

// Problems reach status and events, so they must not quote a secret, even from a malformed line.

// replacing returns the problem with a text of its message replaced. Its Key stays the same.
func (p Problem) replacing(secret, label string) Problem {
	return p.reworded(p.Path, p.Keyword, strings.ReplaceAll(p.Message, secret, label))
}

// withoutWord returns the problem without a word that its message may have in quotes.
func (p Problem) withoutWord(word string) Problem {
	if word == "" {
		return p
	}
	return p.replacing(strconv.Quote(printable(word)), strconv.Quote(omitted))
}

// reworded returns the problem with other texts and the same Key.
func (p Problem) reworded(path, keyword, message string) Problem {
	if path != p.Path || keyword != p.Keyword || message != p.Message {
		p.key = p.Key()
	}
	p.Path = path
	p.Keyword = keyword
	p.Message = message
	return p
}

// withoutStraySecrets omits secrets that were read as a block's title, a keyword or a program.
func (p Problem) withoutStraySecrets() Problem {
	path := strings.Join(each(strings.Split(p.Path, " > "), titleLabel), " > ")
	message := p.Message
	if secretNamed(p.Keyword) == secretCommand {
		message = withoutURLs(message)
		p.Hint = withoutURLs(p.Hint)
	}
	keyword := p.Keyword
	if p.Kind == KindUnknownKeyword || p.Follows {
		keyword = unknownKeywordLabel(keyword)
	}
	return p.reworded(path, keyword, message)
}

// titleLabel cuts the opening statement of a block after a keyword that may have a secret. Such a
// keyword is there if the opening brace is missing.
func titleLabel(title string) string {
	words := strings.Fields(title)
	if at := firstSecretWord(words); at < len(words) {
		return strings.Join(words[:at], " ") + " " + omitted
	}
	return title
}

// unknownKeywordLabel omits the value from a word such as auth_pass:VALUE, or --token=VALUE in the
// second line of a wrapped command.
func unknownKeywordLabel(word string) string {
	if at := strings.IndexAny(word, `:"'<`); at > 0 && secretNamed(word[:at]) != noSecret {
		return word[:at] + omitted
	}
	return withoutURLs(ProgramLabel(word))
}

// firstSecretWord returns the index after the first keyword that may have a secret, or len(words).
func firstSecretWord(words []string) int {
	at := slices.IndexFunc(words, func(word string) bool { return secretNamed(word) != noSecret })
	if at < 0 {
		return len(words)
	}
	return at + 1
}

// secretWords returns the words that a problem must not quote. Their keyword may have slipped into
// a list, or onto the line of another statement. s may be nil.
func (s *stmt) secretWords() []string {
	if s == nil || s.kw == nil {
		return nil
	}
	words := s.words()
	switch {
	case s.kw.lines != nil:
		words = slices.Insert(words, 0, s.key.Text)
	case s.kw.value.secret == secretCommand, s.kw.value.secret == secretCloud:
		return words[min(1, len(words)):] // the reader labels the program or provider
	case s.kw.value.secret != noSecret:
		return words
	}
	return words[firstSecretWord(words):]
}
