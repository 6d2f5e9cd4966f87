package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// addSeeds gives a fuzz target the corpus, the tutorials and the diagnostics.
func addSeeds(f *testing.F) {
	f.Helper()
	n := 0
	for _, pattern := range []string{"testdata/corpus/*.conf", "testdata/tutorials/*.conf", "testdata/diag/*.txt"} {
		names, err := filepath.Glob(pattern)
		if err != nil {
			f.Fatal(err)
		}
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				f.Fatal(err)
			}
			f.Add(string(text))
			n++
		}
	}
	if n < 150 {
		f.Fatalf("only %d seeds", n)
	}
}

// FuzzLexer asserts that words lie inside the line they come from.
func FuzzLexer(f *testing.F) {
	addSeeds(f)
	f.Fuzz(func(t *testing.T, text string) {
		for line := range strings.Lines(text) {
			s := decomment(strings.TrimRight(line, "\r\n"))
			if len(s.text) > len(line) {
				t.Fatalf("%q grew to %q", line, s.text)
			}
			pieces, _, _ := splitPieces(s.text, func(i int) Pos { return Pos{Line: 1, Col: int32(i + 1)} }, nil, new([]Token))
			for _, p := range pieces {
				if p.kind == pieceWords && len(p.toks) == 0 {
					t.Fatalf("%q has a statement without words", line)
				}
				for _, tok := range p.toks {
					if tok.Pos.Col < 1 || int(tok.Pos.Col) > len(s.text) || !strings.Contains(s.text, tok.Text) {
						t.Fatalf("%q: word %q at %d", line, tok.Text, tok.Pos.Col)
					}
				}
			}
			SplitCommand(s.text)
		}
	})
}

// piecesOf returns the pieces of a text, interleaved with its problems. It fails the test if the
// expansion exceeds its budget.
func piecesOf(t *testing.T, text string, detach bool) (out []string) {
	t.Helper()
	opt := bench()
	opt.Detach = detach
	r := newReader(bundleOf(text), &opt, func(p Problem) { out = append(out, p.String()) })
	r.noChance = true
	if r.open("keepalived.conf", nil) != nil {
		return out
	}
	for size := 0; ; {
		p, ok := r.next()
		if !ok {
			return append(out, r.last.String())
		}
		if size += len(p.raw); size > len(text)+2*maxExpanded {
			t.Fatalf("the input expanded to %d bytes from %d", size, len(text))
		}
		if len(out) < 10_000 {
			out = append(out, fmt.Sprint(p.kind, p.toks, p.raw, p.pos, p.ours, p.cut))
		}
	}
}

// FuzzExpander asserts that expansion terminates within its budget, and that the single-pass path
// for ordinary lines agrees with the multi-pass path. Options.Detach turns the single-pass path
// off.
func FuzzExpander(f *testing.F) {
	addSeeds(f)
	for _, s := range []string{"$A=$A\n$A\n", "~SEQ(a,9) ~SEQ(b,9) $a$b\n", "~LST({a,b},{1,2}) ${a}\n", "$A=x \\\n $A\n$A\n", "include keepalived.conf\n", "$A=#keepmesh: $B \\\n@x a #keepmesh: b\n~SEQ(i,2) c { $A #keepmesh: $i\n", "${_RANDOM 1 2} ${_PWD}\n", "@x y\n@^x z\n", "a { include x }\n b  {c\td }\n\r\n", "a b\x00c\nd\x7f e\n}{\n"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		once, slowly := piecesOf(t, text, false), piecesOf(t, text, true)
		if at := slices.IndexFunc(once, func(s string) bool { return !slices.Contains(slowly, s) }); !slices.Equal(once, slowly) {
			t.Fatalf("%q is read in two ways: %d and %d pieces, %q", text, len(once), len(slowly), once[max(at, 0)])
		}
	})
}

// FuzzDecoder asserts that any input is checked in bounded time, that each problem has a position
// in it, and that its bundle loads to the same verdict.
func FuzzDecoder(f *testing.F) {
	addSeeds(f)
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "_RANDOM") {
			return
		}
		start := time.Now()
		cfg, problems := Load(bundleOf(text), bench())
		if d := time.Since(start); slow.Requested() && d > 20*time.Second {
			t.Fatalf("took %v", d)
		}
		lines := strings.Count(text, "\n") + 1
		for _, p := range problems {
			if p.Pos.File != "keepalived.conf" || int(p.Pos.Line) > lines || p.Message == "" {
				t.Fatalf("problem %+v in a text of %d lines", p, lines)
			}
		}
		// A bundle is in UTF-8, without the NUL bytes that a power failure leaves at the end of a
		// file.
		for cfg != nil && cfg.Bundle.Files[0].Text != text {
			text = cfg.Bundle.Files[0].Text
			cfg, problems = Load(cfg.Bundle, bench())
		}
		if cfg == nil {
			return
		}
		_, again := Load(cfg.Bundle, bench())
		if KeepalivedCode(problems) != KeepalivedCode(again) || len(problems) != len(again) {
			t.Fatalf("the bundle is judged differently: %d problems, then %d", len(problems), len(again))
		}
	})
}
