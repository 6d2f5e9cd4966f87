package push

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// judgeClashes reports whether a push would give an address two holders, take a member's own, end all
// service, or not suit the default fence.
func (c *Pusher) judgeClashes(ctx context.Context, routers []effects.Router, opt *versions.Options) effects.Verdict {
	v := effects.Judge(routers)
	v.Refusal = cmp.Or(effects.TakesOwn(routers, ownAddresses(c.set.View())), v.Refusal)
	if !opt.AllowLoss {
		v.Refusal = cmp.Or(v.Refusal, endOfService(routers, phrase.Either(opt.Rollback, "--force", "--allow-loss")))
	}
	if h, _ := c.Head(); h.Kept == 0 {
		v.Refusal = cmp.Or(v.Refusal, splitByEdits(routers))
	}
	if v.Refusal == "" && !opt.Force {
		v.Refusal = c.addedObstacle(ctx, routers)
	}
	return v
}

// splitByEdits refuses a first push after which the members would ignore each other's adverts, as when the
// merge includes a new VRID in the file of only one.
func splitByEdits(routers []effects.Router) string {
	var members []effects.Member
	now, next := map[string]*config.Config{}, map[string]*config.Config{}
	wasInOrder := map[netip.Addr]bool{} // the addresses that are configured now, and have no clash
	for r := range xslices.Refs(routers) {
		if r.Keeps != effects.Reached || r.Now == nil {
			continue
		}
		members = append(members, effects.Member{Name: r.Name, Answers: true})
		now[r.Name], next[r.Name] = r.Now, r.Next
		for _, i := range r.Now.Instances {
			for _, a := range i.Addresses() {
				wasInOrder[a.Prefix.Addr()] = true
			}
		}
	}
	for _, x := range effects.Clashes(effects.Apart(members, now)) {
		delete(wasInOrder, x.Address)
	}
	clashes := slices.DeleteFunc(effects.Clashes(effects.Apart(members, next)), func(x effects.Clash) bool { return !wasInOrder[x.Address] })
	if err := clashError(clashes, "make the same edit in all files, or name the file that all nodes should run"); err != nil {
		return err.Error()
	}
	return ""
}

// ownAddresses maps the members' API and advert source addresses to their names.
func ownAddresses(view mesh.View) map[netip.Addr]string {
	out := map[netip.Addr]string{}
	for _, n := range view.Nodes {
		for _, a := range host.AdvertSources(&n) {
			out[a] = n.Name
		}
		for _, a := range host.APIAddrs(&n) {
			out[a.Addr()] = n.Name
		}
	}
	return out
}

// routers returns the members with their current and next configurations, and the foreign routers
// that share their virtual routers.
func (c *Pusher) routers(ctx context.Context, text *config.Bundle, checks []client.ConfigCheck) []effects.Router {
	takes := map[string]bool{}
	for i := range checks {
		takes[checks[i].Node] = !checks[i].Detached && checks[i].Error == ""
	}
	members := c.members(ctx, text)
	for n := range members {
		_, asked := takes[members[n].Name]
		members[n].Skipped = !asked
	}
	out := effects.ByPush(members, func(name string) bool { return takes[name] }, func(name string) *config.Config { return c.readBy(name, text) })
	nameInterfaces(out, checks)
	return append(out, foreignRouters(checks, out)...)
}

// members returns the members that can hold an address, with their configurations. If one is
// unknown, next stands in for it, corrected by what gossip knows.
func (c *Pusher) members(ctx context.Context, next *config.Bundle) []effects.Member {
	nodes := slices.DeleteFunc(c.set.View().Nodes, func(n mesh.Node) bool { return n.Role == mesh.Witness })
	texts := c.activeConfigs(ctx, nodes)
	h, _, _ := versionlog.Read(c.history.readable()) // if this fails, so does the push
	kept, _ := c.history.text(h.Kept)
	return host.Parallel(nodes, func(n mesh.Node) effects.Member {
		runs := texts[n.Name]
		m := effects.Member{Name: n.Name, Runs: c.readBy(n.Name, runs.text), Sources: host.AdvertSources(&n), Answers: runs.replied, Detached: runs.detached}
		switch {
		case !m.Answers:
			m.Due, m.OnLAN = m.Runs, c.prober.onLAN(ctx, &n)
		case runs.version != h.Kept: // a push may be rolled back
			m.Due = c.readBy(n.Name, kept)
		}
		if m.Runs == nil || m.OnLAN {
			m.Runs = asGossiped(m.Runs, c.readBy(n.Name, next), &n)
		}
		return m
	})
}

// readBy parses a configuration as a member would. It returns nil if there is none, or it is
// invalid.
func (c *Pusher) readBy(node string, text *config.Bundle) *config.Config {
	if text == nil {
		return nil
	}
	model, _ := config.Load(text, config.Options{NodeID: c.readingID(node, text)})
	return model
}

// foreignRouters returns the routers that share a virtual router but are not members. Their
// configuration is unknown, so each gets the instance of the member that hears it.
func foreignRouters(checks []client.ConfigCheck, members []effects.Router) []effects.Router {
	var out []effects.Router
	for i := range checks {
		at := slices.IndexFunc(members, func(r effects.Router) bool { return r.Name == checks[i].Node })
		if at < 0 || members[at].Now == nil {
			continue
		}
		for _, o := range checks[i].Outsiders {
			for _, x := range members[at].Now.Instances {
				known := slices.ContainsFunc(out, func(r effects.Router) bool { return r.Name == o.Address && r.Now.Instances[0].Name == x.Name })
				if x.Name == o.Instance && !known {
					r := effects.Router{Name: o.Address, Now: &config.Config{Instances: []*config.Instance{x}}, Keeps: effects.Stranger, Lists: true}
					if a, err := netip.ParseAddr(o.Address); err == nil {
						r.Sources = []netip.Addr{a}
					}
					out = append(out, r)
				}
			}
		}
	}
	return out
}

type running struct {
	version  uint64         // 0: its own file
	text     *config.Bundle // nil if unknown
	replied  bool           // the member replied; otherwise this is what it should run
	detached bool
}

// activeConfigs asks the members what they run. For an unreachable one it returns what it should
// run.
func (c *Pusher) activeConfigs(ctx context.Context, members []mesh.Node) map[string]running {
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	h, _, _ := versionlog.Read(c.history.readable()) // if this fails, so does the push
	list := host.Parallel(members, func(n mesh.Node) running {
		r := client.ConfigReport{Silent: true}
		if n.Status == mesh.Alive || n.Status == mesh.Suspect {
			short, cancel := context.WithTimeout(ctx, pollTime)
			r = c.order(short, n.Name, &configOrder{Brief: true})
			cancel()
		}
		runs := running{version: r.Runs.Version, detached: r.Detached, replied: !r.Silent}
		if r.Silent {
			runs.version = h.Kept
		}
		switch {
		case runs.version > 0 && !r.Detached:
		case r.Silent:
			if f, err := readLastFile(c.lastFileOf(host.PlainID(n.UUID))); err == nil {
				runs.text = loadedText(&f.ConfigFile)
			}
		default:
			runs.text = c.ownOf(ctx, &n)
		}
		return runs
	})
	out := map[string]running{}
	texts := map[uint64]*config.Bundle{} // usually all run the same version
	for i, runs := range list {
		if runs.version > 0 && !runs.detached {
			if _, known := texts[runs.version]; !known {
				texts[runs.version], _ = c.history.text(runs.version)
			}
			runs.text = texts[runs.version]
		}
		out[members[i].Name] = runs
	}
	return out
}

// ownOf returns a member's own file as it has loaded it, or nil if it cannot be fetched.
func (c *Pusher) ownOf(ctx context.Context, n *mesh.Node) *config.Bundle {
	f, err := c.ownFile(ctx, n)
	if err != nil {
		return nil
	}
	return loadedText(&f)
}

// loadedText returns a file as its node runs it, without the edits that it has not loaded. It is nil if the
// file is damaged.
func loadedText(f *client.ConfigFile) *config.Bundle {
	loaded := phrase.Either(f.Loaded != nil, f.Loaded, f.Packed)
	b, _ := versions.Unpack(phrase.Either(f.Altered != nil, f.Altered, loaded))
	return b
}

// asGossiped estimates the configuration of an unreachable member: known, or else next, with each
// instance updated from gossip.
func asGossiped(known, next *config.Config, n *mesh.Node) *config.Config {
	if known == nil {
		known = next
	}
	if known == nil || len(n.Digest.Instances) == 0 {
		return known
	}
	out := &config.Config{}
	for i := range n.Digest.Instances {
		d := &n.Digest.Instances[i]
		at := slices.IndexFunc(known.Instances, func(x *config.Instance) bool { return x.Name == d.Name })
		x := config.Instance{Name: d.Name, Interface: d.Interface, Version: 2, AdvertInterval: time.Second}
		if at >= 0 {
			x = *known.Instances[at]
		}
		x.VRID, x.Family = d.VRID, config.Family(d.Family)
		if len(d.VIPs) > 0 {
			x.VIPs = nil
			for _, p := range d.VIPPrefixes() {
				x.VIPs = append(x.VIPs, config.Address{Prefix: p})
			}
		}
		out.Instances = append(out.Instances, &x)
	}
	return out
}
