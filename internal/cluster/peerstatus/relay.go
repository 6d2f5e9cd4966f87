package peerstatus

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan/hostprobe"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// The path between two nodes may be cut while a third, such as a remote witness, reaches both.
// Either of the two may then hold an address, and only the third can relay their reports.

const (
	// maxRelays is how many members are asked to relay the report of a silent one.
	maxRelays = 2
	// relayTimeout is how long a relay waits for that member.
	relayTimeout = 200 * time.Millisecond
)

// relayedReport asks other members for the report of a node that does not reply to this one. If
// nobody reaches the node, gossip soon declares it dead and it is no longer asked for.
func (c *Collector) relayedReport(ctx context.Context, view *mesh.View, n *mesh.Node) (status.Node, bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), relayTimeout+hostprobe.ReplyTimeout)
	defer cancel()
	relays := slices.DeleteFunc(slices.Clone(view.Nodes), func(x mesh.Node) bool {
		return x.UUID == view.Self || x.UUID == n.UUID || x.Status != mesh.Alive || x.Contact < 0
	})
	slices.SortFunc(relays, func(a, b mesh.Node) int { return int(a.Contact - b.Contact) })
	relays = relays[:min(len(relays), maxRelays)]
	if len(relays) == 0 {
		return status.Node{}, false
	}
	for report, err := range host.AsCompleted(relays, func(x mesh.Node) (status.Node, error) {
		report, err := host.Get[status.Node](ctx, c.Transport, x.Addr.String(), "/v1/node/beyond?uuid="+url.QueryEscape(n.UUID))
		report.Live, report.Via = true, x.Name
		return report, err
	}) {
		if err == nil {
			return report, true
		}
	}
	return status.Node{}, false
}

// portCheck is a relay's reply to whether it can reach this node's port.
type portCheck struct {
	Closed bool `json:"closed"` // the host is up, but its port is filtered
}

// ClosedFor returns the members that cannot connect to this node's port. This node may still reach
// them, so it would not notice by itself. It asks the member heard most recently, and the others
// only if that one reports a closed port.
func (c *Collector) ClosedFor(ctx context.Context) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, 4*hostprobe.ReplyTimeout)
	defer cancel()
	view := c.Gossip.View()
	near := slices.DeleteFunc(host.Others(&view), func(n mesh.Node) bool { return n.Status != mesh.Alive || n.Contact < 0 })
	slices.SortFunc(near, func(a, b mesh.Node) int { return cmp.Compare(a.Contact, b.Contact) })
	near = near[:min(len(near), host.MaxFanOut)]
	ask := func(n mesh.Node) string {
		x, err := host.Get[portCheck](ctx, c.Transport, n.Addr.String(), "/v1/node/beyond?port&uuid="+url.QueryEscape(view.Self))
		if err != nil || !x.Closed {
			return ""
		}
		return n.Name
	}
	if len(near) == 0 || ask(near[0]) == "" {
		return nil
	}
	return slices.DeleteFunc(append(host.Parallel(near[1:], ask), near[0].Name), func(name string) bool { return name == "" })
}

// ServeRelay serves GET /v1/node/beyond. It fetches the report of a third node for the caller or,
// with the parameter port, checks that node's port.
func (c *Collector) ServeRelay(w http.ResponseWriter, r *http.Request) {
	view := c.Gossip.View()
	n, ok := view.Find(r.URL.Query().Get("uuid"))
	if !ok {
		host.Refuse(w, http.StatusNotFound, fmt.Errorf("%s does not know that node", c.Name))
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), relayTimeout)
	defer cancel()
	if r.URL.Query().Has("port") {
		signs := status.Signs{}
		if !hostprobe.IsSilent(ctx, host.APIAddrs(&n), 2*hostprobe.QuickWait+n.RTT) {
			signs.Port = status.Answers
		} else {
			signs = c.diagnose(ctx, &n, fullDiagnosis).signs
		}
		host.ReplyCompact(w, http.StatusOK, portCheck{signs.Port == status.Silent && signs.LAN == status.Answers && !signs.Lossy})
		return
	}
	go func() {
		if hostprobe.IsSilent(ctx, host.APIAddrs(&n), hostprobe.QuickWait+cmp.Or(n.RTT, maxRTT(&view))) {
			cancel()
		}
	}()
	report, err := fetchReport(ctx, c.Transport, host.APIAddrs(&n))
	if err != nil {
		host.Refuse(w, http.StatusGatewayTimeout, err)
		return
	}
	host.ReplyCompact(w, http.StatusOK, report)
}
