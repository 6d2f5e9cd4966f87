package push

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

const gbkComment = "# \xd6\xf7\xbd\xda\xb5\xe3\n"

func TestPushKeepsBytesThatAreNotUTF8(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		text := gbkComment + withMore()
		w.inForce(text)
		for _, n := range w.nodes {
			var shown versions.Bundle
			if err := n.ask("GET", "/v1/config/text?version=1", nil, &shown); err != nil || shown.Unpack().Files[0].Text != text {
				t.Errorf("%s returns %+v, with the error %v", n.name, shown, err)
			}
			if stored, err := n.disk().Bundle(1); err != nil || stored.Files[0].Text != text {
				t.Errorf("%s stores %+v, with the error %v", n.name, stored, err)
			}
		}
	})
}

func TestOtherEncodingIsRefusedBesideAnOlderMember(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.mu.Lock()
		w.nodes[2].capability = capability.Oldest
		w.mu.Unlock()
		_, err := w.nodes[0].pushes(gbkComment+withMore(), versions.Options{Force: true, Skip: []string{"lb3"}})
		if err == nil || !strings.Contains(err.Error(), "is not UTF-8, and the release on lb3") {
			t.Errorf("got the error %v", err)
		}
	})
}
