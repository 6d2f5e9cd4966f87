package cluster

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

func TestNodeID(t *testing.T) {
	id, ok := nodeID("01234567-89ab-cdef-0123-456789abcdef")
	if !ok || id[0] != 0x01 || id[15] != 0xef {
		t.Errorf("%x, %v", id, ok)
	}
	for _, bad := range []string{"", "lb1", "01234567-89ab-cdef-0123-456789abcd"} {
		if _, ok := nodeID(bad); ok {
			t.Errorf("%q was accepted", bad)
		}
	}
}

// The vrrp process keeps the peers that a message does not list.
func TestPeerLinkUpdateListsOnlyChangedPeers(t *testing.T) {
	wire := func(boot uint64, gone int, names ...string) *ipc.Wire {
		w := &ipc.Wire{Boot: boot, SelfName: "n1", Gone: make([][16]byte, gone)}
		for _, name := range names {
			w.Peers = append(w.Peers, ipc.WirePeer{Node: [16]byte{name[0]}, Name: name})
		}
		return w
	}
	had := wire(1, 0, "a1", "b1")
	for _, x := range []struct {
		what string
		had  *ipc.Wire
		now  *ipc.Wire
		want string
	}{
		{"the first message lists all", nil, had, "[a1 b1]"},
		{"nothing is new", had, wire(1, 0, "a1", "b1"), "nothing"},
		{"one has changed", had, wire(1, 0, "a1", "b2"), "[b2]"},
		{"one was added", had, wire(1, 0, "a1", "b1", "c1"), "[c1]"},
		{"one is not known for now", had, wire(1, 0, "a1"), "nothing"},
		{"one has left", had, wire(1, 1, "a1"), "[]"},
		{"the node has been started again", had, wire(2, 0, "a1", "b1"), "[]"},
	} {
		got := "nothing"
		if news := peerLinkUpdate(x.had, x.now); news != nil {
			names := []string{}
			for _, p := range news.Peers {
				names = append(names, p.Name)
			}
			got = fmt.Sprint(names)
		}
		if got != x.want {
			t.Errorf("%s: sent %s, want %s", x.what, got, x.want)
		}
	}
}

// A blocked hook stands for a write to a slow disk, which the same goroutine makes.
func TestPeerLinkIsUpdatedWhileTheDiskIsSlow(t *testing.T) {
	virtual.Test(t, testPeerLinkIsUpdatedWhileTheDiskIsSlow)
}

func testPeerLinkIsUpdatedWhileTheDiskIsSlow(t *testing.T) {
	w := newWorld(t, "voter", "voter")
	slow, other := w.nodes[0], w.nodes[1]
	var isBlocked atomic.Bool
	block := func() {
		isBlocked.Store(true)
		<-t.Context().Done()
	}
	slow.onView.Store(&block)
	w.eventually("lb1 waits for its disk", isBlocked.Load)

	second := netip.MustParseAddr("192.0.2.2")
	if err := other.mgr.Member().mesh.Publish(mesh.Digest{Wire: mesh.Wire{More: []netip.Addr{second}}}); err != nil {
		t.Fatal(err)
	}
	w.eventually("the vrrp process of lb1 has the second address of lb2", func() bool {
		link := slow.link.Load()
		return link != nil && len(link.Peers[0].Addrs) == 2
	})
}
