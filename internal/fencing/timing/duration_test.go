package timing

import (
	"testing"
	"time"
)

func TestShortDuration(t *testing.T) {
	for name, c := range map[string]struct {
		edit  func(*Node, *Group)
		want  time.Duration
		brake Brake
	}{
		"auto":               {func(*Node, *Group) {}, time.Second, ""},
		"auto below quick":   {func(n *Node, _ *Group) { n.Auto = time.Millisecond }, QuickDuration, ""},
		"auto on a new node": {func(n *Node, _ *Group) { n.Auto = 0 }, 0, BrakeRecord},
		"auto without gain":  {func(n *Node, _ *Group) { n.Auto = n.Long }, 0, BrakeRecord},
		"quick":              {func(n *Node, g *Group) { n.Auto, g.Speed = 0, SpeedQuick }, QuickDuration, ""},
		"vrrp":               {func(_ *Node, g *Group) { g.Speed = SpeedVRRP }, 0, BrakeSpeed},
		"scripts":            {func(_ *Node, g *Group) { g.Speed, g.SlowedByScripts = SpeedVRRP, true }, 0, BrakeScripts},
		"no gate":            {func(n *Node, _ *Group) { n.Gated = false }, 0, BrakeUngated},
		"no real time":       {func(n *Node, _ *Group) { n.RealTime = false }, 0, BrakeUnscheduled},
		"on_mesh_loss hold":  {func(n *Node, _ *Group) { n.HoldOnMeshLoss = true }, 0, BrakeKept},
		"beside keepalived":  {func(_ *Node, g *Group) { g.HasOutsider = true }, 0, BrakeKeepalived},
	} {
		node := Node{RealTime: true, Gated: true, Long: LongDuration(time.Second), Auto: time.Second}
		group := Group{Speed: SpeedAuto}
		c.edit(&node, &group)
		if got, brake := ShortDuration(node, group); got != c.want || brake != c.brake {
			t.Errorf("%s: got %s and %q, want %s and %q", name, got, brake, c.want, c.brake)
		}
	}
}
