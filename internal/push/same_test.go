package push

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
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
		if _, got := sharedPush(&c.head, &client.ConfigPush{Base: new(uint64(1))}, func(e *versions.Entry) bool { return e.Hash == c.hash }); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestSameTextUnderAnotherNameIsNoChange(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		send := func(route, name, text string) (answer client.ConfigAnswer) {
			bundle, err := versions.Pack(&config.Bundle{Name: name, Files: []config.BundleFile{{Path: name, Text: text}}})
			if err == nil {
				err = w.nodes[0].ask("POST", route, &client.ConfigPush{Packed: bundle, Options: versions.Options{Now: true}}, &answer)
			}
			if err != nil {
				t.Fatal(err)
			}
			return answer
		}
		send("/v1/config/push", "tmp.first", withMore())
		time.Sleep(time.Minute)
		for _, route := range []string{"/v1/config/plan", "/v1/config/push"} {
			if got := send(route, "tmp.second", withMore()); !got.Same || got.Version != 1 {
				t.Errorf("%s of the same text returns %+v", route, got)
			}
		}
		if got := send("/v1/config/plan", "tmp.first", withMore()); len(got.Steps) == 0 {
			t.Errorf("the plan of the same text has no steps, which scripts may read: %+v", got)
		}
		if got := send("/v1/config/plan", "tmp.first", withMore()+"# a comment\n"); got.Same {
			t.Errorf("the plan of another text is %+v", got)
		}
	})
}
