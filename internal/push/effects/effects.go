// Package effects predicts what a configuration change does: which settings change, which addresses
// appear, vanish or move, which instances restart, and whether nodes with the old and the new
// configuration would reject each other's adverts. It is pure.
package effects

import (
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

// location is the instance and interface of an address, and its prefix as written.
type location struct{ instance, dev, text string }

// Between compares the active configuration with the next one, both as one node reads them.
// Passwords and keys are masked unless secrets is set.
func Between(old, next *config.Config, secrets bool) versions.Effects {
	e := versions.Effects{Redacted: map[int]string{}}
	for n, c := range config.Diff(old, next) {
		if !secrets {
			c = Hidden(c)
		}
		e.Changes = append(e.Changes, c.String())
		if short := c.WithoutArguments(); short != c {
			e.Redacted[n] = redactedLine(short)
		}
		if about := changedCheck(&c); about != "" && !slices.Contains(e.Checks, about) {
			e.Checks = append(e.Checks, about)
		}
	}
	compareAddresses(&e, locations(old), locations(next))
	e.Unchecked = Losing(next, checked(old), checked(next))
	before := map[string]*config.Instance{}
	for _, i := range old.Instances {
		before[i.Name] = i
	}
	for _, i := range next.Instances {
		was := before[i.Name]
		if was == nil {
			continue
		}
		if change := poolChange(was, i, old, next); change != "" && !slices.Contains(e.Pools, change) {
			e.Pools = append(e.Pools, change)
		}
		if reason := restartCause(was, i); reason != "" {
			e.Restart = append(e.Restart, i.Name+" ("+reason+")")
		}
		if reason := incompatibility(was, i); reason != "" {
			e.Strange = append(e.Strange, i.Name+" ("+reason+")")
			e.Peers = append(e.Peers, fmt.Sprintf("%d/%d", was.Family, was.VRID))
		}
	}
	return e
}

// redactedLine describes a change whose arguments have been removed.
func redactedLine(c config.Change) string {
	if c.Old != c.New {
		return c.String()
	}
	c.Old = ""
	return c.String() + " (hidden arguments changed)"
}

func compareAddresses(e *versions.Effects, old, next map[netip.Addr]location) {
	for at, h := range next {
		switch was, there := old[at]; {
		case !there:
			e.Appear = append(e.Appear, h.text+" ("+h.instance+")")
		case was.instance != h.instance || was.dev != h.dev:
			e.Move = append(e.Move, fmt.Sprintf("%s (%s on %s -> %s on %s)", h.text, was.instance, was.dev, h.instance, h.dev))
		}
	}
	for at, was := range old {
		if _, stays := next[at]; !stays {
			e.Vanish = append(e.Vanish, was.text+" ("+was.instance+")")
		}
	}
	for _, list := range [][]string{e.Appear, e.Vanish, e.Move} {
		slices.Sort(list)
	}
}

// locations indexes the virtual addresses, ignoring their prefix lengths.
func locations(c *config.Config) map[netip.Addr]location {
	out := map[netip.Addr]location{}
	for _, i := range c.Instances {
		for _, a := range i.Addresses() {
			out[a.Prefix.Addr()] = location{i.Name, cmp.Or(a.Dev, i.Interface), a.Prefix.String()}
		}
	}
	return out
}

// poolChange names the change that may give an instance to another node of its pool, or returns "".
func poolChange(was, is *config.Instance, old, next *config.Config) string {
	switch {
	case is.Pool == "" && was.Pool != "":
		return is.Name + " (leaves pool " + was.Pool + ")"
	case is.Pool != was.Pool:
		return is.Name + " (joins pool " + is.Pool + ")"
	case is.Pool != "" && old.Global.Weight() != next.Global.Weight():
		return fmt.Sprintf("units of pool %s (spread_weight %d -> %d)", is.Pool, old.Global.Weight(), next.Global.Weight())
	}
	return ""
}

// restartCause names the change that makes an instance a different virtual router, or returns "".
func restartCause(a, b *config.Instance) string {
	switch {
	case a.VRID != b.VRID:
		return fmt.Sprintf("virtual_router_id %d -> %d", a.VRID, b.VRID)
	case a.Interface != b.Interface:
		return fmt.Sprintf("interface %s -> %s", a.Interface, b.Interface)
	case a.Family != b.Family:
		return "address family"
	case a.Unicast != b.Unicast:
		return "multicast and unicast"
	case !reflect.DeepEqual(a.VMAC, b.VMAC) || !reflect.DeepEqual(a.IPVlan, b.IPVlan):
		return "its virtual interface"
	}
	return ""
}

// incompatibility names the change that makes old and new nodes ignore each other's adverts, or
// returns "".
func incompatibility(was, is *config.Instance) string {
	if was.Interface != is.Interface {
		return restartCause(was, is)
	}
	return refusal(was, is, false)
}

func changedCheck(c *config.Change) string {
	for part := range strings.SplitSeq(c.Path, " > ") {
		word, _, _ := strings.Cut(part, " ")
		if word == "vrrp_script" || strings.HasSuffix(word, "_CHECK") || strings.HasSuffix(word, "_GET") || word == "PING" {
			return c.Path
		}
	}
	return ""
}
