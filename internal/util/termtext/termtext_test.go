package termtext

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
)

func TestLine(t *testing.T) {
	for in, want := range map[string]string{
		"plain C:\\dir, Grüße 日本 \ufffd": "plain C:\\dir, Grüße 日本 \ufffd",
		"a\x1b[2J\nb\r\tc\x00":           `a\x1b[2J\nb\r\tc\x00`,
		"\x7f\u009b\u202e\u2028":         `\u007f\u009b\u202e\u2028`,
		"\x9b2J":                         `\x9b2J`,
	} {
		if got := Line(in); got != want {
			t.Errorf("Line(%q) = %q, want %q", in, got, want)
		}
	}
	if got, want := Lines("a\x1b\nb"), "a\\x1b\n  b"; got != want {
		t.Errorf("Lines gives %q, want %q", got, want)
	}
}

func TestFields(t *testing.T) {
	type name string
	type inner struct{ Name name }
	type reply struct {
		inner
		List    []*inner
		ByKey   map[string]inner
		Any     any
		Missing *inner
		Bytes   []byte
		At      time.Time
	}
	with := func(s string) reply {
		in := inner{name(s)}
		return reply{in, []*inner{{in.Name}}, map[string]inner{s: in}, []any{s}, nil, []byte("\n"), time.Unix(1, 0)}
	}
	got := with("a\nb")
	Fields(&got)
	if diff := cmp.Diff(with(`a\nb`), got, cmp.AllowUnexported(reply{})); diff != "" {
		t.Error(diff)
	}
}

func FuzzEscape(f *testing.F) {
	f.Add("kernel\x1b[2J\n22:00\r\n\r\x9b\u009b\x7f\u202e")
	f.Fuzz(func(t *testing.T, s string) {
		line := Line(s)
		if !utf8.ValidString(line) || strings.ContainsFunc(line, dangerous) || Line(line) != line {
			t.Errorf("Line(%q) = %q", s, line)
		}
		var out bytes.Buffer
		if n, err := (Writer{&out}).Write([]byte(s)); n != len(s) || err != nil {
			t.Fatal(n, err)
		}
		if rest := strings.NewReplacer("\r\n", "", "\n", "", "\t", "").Replace(out.String()); Line(rest) != rest {
			t.Errorf("Writer turns %q into %q", s, out.String())
		}
		// --json keeps its meaning on a terminal.
		out.Reset()
		var back string
		if err := json.NewEncoder(Writer{&out}).Encode(s); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(out.Bytes(), &back); err != nil || utf8.ValidString(s) && back != s {
			t.Errorf("%q becomes the JSON %s: %v", s, out.String(), err)
		}
	})
}
