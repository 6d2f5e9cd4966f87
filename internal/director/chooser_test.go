package director

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/director/ranking"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// pair is the host of lb1, which holds a sync group and reaches no real server. lb2 reaches it.
type pair struct {
	host.Host
	weight     *int // of track_checks in the first instance
	snap       ipc.Snapshot
	peer       mesh.Node
	hostFaults map[string][]byte
	now        status.Status
	calls      []string
}

func newPair() *pair {
	members := []string{"out", "in"}
	p := &pair{weight: new(0), peer: mesh.Node{Name: "lb2", Status: mesh.Alive}}
	p.snap.Groups = []ipc.GroupStatus{{Name: "G", Members: members}}
	p.now = status.Status{Node: "lb1", Groups: []status.Group{{Name: "G", Members: members}}}
	for _, name := range members {
		p.snap.Instances = append(p.snap.Instances, ipc.InstanceStatus{Name: name, State: "MASTER", Priority: 150})
		p.peer.Digest.Instances = append(p.peer.Digest.Instances, mesh.Instance{Name: name, State: "BACKUP", Priority: 100, Effective: 100})
		p.now.Instances = append(p.now.Instances, status.Instance{
			Name: name, Held: status.ByOne, Owner: "lb1", Peers: []status.Peer{{Node: "lb2", State: "BACKUP", Live: true}},
		})
	}
	return p
}

func (p *pair) Members() []mesh.Node                 { return []mesh.Node{p.peer} }
func (p *pair) PeerValues(string) map[string][]byte  { return p.hostFaults }
func (p *pair) Publish(string, []byte) error         { return nil }
func (p *pair) Status(context.Context) status.Status { return p.now }

func (p *pair) Adjust(_ context.Context, _ host.Source, want host.OverrideFunc, resign host.Resignation) error {
	o := want(&p.snap.Instances[1])
	p.calls = append(p.calls, fmt.Sprintf("resign %v %d barred=%t", resign.Instances, o.Amount, o.Barred != ""))
	return nil
}

func (p *pair) chooser() *Chooser {
	c := newChooser(p, slog.New(slog.DiscardHandler), Movers{})
	c.movers.Raise = func(_ context.Context, node string, instances []string) error {
		p.calls = append(p.calls, fmt.Sprint("raise ", node, instances))
		return nil
	}
	c.movers.Give = func(_ context.Context, instances []string, to string) error {
		p.calls = append(p.calls, fmt.Sprint("give ", to, instances))
		return nil
	}
	c.configure([]*config.Instance{{Name: "out", TrackChecks: p.weight, NoPreempt: true}, {Name: "in"}})
	web := ranking.Service{Instances: []string{"out"}, Servers: []ranking.Server{{Results: []ranking.Result{ranking.Missed, ranking.Reached}}}}
	c.update(new(ranking.Comparison).Step(0, []string{"lb2"}, []ranking.Service{web}), false)
	return c
}

func TestHolderHandsOverOnlyIfThePeerCanTakeAll(t *testing.T) {
	const resigns = "resign [out in] -149 barred=false"
	for name, c := range map[string]struct {
		change func(*pair)
		want   []string
	}{
		"it can":              {func(*pair) {}, []string{resigns}},
		"adverts are blocked": {func(p *pair) { p.peer.Digest.Instances[1].Verdict = "vetoed" }, []string{resigns}},
		"an address owner":    {func(p *pair) { p.snap.Instances[1].Priority = 255 }, []string{"resign [out in] 0 barred=true"}},
		"a cloud address":     {func(p *pair) { p.now.Instances[1].Cloud = &ipc.Cloud{} }, []string{"resign [] -149 barred=false", "give lb2[out in]"}},
		"a third node": {
			func(p *pair) { p.now.Instances[0].Peers = append(p.now.Instances[0].Peers, status.Peer{Node: "lb3"}) },
			[]string{"raise lb2[out]", resigns},
		},
		"no keyword":           {change: func(p *pair) { p.weight = nil }},
		"a weight":             {change: func(p *pair) { p.weight = new(-20) }},
		"it is suspect":        {change: func(p *pair) { p.peer.Status = mesh.Suspect }},
		"it is in FAULT":       {change: func(p *pair) { p.peer.Digest.Instances[1].State = "FAULT" }},
		"it is isolated":       {change: func(p *pair) { p.peer.Digest.Instances[1].Verdict = "deaf" }},
		"it is a last resort":  {change: func(p *pair) { p.peer.Digest.Instances[1].Effective = 1 }},
		"its check fails":      {change: func(p *pair) { p.peer.Digest.Instances[1].CheckFails = true }},
		"it lacks an instance": {change: func(p *pair) { p.peer.Digest.Instances = p.peer.Digest.Instances[:1] }},
		"it has no IPVS":       {change: func(p *pair) { p.hostFaults = map[string][]byte{"lb2": {1}} }},
		"it has just died":     {change: func(p *pair) { p.now.Instances[1].Peers[0].Live = false }},
		"it gets no lease":     {change: func(p *pair) { p.now.Instances[1].Peers[0].NoLease = "no quorum" }},
		"it lacks an address":  {change: func(p *pair) { p.now.Instances[1].Peers[0].Lacks = []string{"10.0.0.1"} }},
		"it has moved since":   {change: func(p *pair) { p.now.Instances[1].Owner = "lb3" }},
		"a manual failover":    {change: func(p *pair) { p.now.Holds = []status.Hold{{Node: "lb1", Instance: "in"}} }},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPair()
			c.change(p)
			p.chooser().step(&p.snap)
			synctest.Wait()
			if !slices.Equal(p.calls, c.want) {
				t.Errorf("%s: got %q, want %q", name, p.calls, c.want)
			}
		})
	}
}

func TestRemovingTheKeywordEndsTheDemotion(t *testing.T) {
	p := newPair()
	p.snap.Instances[0].State = "BACKUP"
	c := p.chooser()
	for _, want := range []int{-148, 0} {
		c.step(&p.snap)
		if got := c.Override(&p.snap.Instances[0]); got.Amount != want {
			t.Errorf("got %+v, want the amount %d", got, want)
		}
		c.configure(nil)
	}
}

func TestHolderReportsBetterDirectorsAndAUselessWeight(t *testing.T) {
	p := newPair()
	p.weight = new(-20)
	n := status.Node{Instances: p.snap.Instances, Groups: p.snap.Groups, Director: &status.Director{}}
	p.chooser().report(&n)
	if got := fmt.Sprint(n.Director.Better); got != "[{out [lb2]}]" {
		t.Errorf("the better directors are %s", got)
	}
	if len(n.Alarms) != 1 || n.Alarms[0].Severity != status.Advice {
		t.Errorf("got the alarms %v, want a note about nopreempt", n.Alarms)
	}
}
