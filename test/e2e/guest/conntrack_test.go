package guest

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// The limit of the table belongs to the whole kernel, so this test is not parallel.
func TestFullConntrackTableIsNamed(t *testing.T) {
	const limitFile, limit = "/proc/sys/net/netfilter/nf_conntrack_max", 50
	f := newFarm(t)
	h := f.host(machine{name: "n1", ports: []string{outside + " 10.1.0.1/24"}})
	f.run(h, "nft", "table inet filter { chain input { type filter hook input priority 0; ct state invalid drop; }; }")
	f.serve(h, ":80")
	f.becomesBackup(f.start(keepmesh, h, fmt.Sprintf(processorConf, 100)))
	usual, err := os.ReadFile(limitFile)
	if err != nil {
		t.Fatal(err)
	}
	setLimit := func(value []byte) {
		if err := os.WriteFile(limitFile, value, 0); err != nil {
			t.Fatal(err)
		}
	}
	setLimit(fmt.Append(nil, limit))
	defer setLimit(usual)
	for opened := 0; ; opened++ {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		conn, err := h.DialContext(ctx, "tcp", "127.0.0.1:80")
		cancel()
		if err != nil && opened >= limit-1 {
			break
		}
		if err != nil || opened > limit {
			t.Fatalf("connection %d of at most %d: %v", opened+1, limit, err)
		}
		t.Cleanup(func() { conn.Close() })
	}
	if text := f.run(h, binary, "status"); !strings.Contains(text, "nf_conntrack_max") {
		t.Errorf("status does not name the table:\n%s", text)
	}
}
