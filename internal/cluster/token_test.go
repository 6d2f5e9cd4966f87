package cluster

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// The connection breaks after each chunk of a join. Repeating the command works, and uses the
// invitation only once.
func TestJoinWhoseConnectionBreaks(t *testing.T) { virtual.Test(t, testJoinWhoseConnectionBreaks) }

func testJoinWhoseConnectionBreaks(t *testing.T) {
	w := newWorld(t, "voter")
	i, err := w.nodes[0].Invite(t.Context(), client.Invite{Uses: 1, For: time.Hour, Role: "voter"})
	if err != nil {
		t.Fatal(err)
	}
	k, err := parseToken(i.Token)
	if err != nil {
		t.Fatal(err)
	}
	member := k.Addrs[0]
	for pieces := range 100 {
		k.Addrs = []string{breaking(t, member, pieces)}
		answer, _, err := k.redeem(t.Context(), joinRequest{Name: "lb2"})
		if err == nil {
			if pieces < 4 || len(answer.Keys) != 1 {
				t.Errorf("after %d chunks the response is %+v", pieces, answer)
			}
			k.Addrs = []string{member}
			if _, _, err := k.redeem(t.Context(), joinRequest{Name: "lb3"}); err == nil {
				t.Error("another host can use the invitation too")
			}
			return
		}
		if !strings.Contains(err.Error(), "run the same command again") {
			t.Fatalf("after %d chunks: %v", pieces, err)
		}
	}
	t.Error("the join never succeeded")
}

// breaking returns the address of a proxy that breaks the connection after the given number of
// chunks.
func breaking(t *testing.T, to string, pieces int) string {
	t.Helper()
	l, err := sockets.Listen(t.Context(), new(net.ListenConfig), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		in, err := l.Accept()
		if err != nil {
			return
		}
		out, err := sockets.Dial(context.Background(), new(net.Dialer), "tcp", to)
		if err != nil {
			t.Error(err)
			in.Close()
			return
		}
		var passed atomic.Int32
		pass := func(to, from net.Conn) {
			defer in.Close()
			defer out.Close()
			buf := make([]byte, 64<<10)
			for {
				n, err := from.Read(buf)
				if err != nil || passed.Add(1) > int32(pieces) {
					return
				}
				if _, err := to.Write(buf[:n]); err != nil {
					return
				}
			}
		}
		go pass(out, in)
		pass(in, out)
	}()
	return l.Addr().String()
}
