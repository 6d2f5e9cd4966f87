package lvs

import "slices"

// A draining server stays in the table with weight 0. Most schedulers skip such a server, but the
// hashing ones refuse the clients that hash to it (net/netfilter/ipvs/ip_vs_{sh,mh,dh}.c). Their
// services therefore change while a server drains: before its weight drops, and back after its
// weight has returned.

// duringDrain returns the service with a scheduler that skips servers of weight 0, or s itself if
// it has one.
func (s *Service) duringDrain() *Service {
	if s.skipsZeroWeight() {
		return s
	}
	changed := *s
	if s.Scheduler == "dh" {
		changed.Scheduler = "lblc" // dh has no fallback; lblc also keeps each destination on one server
	} else {
		changed.Flags |= SHFallback // the same bit as MHFallback
	}
	return &changed
}

// skipsZeroWeight reports whether the scheduler gives the clients of a server with weight 0 to
// another server.
func (s *Service) skipsZeroWeight() bool {
	switch s.Scheduler {
	case "sh", "mh":
		return s.Flags&SHFallback != 0
	case "dh":
		return false
	}
	return true
}

// needsFallback reports whether the virtual server's services must be in their duringDrain form.
func (v *virtual) needsFallback() bool {
	return !v.services[0].skipsZeroWeight() && slices.ContainsFunc(v.reals, func(r realState) bool { return r.draining })
}

// moveFallback changes the services for a drain, or back. See move.
func (v *virtual) moveFallback(on bool, first, last []Op) (firsts, lasts []Op) {
	for _, s := range v.services {
		if on {
			first = append(first, Op{Kind: OpSetService, Service: s.duringDrain()})
		} else {
			last = append(last, Op{Kind: OpSetService, Service: s})
		}
	}
	return first, last
}

// endFallbacksLast moves the operations that end a fallback behind those that restore weights.
func endFallbacksLast(ops []Op) []Op {
	var first, last []Op
	for _, op := range ops {
		if op.Kind == OpSetService && !op.Service.skipsZeroWeight() {
			last = append(last, op)
		} else {
			first = append(first, op)
		}
	}
	return append(first, last...)
}
