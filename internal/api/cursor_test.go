package api

import "testing"

func TestCursorRoundTrip(t *testing.T) {
	for text, want := range map[string]map[string]uint64{
		"": {"n1": 0}, "7": {"n1": 7, "n2": 7}, "n1=7&n%262=8": {"n1": 7, "n&2": 8, "n3": 0}, "%2A=3&n1=7": {"n1": 7, "n2": 3},
	} {
		p, err := parseCursor(text)
		if err != nil {
			t.Error(err)
		}
		for name, n := range want {
			if p.of(name) != n {
				t.Errorf("%q: %s is at %d, not %d", text, name, p.of(name), n)
			}
		}
		if again, err := parseCursor(p.String()); err != nil || again.String() != p.String() {
			t.Errorf("%q becomes %q, then %q, %v", text, p.String(), again.String(), err)
		}
	}
	for _, text := range []string{"x", "-1", "n1=x", "%zz"} {
		if _, err := parseCursor(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
