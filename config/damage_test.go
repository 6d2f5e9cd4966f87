package config

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// A damage simulates a typing error in a configuration.
type damage struct {
	name string
	do   func(r *rand.Rand, text string) string
}

// lineDamage changes one line that is neither empty nor a comment.
func lineDamage(name string, do func(r *rand.Rand, lines []string, i int) []string) damage {
	return damage{name, func(r *rand.Rand, text string) string {
		lines := strings.SplitAfter(text, "\n")
		var full []int
		for i, l := range lines {
			if l = strings.TrimSpace(l); l != "" && !strings.ContainsAny(l[:1], "#!") {
				full = append(full, i)
			}
		}
		if len(full) == 0 {
			return text
		}
		return strings.Join(do(r, lines, full[r.IntN(len(full))]), "")
	}}
}

// wordDamage changes one word of one line.
func wordDamage(name string, do func(r *rand.Rand, words []string, i int) []string) damage {
	return lineDamage(name, func(r *rand.Rand, lines []string, i int) []string {
		indent := lines[i][:len(lines[i])-len(strings.TrimLeft(lines[i], " \t"))]
		words := strings.Fields(lines[i])
		lines[i] = indent + strings.Join(do(r, words, r.IntN(len(words))), " ") + "\n"
		return lines
	})
}

// braceDamage changes one brace.
func braceDamage(name, brace, with string) damage {
	return damage{name, func(r *rand.Rand, text string) string {
		n := strings.Count(text, brace)
		if n == 0 {
			return text
		}
		at := -1
		for range r.IntN(n) + 1 {
			at += 1 + strings.Index(text[at+1:], brace)
		}
		return text[:at] + with + text[at+len(brace):]
	}}
}

var damages = []damage{
	braceDamage("no open brace", "{", ""),
	braceDamage("no close brace", "}", ""),
	braceDamage("open brace twice", "{", "{{"),
	braceDamage("open brace twice, apart", "{", "{\n{"),
	braceDamage("close brace twice", "}", "}\n}"),
	braceDamage("close brace for open", "{", "}"),
	braceDamage("open brace for close", "}", "{"),
	lineDamage("line lost", func(_ *rand.Rand, l []string, i int) []string { return append(l[:i:i], l[i+1:]...) }),
	lineDamage("line twice", func(_ *rand.Rand, l []string, i int) []string {
		return append(l[:i+1:i+1], l[i:]...)
	}),
	lineDamage("line elsewhere", func(r *rand.Rand, l []string, i int) []string {
		j := r.IntN(len(l))
		l[i], l[j] = l[j], l[i]
		return l
	}),
	lineDamage("lines joined", func(_ *rand.Rand, l []string, i int) []string {
		l[i] = strings.TrimRight(l[i], "\r\n") + " "
		return l
	}),
	lineDamage("line cut", func(r *rand.Rand, l []string, i int) []string {
		l[i] = l[i][:r.IntN(len(l[i]))] + "\n"
		return l
	}),
	lineDamage("stray quote", func(r *rand.Rand, l []string, i int) []string {
		at := r.IntN(len(l[i]))
		l[i] = l[i][:at] + `"` + l[i][at:]
		return l
	}),
	wordDamage("word lost", func(_ *rand.Rand, w []string, i int) []string { return append(w[:i:i], w[i+1:]...) }),
	wordDamage("word twice", func(_ *rand.Rand, w []string, i int) []string { return append(w[:i+1:i+1], w[i:]...) }),
	wordDamage("words swapped", func(_ *rand.Rand, w []string, i int) []string {
		j := (i + 1) % len(w)
		w[i], w[j] = w[j], w[i]
		return w
	}),
	wordDamage("letter lost", func(r *rand.Rand, w []string, i int) []string {
		at := r.IntN(len(w[i]))
		w[i] = w[i][:at] + w[i][at+1:]
		return w
	}),
	wordDamage("other word", func(r *rand.Rand, w []string, i int) []string {
		words := []string{"0", "-1", "1", "256", "70000", "4294967296", "1.5", "abc", "on", "off", "yes", "10.0.0.256", "10.0.0.1/33", "::1", "fe80::1/64", `""`, `"a b"`, "eth9", "eth0", "10.9.8.7", "interface", "80"}
		w[i] = words[r.IntN(len(words))]
		return w
	}),
	{"cut off", func(r *rand.Rand, text string) string { return text[:r.IntN(len(text)+1)] }},
}

// TestDamagedFilesAgreeWithKeepalived makes small errors in the corpus and the tutorials, and
// compares verdicts and reported lines with keepalived's. The seeds are fixed, so each run
// generates the same files. KEEPMESH_DAMAGE=N generates N files, starting at KEEPMESH_SEED.
func TestDamagedFilesAgreeWithKeepalived(t *testing.T) {
	count, seed := sampleSize(400), 0
	if n, err := strconv.Atoi(os.Getenv("KEEPMESH_DAMAGE")); err == nil {
		count = n
	}
	if n, err := strconv.Atoi(os.Getenv("KEEPMESH_SEED")); err == nil {
		seed = n
	}
	var texts []string
	for _, pattern := range []string{"testdata/corpus/*.conf", "testdata/tutorials/*.conf"} {
		names, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			texts = append(texts, string(text))
		}
	}
	dir := os.Getenv("KEEPMESH_KEEP")
	if dir == "" {
		dir = t.TempDir()
	}
	for i := seed; i < seed+count; i++ {
		r := rand.New(rand.NewPCG(7, uint64(i)))
		text := texts[r.IntN(len(texts))]
		d := damages[r.IntN(len(damages))]
		name := fmt.Sprintf("%05d-%s.conf", i, strings.NewReplacer(" ", "-", ",", "").Replace(d.name))
		if err := os.WriteFile(filepath.Join(dir, name), []byte(d.do(r, text)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	compare(t, dir, knownDamage)
}

// knownDamage lists the damaged files on which the verdicts differ, with the reason.
var knownDamage = map[string]string{
	"00217-line-elsewhere.conf":       "for 2.2.7, another brace closes the block, so the script line is outside it",
	"00231-open-brace-for-close.conf": "2.2.7 reads two url blocks as one",
}
