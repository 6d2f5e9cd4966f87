package scriptoutput

import (
	"encoding/json"
	"slices"
	"testing"
)

func TestQuotedOutputIsHidden(t *testing.T) {
	cases := map[string]string{
		`"a" failed; it printed "x". Fix it`:         `"a" failed. Fix it`,
		`cut off` + Quote("secret")[:len(opening)+4]: `cut off`,
		`read: connection reset by "peer"`:           `read: connection reset by "peer"`,
	}
	for _, output := range []string{"", "secret", `a "b". secret`, `secret\`, `\"`, "a\nsecret", Quote("a") + "secret", "<\xff>"} {
		cases[`"a": exit 1`+Quote(output)+". Fix it"] = `"a": exit 1. Fix it`
	}
	for message, want := range cases {
		if got := Hide(message); got != want {
			t.Errorf("Hide(%q) = %q, want %q", message, got, want)
		}
		const other = `"kept"`
		text, _ := json.Marshal([]string{message, other})
		var got []string
		if err := json.Unmarshal(HideInJSON(text), &got); err != nil || !slices.Equal(got, []string{want, other}) {
			t.Errorf("HideInJSON(%s) has %q (%v), want %q", text, got, err, want)
		}
	}
}
