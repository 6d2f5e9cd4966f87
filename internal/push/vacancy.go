package push

import (
	"context"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// withVacancies runs a plan or a push, and adds the addresses that had no holder before it.
func (c *Pusher) withVacancies(ctx context.Context, want *client.ConfigPush,
	run func(context.Context, *client.ConfigPush) (client.ConfigAnswer, error),
) (client.ConfigAnswer, error) {
	s := c.host.Status(ctx)
	if len(s.Vacancies()) > 0 {
		s = host.StatusForDecision(ctx, c.host) // the holder may only be slow to report
	}
	out, err := run(ctx, want)
	out.Vacancies = s.Vacancies()
	return out, err
}
