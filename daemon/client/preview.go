package client

import (
	"context"
	"net/http"
	"net/url"
)

// SwitchKind is a switch between the cluster's version and the nodes' own files.
type SwitchKind string

// The kinds of switches.
const (
	SwitchDetach   SwitchKind = "detach"   // the queried node runs its own file
	SwitchReattach SwitchKind = "reattach" // a detached node runs the cluster's version again
	SwitchRelease  SwitchKind = "release"  // all nodes run their own files; on a detached node it means SwitchReattach
)

// ConfigSwitch asks what a switch would do.
type ConfigSwitch struct {
	Kind  SwitchKind `json:"kind"`
	Node  string     `json:"node,omitempty"`  // the node to reattach; empty for the queried one
	Force bool       `json:"force,omitempty"` // as for the switch itself
	// All makes SwitchRelease apply to all nodes, even if the queried one is detached.
	All bool `json:"all,omitempty"`
}

// ConfigPreview is what a switch would do.
type ConfigPreview struct {
	Kind SwitchKind `json:"kind"`
	// Version is the cluster's version that the nodes leave or return to; 0 if there is none.
	Version uint64        `json:"version"`
	Checks  []ConfigCheck `json:"checks,omitempty"` // the nodes that switch, with the effects on each
	Away    []string      `json:"away,omitempty"`   // unreachable nodes, which switch when they return
	// Lost lists the addresses, each with its instance, that no reachable node would hold afterwards.
	Lost []string `json:"lost,omitempty"`
	// LostServers lists the virtual servers that a node would drop, unless that node is only a backup.
	LostServers []string `json:"lost_servers,omitempty"`
}

// PreviewConfig returns what a switch would do, or why it would be refused. It changes nothing.
func (c *Client) PreviewConfig(ctx context.Context, q ConfigSwitch) (ConfigPreview, error) {
	return post[ConfigPreview](ctx, c, "/v1/config/preview", &q)
}

// Reattach makes a detached node run the cluster's version again. It never affects another node.
func (c *Client) Reattach(ctx context.Context, node string) error {
	return c.send(ctx, http.MethodPost, "/v1/config/reattach", url.Values{"node": {node}}, nil)
}
