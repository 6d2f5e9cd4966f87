// Package whatif predicts how a cluster reacts to faults. It runs the nodes' configurations in the
// simulator and reports who holds each instance after each fault.
package whatif

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/internal/sim"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Node is a simulated node. Its @id lines in Text are selected by ID, or else by Name.
type Node struct {
	Name     string
	ID       string
	Text     config.Source
	Witness  bool // it votes but holds nothing
	Observer bool // it never votes
	// The initial conditions; see sim.Node.
	Off         bool
	Down        map[vrrp.TrackerID]string
	Overrides   map[string]vrrp.Adjusted
	Values      map[vrrp.TrackerID]int
	Orders      map[string]override.Override
	AutoLease   time.Duration
	Unreachable []string
	Through     map[string]string
}

// Question is a scenario to simulate. Faults use sim.Grammar and are applied in turn, each after
// the cluster has settled.
type Question struct {
	Nodes  []Node
	Mesh   *config.Mesh // nil for plain VRRP
	Faults []string
	Status *status.Status // of the running cluster; nil if the nodes come from files
}

// Step is the outcome of one fault. The first Step has no fault and shows the initial state.
type Step struct {
	Fault     string     `json:"fault"`
	Given     []string   `json:"given,omitempty"` // problems that exist from the start
	Instances []Instance `json:"instances"`
}

// Instance is the state of one instance after a Step.
type Instance struct {
	Name      string   `json:"name"`
	Addresses []string `json:"addresses"`
	Before    []string `json:"before"` // the holders before the fault
	Holders   []string `json:"holders"`
	// NobodyMS and SeveralMS are the longest times that one of the addresses had no holder, or
	// several, until the cluster settled.
	NobodyMS  int64 `json:"nobody_ms"`
	SeveralMS int64 `json:"several_ms"`
}

// Trouble reports whether the instance ends up with no holder or several.
func (i *Instance) Trouble() bool { return len(i.Holders) != 1 }

// poolGossipTime is long enough for the planners of a pool to hear each other and name heirs.
const poolGossipTime = 3 * time.Second

var errNoInstance = errors.New("no node has a vrrp_instance, so there is nothing to simulate")

// Ask simulates a scenario. It returns the initial state and one Step for each fault.
func Ask(q *Question) ([]Step, error) {
	faults := make([]sim.Fault, len(q.Faults))
	for n, text := range q.Faults {
		var err error
		if faults[n], err = sim.ParseFault(text); err != nil {
			return nil, err
		}
	}
	var nodes []sim.Node
	interval, leases := time.Duration(0), false
	var rebalancing time.Duration // until a node that has started requests its share of a pool
	var preemption time.Duration
	var names []string
	for _, n := range q.Nodes {
		names = append(names, n.Name)
	}
	for _, n := range q.Nodes {
		c, err := n.load(names)
		if err != nil {
			return nil, err
		}
		mesh := q.Mesh
		if mesh != nil { // the priorities in a pool depend on the node's name
			mesh = new(*mesh)
			mesh.NodeName = n.Name
		}
		v, _ := translate.VRRP(c, mesh)
		if n.Witness {
			v.Router.Instances, v.Router.Groups, v.Instances = nil, nil, nil
		}
		for k := range v.Router.Instances {
			i := &v.Router.Instances[k]
			leases = leases || v.Instances[k].Leases()
			down := i.AdvertInterval * time.Duration(i.DownTimerAdverts+1)
			interval, preemption = max(interval, down+i.PreemptDelay), max(preemption, down)
			if pool := &v.Instances[k].Pool; pool.Name != "" {
				rebalancing = max(rebalancing, pool.Delay+poolGossipTime)
			}
		}
		nodes = append(nodes, sim.Node{
			Name: n.Name, VRRP: v, Mesh: q.Mesh != nil, Witness: n.Witness, Observer: n.Observer, Off: n.Off, Down: n.Down, Overrides: n.Overrides, LeaseDuration: n.AutoLease,
			Unreachable: n.Unreachable, Through: n.Through, Values: n.Values, Orders: n.Orders,
		})
	}
	if interval == 0 {
		return nil, errNoInstance
	}
	presentTies(nodes, q.Status)
	c, err := sim.New(nodes, sim.Options{Seed: 1, InOrder: true, HoldPools: q.Status != nil, Gateways: slices.ContainsFunc(nodes, needsGateway)})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	r := run{c: c, quiet: interval + time.Second, preemption: preemption, instances: instancesOf(nodes)}
	voters := time.Duration(0) // a voter that has just started does not vote for this long
	if leases {
		voters = lease.Promise(lease.Promise(lease.MaxDuration))
	}
	steps := make([]Step, 0, len(faults)+1)
	for n := range len(faults) + 1 {
		since, text, least := c.Now(), "", voters
		if n > 0 {
			text = q.Faults[n-1]
			if err := c.Apply(faults[n-1]); err != nil {
				return nil, err
			}
			if err := c.Run(since + faults[n-1].For); err != nil {
				return nil, err
			}
			if faults[n-1].Kind != sim.Starts && faults[n-1].For == 0 {
				least = 0
			}
		}
		if err := c.Run(c.Now() + least); err != nil {
			return nil, err
		}
		if n > 0 || q.Status == nil {
			r.quiet = interval + time.Second + rebalancing
		}
		if err := r.settle(); err != nil {
			return nil, err
		}
		if n == 0 && q.Status != nil {
			if since, err = r.adopt(q.Status, rebalancing > 0); err != nil {
				return nil, err
			}
		}
		if n == 0 {
			c.FollowChecks()
		}
		steps = append(steps, Step{Fault: text, Instances: r.outcome(since)})
	}
	steps[0].Given = initialProblems(q.Nodes)
	if len(faults) > 0 {
		applyForecast(&steps[1], &faults[0], q.Status)
	}
	return steps, nil
}

// load reads the node's configuration. names are those of all nodes.
func (n *Node) load(names []string) (*config.Config, error) {
	id := cmp.Or(n.ID, config.ReadingID(n.Text, n.Name, "", names...))
	c, problems := config.Load(n.Text, config.Options{NodeID: id, Env: func(string) string { return "" }})
	if n.Witness && c != nil { // it runs no instance, so a push ignores their errors too
		problems = config.CheckForWitness(n.Text, id)
	}
	if at := slices.IndexFunc(problems, func(p config.Problem) bool { return p.Severity == config.Error }); at >= 0 {
		return nil, fmt.Errorf("invalid configuration for %s: %s", n.Name, problems[at])
	}
	return c, nil
}

// initialProblems describes the nodes that are not healthy at the start.
func initialProblems(nodes []Node) (out []string) {
	for _, n := range nodes {
		if n.Off {
			out = append(out, n.Name+" is off")
			continue
		}
		for _, voter := range n.Unreachable {
			out = append(out, fmt.Sprintf("%s gets no reply from %s on the peer link", n.Name, voter))
		}
		for _, voter := range slices.Sorted(maps.Keys(n.Through)) {
			out = append(out, fmt.Sprintf("%s reaches %s only through %s", n.Name, voter, n.Through[voter]))
		}
		for _, id := range slices.Sorted(maps.Keys(n.Down)) {
			out = append(out, strings.TrimSuffix(fmt.Sprintf("on %s, %s is down: %s", n.Name, id, n.Down[id]), ": "))
		}
		causes := map[string][]string{}
		for name, w := range n.Overrides {
			if w.Tracker != vrrp.SpreadTracker {
				causes[w.Cause] = append(causes[w.Cause], name)
			}
		}
		for _, cause := range slices.Sorted(maps.Keys(causes)) {
			slices.Sort(causes[cause])
			out = append(out, fmt.Sprintf("%s on %s: %s", strings.Join(causes[cause], ", "), n.Name, cause))
		}
	}
	return out
}

type run struct {
	c          *sim.Cluster
	quiet      time.Duration // the cluster has settled after this long without a change
	preemption time.Duration // how long one takes without preempt_delay
	instances  []Instance
	holders    [][]string // of each of instances, after the last step; nil before the first
}

// maxSettleTime ends the simulation of a fault if the nodes keep taking an address from each other.
const maxSettleTime = 2 * time.Minute

// settle advances the simulation until nothing has changed for r.quiet.
func (r *run) settle() error {
	began := r.c.Now()
	for changed := began; r.c.Now() < changed+r.quiet && r.c.Now() < began+r.quiet+maxSettleTime; {
		before := r.c.Changes()
		if err := r.c.Run(r.c.Now() + r.quiet/4); err != nil {
			return err
		}
		if r.c.Changes() != before {
			changed = r.c.Now()
		}
	}
	return nil
}

// outcome reports what has happened to each instance since an instant.
func (r *run) outcome(since time.Duration) []Instance {
	shifts := map[string][]sim.Shift{}
	for _, s := range r.c.Shifts(since) {
		shifts[s.Address.String()] = append(shifts[s.Address.String()], s)
	}
	out, holders := slices.Clone(r.instances), make([][]string, len(r.instances))
	for n := range out {
		i := &out[n]
		i.Before, i.Holders = []string{}, []string{}
		if r.holders != nil {
			i.Before = r.holders[n]
		}
		for _, a := range i.Addresses {
			var nobody, several time.Duration
			for _, s := range shifts[a] {
				if len(s.Nodes) == 0 {
					nobody += s.To - s.From
				} else {
					several += s.To - s.From
				}
			}
			i.NobodyMS, i.SeveralMS = max(i.NobodyMS, nobody.Milliseconds()), max(i.SeveralMS, several.Milliseconds())
		}
		i.Holders = append(i.Holders, r.c.Holders(netip.MustParseAddr(i.Addresses[0]))...)
		holders[n] = i.Holders
	}
	r.holders = holders
	return out
}

// instancesOf merges the nodes' instances by name. Those whose VRIDs and addresses both differ stay apart.
func instancesOf(nodes []sim.Node) (out []Instance) {
	type router struct {
		vrid      uint8
		addresses []string
	}
	known := map[string][]router{}
	for n := range nodes {
		for k, s := range nodes[n].VRRP.Instances {
			own := &nodes[n].VRRP.Router.Instances[k]
			i := Instance{Name: own.Name}
			for _, a := range s.Addresses() {
				i.Addresses = append(i.Addresses, a.Prefix.Addr().String())
			}
			isSame := func(r router) bool {
				return r.vrid == own.Key.VRID || slices.ContainsFunc(i.Addresses, func(a string) bool { return slices.Contains(r.addresses, a) })
			}
			if len(i.Addresses) > 0 && !slices.ContainsFunc(known[i.Name], isSame) {
				known[i.Name] = append(known[i.Name], router{own.Key.VRID, i.Addresses})
				out = append(out, i)
			}
		}
	}
	return out
}

// Present sets the node's initial conditions from the status of a running cluster.
func (n *Node) Present(s *status.Status) {
	for k := range s.Paces {
		if p := &s.Paces[k]; p.Node == n.Name {
			n.AutoLease = p.Term()
		}
	}
	n.presentVoters(s)
	n.Down, n.Overrides = map[vrrp.TrackerID]string{}, map[string]vrrp.Adjusted{}
	n.Values, n.Orders = map[vrrp.TrackerID]int{}, map[string]override.Override{}
	for k := range s.Instances {
		i := &s.Instances[k]
		for _, p := range i.Places(s) {
			if p.Node != n.Name || !p.Live {
				continue
			}
			for _, t := range p.Terms {
				switch {
				case t.IsLevel():
					n.Overrides[i.Name] = vrrp.Adjusted{Amount: t.Amount, Cause: t.Cause, Tracker: vrrp.SpreadTracker}
				case t.IsOverride() && t.Fault:
					n.Overrides[i.Name] = vrrp.Adjusted{Barred: t.Cause, Cause: t.Cause}
				case t.IsOverride():
					n.Overrides[i.Name] = vrrp.Adjusted{Amount: t.Amount, Cause: t.Cause}
				case t.State == ipc.TrackerDown, t.IsFile() && (t.Fault || t.Amount < 0):
					n.Down[vrrp.TrackerID(t.Tracker)] = t.Cause
				}
				if t.IsFile() {
					n.Values[vrrp.TrackerID(t.Tracker)] = t.Value
				}
			}
			n.presentOrder(s, i, p.Priority)
		}
	}
}

// presentOrder records the node's hold or maintenance for an instance.
func (n *Node) presentOrder(s *status.Status, i *status.Instance, priority int) {
	current := n.Overrides[i.Name]
	for _, h := range s.Holds {
		if h.Node == n.Name && h.Instance == i.NameOn(n.Name) {
			n.Orders[i.Name] = override.Override{Amount: max(h.Amount, current.Amount), Cause: "hold"}
		}
	}
	if s.Maintained(n.Name) != nil && current.Barred == "" {
		n.Orders[i.Name] = override.Leave(priority, "maintenance")
	}
}
