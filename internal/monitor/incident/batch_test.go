package incident

import (
	"strings"
	"testing"
)

// The subject of a mail has only the start of the text.
func TestMessageAboutManyInstancesBeginsWithTheirNumber(t *testing.T) {
	for count, want := range map[int]string{2: "nobody", 300: "300 alarms: nobody"} {
		m := summarise([]change{{announced: Entry{Instance: "VI_0", Text: "nobody holds VI_0", Count: count}}})
		if !strings.HasPrefix(m.Text, want) {
			t.Errorf("got %q, want %q", m.Text, want)
		}
	}
}
