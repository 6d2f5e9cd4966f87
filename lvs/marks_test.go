package lvs_test

import (
	"math"
	"testing"

	"github.com/keepmesh/keepmesh/lvs"
)

func TestMarksAreStableAndUnique(t *testing.T) {
	m := lvs.NewMarks(0)
	m.Reserve(1001)
	for _, w := range []struct {
		group string
		p     lvs.Protocol
		want  uint32
	}{
		{"a", lvs.TCP, 1000}, {"a", lvs.UDP, 1002}, {"b", lvs.TCP, 1003}, {"a", lvs.TCP, 1000}, {"a", lvs.UDP, 1002},
	} {
		if got := m.Mark(w.group, w.p); got != w.want {
			t.Errorf("%s %s: %d, want %d", w.group, w.p, got, w.want)
		}
	}
	m = lvs.NewMarks(math.MaxUint32)
	if a, b := m.Mark("a", lvs.TCP), m.Mark("b", lvs.TCP); a != math.MaxUint32 || b != 1 {
		t.Errorf("at the end of the range: %d, %d", a, b)
	}
}
