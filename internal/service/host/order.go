package host

import "fmt"

// Predecessor is a service that must be earlier in the process's list. It gets each event first,
// and is stopped later.
type Predecessor struct {
	Name   string
	Reason string // completes "because ..."
}

// The names of the services that others must follow.
const (
	CloudService         = "clouds"
	GraceService         = "grace"
	GraceStatesService   = "states for the grace"
	NotifyService        = "notify scripts"
	TrackerService       = "trackers"
	LoadBalancingService = "load balancing"
	PoolService          = "pools"
	PreemptionService    = "preemption"
	SyncGroupService     = "sync groups"
	LANService           = "LAN and MTU probes"
)

// CheckOrder returns an error unless the services have distinct names, and each follows those in its After.
func CheckOrder(list []Service) error {
	isEarlier := map[string]bool{}
	for n := range list {
		s := &list[n]
		if isEarlier[s.Name] {
			return fmt.Errorf("two services have the name %q", s.Name)
		}
		for _, first := range s.After {
			if first.Reason == "" {
				return fmt.Errorf("the service %q gives no reason for running after %q", s.Name, first.Name)
			}
			if !isEarlier[first.Name] {
				return fmt.Errorf("the service %q must run after %q, because %s; put that one earlier in the list", s.Name, first.Name, first.Reason)
			}
		}
		isEarlier[s.Name] = true
	}
	return nil
}
