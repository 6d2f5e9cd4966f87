package link

import (
	"errors"
	"net"
	"os"
	"testing"

	"github.com/keepmesh/keepmesh/lab/virtual"
)

func echoNode(t *testing.T, name string, files *TLSFiles, key []byte, others ...[]byte) *Listener {
	t.Helper()
	id, err := OpenIdentity(IdentityConfig{Cluster: "edge", Name: name, DataDir: t.TempDir(), Key: key, Others: others, TLS: files})
	if err != nil {
		t.Fatal(err)
	}
	l, _ := listen(t, id)
	echo(t, l, Raft)
	return l
}

// bothWays opens a stream in each direction.
func bothWays(t *testing.T, a, b *Listener) (streams []net.Conn) {
	t.Helper()
	for from, to := range map[*Listener]*Listener{a: b, b: a} {
		conn, err := from.Dial(t.Context(), Raft, to.Addrs()[0].String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		streams = append(streams, conn)
	}
	wantOpen(t, "at first", streams, true)
	return streams
}

func wantOpen(t *testing.T, which string, streams []net.Conn, want bool) {
	t.Helper()
	for _, conn := range streams {
		if err := roundTrip(conn); (err == nil) != want {
			t.Errorf("a stream %s: got %v, want open to be %t", which, err, want)
		}
	}
}

func TestDroppedKeyEndsItsStreams(t *testing.T) {
	for name, hasOwnCA := range map[string]bool{"derived certificates": false, "own CA": true} {
		virtual.Run(t, name, func(t *testing.T) {
			var files *TLSFiles
			if hasOwnCA {
				ca, caKey := operatorCA(t)
				files = new(operatorFiles(t, ca, caKey, "node"))
			}
			node := echoNode(t, "lb1", files, keyA, keyB)
			outdated := bothWays(t, node, echoNode(t, "lb2", files, keyA))
			current := bothWays(t, node, echoNode(t, "lb3", files, keyB, keyA))
			if err := errors.Join(node.identity.SetKeys(keyB, keyA), node.identity.Renew()); err != nil {
				t.Fatal(err)
			}
			wantOpen(t, "whose key is still accepted", outdated, true)
			before := node.identity.proof.Load()
			if err := node.identity.SetKeys(keyB); err != nil {
				t.Fatal(err)
			}
			wantOpen(t, "with the dropped key", outdated, false)
			wantOpen(t, "with the new key", current, true)
			if node.identity.track(outdated[0].(*Conn), before) {
				t.Error("a handshake that overlaps the drop is admitted")
			}
		})
	}
}

func TestReplacedCAEndsItsStreams(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ca, caKey := operatorCA(t)
		files := operatorFiles(t, ca, caKey, "node")
		node := echoNode(t, "lb1", &files, keyA)
		streams := bothWays(t, node, echoNode(t, "lb2", &files, keyA))
		ca, caKey = operatorCA(t)
		next := operatorFiles(t, ca, caKey, "node")
		err := errors.Join(os.Rename(next.CA, files.CA), os.Rename(next.Cert, files.Cert), os.Rename(next.Key, files.Key), node.identity.Renew())
		if err != nil {
			t.Fatal(err)
		}
		wantOpen(t, "under the previous CA", streams, false)
	})
}

func TestClosedStreamIsForgotten(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		member, server := memberAndServer(t)
		conn, err := member.Dial(t.Context(), Raft, server.Addrs()[0].String())
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		for range member.identity.streams.Range {
			t.Error("the stream is still tracked")
		}
	})
}
