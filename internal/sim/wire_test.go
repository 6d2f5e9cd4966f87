package sim

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

//go:generate go test -vet=off -count=1 -run ^TestWireIsUnchanged$ -update .

var (
	update   = flag.Bool("update", false, "rewrite "+wireFile)
	dumpFile = flag.String("dump", "", "write the records of the selected run of TestWireIsUnchanged to this `file`")
)

const (
	// wireFile has a line for each run: its name, the number of its records, and their hash.
	wireFile  = "testdata/wire.golden"
	wireSeeds = 2
)

// wireRun is one seed of a scenario.
type wireRun struct {
	scenario *scenario
	seed     uint64
}

func (r wireRun) name() string { return fmt.Sprintf("%s.%d", r.scenario.name, r.seed) }

// line returns the run's line of wireFile.
func (r wireRun) line(t *testing.T) string {
	hash, count := sha256.New(), 0
	var b []byte
	search(t, r.scenario, r.seed, observers{wire: func(x Record) {
		b = binary.BigEndian.AppendUint64(b[:0], uint64(x.At))
		b = append(b, byte(x.Kind), byte(len(x.Node)))
		b = x.To.AppendTo(append(b, x.Node...))
		b = binary.BigEndian.AppendUint16(b, uint16(len(x.Data)))
		b = append(b, x.Data...)
		hash.Write(b)
		count++
	}})
	return fmt.Sprintf("%s %d %x", r.name(), count, hash.Sum(nil)[:12])
}

// dump writes the run's records to a file, one to a line.
func (r wireRun) dump(t *testing.T, file string) {
	out, err := os.Create(file)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	buffered := bufio.NewWriter(out)
	search(t, r.scenario, r.seed, observers{wire: func(x Record) { fmt.Fprintln(buffered, x) }})
	if err := buffered.Flush(); err != nil {
		t.Fatal(err)
	}
}

// Every advert, datagram, probe, announcement and transition is the recorded one, at the recorded time.
func TestWireIsUnchanged(t *testing.T) {
	text, err := os.ReadFile(wireFile)
	if err != nil && !*update {
		t.Fatal(err)
	}
	recorded := strings.Split(string(text), "\n")
	lines := make([]string, len(scenarios)*wireSeeds)
	if *update {
		t.Cleanup(func() { writeWireFile(t, lines) })
	}
	var explained sync.Once
	for n := range lines {
		run := wireRun{&scenarios[n/wireSeeds], uint64(n%wireSeeds + 1)}
		t.Run(run.name(), func(t *testing.T) {
			t.Parallel()
			if *dumpFile != "" {
				run.dump(t, *dumpFile)
				return
			}
			lines[n] = run.line(t)
			if !*update && !slices.Contains(recorded, lines[n]) {
				t.Errorf("%s lacks %q; if that change is intended, run make generate", wireFile, lines[n])
				explained.Do(func() { t.Log(run.explain(t)) })
			}
		})
	}
}

func writeWireFile(t *testing.T, lines []string) {
	if t.Failed() || slices.Contains(lines, "") {
		t.Fatalf("%s is not rewritten, because some runs have failed or were not selected", wireFile)
	}
	if err := os.WriteFile(wireFile, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

// explain returns the first record that differs. The records are too many to store, so it repeats the run
// with the sources of the commit that last changed wireFile.
func (r wireRun) explain(t *testing.T) string {
	const script = `set -e
		commit=$(git log -1 --format=%h -- "$1")
		git -C ../.. archive "${commit:?}" | tar -x -C "$2"
		cd "$2/internal/sim" && go test -vet=off -run "$3" -dump "$4"`
	pattern := "^TestWireIsUnchanged$/^" + r.name() + "$"
	was, is := filepath.Join(t.TempDir(), "was"), filepath.Join(t.TempDir(), "is")
	if out, err := exec.Command("sh", "-c", script, "sh", wireFile, t.TempDir(), pattern, was).CombinedOutput(); err != nil {
		return fmt.Sprintf("cannot repeat the recorded run (%v): %s\nRun `go test -run '%s' -dump FILE` before and after your change, and compare the files.", err, out, pattern)
	}
	r.dump(t, is)
	return firstDifference(linesOf(t, was), linesOf(t, is))
}

func linesOf(t *testing.T, file string) []string {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

// firstDifference describes where two lists of records begin to differ, after the last few that they share.
func firstDifference(was, is []string) string {
	const shared, end = 3, "(the end of the run)"
	was, is = append(was, end), append(is, end)
	for n := range min(len(was), len(is)) {
		if was[n] != is[n] {
			before := strings.Join(was[max(n-shared, 0):n], "\n       ")
			return fmt.Sprintf("record %d is the first that differs:\nafter  %s\nwas    %s\nis now %s", n+1, before, was[n], is[n])
		}
	}
	return "the commit that last changed " + wireFile + " gives the same records, so that file is outdated"
}

func TestFirstDifferenceIsShown(t *testing.T) {
	for _, x := range []struct{ was, is, want string }{
		{"a b c", "a x y", "record 2 is the first that differs:\nafter  a\nwas    b\nis now x"},
		{"a b", "a", "record 2 is the first that differs:\nafter  a\nwas    b\nis now (the end of the run)"},
	} {
		if got := firstDifference(strings.Fields(x.was), strings.Fields(x.is)); got != x.want {
			t.Errorf("got %q, want %q", got, x.want)
		}
	}
}
