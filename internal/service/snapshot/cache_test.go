package snapshot

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

func part(n int, more bool, names ...string) *ipc.Snapshot {
	s := &ipc.Snapshot{Part: n, More: more}
	for _, name := range names {
		s.Instances = append(s.Instances, ipc.InstanceStatus{Name: name})
	}
	return s
}

func names(s ipc.Snapshot) []string {
	var out []string
	for _, i := range s.Instances {
		out = append(out, i.Name)
	}
	return out
}

func TestPartialSnapshotIsNotVisible(t *testing.T) {
	s := NewCache()
	s.Add(part(0, false, "old"))
	_, arrived := s.Last()
	if s.Add(part(0, true, "A", "B")) {
		t.Error("the first of two parts counts as complete")
	}
	if got, _ := s.Last(); !cmp.Equal(names(got), []string{"old"}) {
		t.Errorf("half a snapshot is seen: %v", names(got))
	}
	last := part(1, false, "C")
	last.Groups, last.Ordinary = []ipc.GroupStatus{{Name: "G"}}, "it may not be real-time"
	if !s.Add(last) {
		t.Error("the last part does not complete it")
	}
	<-arrived
	got, _ := s.Last()
	if !cmp.Equal(names(got), []string{"A", "B", "C"}) || len(got.Groups) != 1 || got.Ordinary == "" {
		t.Errorf("got %v, groups %v, ordinary: %q", names(got), got.Groups, got.Ordinary)
	}
}

// A snapshot that breaks off, because the vrrp process died, leaves no trace.
func TestTruncatedSnapshotIsDiscarded(t *testing.T) {
	s := NewCache()
	s.Add(part(0, true, "A"))
	s.Add(part(0, false, "B"))
	if got, _ := s.Last(); !cmp.Equal(names(got), []string{"B"}) {
		t.Errorf("got %v", names(got))
	}
}

// The vrrp process drops messages while the channel is full.
func TestSnapshotThatLacksAPartIsDiscarded(t *testing.T) {
	for name, parts := range map[string][]*ipc.Snapshot{
		"the first":  {part(1, true, "B"), part(2, false, "C")},
		"the middle": {part(0, true, "A"), part(2, false, "C")},
	} {
		c := NewCache()
		c.Add(part(0, false, "old"))
		for _, p := range parts {
			c.Add(p)
		}
		if got := names(c.Latest()); !cmp.Equal(got, []string{"old"}) {
			t.Errorf("without %s part, the snapshot has %v", name, got)
		}
	}
}

// On a busy machine, a snapshot of many instances takes long. Refresh waits while parts keep
// arriving.
func TestRefreshWaitsWhilePartsArrive(t *testing.T) {
	for parts, want := range map[int]bool{0: false, 1: true, 5: true} {
		synctest.Test(t, func(t *testing.T) {
			c, requested := NewCache(), make(chan struct{})
			go func() {
				<-requested
				for n := range parts {
					time.Sleep(ReplyTimeout * 3 / 4)
					c.Add(part(n, n+1 < parts, "A"))
				}
			}()
			if snap, fresh := c.Refresh(t.Context(), ReplyTimeout, func() bool { close(requested); return true }); fresh != want || len(snap.Instances) != parts {
				t.Errorf("%d parts: fresh %v, %d instances", parts, fresh, len(snap.Instances))
			}
		})
	}
}
