package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// keySettleTime is how long the nodes get to receive each other's new announcements.
const keySettleTime = 3 * time.Second

// keyStepTimeout bounds one step on one node, which writes a small file.
const keyStepTimeout = 10 * time.Second

// keyRotator leads this node's key rotations, and handles the steps of all rotations.
type keyRotator struct {
	name, uuid string // of this node
	keys       *keyring
	peers      func() []consensus.Peer // the gossip view, this node included
	view       func() mesh.View
	state      func() consensus.State // this node's copy of the store
	// transport reaches the other members. newTransport returns one with its own connections.
	transport         http.RoundTripper
	newTransport      func() *http.Transport
	revokeInvitations func(context.Context) error
	event             func(code reasoncode.Code, instance, text string)

	rotating sync.Mutex // held while this node leads a rotation; taken before the locks of invitations and keys
}

// rotate leads a key rotation. With force, members that are down are left without the new key.
func (r *keyRotator) rotate(ctx context.Context, force bool) (client.Rotated, error) {
	if !r.rotating.TryLock() {
		return client.Rotated{}, errors.New("this node is already rotating the cluster's key")
	}
	defer r.rotating.Unlock()
	if err := host.CheckReleases(r.view().Nodes); err != nil {
		return client.Rotated{}, err
	}
	transport := r.newTransport()
	defer transport.CloseIdleConnections()
	round := rotation{
		from: r.name, force: force, settle: keySettleTime, members: r.keyHolders, begin: r.revokeInvitations,
		send: func(ctx context.Context, n *consensus.Peer, q keyStep) error {
			if n.UUID == r.uuid {
				return r.handleStep(ctx, q)
			}
			return host.Do(ctx, transport, n.Addr, keyPath, q, nil)
		},
		afterStep: transport.CloseIdleConnections, // the next step uses another certificate
	}
	// Finish the rotation even if the caller goes away.
	out, err := round.run(context.WithoutCancel(ctx))
	if err == nil {
		r.event(reasoncode.KeyRotated, "", "the cluster's key was changed on "+strings.Join(out.Nodes, ", "))
	}
	return out, err
}

// keyHolders returns all nodes of the cluster. The live ones come in the order of the view, which
// is the same on all nodes, so the first one decides between two rotations that start together.
func (r *keyRotator) keyHolders() (out []consensus.Peer) {
	for _, p := range r.peers() {
		p.Alive = p.Alive || p.UUID == r.uuid
		if p.Alive {
			out = append(out, p)
		}
	}
	for uuid, n := range r.state().Nodes {
		if !slices.ContainsFunc(out, func(p consensus.Peer) bool { return p.UUID == uuid }) {
			out = append(out, consensus.Peer{UUID: uuid, Name: n.Name})
		}
	}
	return out
}

// rotation distributes a new key to all nodes; see keyStep.
type rotation struct {
	from      string
	force     bool                        // leave out the members that are down
	settle    time.Duration               // the pause before the previous key is dropped
	members   func() []consensus.Peer     // called for each step, since nodes may join or die in between
	begin     func(context.Context) error // called once the rotation is allowed, before the first step
	send      func(context.Context, *consensus.Peer, keyStep) error
	afterStep func()

	key  []byte
	done map[string]int // by UUID, how many steps a node has done
}

// run does all steps. After an error all nodes can still communicate, and the next run completes
// the rotation.
func (r *rotation) run(ctx context.Context) (out client.Rotated, err error) {
	r.key, r.done = make([]byte, 32), map[string]int{}
	rand.Read(r.key)
	for steps, step := range keySteps {
		// Nodes that joined meanwhile must also use the new key before the previous one is dropped.
		for late := step == "drop"; late; {
			time.Sleep(r.settle)
			if late, err = r.catchUp(ctx, r.members(), steps); err != nil {
				return out, err
			}
			r.afterStep()
		}
		out = client.Rotated{}
		all := r.members()
		for _, n := range all {
			if n.Alive {
				out.Nodes = append(out.Nodes, n.Name)
			} else {
				out.Outside = append(out.Outside, n.Name)
			}
		}
		slices.Sort(out.Outside)
		if len(out.Outside) > 0 && !r.force {
			return out, fmt.Errorf("%s would not get the new key; bring back the missing nodes or `keepmesh cluster remove NODE` first%s. With --force they stay out of the cluster until they have the new encrypt_key_file",
				strings.Join(out.Outside, " and "), retryAdvice(step))
		}
		if steps == 0 {
			if err := r.begin(ctx); err != nil {
				return out, err
			}
		}
		if _, err := r.catchUp(ctx, all, steps+1); err != nil {
			return out, err
		}
		r.afterStep()
	}
	return out, nil
}

// catchUp brings every live node up to the given number of steps, and reports whether any was
// behind. Each step is done on all nodes first, so that one that has just joined accepts the key before
// any other uses it.
func (r *rotation) catchUp(ctx context.Context, all []consensus.Peer, steps int) (late bool, err error) {
	for at, step := range keySteps[:steps] {
		for _, n := range all {
			if !n.Alive || r.done[n.UUID] > at {
				continue
			}
			ctx, cancel := context.WithTimeout(ctx, keyStepTimeout)
			err := r.send(ctx, &n, keyStep{Step: step, Key: r.key, From: r.from})
			cancel()
			if err != nil {
				return late, fmt.Errorf("the rotation failed on %s: %w. All nodes can still communicate; fix that%s", n.Name, err, retryAdvice(step))
			}
			r.done[n.UUID]++
			late = true
		}
	}
	return late, nil
}

// retryAdvice returns what to do after a step has failed on some nodes.
func retryAdvice(step string) string {
	if step == "accept" {
		return ", and run `keepmesh cluster keys rotate` again"
	}
	return ", and run `keepmesh cluster keys rotate` again; until then the previous key is still valid"
}
