package notify

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/script"
)

// activities implements Activity.
type activities []string

func (a *activities) ScriptStarted(o Object, _ *script.Run) { *a = append(*a, "script of "+o.Name) }

func (a *activities) LineWritten(o Object) { *a = append(*a, "line of "+o.Name) }

func TestActivityIsToldOfScriptsAndLines(t *testing.T) {
	n, _ := newNotifier(t)
	var got activities
	nothing := resolve(t, "/bin/true")
	err := n.Apply(Config{
		Hooks:    map[Object]Hooks{{ipc.Instance, "VI"}: {Any: nothing, MasterRxLowerPri: nothing}},
		FIFOs:    []FIFOConfig{{Path: filepath.Join(t.TempDir(), "fifo")}},
		Activity: &got,
	})
	if err != nil {
		t.Fatal(err)
	}
	n.Notify(Change{Kind: ipc.Instance, Name: "VI", State: MasterRxLowerPri})
	for _, state := range []string{Fault, Stop} {
		n.Transition(Transition{Kind: ipc.Instance, Name: "VI", State: state, At: time.Now()})
		flush(t, n)
	}
	n.Repeat(Change{Kind: ipc.Group, Name: "G", State: Master})
	if want := (activities{"script of VI", "line of VI", "script of VI", "line of G"}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
