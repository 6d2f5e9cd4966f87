package push

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh"
)

// peerClient calls the API of other nodes on the shared port, and reuses connections.
type peerClient struct{ transport http.RoundTripper }

// errOldRelease means that the node does not have the route.
var errOldRelease = errors.New("runs a release that does not support pushed configuration; upgrade it, or leave it out with --skip")

// call posts a request to a node.
func (a *peerClient) call(ctx context.Context, n *mesh.Node, path string, body, answer any) error {
	err := host.DoIdempotent(ctx, a.transport, n.Addr.String(), path, body, answer)
	if errors.Is(err, host.ErrUnknownRoute) {
		return errOldRelease
	}
	return host.StripURL(err)
}

// memberNamed returns the member of a view that has this name.
func memberNamed(view mesh.View, name string) (*mesh.Node, error) {
	for i := range view.Nodes {
		if view.Nodes[i].Name == name {
			return &view.Nodes[i], nil
		}
	}
	return nil, fmt.Errorf("%s is no longer a member", name)
}

// whileMember returns a context that ends when gossip reports the node as dead. A TCP connection
// alone would take minutes to notice.
func whileMember(ctx context.Context, view func() mesh.View, uuid string) (context.Context, context.CancelFunc) {
	ctx, end := context.WithCancelCause(ctx)
	go func() {
		for clock.Wait(ctx, time.Second) {
			if n, _ := view().Find(uuid); n.Status != mesh.Alive && n.Status != mesh.Suspect {
				end(errors.New("gossip reports it as dead"))
			}
		}
	}()
	return ctx, func() { end(nil) }
}

// order sends an order to a node, which may be this one, and returns its report.
func (c *Pusher) order(ctx context.Context, name string, o *configOrder) client.ConfigReport {
	if name == c.set.Name {
		return c.handleOrder(ctx, o)
	}
	var r client.ConfigReport
	n, err := memberNamed(c.set.View(), name)
	if err == nil {
		err = c.peers.call(ctx, n, "/v1/config/order", o, &r)
	}
	if err != nil {
		return client.ConfigReport{Node: name, Error: err.Error(), Silent: true}
	}
	return r
}

const pollTime = 2 * time.Second // timeout of a request that a user waits for

// reports sends an order to several nodes in parallel, with a timeout.
func (c *Pusher) reports(ctx context.Context, limit time.Duration, names []string, o configOrder) []client.ConfigReport {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return host.Parallel(names, func(name string) client.ConfigReport { return c.order(ctx, name, &o) })
}

// configNews is a member's reply to a node that asks for the active version.
type configNews struct {
	Agreed versions.Agreed `json:"agreed"`
	Packed []byte          `json:"packed,omitempty"` // the kept version, unless the caller has it
	Sure   bool            `json:"sure"`             // the member has a quorum, so its state is the newest
}

func (v *versionHistory) news(node string, known *versions.Agreed) (configNews, error) {
	history := v.readable()
	h, revision, err := versionlog.Read(history)
	if err != nil {
		return configNews{}, err
	}
	out := configNews{Agreed: h.Agreed(node, history.State().Cluster.ID, revision), Sure: v.raft.Status().Quorum}
	if b, ok := history.(*branch); ok {
		// The caller follows the replicated log. A new version gets a revision after the branch's base,
		// and before the merge, which writes a text first.
		out.Agreed.Cluster, out.Agreed.Revision = b.Cluster, b.BaseRevision
		if h.Kept != b.Base.Kept {
			out.Agreed.Revision++
		}
	}
	if e, ok := h.Entry(h.Kept); ok && (h.Kept != known.Kept || known.Cluster != out.Agreed.Cluster) { // numbers of two clusters are unrelated
		out.Packed, err = versionlog.Packed(history, &e)
	}
	return out, err
}

// CatchUp fetches the active version from the members at addrs, so that a starting node does not
// run an outdated one.
func CatchUp(ctx context.Context, disk configstore.Disk, nodes http.RoundTripper, addrs []string, log *slog.Logger) error {
	j, err := disk.Journal()
	if err != nil || len(addrs) == 0 || j.IsBranched() { // the members' version may be older than a branch's
		return err
	}
	known := versions.Agreed{Cluster: j.Cluster, Revision: j.Revision}
	if _, err := disk.Bundle(j.Version); err == nil {
		known.Kept = j.Version // otherwise the member sends it again
	}
	var best *configNews
	var errs []error
	for news, err := range host.AsCompleted(addrs, func(addr string) (news configNews, err error) {
		err = host.DoIdempotent(ctx, nodes, addr, "/v1/config/news", &known, &news)
		return news, err
	}) {
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if best == nil || news.Agreed.Revision > best.Agreed.Revision {
			best = &news
		}
		if news.Sure {
			break
		}
	}
	if best == nil {
		return fmt.Errorf("no member could be asked for the active version: %w", errors.Join(errs...))
	}
	if best.Agreed.Never && j.Version == 0 {
		return nil
	}
	return follow(disk, &j, best, log)
}

// follow stores a member's reply on disk, unless the node was restored with a newer version.
func follow(disk configstore.Disk, own *configstore.Journal, n *configNews, log *slog.Logger) error {
	if len(n.Packed) > 0 {
		b, err := versions.Unpack(n.Packed)
		if err != nil {
			return err
		}
		if disk.IsAheadOf(own, n.Agreed.Cluster, configstore.Hash(b)) {
			return nil
		}
		if err := disk.Save(n.Agreed.Kept, b); err != nil {
			return err
		}
	}
	n.Agreed.Whole, n.Agreed.Missed = n.Sure, true
	return disk.Settle(func(j *configstore.Journal) error {
		before := *j
		if j.Agree(n.Agreed, time.Now()); j.Version != before.Version {
			if _, err := disk.Bundle(j.Version); err != nil && j.Version > 0 {
				return err
			}
			log.Info("the cluster runs another version of the configuration than this node did", "had", before.Version, "runs", j.Version)
		}
		return nil
	})
}
