package consensus

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestLargeBatchesAreCut(t *testing.T) {
	entry := func(size int) *raft.Log { return &raft.Log{Data: make([]byte, size)} }
	for _, c := range []struct{ sizes, want []int }{
		{[]int{10, 20, 30}, []int{10, 20, 30}},
		{[]int{maxBatch * 4, 10}, []int{maxBatch * 4}},
		{[]int{10, maxBatch * 4, 10}, []int{10}},
		{[]int{maxBatch / 2, maxBatch / 2, 1}, []int{maxBatch / 2, maxBatch / 2}},
		{nil, nil},
	} {
		q := new(raft.AppendEntriesRequest)
		for _, size := range c.sizes {
			q.Entries = append(q.Entries, entry(size))
		}
		if shorten(q); len(q.Entries) != len(c.want) {
			t.Errorf("%v: %d entries are sent, not %d", c.sizes, len(q.Entries), len(c.want))
		}
	}
}

// A message may take longer than its deadline as long as it makes progress. A stalled one fails.
func TestDeadlineAppliesOnlyToStalls(t *testing.T) { virtual.Test(t, testDeadlineAppliesOnlyToStalls) }

func testDeadlineAppliesOnlyToStalls(t *testing.T) {
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	const writeTimeout = 300 * time.Millisecond
	c := withIdleTimeout(a)
	go func() {
		for range 8 {
			time.Sleep(writeTimeout / 4)
			if _, err := io.CopyN(io.Discard, b, sendPiece); err != nil {
				return
			}
		}
	}()
	if err := c.SetDeadline(time.Now().Add(writeTimeout)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Write(make([]byte, 8*sendPiece)); err != nil {
		t.Errorf("a slow message: %v", err)
	}
	if _, err := c.Write(make([]byte, sendPiece)); err == nil {
		t.Error("nobody reads, and there is no error")
	}
}
