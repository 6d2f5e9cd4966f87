package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/cluster/clonecheck"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/lab/detector"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// Two of three nodes are moved at once. Every node's status names the command that is needed, which
// fails on a broken disk the first time.
func TestTwoOfThreeMovedAtOnce(t *testing.T) { virtual.Test(t, testTwoOfThreeMovedAtOnce) }

func testTwoOfThreeMovedAtOnce(t *testing.T) {
	detector.SkipRaftAddressChange(t)
	w := newWorld(t, "voter", "voter", "voter")
	stayed, moved := w.nodes[0], w.nodes[1:]
	w.eventually("all nodes know the voters", func() bool {
		for _, x := range w.nodes {
			if len(x.mgr.Member().tenure.read().Voters) != 3 {
				return false
			}
		}
		return true
	})
	for _, x := range moved {
		x.die()
	}
	moved[0].conf = strings.Replace(moved[0].conf, "node_name lb2", "node_name new2", 1) // the others know it as lb2
	moved[0].moveTo(12)
	moved[1].moveTo(3) // at its previous address, where the other one finds it
	for _, x := range moved {
		x.start()
	}
	const command = "`keepmesh cluster vouch`"
	w.eventually("the moved nodes name the command", func() bool {
		for n, reason := range []string{"moved as well", "bring back 1 more"} {
			if _, s := moved[n].mgr.Off(); !strings.Contains(s, reason) || !strings.Contains(s, "run "+command+" here") {
				return false
			}
		}
		return true
	})
	w.eventually("the remaining node says where to run it", func() bool {
		text := fmt.Sprint(stayed.mgr.Member().Alarms())
		return strings.Contains(text, "lb2 was moved to the host "+moved[0].addr) && strings.Contains(text, command)
	})
	seat := filepath.Join(moved[0].dir, "data", tenureFileName)
	if err := errors.Join(os.Rename(seat, seat+".away"), os.MkdirAll(filepath.Join(seat, "x"), 0o700)); err != nil {
		t.Fatal(err)
	}
	err := moved[0].Vouch(t.Context())
	if err := errors.Join(os.RemoveAll(seat), os.Rename(seat+".away", seat)); err != nil {
		t.Fatal(err)
	}
	if err == nil || !strings.Contains(err.Error(), "run "+command+" again") {
		t.Errorf("with a broken disk: %v", err)
	}
	if err := moved[0].Vouch(t.Context()); err != nil && !strings.Contains(err.Error(), "joins automatically") {
		t.Errorf("second attempt: %v", err)
	}
	w.eventually("all three vote again", func() bool { return w.agree(3, 3) })
}

// moveTo simulates moving the node's disk to another machine with another address.
func (x *peer) moveTo(at int) {
	x.w.t.Helper()
	addr := fmt.Sprintf("127.%d.%d.%d", x.w.net[0], x.w.net[1], at)
	x.conf = strings.NewReplacer("bind "+x.addr, "bind "+addr, x.addr+":7980", addr+":7980").Replace(x.conf)
	x.addr = addr
	path := filepath.Join(x.dir, "data", tenureFileName)
	text, err := os.ReadFile(path)
	var r tenureRecord
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	r.Machine = &clonecheck.Machine{Boot: "former", Product: "former", Cards: []string{"02:00:00:00:00:01"}}
	if err == nil {
		text, err = json.Marshal(&r)
	}
	if err == nil {
		err = atomicfile.Write(path, text)
	}
	if err != nil {
		x.w.t.Fatal(err)
	}
}
