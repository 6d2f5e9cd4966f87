package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/vrrp"
)

// story is a series of faults that a cluster has gone through, and that can be replayed without a cluster.
type story struct {
	t       testing.TB
	dice    *rand.Rand
	site    *site
	cluster *Cluster
	control *control
	changes []faultChange
	lasting map[int]trouble // by router; each has at most one
	lulls   []lull

	editedAt    time.Duration // when the edit began that the first lull follows; 0: there was none
	wrongYields []string      // see checkYields
}

type faultChange struct {
	at    time.Duration
	apply func(*Cluster)
}

// trouble is a fault that lasts until its end is applied.
type trouble struct {
	text       string
	begin, end func(*Cluster)
}

// lull is a period in which no fault changes and no packet is lost at random.
type lull struct {
	from, to   time.Duration
	addresses  []netip.Addr
	faults     string        // for findings
	connected  []string      // the nodes whose port to the clients works
	excused    time.Duration // until when one of the exceptions applies
	mayNotRest bool          // see hasBlindLastResort
}

const episodes = 5

// tellStory runs a cluster through episodes. Each begins or ends a lasting fault, and is followed by a lull.
func tellStory(t testing.TB, s *site, c *Cluster, dice *rand.Rand) *story {
	x := &story{t: t, dice: dice, site: s, cluster: c, control: newControl(c), lasting: map[int]trouble{}}
	pass(t, c, beginning+2*s.timeout())
	if s.grouped && s.missingOn < 0 && oneIn(dice, 2) {
		x.edit()
	}
	for range episodes - 1 {
		x.episode()
		x.wait(pick(dice, x.upTo(s.timeout()), 5*s.timeout()+newVoters, 5*s.timeout()+newVoters))
	}
	x.episode()
	x.wait(s.restTime() + restWatch)
	return x
}

func (x *story) upTo(d time.Duration) time.Duration {
	return time.Duration(1 + x.dice.Int64N(int64(d)))
}

func (x *story) episode() {
	router := x.victim()
	if oneIn(x.dice, 4) {
		x.switchOverrides(router)
		return
	}
	if f, ok := x.lasting[router]; ok {
		delete(x.lasting, router)
		x.change("end of: "+f.text, f.end)
		return
	}
	for range x.dice.IntN(4) {
		f, lasts := x.disturbance(router)
		x.change(f.text, f.begin)
		pass(x.t, x.cluster, lasts)
		x.change("end of: "+f.text, f.end)
		pass(x.t, x.cluster, x.upTo(4*x.site.interval()))
	}
	x.lasting[router] = x.realFault(router)
	if oneIn(x.dice, 4) {
		x.lasting[router] = x.portTrouble(router, x.site.advertLAN, deadPort)
	}
	x.change(x.lasting[router].text, x.lasting[router].begin)
}

// switchOverrides begins or ends a few priority overrides, most of them on one router. Plain VRRP has none.
func (x *story) switchOverrides(router int) {
	for range 1 + x.dice.IntN(4) {
		k := x.control.controllers[pick(x.dice, router, router, x.dice.IntN(len(x.site.intervals)))]
		source := override.Source(x.dice.IntN(int(override.Sources)))
		if source == override.Group {
			k.requests = override.Requests{}
		} else if k.requests[source] != (override.Override{}) {
			k.requests[source] = override.Override{}
		} else {
			k.requests[source] = pick(x.dice, overridesOf(source, int(k.VRRP.Router.Instances[0].Priority))...)
		}
		x.change(fmt.Sprintf("%s has the override %+v", k.Name, k.requests.Combine()), func(*Cluster) {})
		pass(x.t, x.cluster, x.upTo(2*x.site.interval()))
	}
}

// edit removes an instance from the sync group of all routers, one after the other. A backup may be stopped
// meanwhile. No fault has happened yet.
func (x *story) edit() {
	c, routers := x.cluster, len(x.site.intervals)
	pass(x.t, c, x.site.restTime())
	x.checkYields()
	x.editedAt = c.now
	stop := trouble{"nothing", func(*Cluster) {}, func(*Cluster) {}}
	if backup := x.dice.IntN(routers); oneIn(x.dice, 2) && len(c.nodes[backup].addresses) == 0 {
		stop = x.faultOf(backup, "stops", "starts")
	}
	x.change(stop.text, stop.begin)
	for _, router := range x.dice.Perm(routers) {
		pass(x.t, c, x.upTo(time.Second))
		x.change(c.nodes[router].Name+" gets the edited file", func(c *Cluster) {
			policy := ""
			if c.nodes[router].Mesh {
				policy = x.site.policy
			}
			n := nodes(x.t, router+1, policy, x.site.file(router, true))[router]
			if err := c.Reload(n.Name, n.VRRP); err != nil {
				x.t.Fatal(err)
			}
		})
	}
	x.change("end of: "+stop.text, stop.end)
	x.wait(x.site.restTime())
}

// victim picks a router, most often a holder.
func (x *story) victim() int {
	c := x.cluster
	if holders := c.Holders(c.Addresses()[0]); len(holders) > 0 && oneIn(x.dice, 2) {
		return slices.IndexFunc(c.nodes, func(n *node) bool { return n.Name == holders[0] })
	}
	return x.dice.IntN(len(x.site.intervals))
}

// disturbance returns packet loss or a short outage, as they precede the failure of a port.
func (x *story) disturbance(router int) (f trouble, lasts time.Duration) {
	interval := x.site.intervals[router]
	switch x.dice.IntN(4) {
	case 0:
		percent := 5 + x.dice.IntN(26)
		return trouble{fmt.Sprintf("%d %% loss", percent), func(c *Cluster) { c.drops = percent }, func(c *Cluster) { c.drops = 0 }}, x.upTo(8 * interval)
	case 1:
		return x.cutOf(router, "adverts filtered"), interval
	case 2:
		return x.faultOf(router, "freezes", "thaws"), x.upTo(2 * interval)
	}
	return x.portTrouble(router, x.site.advertLAN, pick(x.dice, deadPort, pulledCable)), x.upTo(2 * interval)
}

var (
	deadPort    = portFault{mute: true, deaf: true}
	pulledCable = portFault{mute: true, deaf: true, noCarrier: true}
)

func (x *story) realFault(router int) trouble {
	ofPort := func(f portFault) trouble { return x.portTrouble(router, x.site.advertLAN, f) }
	return pick(x.dice,
		ofPort(deadPort), ofPort(pulledCable), ofPort(portFault{mute: true}), ofPort(portFault{deaf: true}),
		x.portTrouble(router, clientLAN, pulledCable),
		x.faultOf(router, "dies", "starts"), x.faultOf(router, pick(x.dice, "crashes", "stops"), "starts"),
		x.faultOf(router, "freezes", "thaws"), x.faultOf(router, checkFails, "regains "+checkID),
		x.cutOf(router, "adverts filtered"), x.cutOf(router, pick(x.dice, "cut from the mesh", "deaf on the mesh")),
	)
}

// faultOf returns a fault of the Grammar that another one ends.
func (x *story) faultOf(router int, begin, end string) trouble {
	name := x.cluster.nodes[router].Name + " "
	return trouble{name + begin, func(c *Cluster) { suffer(x.t, c, name+begin) }, func(c *Cluster) { suffer(x.t, c, name+end) }}
}

// cutOf returns a cut of the Grammar. Its end leaves other cuts as they are, unlike "heals".
func (x *story) cutOf(router int, text string) trouble {
	f, err := ParseFault(x.cluster.nodes[router].Name + " " + text)
	if err != nil {
		x.t.Fatal(err)
	}
	undo := map[*Cluster]func(){}
	begin := func(c *Cluster) {
		undo[c] = c.inject(&f, c.nodes[router:router+1], slices.Delete(slices.Clone(c.nodes), router, router+1))
	}
	return trouble{f.Text, begin, func(c *Cluster) { undo[c]() }}
}

func (x *story) portTrouble(router int, lan string, f portFault) trouble {
	set := func(to portFault, by int) func(*Cluster) {
		return func(c *Cluster) {
			n := c.nodes[router]
			n.setPort(lan, to)
			carriesMesh := x.site.oneNetwork && lan == clientLAN
			if carriesMesh && f.mute {
				block([]*node{n}, c.nodes, by, c.routes.mesh)
			}
			if carriesMesh && f.deaf {
				block(c.nodes, []*node{n}, by, c.routes.mesh)
			}
		}
	}
	return trouble{fmt.Sprintf("%s has %+v on %s", x.cluster.nodes[router].Name, f, lan), set(f, 1), set(portFault{}, -1)}
}

// setPort changes the fault of a port, and notifies the vrrp process if its link goes up or down.
func (n *node) setPort(lan string, f portFault) {
	was := n.links[lan].fault
	n.links[lan].fault = f
	if was.noCarrier == f.noCarrier {
		return
	}
	id := vrrp.TrackerID("link:" + lan)
	isTracked := n.conditions()[id]
	delete(n.down, id)
	if isTracked && f.noCarrier {
		n.down[id] = "no carrier"
	}
	n.do(func(p *process) {
		links, _ := p.interfaces()
		p.speaker.SetLinks(links)
		if isTracked {
			p.reportCondition(id)
		}
	})
}

// change applies a change of the faults now, and records it for the replay.
func (x *story) change(text string, apply func(*Cluster)) {
	x.cluster.log("== %s", text)
	x.changes = append(x.changes, faultChange{x.cluster.now, apply})
	apply(x.cluster)
}

// wait lets a lull pass.
func (x *story) wait(d time.Duration) {
	c := x.cluster
	l := lull{from: c.now, to: c.now + d}
	pass(x.t, c, d)
	var faults []string
	for _, router := range slices.Sorted(maps.Keys(x.lasting)) {
		faults = append(faults, x.lasting[router].text)
	}
	l.addresses = c.Addresses()
	if d >= x.site.restTime() {
		x.checkYields()
	}
	l.faults = strings.Join(faults, ", ")
	for _, n := range c.nodes {
		if n.portOn(clientLAN) == (portFault{}) {
			l.connected = append(l.connected, n.Name)
		}
	}
	l.excused = x.excusedUntil(&l)
	l.mayNotRest = x.hasBlindLastResort()
	x.lulls = append(x.lulls, l)
}

// replay applies the same faults at the same times to another cluster.
func (x *story) replay(c *Cluster) {
	for _, change := range x.changes {
		pass(x.t, c, change.at-c.now)
		change.apply(c)
	}
	pass(x.t, c, x.cluster.now-c.now)
}
