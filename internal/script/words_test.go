package script

import "testing"

func TestShellLineQuotesEveryWordButARedirection(t *testing.T) {
	// What keepalived 2.2.7 gave to sh -c for this line.
	words := []string{"</etc/passwd", "foo", "|", "cat"}
	if got, want := shellLine(words), `</etc/passwd 'foo' '|' 'cat'`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got, want := shellLine([]string{"/a b", "it's"}), `'/a b' 'it'\''s'`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
