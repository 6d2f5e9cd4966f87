package rollout

import "testing"

func TestFailingCheckIsNamedWithItsCause(t *testing.T) {
	for want, causes := range map[string]map[string]string{"chk fails on lb2 (exit 1)": {"script:chk": "exit 1"}, "chk fails on lb2": nil} {
		n := Seen{Node: "lb2", Failing: []string{"script:chk"}, Instances: []Instance{{Causes: causes}}}
		if got := n.problems(); len(got) != 1 || got[0].text != want {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}
