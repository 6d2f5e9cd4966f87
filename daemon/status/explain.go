package status

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Meant is like Named, but also finds an instance by an address that its holder does not have.
func (s *Status) Meant(name string) []*Instance {
	out := s.Named(name)
	for n := range s.Instances {
		if i := &s.Instances[n]; len(out) == 0 && slices.Contains(bareAddresses(i.OtherVIPs), bareAddress(name)) {
			return []*Instance{i}
		}
	}
	return out
}

// Named returns the instances with the given name or address.
func (s *Status) Named(name string) []*Instance {
	var out []*Instance
	for n := range s.Instances {
		if i := &s.Instances[n]; i.Name == name || slices.Contains(bareAddresses(i.Addresses()), bareAddress(name)) {
			out = append(out, i)
		}
	}
	return out
}

// Unknown returns a hint for a name that matches no instance.
func (s *Status) Unknown(name string) string {
	var names []string
	for n := range s.Instances {
		names = append(names, s.Instances[n].Name)
	}
	for _, g := range s.Groups {
		if g.Name == name && len(g.Instances) > 0 {
			return name + " is a sync group, so name one of its instances: " + strings.Join(g.Instances, ", ")
		}
		names = append(names, g.Name)
	}
	if at := slices.IndexFunc(s.Instances, func(i Instance) bool { return i.Pool != nil && i.Pool.Name == name }); at >= 0 {
		return name + " is a pool, so name one of its instances, such as " + s.Instances[at].Name
	}
	if near := config.Closest(name, slices.Values(names)); near != "" {
		return "did you mean " + near + "? `keepmesh status` lists all instances"
	}
	if slices.ContainsFunc(s.Members, func(m Member) bool { return m.Name == name }) {
		return name + " is a node; `keepmesh events " + name + "` shows what happened there"
	}
	return "`keepmesh status` lists all instances"
}

// Explain prints who holds an instance and why, each node's priority, and what happens if the holder
// dies.
func (s *Status) Explain(w io.Writer, i *Instance) {
	i.writeHolder(w, s)
	fmt.Fprintf(w, "  addresses: %s\n", strings.Join(i.Addresses(), ", "))
	for _, p := range i.Places(s) {
		// As in "97 = 100 base - 3 (script:chk_nginx: exit 1)".
		sum := append([]string{fmt.Sprintf("%d = %d base", p.EffectivePriority, p.Priority)}, termTexts(p.Terms)...)
		fmt.Fprintf(w, "  %s  %s  %s%s", p.Node, p.State, strings.Join(sum, " "), either(p.Reason == "", "", "  ("+p.Reason+")"))
		if heard := heardText(&p); heard != "" {
			fmt.Fprintf(w, "   last heard by %s: %s", s.Node, heard)
		}
		fmt.Fprintln(w)
	}
	for _, r := range i.Routers {
		if len(s.Members) == 0 {
			fmt.Fprintf(w, "  %s  %s\n", r.Address, r.lastAdvert())
		} else {
			fmt.Fprintf(w, "  %s\n", r)
		}
	}
	for _, a := range i.SilentPeers {
		fmt.Fprintf(w, "  %s  unicast peer outside the mesh, not heard yet\n", a)
	}
	i.writePool(w, s)
	i.writeCloud(w, s)
	i.writeVerified(w, s)
	if f := &i.Fencing; f.Epoch > 0 {
		fmt.Fprintf(w, "Lease: granted to %s by a majority of the voters for another %.1f s, and renewed continuously (epoch %d).\n", i.Owner, float64(f.LeaseMS)/1000, f.Epoch)
	}
	i.writeConnections(w, s)
	if i.Fencing.Text != "" {
		fmt.Fprintf(w, "Verdict on %s: %s\n", s.Node, i.Fencing.Text)
	}
	for n := range s.Alarms {
		a := &s.Alarms[n]
		aboutLostQuorum := a.Kind == OfQuorum && a.Severity == Warning && !s.Quorum.Have
		if aboutLostQuorum || a.Instance == i.Name && a.Text != verdictAlarmText(i.Name, s.Node, i.Fencing.Text) {
			fmt.Fprintf(w, "! %s\n", a.Text)
		}
	}
	if outlook := i.outlook(s); outlook != "" {
		fmt.Fprintln(w, outlook)
	}
	for _, p := range i.Places(s) {
		for _, x := range s.Standstills {
			if x.Node == p.Node && x.MS >= notableStallMS {
				fmt.Fprintln(w, x.text(s.AsOf)+".")
			}
		}
	}
}

// writeVerified prints whether another node has reached the holder.
func (i *Instance) writeVerified(w io.Writer, s *Status) {
	switch v := i.Verified; {
	case v == nil || i.Cloud != nil:
	case v.By != "":
		fmt.Fprintf(w, "Verified: %s reached %s by ARP or neighbour discovery %s ago. No service was tested.\n", v.By, i.Owner, age(s.AsOf.Sub(v.At)))
	case v.Doubt != "":
		fmt.Fprintf(w, "Not verified: %s.\n", v.Doubt)
	case !v.At.IsZero():
		fmt.Fprintf(w, "Not verified now: another node reached it %s ago, but none can check again. The others are unreachable or in FAULT.\n", age(s.AsOf.Sub(v.At)))
	default:
		fmt.Fprintf(w, "Not verified: no other node has reached it by ARP or neighbour discovery yet.\n")
	}
}

// writeHolder prints who holds the instance.
func (i *Instance) writeHolder(w io.Writer, s *Status) {
	switch {
	case i.Doubt != "":
		fmt.Fprintf(w, "%s: holder uncertain. %s.\n", i.Name, i.Doubt)
	case len(i.Owners) > 1:
		fmt.Fprintf(w, "%s is held by %s at once.\n", i.Name, strings.Join(i.Owners, " and "))
	case i.Owner != "":
		fmt.Fprintf(w, "%s holds %s.\n", i.Owner, i.Name)
		if i.OwnerReason != "" {
			fmt.Fprintf(w, "It took over%s: %s.\n", either(i.OwnerSince.IsZero(), "", " "+age(s.AsOf.Sub(i.OwnerSince))+" ago"), i.cause())
		}
	case i.Master != "" && len(s.Members) == 0:
		fmt.Fprintf(w, "%s holds %s.\n", i.Master, i.Name)
	case i.Master != "":
		fmt.Fprintf(w, "%s holds %s; it is not a member of this mesh.\n", i.Master, i.Name)
	case i.Held == ByUnknown:
		fmt.Fprintf(w, "%s: holder unknown.\n", i.Name)
	default:
		fmt.Fprintf(w, "nobody holds %s.\n", i.Name)
	}
}

func heardText(p *Peer) string {
	var parts []string
	if p.HeardMS != nil {
		parts = append(parts, "VRRP "+age(time.Duration(*p.HeardMS)*time.Millisecond)+" ago")
	}
	if p.MeshHeardMS != nil {
		parts = append(parts, "mesh "+age(time.Duration(*p.MeshHeardMS)*time.Millisecond)+" ago")
	}
	return strings.Join(parts, ", ")
}

// builtinTracker reports whether the daemon itself uses a tracker to keep an instance from holding,
// and for which instance. The ID of such a tracker means nothing to an operator; its cause says all.
func builtinTracker(id string) (instance string, ok bool) {
	kind, instance, _ := strings.Cut(id, ":")
	return instance, slices.Contains([]string{"mute", "mesh", "kernel", "config"}, kind)
}

// plainReason says why an instance is in its state, without the IDs of built-in trackers.
func plainReason(i *ipc.InstanceStatus) string {
	cause := causeOf(i)
	instance, builtin := builtinTracker(cause.Tracker)
	switch {
	case cause.Code != reasoncode.TrackerFailed || !builtin || cause.Detail == "":
		return i.Reason
	case instance == i.Name:
		return cause.Detail
	}
	return instance + " of its sync group is down: " + cause.Detail
}

func termTexts(terms []ipc.Term) []string {
	var out []string
	for _, t := range terms {
		cause := either(t.Cause == "", "", ": "+t.Cause)
		_, builtin := builtinTracker(t.Tracker)
		switch {
		case t.Fault && builtin && t.Cause != "":
			out = append(out, "[FAULT"+cause+"]")
		case t.Fault:
			out = append(out, fmt.Sprintf("[FAULT by %s%s]", t.Tracker, cause))
		case t.Amount < 0:
			out = append(out, fmt.Sprintf("- %d (%s%s)", -t.Amount, t.Tracker, cause))
		case t.Amount > 0:
			out = append(out, fmt.Sprintf("+ %d (%s%s)", t.Amount, t.Tracker, cause))
		}
	}
	return out
}

func (i *Instance) writeCloud(w io.Writer, s *Status) {
	c := i.Cloud
	if c == nil {
		return
	}
	for _, p := range c.Places {
		at := p.At
		switch {
		case p.Here:
			at += " (the holder)"
		case at == "":
			at = "no machine"
		}
		fmt.Fprintf(w, "Provider: %s routes %s to %s (checked %s ago).\n", c.Provider, p.Address, at, age(s.AsOf.Sub(c.Read)))
	}
	if len(c.Places) == 0 {
		fmt.Fprintf(w, "Provider: %s has not reported the location of the addresses yet.\n", c.Provider)
	}
	if c.Moving != "" {
		fmt.Fprintf(w, "Provider: the addresses are being moved to %s.\n", c.Moving)
	}
	if c.Trouble != "" {
		fmt.Fprintf(w, "Provider: requests to %s fail (%s).\n", c.Provider, c.Trouble)
	}
	if c.Left {
		fmt.Fprintln(w, "Provider: another client keeps moving the addresses away, so keepmesh has stopped moving them back.")
	}
}
