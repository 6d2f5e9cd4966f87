package config

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// record caches keepalived 2.2.7's results for the inputs of one test, by recordKey.
// KEEPMESH_RECORD=1 runs keepalived on all inputs and rewrites the file. Otherwise missing results
// are computed but not saved.
type record struct {
	path    string
	answers map[string]string
	anew    bool
}

func openRecord(t *testing.T) *record {
	t.Helper()
	r := &record{
		path:    filepath.Join("testdata", "keepalived", t.Name()+".txt"),
		answers: map[string]string{}, anew: os.Getenv("KEEPMESH_RECORD") == "1",
	}
	if r.anew {
		return r
	}
	text, err := os.ReadFile(r.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		key, answer, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		r.answers[key] = answer
	}
	return r
}

// sampleSize returns how many inputs a test generates: all of them in the second tier and for a new
// recording, and otherwise an eighth.
func sampleSize(all int) int {
	if slow.Requested() || os.Getenv("KEEPMESH_RECORD") == "1" {
		return all
	}
	return all / 8
}

func (r *record) add(key, answer string) { r.answers[key] = answer }

func (r *record) close(t *testing.T) {
	t.Helper()
	if !r.anew {
		return
	}
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(r.answers)) {
		fmt.Fprintf(&b, "%s\t%s\n", key, r.answers[key])
	}
	if err := os.MkdirAll(filepath.Dir(r.path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(r.path, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

var (
	pathInText    = regexp.MustCompile(`/[\w./-]+`)
	commandInText = regexp.MustCompile(`(?m)^\s*\S+\s+["']?([a-z][\w.-]*)`)
)

// recordKey returns the cache key of an input. A result depends not only on the configurations, but
// also on the files, programs and users of this machine that they name.
func recordKey(interfaces []string, texts ...string) string {
	h := sha256.New()
	const asRoot = true // whoever runs the test, the results are those that keepalived gives to root
	fmt.Fprintln(h, interfaces, asRoot, meaningOfWord("keepalived_script").isUser)
	for _, text := range texts {
		fmt.Fprintf(h, "%d %s", len(text), text)
		for _, path := range pathInText.FindAllString(text, -1) {
			if info, err := os.Stat(path); err == nil && !strings.HasPrefix(path, os.TempDir()) {
				fmt.Fprintln(h, path, info.Mode())
			}
		}
		for _, word := range commandInText.FindAllStringSubmatch(text, -1) {
			meaning := meaningOfWord(word[1])
			fmt.Fprintln(h, meaning.isProgram, meaning.isUser)
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:12])
}

// wordMeaning says what a word in a configuration may name on this machine.
type wordMeaning struct{ isProgram, isUser bool }

// wordMeanings caches meaningOfWord, because each lookup of an unknown user runs getent.
var wordMeanings sync.Map

func meaningOfWord(word string) wordMeaning {
	if cached, ok := wordMeanings.Load(word); ok {
		return cached.(wordMeaning)
	}
	_, err := exec.LookPath(word)
	meaning := wordMeaning{isProgram: err == nil, isUser: lookupUser(word, "") == nil}
	wordMeanings.Store(word, meaning)
	return meaning
}
