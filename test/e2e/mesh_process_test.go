package e2e

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// freezeTime is how long a control process is frozen.
const freezeTime = 10 * time.Second

// The control process of the holder, and of a backup, is killed and then frozen. No advert is
// missed and no address moves. The other nodes report the outage, and the cluster recovers.
func TestMeshClusterProcessKilledAndFrozen(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name          string
		victim, asked int
	}{{"of the holder", 1, 2}, {"of a backup", 2, 3}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{})
			f.startAll()
			victim, asked := f.node(c.victim), f.node(c.asked)
			from := lab.Now()
			old := f.pid(victim, pidMesh)
			f.killPID(victim, old)
			f.eventually("another control process", func() bool {
				text, err := victim.ReadFile(pidMesh)
				return err == nil && len(text) > 0 && f.pid(victim, pidMesh) != old
			}, func() string { return "the old one" })
			f.joined()
			f.verdicts("")
			// During the freeze the others use its last gossip, which may date from before the
			// kill.
			frozen := f.pid(victim, pidMesh)
			f.freeze(victim, frozen)
			end := time.NewTimer(freezeTime)
			defer end.Stop()
			// The running nodes always reply within a second, and soon report the frozen one as
			// unreachable.
			said := false
			for stopped := false; !stopped; {
				at := lab.Now()
				s, err := f.ask(asked)
				atMost(t, elapsed(at, lab.Now()), time.Second, "a status was slow")
				if err != nil {
					t.Errorf("status on %s: %v", asked.Name(), err)
				} else if i := found(&s); i == nil || i.Owner != "n1" {
					t.Errorf("during the freeze %s", brief(&s))
				} else {
					said = said || contains(s.Warnings, victim.Name()+" is unreachable")
				}
				select {
				case <-end.C:
					stopped = true
				case <-time.After(200 * time.Millisecond):
				}
			}
			if !said {
				t.Errorf("%s never reported %s as unreachable", asked.Name(), victim.Name())
			}
			if code, text := f.cli(asked, "status"); code != 0 {
				t.Errorf("status exits with %d: %s", code, text)
			}
			// Adverts on the LAN and the peer link do not depend on the control process.
			f.verdicts("")
			f.thaw(victim, frozen)
			f.joined()
			f.agree()
			f.alone(from, "n1", 0)
			if f.pid(victim, pidMesh) != frozen {
				t.Errorf("the control process was replaced while it was frozen")
			}
		})
	}
}

// verdicts checks that every node that replies currently has the given verdict.
func (f *fleet) verdicts(want string) {
	f.t.Helper()
	for _, m := range f.nodes {
		s, err := f.ask(m)
		if err != nil {
			continue // its control process is frozen
		}
		if i := found(&s); i == nil || i.Fencing.Verdict != want {
			f.t.Errorf("%s reports %s", m.Name(), brief(&s))
		}
	}
}
