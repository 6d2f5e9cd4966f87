package launch

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/settings"
)

func TestErrorsOfAPushedVersionHaveTheirOrigin(t *testing.T) {
	n := newPushedNode(t, "")
	n.store(1, strings.Replace(checkedBy(filepath.Join(n.dir, "check")), "track_script", "prioirty 5\n track_script", 1), false)
	v, err := n.load(nil)
	if err != nil {
		t.Fatal(err)
	}
	for word, want := range map[string]settings.Origin{"prioirty": settings.PushedText, n.dir + "/check": settings.PushedOnHost} {
		var got settings.Origin
		for _, d := range v.Control.Defects {
			if strings.Contains(d.Text, word) {
				got = d.Origin
			}
		}
		if got != want || !strings.Contains(strings.Join(v.Problems, "\n"), word) {
			t.Errorf("%s: got the origin %q, want %q; the problems are %q", word, got, want, v.Problems)
		}
	}
}
