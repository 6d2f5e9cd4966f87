package diagnose

import (
	"fmt"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

func pushWithProgress(p *status.Push, in *Input) *status.Push {
	if p == nil {
		return nil
	}
	out := *p
	out.Runs = []string{}
	for _, n := range append([]status.Node{in.Self}, in.Others...) {
		if n.Live && n.Config.Version == p.Version {
			out.Runs = append(out.Runs, n.Name)
		}
	}
	return &out
}

// push notes a push in progress, during which the nodes are expected to differ.
func (c *alarmList) push(p *status.Push, now time.Time) {
	if p == nil {
		return
	}
	step := fmt.Sprintf("%d of %d nodes run it", len(p.Runs), len(p.Nodes))
	if len(p.Runs) > 0 {
		step += " (" + phrase.Listed(p.Runs) + ")"
	}
	text := fmt.Sprintf("Version %d of the configuration is being pushed from %s by %s, started %s ago", p.Version, p.From, p.Who, phrase.Age(now.Sub(p.Since)))
	switch p.State {
	case "confirming":
		text += ", and awaits confirmation"
	case "undoing":
		text = fmt.Sprintf("Version %d is being rolled back: %s", p.Version, p.Why)
	}
	c.add(status.OfPush, "", "%s; %s", text, step).because(status.CausePushRunning)
}
