package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/push"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh/link"
)

const (
	// catchUpTimeout bounds CatchUp, and so how long addresses wait for it at startup.
	catchUpTimeout = 5 * time.Second
	// firstCatchUpTimeout replaces it on a node that knows of no push.
	firstCatchUpTimeout = time.Second
	// connectTimeout ends the wait for a member that accepts no connection. The mesh keeps looking for it
	// while VRRP's timer runs.
	connectTimeout = 250 * time.Millisecond
)

var errNoConnection = errors.New("the member accepts no connection")

// CatchUp fetches the cluster's active configuration version at startup, so that the node does not
// start with an outdated one. It fails only on a node that knows of a push.
func CatchUp(cfg *config.Mesh, disk configstore.Disk, log *slog.Logger) error {
	j, err := disk.Journal()
	if err != nil {
		return err
	}
	uuid, _ := link.KnownUUID(cfg.DataDir) // opening the identity reports the error
	resolved := *cfg
	bind, _ := newBinding(context.Background(), cfg, nil) // without an address the query fails, and the mesh reports why
	resolved.Bind = bind.addrs
	cfg = &resolved
	addrs := append(seedsOf(cfg), xslices.Map(readAddresses(cfg.DataDir), netip.AddrPort.String)...)
	if len(addrs) == 0 || WasRemoved(cfg.DataDir) || push.HasBranch(cfg.DataDir, uuid) {
		return nil // it keeps the configuration that it had
	}
	addrs = slices.Compact(slices.Sorted(slices.Values(addrs[:min(len(addrs), len(cfg.Join)+maxQueried)])))

	knowsPush := j.Version != 0 || j.Revision != 0
	ctx, cancel := context.WithTimeout(context.Background(), phrase.Either(knowsPush, catchUpTimeout, firstCatchUpTimeout))
	defer cancel()
	switch {
	case knowsPush:
		return fetchVersion(ctx, cfg, disk, addrs, log)
	case uuid == "":
		err = fetchVersionAsGuest(ctx, *cfg, disk, addrs, log)
	default:
		err = fetchVersion(ctx, cfg, disk, addrs, log)
	}
	if err != nil {
		log.Debug("cannot ask whether the cluster has a pushed configuration", "err", err)
	}
	return nil
}

// impatient gives up each request that has no connection after connectTimeout. A dead member would
// otherwise hold up the start whenever the others have no quorum without this node.
type impatient struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t impatient) RoundTrip(r *http.Request) (*http.Response, error) {
	return t.RoundTripper.RoundTrip(r.WithContext(untilNoConnection(r.Context())))
}

// untilNoConnection returns a context that ends unless a dial with it succeeds within connectTimeout.
func untilNoConnection(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(connectTimeout, func() { cancel(errNoConnection) })
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) {
		if err == nil {
			timer.Stop()
		}
	}})
}

// fetchVersionAsGuest uses a temporary identity, because a new node creates its own during admission.
func fetchVersionAsGuest(ctx context.Context, cfg config.Mesh, disk configstore.Disk, addrs []string, log *slog.Logger) error {
	cfg.DataDir = filepath.Join(cfg.DataDir, ".guest")
	defer os.RemoveAll(cfg.DataDir)
	return fetchVersion(ctx, &cfg, disk, addrs, log)
}

func fetchVersion(ctx context.Context, cfg *config.Mesh, disk configstore.Disk, addrs []string, log *slog.Logger) error {
	id, _, err := openIdentity(cfg, nil)
	if err != nil {
		return err
	}
	// Any local port will do, since nobody connects back.
	port, err := link.Listen(link.Config{Bind: cfg.Bind, Identity: id, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	defer port.Close()
	var members http.RoundTripper = port.HTTPTransport()
	if j, err := disk.Journal(); err == nil && j.Trial == nil { // giving up would roll a trial back
		members = impatient{members}
	}
	return push.CatchUp(ctx, disk, members, addrs, log)
}

// seedsOf returns the seeds of mesh.conf as host:port, without this node's own addresses.
func seedsOf(cfg *config.Mesh) (out []string) {
	for _, seed := range cfg.Join {
		host, port := splitSeed(cfg, seed)
		if !slices.ContainsFunc(cfg.Bind, func(b netip.Addr) bool { return b.String() == host }) {
			out = append(out, net.JoinHostPort(host, port))
		}
	}
	return out
}

// splitSeed splits a seed of mesh.conf. The port defaults to this node's own.
func splitSeed(cfg *config.Mesh, seed string) (host, port string) {
	if host, port, err := net.SplitHostPort(seed); err == nil {
		return host, port
	}
	return seed, strconv.Itoa(cfg.Port)
}
