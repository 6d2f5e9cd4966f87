package cloud

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/cloud/reassign"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh"
)

// A node that does not know the addresses to be at their holder queries the other nodes for their last
// confirmed location. That costs no request to the provider, and the location survives any one node.

// statePath returns a nodeState.
const statePath = "/v1/node/cloud/state"

const (
	queryTime      = time.Second // the timeout of a request to a member
	surveyInterval = time.Second // the pause between two queries of the same member
)

// nodeState is the reply at statePath.
type nodeState struct {
	Ends      []mesh.CloudEnd `json:"ends"`
	Locations []location      `json:"locations"`
}

// location is a reassign.Confirmation as nodes exchange it.
type location struct {
	Instance string        `json:"instance"`
	Node     string        `json:"node"` // empty if no single machine has the addresses
	Age      time.Duration `json:"age"`  // relative, because clocks differ
	// DoubtAge is the age of the latest move with an unknown result, or 0 if there was none.
	DoubtAge time.Duration `json:"doubt_age,omitempty"`
}

func (s *Service) serveState(w http.ResponseWriter, _ *http.Request) {
	state := nodeState{Ends: s.Ends()}
	s.mu.Lock()
	state.Locations = s.locations(s.units...)
	s.mu.Unlock()
	host.ReplyCompact(w, http.StatusOK, state)
}

// locations returns where the units were last confirmed. The caller holds the mutex.
func (s *Service) locations(units ...*unit) (out []location) {
	for _, u := range units {
		c := u.machine.Confirmed()
		if c.At == here {
			c.At = provider.Target(s.node)
		}
		if c.When == 0 {
			continue
		}
		l := location{Instance: u.parts[0].Instance.Instance, Node: string(c.At), Age: s.now() - c.When}
		if c.Doubted != 0 {
			l.DoubtAge = max(s.now()-c.Doubted, 1)
		}
		out = append(out, l)
	}
	return out
}

// adopt takes a member's locations, whose ages count from asOf. The caller holds the mutex.
func (s *Service) adopt(locations []location, asOf time.Duration) {
	for _, l := range locations {
		c := reassign.Confirmation{At: provider.Target(l.Node), When: asOf - max(l.Age, 0)}
		if l.Node == s.node {
			c.At = here
		}
		if l.DoubtAge > 0 {
			c.Doubted = asOf - l.DoubtAge
		}
		if u := s.unitOf(l.Instance); u != nil && u.machine.Confirm(c) {
			u.machine.Recheck(s.now())
		}
	}
	s.wakeUp()
}

// survey queries the members that may know more about a unit's location. The caller holds the mutex.
func (s *Service) survey(u *unit) {
	isUnseen := u.holds && !u.machine.View().Seen
	for name, m := range u.members {
		isNewHolder := m.Holds && u.machine.Confirmed().At != m.Target
		mayHaveHeld := u.holds && m.SilentSince != 0
		mayKnowMore := m.Heard && (isUnseen || isNewHolder || mayHaveHeld)
		if mayKnowMore && !s.surveyed[name] {
			s.surveyed[name] = true
			s.busy.Go(func() { s.surveyMember(name) })
		}
	}
}

func (s *Service) surveyMember(name string) {
	asked := s.now() // so that a location never becomes younger by being passed on
	state, err := s.stateOf(s.life, name)
	if err == nil {
		s.mu.Lock()
		s.adopt(state.Locations, asked)
		s.mu.Unlock()
	}
	clock.Wait(s.life, surveyInterval)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.surveyed, name)
	s.wakeUp()
}

func (s *Service) stateOf(ctx context.Context, node string) (state nodeState, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTime)
	defer cancel()
	err = s.host.Call(ctx, node, statePath, nil, &state)
	return state, err
}

func hasStatus(err error, code int) bool {
	reply, ok := errors.AsType[*host.Error](err)
	return ok && reply.Code == code
}
