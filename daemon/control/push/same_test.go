package push

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

func TestPushOfTheSameTextIsShared(t *testing.T) {
	history := []versions.Entry{{Version: 1, Hash: "old"}, {Version: 2, Hash: "new"}}
	running := func(p versions.Push) versions.Head {
		p.ID, p.Version = "p", 2
		return versions.Head{History: history, Kept: 1, Push: &p}
	}
	for name, c := range map[string]struct {
		head versions.Head
		hash string
		want bool
	}{
		"it is running":               {running(versions.Push{State: versions.Trying}), "new", true},
		"it has just ended":           {versions.Head{History: history, Kept: 2}, "new", true},
		"another text is running":     {running(versions.Push{State: versions.Trying}), "other", false},
		"another text has just ended": {versions.Head{History: history, Kept: 2}, "other", false},
		"it is being rolled back":     {running(versions.Push{State: versions.Undoing}), "new", false},
		"it needs a confirmation":     {running(versions.Push{Options: versions.Options{Confirm: time.Minute}}), "new", false},
		"it skips a node":             {running(versions.Push{Options: versions.Options{Skip: []string{"lb2"}}}), "new", false},
		"a repeated push has failed":  {versions.Head{History: history, Kept: 1}, "old", false},
	} {
		if _, got := sharedPush(&c.head, &client.ConfigPush{Base: new(uint64(1))}, c.hash); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
