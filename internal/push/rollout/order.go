package rollout

import (
	"cmp"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// Candidate is a node that takes part in a push, with the number of instances that it holds.
type Candidate struct {
	Name  string
	Holds int
}

// Steps returns the usual order of the rollout. The canary is a node that holds nothing, followed by all
// others that hold nothing. The holders come last, one at a time, starting with the one that holds
// least.
func Steps(nodes []Candidate) [][]string {
	nodes = slices.Clone(nodes)
	slices.SortFunc(nodes, func(a, b Candidate) int {
		return cmp.Or(cmp.Compare(a.Holds, b.Holds), cmp.Compare(b.Name, a.Name))
	})
	var out [][]string
	for n, c := range nodes {
		if c.Holds == 0 && n > 1 {
			out[1] = append(out[1], c.Name)
		} else {
			out = append(out, []string{c.Name})
		}
	}
	return out
}

// before orders a before b if only a is true.
func before(a, b bool) int {
	switch {
	case a && !b:
		return -1
	case b && !a:
		return 1
	}
	return 0
}

// Question asks a node to probe the LAN for an address that some node holds.
type Question struct {
	Asker, Instance, VIP string
	Holds                bool // the prober is the holder, so any reply is a duplicate
}

// maxProbed limits the addresses from which neighbours and holders draw their samples.
const maxProbed = 64

// Questions plans two probes for each held address. A neighbour checks that the holder is
// reachable. The holder checks for duplicates, which a neighbour that is cut off would miss.
// Holders that run the version on trial come first.
func Questions(nodes []Seen) []Question {
	nodes = slices.Clone(nodes)
	slices.SortStableFunc(nodes, func(a, b Seen) int { return before(a.Runs, b.Runs) })
	var near, own []Question
	for _, n := range nodes {
		for _, x := range n.Instances {
			if x.state() != ipc.Master {
				continue
			}
			by := neighbour(nodes, n.Node, x.Name)
			for _, vip := range x.VIPs {
				if by != "" && len(near) < maxProbed {
					near = append(near, Question{Asker: by, Instance: x.Name, VIP: vip})
				}
				if len(own) < maxProbed {
					own = append(own, Question{Asker: n.Node, Instance: x.Name, VIP: vip, Holds: true})
				}
			}
		}
	}
	return append(near, own...)
}

// neighbour returns another node that has the instance but does not hold it.
func neighbour(nodes []Seen, holder, instance string) string {
	for _, n := range nodes {
		if n.Node != holder && slices.ContainsFunc(n.Instances, func(x Instance) bool { return x.Name == instance && x.state() == ipc.Backup }) {
			return n.Node
		}
	}
	return ""
}
