package testlog

import (
	"os"
	"strings"
	"testing"
)

func TestLongLogIsSavedAndShortened(t *testing.T) {
	dir := t.TempDir()
	t.Setenv(DirVariable, dir)
	end := strings.Repeat("late\n", excerptLines)
	if got := Excerpt(t, "n1", end); got != end {
		t.Errorf("got %q for a short log, want all of it", got)
	}
	log := "early\n" + end
	path, rest, _ := strings.Cut(Excerpt(t, "../n1", log), ", which ends with\n")
	if rest+"\n" != end {
		t.Errorf("got the lines %q, want the last %d", rest, excerptLines)
	}
	saved, err := os.ReadFile(path)
	if err != nil || string(saved) != log || !strings.HasPrefix(path, dir+"/") {
		t.Errorf("%s has %q, %v; want the whole log, in %s", path, saved, err, dir)
	}
}
