package vrrpd

import (
	"fmt"
	"maps"
	"slices"

	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/vrrp"
)

// maxDefects bounds the list in a snapshot, which must fit into one message.
const maxDefects = 10

// refusedObject is an address, route or rule of an instance.
type refusedObject struct {
	of   plan.ID
	name string // such as "route 10.1.0.0/16 via 10.0.0.1"
}

// refusedObjects holds the kernel's error for each object whose last addition failed.
type refusedObjects map[refusedObject]string

func (r *refusedObjects) note(of plan.ID, what string, x fmt.Stringer, err error) {
	if err == nil && len(*r) == 0 {
		return // the usual case, which must not slow a takeover
	}
	key := refusedObject{of, what + " " + x.String()}
	if err == nil {
		delete(*r, key)
		return
	}
	if *r == nil {
		*r = refusedObjects{}
	}
	(*r)[key] = err.Error()
}

// forgetRemovedObjects drops the refusals of objects that the configuration no longer has.
func (p *process) forgetRemovedObjects() {
	configured, seen := map[refusedObject]bool{}, map[plan.ID]bool{}
	for key := range p.statics.ofInstances {
		i := p.lookup(vrrp.InstanceID(key.of))
		if i == nil || seen[key.of] {
			continue
		}
		seen[key.of] = true
		for _, x := range i.settings.Addresses() {
			configured[refusedObject{key.of, "address " + x.String()}] = true
		}
		for n := range i.settings.Routes {
			configured[refusedObject{key.of, "route " + i.settings.Routes[n].String()}] = true
		}
		for n := range i.settings.Rules {
			configured[refusedObject{key.of, "rule " + i.settings.Rules[n].String()}] = true
		}
	}
	maps.DeleteFunc(p.statics.ofInstances, func(key refusedObject, _ string) bool { return !configured[key] })
}

// defects lists the parts of the configuration that the kernel refuses, unless they put an
// instance into FAULT, which status shows anyway.
func (p *process) defects() (list []string) {
	for key, reason := range p.statics.ofInstances {
		if i := p.lookup(vrrp.InstanceID(key.of)); i != nil && i.holding {
			list = append(list, fmt.Sprintf("%s is MASTER without its %s: %s", i.cfg.Name, key.name, reason))
		}
	}
	for name, reason := range p.statics.errors {
		list = append(list, fmt.Sprintf("the static %s is missing: %s", name, reason))
	}
	if p.firewall.failure != "" {
		list = append(list, "the nftables rules for no_accept and virtual interfaces are missing: "+p.firewall.failure)
	}
	for _, err := range p.speaker.SocketErrors() {
		list = append(list, err.Error())
	}
	for name, reason := range p.bfd.causes {
		list = append(list, fmt.Sprintf("bfd_instance %s cannot receive: %s", name, reason))
	}
	slices.Sort(list)
	if more := len(list) - maxDefects; more > 0 {
		list = append(list[:maxDefects], fmt.Sprintf("the kernel refuses %d more parts of the configuration; see the log", more))
	}
	return list
}
