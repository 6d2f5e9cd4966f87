package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

// An address moves to another instance on a skipped node, while a detached node holds it under its
// own file. If a new machine then replaced the skipped node, both would hold the address.
func TestPushWithDetachedAndSkippedNodes(t *testing.T) {
	text := strings.Replace(one, "    priority PRIORITY\n", "@lb1 priority 200\n@lb2 priority 150\n@lb3 priority 100\n", 1)
	text += strings.NewReplacer("VI_1", "VI_2", "_id 51", "_id 52", "10.0.0.100/24", "10.0.0.101/24\n        10.0.0.102/24").Replace(text)
	next := strings.Replace(text, "        10.0.0.102/24\n", "", 1)
	next = strings.Replace(next, "        10.0.0.100/24\n", "        10.0.0.100/24\n@lb1 10.0.0.102/24\n", 1)
	w := newPushed(t, 3, "availability", text, "", Options{Seed: 1})
	defer w.Close()
	w.live(15 * time.Second)
	lb1, lb2, lb3 := w.members[0], w.members[1], w.members[2]
	if err := lb3.journal.Detach(w.time(), 0); err != nil {
		t.Fatal(err)
	}
	w.live(5 * time.Second)
	o := versions.Options{Now: true, Skip: []string{"lb1"}}
	if why := w.push(lb2, next, o); !strings.Contains(why, "lb3 is detached") || !strings.Contains(why, "10.0.0.102") {
		t.Errorf("the refusal is %q", why)
	}
	lb3.journal.Detached = nil
	w.live(5 * time.Second)
	if why := w.push(lb2, next, o); why != "" {
		t.Error(why)
	}
	w.live(10 * time.Second)
	w.reinstall(lb1, configstore.Journal{}, next)
	w.live(20 * time.Second)
	if late := w.Shifts(w.now - 10*time.Second); len(late) > 0 {
		t.Error(late[0])
	}
}
