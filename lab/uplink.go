package lab

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/lab/script"
)

// Uplink cables a switch to another one, and returns the name of the cable's port on the first. A
// switch can have one uplink. Sniffers do not report the frames on it.
func (l *Lab) Uplink(ctx context.Context, from, to string) (port string, err error) {
	port = "up-" + from
	far := "dn-" + from
	err = script.Attempt(func() {
		script.Must(l.sw.Run(ctx, "ip", "link", "add", "name", port, "up", "master", bridgeName(from), "type", "veth", "peer", "name", far))
		script.Must(l.sw.Run(ctx, "ip", "link", "set", "dev", far, "up", "master", bridgeName(to)))
	})
	if err != nil {
		return "", fmt.Errorf("cabling switch %s to %s: %w", from, to, err)
	}
	return port, nil
}

// Outage describes a time in which switch ports drop frames in both directions, but keep the carrier.
type Outage struct {
	Ports []string      // as Host.Port and Lab.Uplink name them
	VLAN  uint16        // only frames with this tag are dropped; 0: all frames
	Lasts time.Duration // at least 1 ms
}

// DropFor starts an outage. The kernel ends it, so a busy machine cannot prolong it. The fault's
// Hits stay readable until Undo.
func (l *Lab) DropFor(ctx context.Context, o Outage) (*Fault, error) {
	what := fmt.Sprintf("frames dropped on %s for %s", strings.Join(o.Ports, ", "), o.Lasts)
	if len(o.Ports) == 0 || o.Lasts < time.Millisecond {
		return nil, fmt.Errorf("%s: an outage needs a port and at least 1 ms", what)
	}
	var elements []string
	for _, port := range o.Ports {
		elements = append(elements, fmt.Sprintf("%s timeout %dms", strconv.Quote(port), o.Lasts.Milliseconds()))
	}
	match := ""
	if o.VLAN != 0 {
		match = fmt.Sprintf("vlan id %d", o.VLAN)
	}
	table := fmt.Sprintf("fault%d", l.faultSeq.Add(1))
	// Frames are dropped before the bridge learns their source address.
	rules := fmt.Sprintf(`table bridge %s {
 set ports { type ifname; flags timeout; elements = { %s }; }
 chain in { type filter hook prerouting priority 0; iifname @ports %s counter drop; }
 chain out { type filter hook forward priority 0; oifname @ports %[3]s counter drop; }
}
`, table, strings.Join(elements, ", "), match)
	if err := l.nft(ctx, rules); err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	return l.tableFault(what, table), nil
}
