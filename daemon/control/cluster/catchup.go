package cluster

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/control/push"
	"github.com/keepmesh/keepmesh/daemon/inforce"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// catchUpTimeout bounds CatchUp, and so how long addresses wait for it at startup.
const catchUpTimeout = 5 * time.Second

// CatchUp fetches the cluster's active configuration version at startup, before a node that has run
// a pushed version starts with a possibly outdated one. It returns at once if no member is
// reachable.
func CatchUp(cfg *config.Mesh, disk inforce.Disk, log *slog.Logger) error {
	j, err := disk.Journal()
	if err != nil || j.Version == 0 && j.Revision == 0 {
		return err // the cluster has never pushed, as far as this node knows
	}
	if WasRemoved(cfg.DataDir) {
		return nil // it keeps the configuration that it had
	}
	ctx, cancel := context.WithTimeout(context.Background(), catchUpTimeout)
	defer cancel()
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
	return push.CatchUp(ctx, disk, port.HTTPTransport(), seedsOf(cfg), log)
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
