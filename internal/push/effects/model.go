package effects

import (
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Translator returns the configuration of a node's vrrp.Router. It is a parameter so that clients of
// the API, which import this package, do not depend on the daemon's engines.
type Translator func(node string, c *config.Config) vrrp.Config

// modelTime is the time of every event of a model.
const modelTime vrrp.Instant = 1

// model is a vrrp.Router that has a node's configuration but is never started. It computes
// priorities by the same rules as the running one.
type model struct {
	router *vrrp.Router
	ids    map[string]vrrp.InstanceID // by instance name; empty if the Router rejects the configuration
}

// newModel returns a model in which the failing trackers of states are down, and all others are up.
func newModel(cfg vrrp.Config, states map[string]State) *model {
	m := &model{router: vrrp.New(), ids: map[string]vrrp.InstanceID{}}
	plan, err := m.router.Prepare(cfg)
	if err != nil {
		return m
	}
	m.router.Commit(modelTime, plan)
	failing := map[vrrp.TrackerID]bool{}
	for _, state := range states {
		for _, id := range state.Failing {
			failing[vrrp.TrackerID(id)] = true
		}
	}
	for _, view := range m.router.Instances() {
		m.ids[view.Name] = view.ID
		for _, c := range view.Contributions {
			event := &vrrp.TrackerChanged{ID: c.ID, State: vrrp.Up}
			if failing[c.ID] {
				event.State = vrrp.Down
			}
			m.router.Step(modelTime, event)
		}
	}
	return m
}

// view returns the Router's view of an instance whose priority is adjusted by offset.
func (m *model) view(i *config.Instance, offset int) vrrp.InstanceView {
	id, known := m.ids[i.Name]
	if !known {
		return vrrp.InstanceView{Priority: uint8(i.Priority), Effective: uint8(i.Priority)}
	}
	m.router.Step(modelTime, &vrrp.Adjusted{Instance: id, Amount: offset})
	view, _ := m.router.Instance(id)
	return view
}

// priority returns the effective priority of an instance whose priority is adjusted by offset.
func (m *model) priority(i *config.Instance, offset int) int { return int(m.view(i, offset).Effective) }

// offset returns the adjustment that explains the priority that a node has reported for an instance.
func (m *model) offset(i *config.Instance, reported int) int {
	view := m.view(i, 0)
	if reported == int(view.Effective) {
		return 0
	}
	offset := reported - int(view.Priority)
	for _, c := range view.Contributions {
		offset -= c.Amount
	}
	return offset
}

// configuredKinds are the kinds of trackers that a configuration names. The daemon adds others, such
// as one for the source address.
var configuredKinds = []string{"link", "script", "file", "process", "bfd", "checks"}

// faultTrackers returns the configured trackers of an instance that can put it into FAULT.
func (m *model) faultTrackers(i *config.Instance) (ids []vrrp.TrackerID) {
	for _, c := range m.view(i, 0).Contributions {
		kind, _, _ := strings.Cut(string(c.ID), ":")
		canFault := c.Weight == 0 || kind == "file" // a file's value can be low enough for any weight
		if canFault && slices.Contains(configuredKinds, kind) {
			ids = append(ids, c.ID)
		}
	}
	return ids
}
