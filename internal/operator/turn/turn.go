// Package turn runs the commands that take a node out of service one at a time, across the cluster.
// Each then makes its checks on the result of the previous one. See DESIGN.md.
package turn

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh"
)

// Settings are the dependencies of a Service.
type Settings struct {
	// Node returns this node's name.
	Node func() string
	// Members returns the other nodes that may be running, and a transport to them.
	Members func() ([]mesh.Node, http.RoundTripper)
	// IsRemoving reports whether a node, which may be this one, is marked as removed but is still in Raft.
	IsRemoving func() bool
}

// Service orders this node's commands among those of all nodes. It is safe for concurrent use.
type Service struct {
	set Settings

	mu           sync.Mutex
	contenders   map[string]*contender   // this node's commands, by the ID of their flag
	reservations map[string]*reservation // by token
}

// New returns a Service without commands.
func New(set Settings) *Service {
	return &Service{set: set, contenders: map[string]*contender{}, reservations: map[string]*reservation{}}
}

// Subscriptions returns the service's routes. A restart ends its commands, so it hands nothing over.
func (s *Service) Subscriptions() host.Service {
	return host.Service{Name: "turns", HandOver: host.Stateless, Routes: s.routes, PeerRoutes: s.peerRoutes}
}

const (
	flagsPath = "/v1/node/turn"
	// replyTimeout is how long a node may take to send its flags before it is ignored.
	replyTimeout = time.Second
	// A waiting command reads the flags every minPoll, and less often in a large cluster.
	minPoll       = 50 * time.Millisecond
	pollPerMember = 5 * time.Millisecond
	// maxHiddenRemoval limits the wait for a removal without a flag, because Raft may lack the majority for it.
	maxHiddenRemoval = 3 * time.Second
	// confirmationTime lets a removed node ask whether it has lost its vote. A leave may end the cluster, and
	// then nobody would reply.
	confirmationTime = 2 * time.Second
)

func (s *Service) peerRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET "+flagsPath, func(w http.ResponseWriter, _ *http.Request) { host.Reply(w, s.raisedFlags()) })
}

// take waits for the turn of a command. notify gets a sentence whenever the reason of the wait changes.
// Unless there is an error, the caller must call release.
func (s *Service) take(ctx context.Context, want client.TurnRequest, notify func(string)) (release func(), err error) {
	began := time.Now()
	c := s.add(flag{ID: rand.Text(), Node: s.set.Node(), Command: want.Command, Since: began.Round(0)})
	release = func() { s.remove(c) }
	var awaited flag
	for lastSeen := began; ctx.Err() == nil; {
		now := s.read(ctx, c.flag.ID)
		hasTurn := s.observe(c, now.flags) && ctx.Err() == nil // a canceled reading finds no flags
		followsRemoval := want.Command == client.TurnOfLeave && (awaited.Command == client.TurnOfLeave || awaited.Command == client.TurnOfRemove)
		switch {
		case hasTurn && now.hidesRemoval && time.Since(lastSeen) < maxHiddenRemoval:
		case hasTurn && followsRemoval && time.Since(lastSeen) < confirmationTime:
		case hasTurn:
			return release, nil
		case len(now.flags) == 0:
			continue // its own flag was lowered
		default:
			lastSeen = time.Now()
			first := slices.MinFunc(now.flags, compareFlags)
			if want.Force && time.Since(began) >= client.MaxForcedTurnWait {
				notify(fmt.Sprintf("going on because of --force, although %s has not finished", first))
				s.raise(c) // later commands must still wait for this one
				return release, nil
			}
			if time.Since(began) >= client.MaxTurnWait {
				release()
				return nil, timeoutError(first)
			}
			if first.ID != awaited.ID {
				awaited = first
				notify(fmt.Sprintf("waiting for %s", first))
			}
		}
		clock.Wait(ctx, max(minPoll, time.Duration(now.members)*pollPerMember))
	}
	release()
	return nil, ctx.Err()
}

func timeoutError(awaited flag) error {
	return host.Errorf(http.StatusConflict, "nothing was changed, because this command has waited %.0f s for others and %s has not finished; "+
		"run it again, or add --force to risk an outage", client.MaxTurnWait.Seconds(), awaited)
}

// reading is the result of one query of all nodes.
type reading struct {
	flags   []flag
	members int // how many were queried
	// hidesRemoval means that a removal may still be running, although its flag is missing. A removed node and
	// the members stop seeing each other a moment before Raft has dropped it.
	hidesRemoval bool
}

// read collects the raised flags of all nodes, except the one with an ID.
func (s *Service) read(ctx context.Context, except string) reading {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	members, transport := s.set.Members()
	out := reading{members: len(members)}
	// Other errors come from silent nodes.
	for flags, err := range host.AsCompleted(members, func(n mesh.Node) ([]flag, error) {
		return host.Get[[]flag](ctx, transport, n.Addr.String(), flagsPath)
	}) {
		refusal, isRefused := errors.AsType[*host.Refusal](err)
		out.hidesRemoval = out.hidesRemoval || (isRefused && refusal.Code == http.StatusForbidden)
		out.flags = append(out.flags, flags...)
	}
	out.flags = slices.DeleteFunc(append(out.flags, s.raisedFlags()...), func(f flag) bool { return f.ID == except })
	out.hidesRemoval = out.hidesRemoval || s.set.IsRemoving()
	return out
}

func (s *Service) raisedFlags() []flag {
	s.mu.Lock()
	defer s.mu.Unlock()
	flags := []flag{}
	for _, c := range s.contenders {
		if c.isRaised {
			flags = append(flags, c.flag)
		}
	}
	return flags
}

func (s *Service) add(own flag) *contender {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.contenders[own.ID] = new(newContender(own))
	return s.contenders[own.ID]
}

func (s *Service) observe(c *contender, others []flag) (hasTurn bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return c.observe(others)
}

func (s *Service) raise(c *contender) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.isRaised = true
}

func (s *Service) remove(c *contender) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.contenders, c.flag.ID)
}
