package effects

import (
	"slices"

	"github.com/keepmesh/keepmesh/config"
)

// ChangesTracking reports whether a push changes a check, or anything else that an address of a node tracks.
func ChangesTracking(routers []Router) bool {
	return slices.ContainsFunc(routers, func(r Router) bool {
		return r.Keeps == Reached && r.Now != nil && r.Next != nil && len(config.Diff(tracking(r.Now, r.Next), tracking(r.Next, r.Now))) > 0
	})
}

// tracking returns the part of a configuration that can put an address into FAULT. It omits the instances
// that share no address with the other configuration.
func tracking(c, other *config.Config) *config.Config {
	out := &config.Config{Scripts: c.Scripts, TrackFiles: c.TrackFiles, TrackProcesses: c.TrackProcesses, BFDs: c.BFDs, SyncGroups: c.SyncGroups}
	out.Global.ScriptUser = c.Global.ScriptUser
	known := locations(other)
	for _, i := range c.Instances {
		part := &config.Instance{
			Name: i.Name, Interface: i.Interface, DontTrackPrimary: i.DontTrackPrimary, Tracking: i.Tracking,
			UnicastSrcIP: i.UnicastSrcIP, McastSrcIP: i.McastSrcIP, TrackSrcIP: i.TrackSrcIP,
		}
		isShared := i.SyncGroup != "" // any member can take its group to FAULT
		for _, a := range i.Addresses() {
			isShared = isShared || known[a.Prefix.Addr()] != (location{})
			if a.Dev != "" && a.Dev != i.Interface { // that interface is tracked too
				part.VIPs = append(part.VIPs, *a)
			}
		}
		if isShared {
			out.Instances = append(out.Instances, part)
		}
	}
	return out
}
