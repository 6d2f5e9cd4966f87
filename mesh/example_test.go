package mesh_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// Two nodes meet by gossip, form a Raft cluster with package consensus, and share a value.
func Example() {
	key := make([]byte, 32)
	rand.Read(key)
	first, seed, stopFirst := startNode("lb1", key)
	defer stopFirst()
	second, _, stopSecond := startNode("lb2", key, seed)
	defer stopSecond()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for ctx.Err() == nil { // a write fails while there is no leader
		if _, err := first.Put(ctx, "greeting", []byte("hello")); err == nil {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	for changed := second.Watch(); ctx.Err() == nil; {
		if value, ok := second.Get("greeting"); ok {
			fmt.Printf("lb2 reads %s\n", value.Data)
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	// Output: lb2 reads hello
}

// startNode starts gossip and Raft on one port. A real node keeps its data directory.
func startNode(name string, key []byte, seeds ...string) (store *consensus.Node, addr string, stop func()) {
	dir := orPanic(os.MkdirTemp("", name))
	log := slog.New(slog.DiscardHandler)
	id := orPanic(link.OpenIdentity(link.IdentityConfig{Cluster: "example", Name: name, DataDir: dir, Key: key}))
	port := orPanic(link.Listen(link.Config{Bind: []netip.Addr{netip.MustParseAddr("127.0.0.1")}, Identity: id, Logger: log}))
	addr = port.Addrs()[0].String()
	gossip := orPanic(mesh.Start(mesh.Config{Identity: id, Link: port, Key: key, Seeds: seeds, Logger: log}))
	store = orPanic(consensus.Start(consensus.Config{
		ServerID: id.UUID(), Name: name, Cluster: "example", Addr: addr, DataDir: dir, BootstrapExpect: 2, Link: port, Logger: log,
		Tick:    100 * time.Millisecond,
		Publish: func(state consensus.Local) { gossip.SetConsensus(mesh.Consensus(state)) },
		Members: func() (peers []consensus.Peer) {
			for _, n := range gossip.View().Nodes {
				peers = append(peers, consensus.Peer{
					UUID: n.UUID, Name: n.Name, Addr: n.Addr.String(), Role: consensus.Role(n.Role), Boot: n.Boot,
					Alive: n.Status == mesh.Alive || n.Status == mesh.Suspect, Local: consensus.Local(n.Consensus),
				})
			}
			return peers
		},
	}))
	return store, addr, func() {
		_ = store.Shutdown()
		_ = gossip.Shutdown()
		port.Close()
		os.RemoveAll(dir)
	}
}

func orPanic[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
