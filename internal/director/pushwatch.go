package director

import (
	"context"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// FailingChecks returns a function that names, for a push, what fails and which checks of real servers
// have no result yet. It caches its result, which is expensive with tens of thousands of servers.
func (s *Service) FailingChecks() func(ctx context.Context, push string) (failing, pending []string) {
	var mu sync.Mutex
	var until time.Time
	var watch *pushWatch
	var failing, pending []string
	return func(ctx context.Context, push string) ([]string, []string) {
		mu.Lock()
		defer mu.Unlock()
		began := time.Now()
		isNewPush := watch == nil || (push != "" && push != watch.push)
		if !isNewPush && began.Before(until) {
			return failing, pending
		}
		var servers []status.VirtualServer
		if b := s.Balancer(); b != nil {
			servers = b.Status(ctx).VirtualServers
		}
		if isNewPush {
			watch = newPushWatch(push, began, servers)
		}
		failing, pending = watch.judge(servers)
		until = time.Now().Add(max(time.Second/2, 20*time.Since(began)))
		return failing, pending
	}
}

// pushWatch compares a node's virtual servers with their state at the start of a push. Each node does
// that itself, so the result depends neither on the leader's release nor on a change of the leader.
type pushWatch struct {
	push    string
	began   time.Time
	before  map[string]upVirtual // the virtual servers that were up, by name
	drained map[server]bool      // at any time since began
}

// server identifies a real server in a virtual server.
type server struct{ virtual, real string }

// upVirtual is a virtual server that has its quorum.
type upVirtual struct {
	minWeight int
	weights   map[string]int // of the real servers that take clients, by name
}

func newPushWatch(push string, now time.Time, servers []status.VirtualServer) *pushWatch {
	w := &pushWatch{push: push, began: now, before: map[string]upVirtual{}, drained: map[server]bool{}}
	for v := range xslices.Refs(servers) {
		if v.State != status.HealthUp || v.Suspended {
			continue
		}
		up := upVirtual{minWeight: minWeight(v), weights: map[string]int{}}
		for r := range xslices.Refs(v.RealServers) {
			if r.TakesClients() {
				up.weights[r.Name] = r.EffectiveWeight
			}
		}
		w.before[v.Name] = up
	}
	return w
}

// minWeight returns the live weight below which a virtual server goes down.
func minWeight(v *status.VirtualServer) int { return max(1, v.Quorum-v.Hysteresis) }

// judge returns the failing checks together with the virtual servers that have gone down, and the
// pending checks.
func (w *pushWatch) judge(servers []status.VirtualServer) (failing, pending []string) {
	for v := range xslices.Refs(servers) {
		for r := range xslices.Refs(v.RealServers) {
			key := server{v.Name, r.Name}
			if r.Drain != nil || r.Undrained.After(w.began) {
				w.drained[key] = true
			}
			for x := range xslices.Refs(r.Checks) {
				if !w.drained[key] && (x.State == status.HealthDown || x.AwaitsFirstRun) {
					list := phrase.Either(x.IsAssumed, &pending, &failing)
					*list = append(*list, x.Kind+" of "+r.Name+" in "+v.Name)
				}
			}
		}
		if w.hasGoneDown(v) {
			failing = append(failing, "virtual server "+v.Name)
		}
	}
	return failing, pending
}

// hasGoneDown reports whether a virtual server that was up has lost its quorum or its last server, and
// no drain explains that.
func (w *pushWatch) hasGoneDown(v *status.VirtualServer) bool {
	was, wasUp := w.before[v.Name]
	if !wasUp || v.Suspended {
		return false
	}
	before := 0 // without the servers that have been drained
	for name, weight := range was.weights {
		if !w.drained[server{v.Name, name}] {
			before += weight
		}
	}
	now, absent := 0, 0 // absent is the weight that drains may have cost
	for r := range xslices.Refs(v.RealServers) {
		switch {
		case r.Alive && r.Drain == nil:
			now += r.EffectiveWeight
		case w.drained[server{v.Name, r.Name}]:
			absent += r.Weight
		case r.AwaitsChecks(): // the push waits for their results
			now += r.Weight
		}
	}
	lostLastServer := before > 0 && now == 0
	lostQuorum := before >= was.minWeight && now < minWeight(v)
	isDownAnyway := v.State == status.HealthDown && now+absent < minWeight(v)
	return lostLastServer || lostQuorum || isDownAnyway
}
