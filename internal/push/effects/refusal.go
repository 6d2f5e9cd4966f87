package effects

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// Keeping is why a router keeps its old configuration during a change.
type Keeping int

// The values of Keeping.
const (
	Reached  Keeping = iota // it does not: it gets the change
	Detached                // it runs its own file until it is released
	LeftOut                 // the push skips it (--skip)
	CutOff                  // it is on the LAN, but the mesh does not reach it
	Stranger                // it is a foreign router
	Absent                  // it is silent on every path, and gets the change when it returns
)

// Refusal explains why a change is unsafe: which routers would keep holding addresses alongside the
// new holder, why, and what to do about each. It is empty if none would.
func Refusal(routers []Router, clashes []Clash) string {
	type holder struct {
		of        *Router
		addresses []netip.Addr
		reason    []string
	}
	var all []*holder
	for _, c := range clashes {
		if !c.Stays {
			continue
		}
		at := slices.IndexFunc(all, func(b *holder) bool { return b.of.Name == c.One })
		if at < 0 {
			of := slices.IndexFunc(routers, func(r Router) bool { return r.Name == c.One && r.Keeps != Reached })
			at, all = len(all), append(all, &holder{of: &routers[of]})
		}
		b := all[at]
		if !slices.Contains(b.addresses, c.Address) {
			b.addresses = append(b.addresses, c.Address)
		}
		if reason := c.Instance + ": " + c.Why; !slices.Contains(b.reason, reason) {
			b.reason = append(b.reason, reason)
		}
	}
	var out []string
	members := false
	for _, b := range all {
		members = members || b.of.Keeps != Stranger
		held := make([]string, len(b.addresses))
		for n, a := range b.addresses {
			held[n] = a.String()
		}
		texts, name := keepingTexts[b.of.Keeps], strings.NewReplacer("NODE", b.of.Name)
		out = append(out, fmt.Sprintf("%s. It would hold %s alongside the new holder (%s). %s",
			name.Replace(texts.situation), abridged(held, " and "), abridged(b.reason, "; "), name.Replace(texts.fix)))
	}
	if members {
		out = append(out, "Use --force to push anyway")
	}
	return strings.Join(out, ". ")
}

const maxListed = 3 // longer lists are abridged

func abridged(list []string, sep string) string {
	if more := len(list) - maxListed; more > 0 {
		list = append(slices.Clone(list[:maxListed]), fmt.Sprintf("%d more", more))
	}
	return strings.Join(list, sep)
}

// keepingTexts describes each kind of router that keeps its old configuration, and the fix.
var keepingTexts = map[Keeping]struct{ situation, fix string }{
	Detached: {"NODE is detached and keeps running its own file", "Run `keepmesh config release NODE` first"},
	LeftOut:  {"NODE is skipped by --skip and keeps its old configuration", "Push without --skip"},
	CutOff:   {"NODE is on the LAN but unreachable on its cluster port, so it keeps its old configuration", "First bring NODE back into the cluster, or stop it"},
	Stranger: {"NODE is a router outside the cluster and would reject the new adverts", "keepmesh cannot see what you do there, so either stop it and add --force, or change it at the " +
		"same moment and add --force --now"},
	Absent: {"NODE keeps its old configuration", "Stop it first"},
}

// TakesOwn explains why a change is unsafe if it makes one member's own address a virtual address
// of another, or returns "". own maps the members' addresses to their names. It ignores overlaps
// that exist already, address owners (priority 255), and link-local addresses, which may repeat on
// every link.
func TakesOwn(routers []Router, own map[netip.Addr]string) string {
	taken := map[netip.Addr]string{}
	for a, all := range sharers(routers) {
		of := own[a]
		if of == "" || a.IsLinkLocalUnicast() {
			continue
		}
		owned := slices.ContainsFunc(all, func(s *sharer) bool {
			return s.of.Name == of && s.next != nil && s.next.Priority == 255 || s.of.Name != of && s.now != nil
		})
		for _, s := range all {
			if !owned && s.of.Name != of && s.next != nil {
				taken[a] = fmt.Sprintf("virtual address %s of %s is the host address of %s", a, s.next.Name, of)
			}
		}
	}
	if len(taken) == 0 {
		return ""
	}
	var out []string
	for _, a := range slices.SortedFunc(maps.Keys(taken), netip.Addr.Compare) {
		out = append(out, taken[a])
	}
	return abridged(out, "; ") + ". Another node could take it over, which makes a duplicate IP when that host returns. Choose " +
		"an address that no host uses, or use --force to push anyway"
}
