package main

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

const (
	// probePoll is the interval at which a command that waits for a plan or a push asks for its progress.
	probePoll = 1500 * time.Millisecond

	skipProbesUsage = "do not probe whether other hosts use the new addresses; a gateway's or a member's own address is still refused"
)

// showProbes prints the progress of the probes for a configuration until stop is called.
func showProbes(ctx context.Context, out io.Writer, c *client.Client, text *config.Bundle) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		hash, shown := configstore.TextHash(text), -1
		for clock.Wait(ctx, probePoll) {
			now, _ := c.Configs(ctx) // the request that the command waits for reports errors
			for _, p := range now.Probes {
				if p.Hash == hash && p.Done > shown {
					shown = p.Done
					fmt.Fprintf(out, "probing new addresses: %d of %d done, about %d s left\n", p.Done, p.Total, p.LeftMS/1000)
				}
			}
		}
	})
	return func() {
		cancel()
		polling.Wait()
	}
}
