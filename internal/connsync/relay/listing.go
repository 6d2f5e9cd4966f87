package relay

import (
	"bufio"
	"context"
	"os"

	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
)

// listChunk is how many entries List delivers at once.
const listChunk = 256

// List reads the kernel's connections and passes them to deliver, until ctx ends. Its time grows
// with the square of their number.
func (r *Relay) List(ctx context.Context, services *conntable.Services, deliver func([]conntable.Entry)) error {
	file, err := os.Open("/proc/net/ip_vs_conn")
	if err != nil {
		return err
	}
	defer file.Close()
	var chunk []conntable.Entry
	defer func() { deliver(chunk) }()
	lines := bufio.NewScanner(file)
	for ctx.Err() == nil && lines.Scan() {
		e, err := services.ParseLine(lines.Text())
		if err != nil {
			return err
		}
		if e != "" && !e.Service().Addr().IsLoopback() {
			chunk = append(chunk, e)
		}
		if len(chunk) == listChunk {
			deliver(chunk)
			chunk = nil
		}
	}
	if err := lines.Err(); err != nil {
		return err
	}
	return ctx.Err()
}
