package guardian

import (
	"context"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

const (
	subnetPoll   = time.Second      // how often Version.CheckSubnets is called
	refreshRetry = 15 * time.Second // the same after a failed refresh
)

// subnetWatch polls Version.CheckSubnets outside the guardian's loop, because it may wait for a kernel lock.
type subnetWatch struct {
	results chan SubnetCheck // nil if no version is watched
	cancel  context.CancelFunc
}

// watch replaces the function that is polled. check may be nil.
func (w *subnetWatch) watch(check func() SubnetCheck, interval time.Duration) {
	w.stop()
	if check == nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	results := make(chan SubnetCheck)
	w.results, w.cancel = results, cancel
	go func() {
		for poll := time.Tick(interval); ; {
			select {
			case <-ctx.Done():
				return
			case <-poll:
			}
			select {
			case <-ctx.Done():
				return
			case results <- check():
			}
		}
	}()
}

func (w *subnetWatch) stop() {
	if w.cancel != nil {
		w.cancel()
	}
	*w = subnetWatch{}
}

// subnetsChecked acts on the result of a poll.
func (g *Guardian) subnetsChecked(result SubnetCheck) {
	g.setSubnetWarnings(result.Warnings)
	if result.IsStale && g.canReload() {
		g.refresh()
	}
}

func (g *Guardian) setSubnetWarnings(warnings []string) {
	if slices.Equal(warnings, g.subnetWarnings) {
		return
	}
	for _, text := range warnings {
		if !slices.Contains(g.subnetWarnings, text) {
			g.log.Warn(text)
		}
	}
	g.subnetWarnings = warnings
	g.sendSubnetWarnings()
}

func (g *Guardian) sendSubnetWarnings() {
	if g.control.ready {
		g.control.send(&ipc.Message{SubnetWarnings: &ipc.SubnetWarnings{Texts: g.subnetWarnings}}, nil)
	}
}

// refresh applies the active text to the current interfaces. Status keeps the outcome of the last reload,
// which is about the files.
func (g *Guardian) refresh() {
	g.log.Info("the interfaces or addresses that an instance depends on have changed, applying the active configuration again")
	if g.follow(g.opt.Refresh) != nil {
		g.subnets.watch(g.version.CheckSubnets, refreshRetry)
	}
}
