package aws

import (
	"context"
	"time"
)

// When an operator replaces the instance profile, the keys of the previous role stay valid for hours.
// So a denied call or a reload makes the next call fetch the keys again.

const (
	refetchInterval = 10 * time.Second // the least time between two such fetches, except after a reload
	refetchTime     = 2 * time.Second  // the timeout of one
)

// roleDoubt says whether the keys may belong to a role that the instance no longer has.
type roleDoubt struct {
	isDoubted bool
	fetchedAt time.Time // of the last attempt to resolve a doubt
}

func (p *Provider) doubtRole() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.role.isDoubted = true
}

// refetchRole fetches the role's keys if they are in doubt. If that fails, the old ones stay in use, and
// most of the time in ctx remains for the call.
func (p *Provider) refetchRole(ctx context.Context) {
	p.mu.Lock()
	isDue := p.file == "" && p.role.isDoubted && time.Since(p.role.fetchedAt) >= refetchInterval
	if isDue {
		p.role = roleDoubt{fetchedAt: time.Now()}
	}
	p.mu.Unlock()
	if !isDue {
		return
	}
	timeout := refetchTime
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/4)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if fresh, err := p.metadata.role(ctx); err == nil {
		p.use(fresh)
	}
}
