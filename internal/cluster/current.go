package cluster

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/internal/service/host"
)

// Current holds the running Member, or the reason why there is none. Only its Manager changes it,
// so code that the Manager calls can read it without depending on the Manager. It is safe for
// concurrent use.
type Current struct {
	member   atomic.Pointer[Member] // nil while the mesh is off
	state    atomic.Pointer[meshState]
	position atomic.Int32 // a Position
}

// meshState describes a mesh that is configured but may not be running.
type meshState struct {
	Cluster string // the name in mesh.conf; empty if no mesh is configured
	Off     string // why the mesh is off; empty if it is running or starting
	Impact  string // what that means for the addresses
}

// noMeshState is the state without a mesh.conf.
var noMeshState = new(meshState)

// NewCurrent returns the Current of a node without a mesh.
func NewCurrent() *Current {
	c := new(Current)
	c.state.Store(noMeshState)
	return c
}

// Member returns the running Member, or nil. The next call may return another one.
func (c *Current) Member() *Member { return c.member.Load() }

// Off returns the name of the configured cluster and the reason why its mesh is off. The name is
// empty without a mesh.conf, and the reason is empty while the mesh runs or starts.
func (c *Current) Off() (cluster, reason string) {
	s := c.state.Load()
	return s.Cluster, s.Off
}

// Unavailable returns the error for a request that needs the mesh while Member is nil.
func (c *Current) Unavailable() error {
	switch cluster, reason := c.Off(); {
	case cluster == "":
		return host.ErrNoMesh
	case reason == "":
		return errors.New("clustering is still starting on this node; try again")
	default:
		return fmt.Errorf("clustering is off on this node: %s", reason)
	}
}

// IsStarting reports whether a mesh is configured, and is neither running nor off yet.
func (c *Current) IsStarting() bool {
	cluster, reason := c.Off()
	return cluster != "" && reason == "" && c.Member() == nil
}

// WaitForStart waits up to a second while the mesh is starting, which normally takes milliseconds.
// A reply given in that time would be out of date when it is read.
func (c *Current) WaitForStart() {
	for end := time.Now().Add(time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if !c.IsStarting() {
			return
		}
	}
}
