package share

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestConfigurationMismatchAffectsOnlyItsBuckets(t *testing.T) {
	b, out := New("lb1"), upByCheck{}
	// 0x01 and 0x101 share a bucket's low byte, 0x02 has another one.
	apply(out, b.Configure(0, []Check{{ID: 0x01, K: 1}, {ID: 0x101, K: 1, Real: 1}, {ID: 0x02, K: 1, Real: 2}}))
	apply(out, b.Step(0, &Members{Alive: []string{"lb2"}, Quorum: true, Leader: true}))
	old := New("lb2")
	actions := old.Configure(0, []Check{{ID: 0x01, K: 1}, {ID: 0x02, K: 1, Real: 1}})
	actions = append(actions, old.Step(0, &Local{ID: 0x01, Result: result(false)})...)
	actions = append(actions, old.Step(0, &Local{ID: 0x02, Result: result(false)})...)
	var down *Propose
	for _, a := range actions {
		if p, ok := a.(*Publish); ok {
			if _, proposal := apply(out, b.Step(0, &Seen{Node: "lb2", Bucket: p.Bucket, Data: p.Data})); proposal != nil {
				down = proposal
			}
		}
	}
	if d := cmp.Diff(&Propose{Down: []ID{0x02}, Changed: 1}, down); d != "" {
		t.Error(d)
	}
}

func TestLogDropsChecksThatNoNodeHas(t *testing.T) {
	b, out := New("lb1"), upByCheck{}
	apply(out, b.Configure(0, []Check{{ID: 1, K: 1}}))
	apply(out, b.Step(0, &Members{Alive: []string{"lb2"}, Quorum: true, Leader: true}))
	// The other node has a check in bucket 3 that this one does not know.
	other := New("lb2")
	for _, a := range other.Configure(0, []Check{{ID: 3, K: 1}}) {
		if p, ok := a.(*Publish); ok {
			apply(out, b.Step(0, &Seen{Node: "lb2", Bucket: p.Bucket, Data: p.Data}))
		}
	}
	apply(out, b.Step(0, &Verdicts{Down: []ID{3, 4}}))
	_, p := apply(out, b.Step(second, &Local{ID: 1, Result: result(false)}))
	if d := cmp.Diff(&Propose{Down: []ID{1, 3}, Changed: 1}, p); d != "" {
		t.Error(d)
	}
}

// FuzzSeen checks that data from another node changes only that node's results.
func FuzzSeen(f *testing.F) {
	f.Add(uint8(1), []byte{})
	f.Add(uint8(1), []byte{1, 2, 3, 4, 5, 6, 7, 8, 255})
	good := New("lb2")
	for _, a := range good.Configure(0, []Check{{ID: 1}, {ID: 2}}) {
		if p, ok := a.(*Publish); ok {
			f.Add(p.Bucket, p.Data)
		}
	}
	f.Fuzz(func(t *testing.T, at uint8, data []byte) {
		b := New("lb1")
		b.Configure(0, []Check{{ID: 1}, {ID: 2}, {ID: 0x102}})
		b.Step(0, &Members{Alive: []string{"lb2"}, Quorum: true})
		b.Step(0, &Seen{Node: "lb2", Bucket: at, Data: data})
		for n := range b.checks {
			fresh, downs := b.poll(int32(n))
			if downs > fresh || fresh > 1 || fresh == 1 && uint8(b.checks[n].ID) != at {
				t.Errorf("check %d: %d of %d", b.checks[n].ID, downs, fresh)
			}
		}
	})
}
