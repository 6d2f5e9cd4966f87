package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"time"
)

// Removed is the outcome of removing a node.
type Removed struct {
	Node string `json:"node"`
	UUID string `json:"uuid"`
	// Before and After are the numbers of failures that the cluster tolerates before and after the
	// removal. A negative number means no quorum.
	Before int `json:"before"`
	After  int `json:"after"`
	Voters int `json:"voters"` // the number of remaining voters
	// Standby names a node that gets the free vote within seconds, which After does not count yet.
	Standby string `json:"standby,omitempty"`
	// Handover is nil if the node held nothing.
	Handover *RemovalHandover `json:"handover,omitempty"`
	// Recorded is set if the node has confirmed that it knows of its removal.
	Recorded bool `json:"recorded,omitempty"`
}

// RemovalHandover says what became of the instances of a node that was removed.
type RemovalHandover struct {
	Done []HandedOver `json:"done,omitempty"` // handed over to other nodes first
	Kept []string     `json:"kept,omitempty"` // still held when the node was removed
}

// Remove permanently removes a node, given by name or UUID. Without force it is refused if the
// cluster would lose quorum. The daemon may first wait for up to [status.MaxRemovalWait].
func (c *Client) Remove(ctx context.Context, node string, force bool) (Removed, error) {
	return call[Removed](ctx, c, http.MethodPost, "/v1/cluster/remove", forced(url.Values{"node": {node}}, force), nil)
}

// Reset erases the node's cluster state and gives it a new identity.
func (c *Client) Reset(ctx context.Context, force bool) error {
	return c.send(ctx, http.MethodPost, "/v1/cluster/reset", forced(url.Values{}, force), nil)
}

// Vouch confirms that the machine which this node's data was copied or moved from stays off, so
// that the node need not wait for other members to confirm it.
func (c *Client) Vouch(ctx context.Context) error {
	return c.send(ctx, http.MethodPost, "/v1/cluster/vouch", nil, nil)
}

// Invite is a request for an invitation. Cluster and Bind are needed only on a node without a mesh,
// which then forms one. A member refuses a Cluster, Bind or Port that contradicts its own.
type Invite struct {
	Role    string        `json:"role"`
	For     time.Duration `json:"for"`
	Uses    int           `json:"uses"`
	Cluster string        `json:"cluster,omitempty"`
	Bind    string        `json:"bind,omitempty"`
	// Port is this node's cluster port, if it forms a new cluster; 0: the first free one from 7946.
	Port uint16 `json:"port,omitempty"`
	// ClusterGiven means that the operator chose Cluster. Otherwise a member ignores that name as a default.
	ClusterGiven bool `json:"cluster_given,omitempty"`
}

// Invited is an invitation. Anybody with the token may join.
type Invited struct {
	ID    string    `json:"id,omitempty"`   // for RevokeInvitation
	Addr  string    `json:"addr,omitempty"` // the inviting node's cluster address
	Token string    `json:"token"`
	Until time.Time `json:"until"`
	Uses  int       `json:"uses"`
	Role  string    `json:"role"`
	// AddsThirdVote means that the new hosts can give the cluster three votes, with which it fences.
	AddsThirdVote bool `json:"adds_third_vote,omitempty"`
	// SecondAddr is the inviting node's address for a second path, if it has one.
	SecondAddr string `json:"second_addr,omitempty"`
	// Alternative is this host's address beside the virtual addresses. It is set only if the request has formed a
	// cluster on the network of the adverts alone, as when that address is public.
	Alternative string `json:"alternative,omitempty"`
}

// Invite creates an invitation to join the cluster.
func (c *Client) Invite(ctx context.Context, q Invite) (Invited, error) {
	return post[Invited](ctx, c, "/v1/cluster/invite", q)
}

// Invitation describes an open invitation, without its token.
type Invitation struct {
	ID     string    `json:"id"`
	Role   string    `json:"role"`
	Until  time.Time `json:"until"`
	Uses   int       `json:"uses"`              // how many more hosts may use it
	UsedBy []string  `json:"used_by,omitempty"` // names of the hosts that have used it
	By     string    `json:"by,omitempty"`      // who created it, if that is known
}

// Invitations lists the open invitations, the next one to expire first.
func (c *Client) Invitations(ctx context.Context) ([]Invitation, error) {
	return get[[]Invitation](ctx, c, "/v1/cluster/invitations", nil)
}

// RevokeInvitation cancels an invitation. Hosts that have joined with it stay members.
func (c *Client) RevokeInvitation(ctx context.Context, id string) error {
	return c.send(ctx, http.MethodDelete, "/v1/cluster/invitations", url.Values{"id": {id}}, nil)
}

// Join is a request to join a cluster. Name and Bind are detected if they are empty.
type Join struct {
	Token   string `json:"token"`
	Name    string `json:"name,omitempty"`
	Bind    string `json:"bind,omitempty"`
	Replace string `json:"replace,omitempty"`
	CA      string `json:"ca,omitempty"`
	Cert    string `json:"cert,omitempty"`
	Key     string `json:"key,omitempty"`
	// KeepAddresses refuses the join if no node would have one of this node's addresses afterwards, or
	// if the node does not suit the fence that the cluster has by default.
	KeepAddresses bool `json:"keep_addresses,omitempty"`
	// Port is this node's cluster port; 0: that of the member that issued the token.
	Port uint16 `json:"port,omitempty"`
}

// LosesAddresses reports whether Join has failed because KeepAddresses has found a loss.
func LosesAddresses(err error) bool {
	refusal, ok := errors.AsType[refusedError](err)
	return ok && refusal.status == http.StatusPreconditionFailed
}

// AddsObstacle reports whether Join has failed because KeepAddresses has found only an obstacle to the fence.
func AddsObstacle(err error) bool {
	refusal, ok := errors.AsType[refusedError](err)
	return ok && refusal.status == http.StatusPreconditionRequired
}

// Join makes the node join the cluster that issued the token.
func (c *Client) Join(ctx context.Context, q Join) error {
	body, err := json.Marshal(q)
	if err != nil {
		return err
	}
	return c.send(ctx, http.MethodPost, "/v1/cluster/join", nil, body)
}

// forced adds the force parameter to a query.
func forced(q url.Values, force bool) url.Values {
	if force {
		q.Set("force", "1")
	}
	return q
}

// Survey shows how much of the replicated log each node has, before a recovery.
type Survey struct {
	Cluster string     `json:"cluster"`
	Quorum  bool       `json:"quorum"`
	Best    string     `json:"best"` // UUID of the node with the newest log; empty if none is reachable
	Nodes   []Surveyed `json:"nodes"`
}

// Surveyed is one node of a Survey. Term and Index are those of its last Raft entry.
type Surveyed struct {
	Node    string `json:"node"`
	UUID    string `json:"uuid"`
	Addr    string `json:"addr"`
	Voter   bool   `json:"voter"`
	Answers bool   `json:"answers"`
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`
}

// Find returns the node with the given UUID, or an empty Surveyed.
func (s *Survey) Find(uuid string) *Surveyed {
	for n := range s.Nodes {
		if s.Nodes[n].UUID == uuid {
			return &s.Nodes[n]
		}
	}
	return &Surveyed{}
}

// Survey shows which nodes and state a recovery would use. It changes nothing.
func (c *Client) Survey(ctx context.Context) (Survey, error) {
	return get[Survey](ctx, c, "/v1/cluster/recover", nil)
}

// Recover re-forms the cluster from the reachable nodes. The others must be reset before they
// return.
func (c *Client) Recover(ctx context.Context) (Survey, error) {
	return post[Survey](ctx, c, "/v1/cluster/recover", struct{}{})
}

// Rotated is the outcome of a key rotation.
type Rotated struct {
	Nodes   []string `json:"nodes"`             // nodes that have the new key
	Outside []string `json:"outside,omitempty"` // nodes that do not
}

// Rotate replaces the cluster key on all nodes. force proceeds even if some cannot get the new key.
func (c *Client) Rotate(ctx context.Context, force bool) (Rotated, error) {
	return call[Rotated](ctx, c, http.MethodPost, "/v1/cluster/keys", forced(url.Values{}, force), nil)
}
