//go:build !race

package probe

import (
	"crypto/md5"
	"fmt"
	"net"
	"runtime"
	"testing"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// Under the race detector, a body of this size would take minutes.
func TestGigabyteIsDigestedInAStream(t *testing.T) {
	slow.Test(t)
	d := newHarness(t)
	const size = 1 << 30
	piece := make([]byte, 1<<20)
	want := md5.New()
	for range size / len(piece) {
		want.Write(piece)
	}
	c := serve(t, func(c net.Conn, _ string) {
		fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", size)
		for range size / len(piece) {
			c.Write(piece)
		}
	})
	c.Timeout = 10 * longTimeout
	p, err := Compile("never there", nil)
	if err != nil {
		t.Fatal(err)
	}
	p.NoMatch = true
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	d.want(get(c, URL{Digest: want.Sum(nil), Regex: p}), "up: status 200")
	runtime.ReadMemStats(&after)
	if grown := int64(after.HeapSys) - int64(before.HeapSys); grown > 32<<20 {
		t.Errorf("the heap grew by %d MB", grown>>20)
	}
}
