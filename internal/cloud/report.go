package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// Report returns an instance's state at its provider, or nil if it has none.
func (s *Service) Report(instance string) *ipc.Cloud {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.unitOf(instance)
	if u == nil {
		return nil
	}
	v, now := u.machine.View(), s.now()
	out := &ipc.Cloud{Moves: u.done, Failures: u.failed, Left: v.Left}
	if v.Read > 0 {
		out.Read = time.Now().Add(v.Read - now)
	}
	for _, p := range u.parts {
		if p.Instance.Instance != instance {
			continue
		}
		out.Provider, out.Ready = p.backend.kind, (out.Provider == "" || out.Ready) && p.backend.tried && p.backend.err == nil
		if p.backend.err != nil {
			out.Trouble = p.backend.err.Error()
		}
	}
	if err := u.unfit(); err != nil {
		out.Unfit = err.Error()
		out.Trouble = cmp.Or(out.Trouble, out.Unfit)
	}
	if v.Err != nil {
		out.Trouble, out.Since = v.Err.Error(), time.Now().Add(v.Since-now)
	}
	if v.Moving != "" {
		out.Moving = s.displayName(v.Moving)
	}
	last := u.machine.Confirmed()
	for _, p := range v.Places {
		if !p.Known && last.At != "" && last.At != here { // the location outlasts a term and a failing API
			p.Known, p.At = true, last.At
			out.Read = time.Now().Add(last.When - now)
		}
		if k := u.partOf(p.Address); u.parts[k].Instance.Instance == instance && p.Known {
			out.Places = append(out.Places, ipc.CloudPlace{Address: u.label(p.Address), At: s.displayName(p.At), Here: p.At == here})
		}
	}
	return out
}

// IsUnconfirmed reports whether an instance that is MASTER here lacks any evidence that its addresses have
// arrived.
func (s *Service) IsUnconfirmed(instance string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.unitOf(instance)
	if u == nil {
		return false
	}
	isTakingOver := u.seen && !u.holds // the Machine does not know of it yet
	return u.machine.View().Unconfirmed || (isTakingOver && u.machine.Confirmed().At != here)
}

// displayName returns the name of a node or a foreign machine, and "" for no target.
func (s *Service) displayName(t provider.Target) string {
	if t == here {
		return s.node
	}
	return strings.TrimPrefix(string(t), "/")
}

// alarm returns the unit's alarm key. Alarms are cleared by prefix, so the quotes keep it from
// matching a longer name.
func (u *unit) alarm() string { return fmt.Sprintf("cloud %q", u.name) }

const alarmDelay = 5 * time.Second // how long a problem lasts before status reports it

// unfit is like unable, but leaves out an API that has only just failed to reply.
func (u *unit) unfit() error {
	for _, p := range u.parts {
		if p.backend.err != nil && time.Since(p.backend.since) > alarmDelay {
			return p.backend.err
		}
		if err := p.unfit(); err != nil {
			return err
		}
	}
	return u.refusal()
}

// ownIDError returns why this node's ID at a provider is unknown, or nil.
func (u *unit) ownIDError() (err error) {
	for _, p := range u.parts {
		if p.backend.self == "" && p.backend.err != nil {
			err = p.backend.err
		}
	}
	return err
}

// updateAlarm raises an alarm for as long as clients may not reach the holder.
func (s *Service) updateAlarm(u *unit, now time.Duration) {
	v := u.machine.View()
	text, severity := "", status.KindOf(status.OfCloud).Severity
	elsewhere := s.assignedElsewhere(u)
	nameless := u.ownIDError()
	unready, retryHint := u.unfit(), ""
	if unready != nil && errors.Is(unready, u.denied) {
		retryHint = ". After fixing that, run keepmesh reload on the affected node to retry"
	}
	twin, name := u.twin()
	switch {
	case twin != "":
		text, severity = fmt.Sprintf("%s and this node both have the provider ID %s, so %s always moves to the same one. Fix what "+
			"the cloud_address program prints for self", twin, name, u.name), status.Critical
	case !u.holds && unready != nil:
		text = u.name + " cannot be moved to this node, which is now the last choice: " + advice(unready) + retryHint
	case !u.holds:
	case nameless != nil && u.machine.Confirmed().At != here:
		text, severity = u.name+" is held here, but cannot be moved here because this node's ID at the provider is unknown: "+advice(nameless)+"; the address may be unreachable", status.Critical
	case v.Left:
		text, severity = u.name+" is held here, and "+elsewhere+", which keeps taking it, so it is left there. Find out what moves it; this node takes it back after a keepmesh maintenance", status.Critical
	case v.Err != nil && now-v.Since > alarmDelay:
		text = u.name + " is held here, but the provider returns errors: " + advice(v.Err)
		last := u.machine.Confirmed()
		if elsewhere != "" || last.At != here {
			severity = status.Critical
		}
		if elsewhere != "" || v.Unconfirmed || last.At != here {
			text += "; the address may be unreachable"
		}
	case v.Away > 0 && now-v.Away > alarmDelay && elsewhere != "":
		text = u.name + " is held here, and " + elsewhere + "; clients do not reach this node. If that machine is down, assign the address " +
			"to this node at the provider"
	case !v.Seen && elsewhere == "" && now-v.Held > 2*alarmDelay:
		if text = u.name + " is held here, but the provider does not confirm that it is assigned here"; v.Moving != "" {
			text = u.name + " is held here, but the provider is still moving it"
		}
		text += "; the address may be unreachable"
	case v.Kept != nil:
		text = fmt.Sprintf("%s should move to %s, but stays here for now: %s", u.name, v.Better, advice(v.Kept))
	case unready != nil:
		text = u.name + " is held here, but this node could neither hand it over nor take it back: " + advice(unready)
	}
	if text == u.alarmed {
		return
	}
	if u.alarmed = text; text == "" {
		s.host.Alarm(u.alarm(), nil)
		return
	}
	instance := u.parts[0].Instance.Instance
	s.host.Alarm(u.alarm(), new(status.NewAlarm(status.OfCloud, text).
		As(severity).
		WithInstance(instance).
		WithTry(status.Try(status.OfHolder, "INSTANCE", instance)).
		WithTime(time.Now())))
}

// assignedElsewhere describes an address of u that the provider has at another node, or returns "".
func (s *Service) assignedElsewhere(u *unit) string {
	elsewhere := ""
	for _, p := range u.machine.View().Places {
		if p.Known && p.At != here {
			elsewhere = fmt.Sprintf("the provider has %s at %s", u.label(p.Address), cmp.Or(s.displayName(p.At), "nobody"))
		}
	}
	return elsewhere
}

// withAdvice returns an error's text with advice on how to fix it.
func advice(err error) string {
	e, ok := errors.AsType[*provider.Error](err)
	if !ok {
		return err.Error()
	}
	switch e.Kind {
	case provider.Denied:
		return e.Error() + " (grant that permission to the node's role or token)"
	case provider.Misplaced:
		return e.Error() + " (check the region, the project and the address)"
	case provider.Unreached, provider.Uncertain, provider.Throttled, provider.Busy, provider.Expired, provider.Refused:
	}
	return e.Error()
}

// Probe runs the checks that move nothing. wrong lists what would keep addresses from this node,
// and open what only a real move can show.
func (s *Service) Probe(ctx context.Context) (wrong, open []string) {
	var backends []call
	s.mu.Lock()
	for _, u := range s.units {
		for _, p := range u.parts {
			at := slices.IndexFunc(backends, func(c call) bool { return c.backend == p.backend })
			if at < 0 {
				at, backends = len(backends), append(backends, call{backend: p.backend})
			}
			backends[at].addresses = append(backends[at].addresses, p.Addresses...)
			for _, text := range p.Conflicts {
				if !slices.Contains(wrong, text) {
					wrong = append(wrong, text)
				}
			}
		}
		if u.moveErr == nil || provider.As(u.moveErr, true).Kind != provider.Denied {
			continue
		}
		if text := u.name + " could not be moved the last time: " + advice(u.moveErr); u.machine.View().Err != nil || u.refusal() != nil {
			wrong = append(wrong, text)
		} else {
			open = append(open, text) // it may have been fixed since
		}
	}
	s.mu.Unlock()
	for _, c := range host.Parallel(backends, func(c call) call { return s.probe(ctx, c) }) {
		if c.err != nil {
			wrong = append(wrong, fmt.Sprintf("it cannot query %s for the location of its addresses: %s", c.backend.kind, advice(provider.As(c.err, false))))
		}
		for _, f := range c.tested {
			text := c.backend.kind + ": " + f.Words
			if f.Subject != "" {
				text = c.backend.kind + ", " + f.Subject + ": " + f.Words
			}
			switch f.State {
			case provider.Bad:
				wrong = append(wrong, text)
			case provider.Untestable:
				open = append(open, text)
			case provider.Good:
			}
		}
	}
	return wrong, open
}

// probe checks one backend. It stops if a read fails, since every other check would too.
func (s *Service) probe(ctx context.Context, c call) call {
	if c = s.readBy(ctx, c); c.err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		if w := c.backend; ctx.Err() != nil && w.of.Command != nil && w.tried && w.err == nil {
			c.err, c.tested = nil, []provider.Finding{{State: provider.Untestable, Words: "the program is too slow for preflight, but its last regular check passed"}}
		}
		return c
	}
	advice := "check the region, the project and the address"
	if cmd := c.backend.of.Command; cmd != nil {
		advice = "`" + cmd.Line + " read ADDRESS` must print a line with the address and the node that has it"
	}
	for _, a := range c.addresses {
		if !slices.ContainsFunc(c.found, func(p provider.Place) bool { return p.Address == a && p.Known }) {
			c.tested = append(c.tested, provider.Finding{State: provider.Bad, Subject: a.String(), Words: "it does not report where this address is: " + advice})
		}
	}
	c.err = s.withProvider(c.backend, func(p provider.Provider) error {
		if can, ok := p.(provider.Prober); ok {
			c.tested = append(c.tested, can.Probe(ctx, c.addresses)...)
		} else {
			c.tested = append(c.tested, provider.Finding{State: provider.Untestable, Words: "only a real move shows whether addresses can be moved"})
		}
		return nil
	})
	return c
}
