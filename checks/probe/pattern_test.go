package probe

import (
	"strings"
	"testing"
)

// matchRows are PCRE2's results. from is the offset of the match, or -1 for none. linear means that
// Go's regexp engine must be used.
var matchRows = []struct {
	expr, options, data string
	from                int
	linear              bool
}{
	{"world", "", "hello, world", 7, true},
	{`(?:\w++)?ok`, "", "status ok", 7, false},
	{`(?>\d+)*5`, "", "15", 1, false},
	{`(?>\d+){2}`, "", "12", -1, false},
	{"a{02}", "", "xaa", 1, true},
	{"0{00,1}x", "", "a0x", 1, true},
	{"w.r", "", "hello, world", 7, true},
	{"W.R", "caseless", "hello, world", 7, true},
	{"(?i)W.R", "", "hello, world", 7, true},
	{"h(?i:ELLO)", "", "hello", 0, true},
	{"a|b", "", "xxb", 2, true},
	{"a.b", "", "a\nb", -1, true},
	{"a.b", "dotall", "a\nb", 0, true},
	{"(?s)a.b", "", "a\nb", 0, true},
	{`a\Nb`, "dotall", "a\nb", -1, true},
	{"^b", "", "a\nb", -1, true},
	{"^b", "multiline", "a\nb", 2, true},
	{"^$", "multiline", "a\n", -1, true},
	{"^$", "multiline", "a\n\n", 2, true},
	{"^$", "multiline", "", 0, true},
	{"(?m)^a\n", "", "b\na\n", 2, true},
	{"^$", "multiline alt_circumflex", "a\n", 2, true},
	{"a$", "multiline", "a\nb", 0, true},
	{"a$", "", "a\nb", -1, false},
	{"b$", "", "a\nb", 2, false},
	{"b$", "", "a\nb\n", 2, false},
	{"b$", "", "a\nb\n\n", -1, false},
	{"b$", "dollar_endonly", "a\nb\n", -1, true},
	{"b$", "dollar_endonly", "a\nb", 2, true},
	{`b\z`, "", "b\n", -1, true},
	{`b\Z`, "", "b\n", 0, false},
	{`\Ab`, "multiline", "a\nb", -1, true},
	{`\d+`, "", "ab12", 2, true},
	{`\D+`, "", "12ab", 2, true},
	{`\w+`, "", "--a_1", 2, true},
	{`\W`, "", "a_1-", 3, true},
	{`\W`, "caseless", "kKsSiI.", 6, true},
	{`\W`, "caseless", "a\xff", 1, true},
	{`\W`, "caseless utf", "kKsSiIä", 6, true},
	{`\W`, "utf", "aİ", 1, true},
	{`(?i)[^\W_]{3}`, "", ".ski", 1, true},
	{`\s`, "", "ab\vc", 2, true},
	{`\S\s\S`, "", "  a b", 2, true},
	{`\h`, "", "\n\t", 1, true},
	{`\h`, "", "\n\xa0", 1, true},
	{`\v`, "", "\t\f", 1, true},
	{`\R`, "", "a\r\nb", 1, false},
	{`a\R$`, "", "a\r\n", 0, false},
	{`\w`, "", "\xe4\xf6", -1, true},   // bytes above ASCII are not letters
	{"^..$", "", "\xc3\xa4", 0, false}, // a character is a byte
	{"^.$", "utf", "\xc3\xa4", 0, false},
	{"ä", "", "xä", 1, true},
	{"[ä]", "", "\xa4", 0, true}, // either byte of it
	{"[ä]", "utf", "ä", 0, true},
	{`\xe4`, "", "x\xe4", 1, true},
	{`[\x80-\xff]+x`, "", "ab\x80\xffx", 2, true},
	{`\x{41}\x42\0103`, "", "xAB\b3", 1, true},
	{`\x{20ac}`, "utf", "5€", 1, true},
	{`[^a]`, "", "a\xff", 1, true},
	{`[[:digit:][:upper:]-]+`, "", "ab1A-", 2, true},
	{`[[:space:]]x`, "", "a\vx", 1, true},
	{`[]a]+`, "", "x]a", 1, true},
	{`[^]a]`, "", "]ax", 2, true},
	{`[a\]b]+`, "", "x]b", 1, true},
	{`[\w-]+`, "", "%a-b", 1, true},
	{`[a-]+`, "", "b-a", 1, true},
	{`[+-]`, "", "-", 0, true},
	{`[--9]`, "", "a.", 1, true},
	{`[\--9]`, "", "a.", 1, true},
	{`[+--]`, "", "a,", 1, true},
	{`[+-\-z]`, "", "a,", 1, true},
	{`[+\-9]`, "", ".-", 1, true},
	{`[a&&b]`, "", "&", 0, true},
	{`[a-c[:digit:]]+`, "", "xb2", 1, true},
	{`[\b]`, "", "a\b", 1, true},
	{`\bfoo\b`, "", "a foo b", 2, true},
	{`\bfoo\b`, "", "afoo b", -1, true},
	{`\Bo`, "", "o foo", 3, true},
	{`a{2}`, "", "aba aa", 4, true},
	{`a{2,}b`, "", "ab aaab", 3, true},
	{`a{,2}`, "", "a{,2}", 0, true}, // not a repetition, so it matches literally
	{`a{x}`, "", "a{x}", 0, true},
	{`x{0}y`, "", "xy", 1, true},
	{`a+?b`, "", "aab", 0, true},
	{`(a+)b\1`, "", "aabaa", 0, false},
	{`(?<n>a+)b\k<n>`, "", "aabaa", 0, false},
	{`(?P<n>a+)b(?P=n)`, "", "aaba", 1, false},
	{`(?<n>a)b`, "", "ab", 0, true},
	{`foo(?=bar)`, "", "foo foobar", 4, false},
	{`foo(?!bar)`, "", "foobar foo", 7, false},
	{`(?<=a)b`, "", "b ab", 3, false},
	{`(?<!a)b`, "", "ab b", 3, false},
	{`(?>a+)ab`, "", "aaab", -1, false},
	{`a++ab`, "", "aaab", -1, false},
	{`a*+b`, "", "caab", 1, false},
	{`(?:ab)?+c`, "", "xabc", 1, false},
	{`[ab]++b`, "", "aab", -1, false},
	{`(a)?(?(1)b|c)`, "", "c ab", 0, false},
	{`\Qa.b\E+`, "", "axb a.bb", 4, true},
	{`a b`, "", "a b", 0, true},
	{`a b # c`, "extended", "ab", 0, true},
	{"(?x) a\\ b [ ] # c", "", "a b ", 0, true},
	{`(?#comment)a`, "", "a", 0, true},
	{`a.*c`, "ungreedy", "abcc", 0, true},
	{`(|a)+b`, "", "aab", 0, true},
	{`\$\^\.\[\/\"`, "", `$^.[/"`, 0, true},
	{`\cA`, "", "a\x01", 1, true},
	{`\e\a\f`, "", "\x1b\x07\x0c", 0, true},
	{`\0`, "", "a\x00", 1, true},
	{`"status"\s*:\s*"(ok|UP)"`, "", `{"status" : "UP"}`, 1, true},
	{`a{1001}`, "", strings.Repeat("a", 1001), 0, false},
}

func find(t *testing.T, p *Pattern, data string) int {
	t.Helper()
	p.full.MatchTimeout = longTimeout
	from, _, err := p.find([]byte(data), 0)
	if err != nil {
		t.Error(err)
	}
	return from
}

func TestExpressionsMatchAsInPCRE2(t *testing.T) {
	for _, row := range matchRows {
		p, err := Compile(row.expr, strings.Fields(row.options))
		if err != nil {
			t.Errorf("%v", err)
			continue
		}
		if got := find(t, p, row.data); got != row.from {
			t.Errorf("%q (%s) in %q: at %d, want %d", row.expr, row.options, row.data, got, row.from)
		}
		if (p.linear != nil) != row.linear {
			t.Errorf("%q (%s): linear %v, want %v", row.expr, row.options, p.linear != nil, row.linear)
		}
		p.linear = nil
		if got := find(t, p, row.data); got != row.from {
			t.Errorf("%q (%s) in %q, backtracking: at %d, want %d", row.expr, row.options, row.data, got, row.from)
		}
	}
}

// PCRE2 matches these only with a larger stack than its default, which keepalived provides with
// regex_stack.
func TestAnExpressionHasTheMemoryThatItNeeds(t *testing.T) {
	for _, expr := range []string{"^(a|b)*c$", `(?:(a)|b)*c(?=\n)`} {
		p, err := Compile(expr, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := find(t, p, strings.Repeat("ab", 30000)+"c\n"); got != 0 {
			t.Errorf("%q: at %d, want 0", expr, got)
		}
	}
}

func TestInvalidAndUnsupportedExpressionsAreRejected(t *testing.T) {
	for _, row := range [][2]string{
		{"(", ""},
		{")", ""},
		{"[a", ""},
		{"*a", ""},
		{"a**", ""},
		{`a\`, ""},
		{`\K`, ""},
		{`\X`, ""},
		{`\g1`, ""},
		{`(*UTF)a`, ""},
		{`(?R)`, ""},
		{`(?1)`, ""},
		{`(?|a|b)`, ""},
		{`[[:nosuch:]]`, ""},
		{`[b-a]`, ""},
		{`(?<n>a)(b)\2`, ""},
		{`a(?s)b`, ""},
		{`\12`, ""},
		{`a(?#`, ""},
		{`(a)\2`, ""},
		{"a", "firstline"},
		{"a", "match_unset_backref"},
		{"a", "allow_empty_class"},
		{"a", "alt_bsux"},
		{"a", "nosuch"},
	} {
		if p, err := Compile(row[0], strings.Fields(row[1])); err == nil {
			t.Errorf("%q (%s) is read as %v", row[0], row[1], p.full)
		}
	}
}

// scan feeds data to a pattern in chunks of the given size.
func scan(t *testing.T, p *Pattern, data string, size int) bool {
	t.Helper()
	p.full.MatchTimeout = longTimeout
	s := p.scanner()
	for len(data) > 0 {
		n := min(size, len(data))
		s.take([]byte(data[:n]))
		data = data[n:]
	}
	found, err := s.end()
	if err != nil {
		t.Error(err)
	}
	return found
}

func TestOffsetsBoundTheStartOfAMatch(t *testing.T) {
	for _, row := range []struct {
		expr     string
		min, max int
		want     bool
	}{
		{"b", 0, 0, true},
		{"b", 3, 0, true},
		{"b", 4, 0, false},
		{"b", 0, 2, false},
		{"b", 0, 3, true},
		{"b", 3, 3, true},
		{"b", 900, 0, false},
		{"^a", 1, 0, false},     // the offset is not the beginning of the data
		{"(?<=a)b", 3, 3, true}, // a lookbehind may read data before the offset
		{`\bb`, 3, 4, false},
	} {
		p, err := Compile(row.expr, nil)
		if err != nil {
			t.Fatal(err)
		}
		p.MinOffset, p.MaxOffset = row.min, row.max
		if got := scan(t, p, "aaab\xff", 2); got != row.want {
			t.Errorf("%q from %d to %d: %v, want %v", row.expr, row.min, row.max, got, row.want)
		}
	}
}

func TestLongDataIsSearchedInPieces(t *testing.T) {
	long := strings.Repeat("0123456789abcdef", 16<<10) // 256 KiB
	for _, row := range []struct {
		expr, data string
		want       bool
	}{
		{"needle", long + "needle", true},
		{"needle", "needle" + long, true},
		{"needle", long[:window-3] + "needle" + long, true},
		{"needle", long, false},
		{"f0.*f0", long, true},
		{"needle$", long + "needle", true},
		{"needle$", long + "needle\n", true},
		{"needle$", long[:window-6] + "needle" + long, false},
		{"^0", long, true},
		{"^4", long, false}, // windows begin in the middle of the data
		{`\b4`, long, false},
		{`(?<!3)4`, long, false},
		{`f\b`, long[:window], true},
		{`f\b`, long + "x", false},
		{"f(?!0)", long + "0", false},
		{"f(?!0)", long + "1", true},
		{"(?s)^0.*", long, true},
	} {
		p, err := Compile(row.expr, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, size := range []int{1000, window, 1 << 20} {
			if got := scan(t, p, row.data, size); got != row.want {
				t.Errorf("%q in %d bytes by %d: %v, want %v", row.expr, len(row.data), size, got, row.want)
			}
		}
	}
}

func TestCostlyExpressionIsAborted(t *testing.T) {
	p, err := Compile(`^(a+)+\1$`, nil)
	if err != nil {
		t.Fatal(err)
	}
	s := p.scanner()
	s.take([]byte(strings.Repeat("a", 40) + "b"))
	if found, err := s.end(); found || err == nil || !strings.Contains(err.Error(), "too many steps") {
		t.Errorf("found %v, error %v", found, err)
	}
}

func FuzzCompile(f *testing.F) {
	for _, row := range matchRows {
		f.Add(row.expr, row.data)
	}
	f.Fuzz(func(t *testing.T, expr, data string) {
		p, err := Compile(expr, nil)
		if err != nil || p.linear == nil {
			return
		}
		// Where both engines may run an expression, they agree.
		linear, _ := p.findLinear([]byte(data))
		p.linear = nil
		full, _, err := p.find([]byte(data), 0)
		if err == nil && linear != full {
			t.Errorf("%q in %q: %d by one engine, %d by the other", expr, data, linear, full)
		}
	})
}
