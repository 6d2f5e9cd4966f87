package config

import (
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
)

// Support says whether a keyword has an effect in keepmesh.
type Support string

// The levels of support for a keyword.
const (
	Works    Support = "works"    // has its effect
	Accepted Support = "accepted" // has no effect; Instead says why
)

// Keyword is one row of the table that the parser, the documentation and `config keywords` share.
type Keyword struct {
	Section string  `json:"section"` // enclosing blocks joined by "/", "root" at the top
	Name    string  `json:"keyword"`
	Support Support `json:"state"`
	Since   string  `json:"since,omitempty"`   // keepalived version when newer than 2.2.7
	Args    string  `json:"args,omitempty"`    // what follows the keyword
	Instead string  `json:"instead,omitempty"` // the alternative to a keyword without effect
	Ours    bool    `json:"ours,omitempty"`    // a keepmesh extension; also valid as "#keepmesh: KEYWORD ARGS"
	Doc     *Doc    `json:"doc,omitempty"`     // set for every keepmesh extension

	value     codec                 // reads and writes a statement with one value
	set       func(*decoder, *stmt) // handles any other statement, or the opening of a block
	sub       string                // section inside the block; empty for none
	done      func(*decoder)        // called when the block ends
	lines     func(*decoder, *stmt) // called for each line of a block without keywords
	recorded  bool                  // recorded in its block's Seen
	word      bool                  // an option within a line, listed only for the documentation
	does      string                // description; if empty, that of the first keyword with this name
	repeats   repetition            // how a second occurrence in the same block is treated
	exact     bool                  // keepalived requires a pure number, instead of reading the leading digits
	zeroIsOff bool                  // 0 is out of range, but means what the default does
	bare      string                // how keepalived treats a missing value: "" exits, "report" or "quiet"
}

// Doc is the manual entry of a keepmesh keyword, in Markdown. If Default starts with a value in
// backquotes, that value applies without the statement.
type Doc struct {
	Meaning string `json:"meaning"`
	Values  string `json:"values"` // the allowed values
	Default string `json:"default"`
	Example string `json:"example"` // an example statement
}

func (k *Keyword) block() bool { return k.sub != "" || k.lines != nil }

// needsValue reports whether keepalived exits if the keyword has no value.
func (k *Keyword) needsValue() bool {
	return k.Args != "" && k.Args[0] != '[' && k.bare == "" && !k.Ours
}

type keywordTable struct {
	rows    []Keyword
	section map[string]map[string]*Keyword
}

var theTable = sync.OnceValue(func() *keywordTable {
	var rows []Keyword
	for _, part := range []func() []Keyword{
		rootKeywords, globalKeywords, instanceKeywords, ourKeywords, trackerKeywords, serverKeywords, realServerKeywords, checkerKeywords, lineWords,
	} {
		rows = append(rows, part()...)
	}
	t := tableOf(rows)
	for i := range t.rows {
		k := &t.rows[i]
		if k.Support = Works; k.Instead != "" {
			k.Support = Accepted
		}
		k.recorded = !strings.HasPrefix(k.Section, "virtual_server/real_server") || lvsRecorded[k.Name]
	}
	return t
})

func section(name string, parts ...[]Keyword) []Keyword {
	rows := slices.Concat(parts...)
	for i := range rows {
		rows[i].Section = name
	}
	return rows
}

func tableOf(rows []Keyword) *keywordTable {
	t := &keywordTable{rows: rows, section: map[string]map[string]*Keyword{}}
	for i := range rows {
		k := &rows[i]
		if k.value.read != nil {
			k.set = k.value.read
		}
		if t.section[k.Section] == nil {
			t.section[k.Section] = map[string]*Keyword{}
		}
		t.section[k.Section][k.Name] = k
	}
	return t
}

// lvsRecorded lists the keywords of real servers and checkers whose presence is recorded. Recording
// all would cost too much memory, since these blocks can be very numerous.
var lvsRecorded = map[string]bool{"smtp_alert": true, "track_file": true, "name": true}

// Keywords returns every keyword of both files, in the order of the table.
func Keywords() []Keyword { return slices.Clone(theTable().rows) }

// suggest returns a hint for an unknown keyword, with the closest keyword of the section or the
// section in which it is valid. It returns "" if there is neither.
func (t *keywordTable) suggest(section, word string) string {
	if hint := t.hint(section, word); hint != "" {
		return hint
	}
	var homes []string
	for i := range t.rows {
		if t.rows[i].Name == word && !t.rows[i].word && !slices.Contains(homes, t.rows[i].Section) {
			homes = append(homes, t.rows[i].Section)
		}
	}
	if len(homes) > 0 && len(homes) <= 3 {
		return "belongs in " + strings.Join(homes, " or ")
	}
	return ""
}

func (t *keywordTable) hint(section, word string) string {
	return nearest(word, maps.Keys(t.section[section]))
}

// Closest returns the word that a misspelled one probably means, or "".
func Closest(word string, words iter.Seq[string]) string {
	best, bestD := "", max(1, min(len(word)/3, 3))+1
	for w := range words {
		d := editDistance(strings.ToLower(word), strings.ToLower(w), bestD+1)
		if d < bestD || d == bestD && best != "" && w < best {
			best, bestD = w, d
		}
	}
	return best
}

// nearest returns a "did you mean" hint, or "".
func nearest(word string, words iter.Seq[string]) string {
	if best := Closest(word, words); best != "" {
		return "did you mean " + best + "?"
	}
	return ""
}

// editDistance counts insertions, deletions, replacements and swaps of
// neighbours; anything at or above limit may be reported as limit.
func editDistance(a, b string, limit int) int {
	if len(a)-len(b) >= limit || len(b)-len(a) >= limit || len(a) > 64 || len(b) > 64 {
		return limit
	}
	var two, one, cur [66]int
	for j := range len(b) + 1 {
		one[j] = j
	}
	for i := 1; i <= len(a); i++ {
		cur[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			cur[j] = min(one[j]+1, cur[j-1]+1, one[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				cur[j] = min(cur[j], two[j-2]+1)
			}
		}
		two, one = one, cur
	}
	return min(one[len(b)], limit)
}

// option is an option within a line, with the reader of its value.
type option[T any] struct {
	word, args, does string
	read             func(c *cursor, t Token, of *T)
}

// readOption reads the option t, and returns false if it is unknown.
func readOption[T any](options []option[T], c *cursor, t Token, of *T) bool {
	for i := range options {
		if options[i].word == t.Text {
			options[i].read(c, t, of)
			return true
		}
	}
	return false
}

func wordsOf[T any](options []option[T]) [][3]string {
	return each(options, func(o option[T]) [3]string { return [3]string{o.word, o.args, o.does} })
}

// needlessWords maps options that have no effect to an explanation.
var needlessWords = map[string]string{
	"as":            "Linux no longer translates addresses in routes; use nftables",
	"ttl-propagate": "Linux only uses it on MPLS routes, which cannot be configured here",
}

// lineWords returns the options of lines that have their own syntax, such as routes. Their decoders
// parse them; these rows serve the documentation and spelling suggestions.
func lineWords() (rows []Keyword) {
	for _, s := range []struct {
		section string
		words   [][3]string // word, arguments, what it does
	}{
		{"address", append([][3]string{{"ADDRESS[/LEN]", "", "the address with its prefix length"}}, wordsOf(addressOptions)...)},
		{"route", wordsOf(routeOptions)},
		{"nexthop", wordsOf(nextHopOptions)},
		{"encap", [][3]string{
			{"ip", "id N dst ADDR src ADDR tos N ttl N flags N", "an IP tunnel"},
			{"ip6", "id N dst ADDR src ADDR tc N hoplimit N flags N", "an IP tunnel"},
			{"mpls", "LABEL[/LABEL...]", "MPLS labels"},
			{"ila", "LOCATOR", "an ILA locator"},
		}},
		{"rule", wordsOf(ruleOptions)},
		{"track_line", [][3]string{
			{"IFNAME", "[weight N [reverse|noreverse]]", "the tracked object; a weight here overrides its own"},
			{"SCRIPT", "[weight N [reverse|noreverse]]", "the tracked object; a weight here overrides its own"},
			{"FILE", "[weight N [reverse|noreverse]]", "the tracked object; a weight here overrides its own"},
			{"PROCESS", "[weight N [reverse|noreverse]]", "the tracked object; a weight here overrides its own"},
			{"BFD", "[weight N [reverse|noreverse]]", "the tracked object; a weight here overrides its own"},
		}},
		{"unicast_peer", [][3]string{
			{"ADDR", "IPv4 or IPv6", "address of a peer"},
			{"min_ttl", "0-255", "accepted TTL range for the peer's adverts"},
			{"max_ttl", "0-255", "accepted TTL range for the peer's adverts"},
		}},
		{"lvs_method", [][3]string{
			{"NAT", "", "packets are translated"},
			{"DR", "", "packets go to the server's MAC address"},
			{"TUN", "[type ipip|gue|gre] [port N] [nocsum|csum|remcsum]", "packets go through a tunnel"},
		}},
		{"virtual_server_group", [][3]string{
			{"IP[/MASK]", "[PORT]", "an address"},
			{"IP-N", "[PORT]", "a range of addresses"},
			{"IP-IP", "[PORT]", "a range of addresses"},
			{"fwmark", "N [inet|inet6]", "packets with this mark"},
		}},
	} {
		for _, w := range s.words {
			rows = append(rows, Keyword{Section: s.section, Name: w[0], Args: w[1], does: w[2], Instead: needlessWords[w[0]], word: true})
		}
	}
	return rows
}

// codec reads the value of a keyword into its field, and writes it back as text.
type codec struct {
	read setter
	// ok is false if the field is zero and zero was not requested
	write  func(d *decoder, zero bool) (text string, ok bool)
	always bool       // zero is an ordinary value
	secret secretKind // the part of the value that readers must not see
}

// optional returns the codec of a field that is zero if the keyword is absent.
func optional[T comparable](f field[T], text func(T) string, read setter) codec {
	return codec{read: read, write: func(d *decoder, zero bool) (string, bool) {
		v, unset := *f(d), *new(T)
		if v == unset && !zero {
			return "", false
		}
		return text(v), true
	}}
}

// always returns the codec of a field that always has a value.
func always[T comparable](f field[T], text func(T) string, read setter) codec {
	c := optional(f, text, read)
	c.always = true
	return c
}

// shown returns the codec of a field that is unset if its text is empty.
func shown[T any](f field[T], text func(T) string, read setter) codec {
	return codec{read: read, write: func(d *decoder, _ bool) (string, bool) {
		s := text(*f(d))
		return s, s != ""
	}}
}

// bare formats a keyword that has no value.
func bare(bool) string { return "" }

func truthText(on bool) string { return map[bool]string{true: "on", false: "off"}[on] }

func valueText[T integer | netip.Addr](v T) string { return fmt.Sprint(v) }

// pointed formats the value behind a pointer.
func pointed[T any](text func(T) string) func(*T) string {
	return func(p *T) string { return text(*p) }
}

func forAll[T any](list []T, do func(T)) {
	for _, x := range list {
		do(x)
	}
}

func each[T, U any](list []T, f func(T) U) []U {
	out := make([]U, len(list))
	for i, x := range list {
		out[i] = f(x)
	}
	return out
}

// joined puts blanks between the words that are not empty.
func joined(words ...string) string {
	return strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), " ")
}

// with returns an option and its value, or "" if the value is unset.
func with[T comparable](word string, value, unset T) string {
	if value == unset {
		return ""
	}
	return joined(word, fmt.Sprint(value))
}
