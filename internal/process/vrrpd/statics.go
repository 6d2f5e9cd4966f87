package vrrpd

import (
	"fmt"
	"log/slog"

	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// statics records why static addresses, routes and rules are missing.
type statics struct {
	log    *slog.Logger
	event  func(code reasoncode.Code, instance, text string)
	errors map[string]string
	// ofInstances holds the same for the objects of instances; see defects.
	ofInstances refusedObjects
}

func staticOwner(s *settings.Static) plan.Owner {
	return plan.Owner{ID: plan.Static, Addresses: s.Addresses, Routes: s.Routes, Rules: s.Rules, Loose: plan.Places(s.Loose)}
}

// addStatics adds all static objects of a new configuration.
func (p *process) addStatics() {
	p.statics.errors = map[string]string{}
	p.forgetRemovedObjects()
	p.apply(p.planner.Hold(plan.Static))
	p.reportStatics()
}

// note records the result of adding an object, and reports a new error for a static one.
func (s *statics) note(of plan.ID, what string, x fmt.Stringer, err error) {
	if of != plan.Static {
		s.ofInstances.note(of, what, x, err)
		return
	}
	key := what + " " + x.String()
	if err == nil {
		delete(s.errors, key)
		return
	}
	if s.errors[key] != err.Error() {
		s.errors[key] = err.Error()
		s.log.Error("the kernel refused a static address, route or rule", "err", err)
		s.event(reasoncode.KernelRejected, "", "the kernel refused a static address, route or rule: "+err.Error())
	}
}

// reportStatics updates the tracker of each static track_group.
func (p *process) reportStatics() {
	for n := range p.cfg.Static.Groups {
		g := &p.cfg.Static.Groups[n]
		p.track("static:"+g.Name, p.statics.fault(&p.cfg.Static, g, p.linkFault))
	}
}

// fault names the first missing part of a track_group, or returns "".
func (s *statics) fault(of *settings.Static, g *settings.StaticGroup, linkFault func(dev string) string) string {
	for _, dev := range g.Devs {
		if reason := linkFault(dev); reason != "" {
			return reason
		}
	}
	var first string
	check := func(what string, x fmt.Stringer) {
		if text := s.errors[what+" "+x.String()]; text != "" && first == "" {
			first = "a static " + what + " is missing: " + text
		}
	}
	for _, n := range g.Of.Addresses {
		check("address", of.Addresses[n])
	}
	for _, n := range g.Of.Routes {
		check("route", of.Routes[n])
	}
	for _, n := range g.Of.Rules {
		check("rule", of.Rules[n])
	}
	return first
}
