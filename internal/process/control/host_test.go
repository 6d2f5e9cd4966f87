package control

import (
	"errors"
	"testing"

	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestServicesShareTheStoreAndGossip(t *testing.T) {
	virtual.TestProcesses(t, testServicesShareTheStoreAndGossip)
}

func testServicesShareTheStoreAndGossip(t *testing.T) {
	nodes := startCluster(t, 3)
	lb1, lb2 := nodes[0], nodes[1]
	eventually(t, "all three vote", func() bool {
		s, err := lb1.client.Status(t.Context())
		return err == nil && s.Quorum.Have && s.Quorum.Alive == 3
	})

	store, err := lb1.Store()
	must(t, err)
	_, err = store.Put(t.Context(), "pool/plan", []byte("agreed"))
	must(t, err)
	must(t, lb1.Publish("pool/load", []byte("7")))
	eventually(t, "another node has both values", func() bool {
		store, err := lb2.Store()
		must(t, err)
		v, _ := store.Get("pool/plan")
		return string(v.Data) == "agreed" && string(lb2.PeerValues("pool/load")["lb1"]) == "7"
	})
	if own := lb1.PeerValues("pool/load"); len(own) != 0 {
		t.Errorf("a node sees its own value as a peer's: %q", own)
	}

	_, err = lb2.client.Remove(t.Context(), "lb1", true)
	must(t, err)
	eventually(t, "the removed node has no store, and its value is gone", func() bool {
		_, err := lb1.Store()
		return err != nil && len(lb2.PeerValues("pool/load")) == 0
	})
}

func TestWithoutAMeshThereIsNoStoreOrGossip(t *testing.T) {
	virtual.TestProcesses(t, testWithoutAMeshThereIsNoStoreOrGossip)
}

func testWithoutAMeshThereIsNoStoreOrGossip(t *testing.T) {
	n := startNode(t, nil)
	if _, err := n.Store(); !errors.Is(err, host.ErrNoMesh) {
		t.Errorf("Store: %v", err)
	}
	if err := n.Publish("k", []byte("v")); !errors.Is(err, host.ErrNoMesh) {
		t.Errorf("Publish: %v", err)
	}
}
