package connreset

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/connreset/connlist"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

const (
	updatePath = "/v1/node/connections"
	fetchPath  = "/v1/node/connectionlists"

	// backupCount is how many of the backups get a copy of each list.
	backupCount = 2
	callTimeout = 2 * time.Second
)

type updateRequest struct {
	From string `json:"from"`
	connlist.Update
}

type fetchRequest struct {
	Addresses []connlist.Address `json:"addresses"`
}

type fetchReply struct {
	Lists []connlist.List `json:"lists"`
}

// PeerRoutes adds the routes that other members call. Operators have no access to the lists.
func (s *Service) PeerRoutes(mux *http.ServeMux) {
	mux.HandleFunc("POST "+updatePath, func(w http.ResponseWriter, r *http.Request) {
		var request updateRequest
		if !host.ReadLenient(w, r, &request) {
			return
		}
		if !slices.ContainsFunc(s.host.Members(), func(n mesh.Node) bool { return n.Name == request.From }) {
			host.Refuse(w, http.StatusConflict, host.Errorf(http.StatusConflict, "%q is not a known member yet", request.From))
			return
		}
		var reply connlist.Reply
		s.update(func() { reply = s.ledger.Receive(s.now(), request.From, &request.Update) })
		host.ReplyCompact(w, http.StatusOK, reply)
	})
	mux.HandleFunc("POST "+fetchPath, func(w http.ResponseWriter, r *http.Request) {
		var request fetchRequest
		if !host.ReadLenient(w, r, &request) {
			return
		}
		s.mu.Lock()
		reply := fetchReply{s.ledger.Known(request.Addresses)}
		s.mu.Unlock()
		host.ReplyCompact(w, http.StatusOK, reply)
	})
}

func (s *Service) call(node, path string, request, reply any) error {
	ctx, cancel := context.WithTimeout(s.ctx, callTimeout)
	defer cancel()
	err := s.host.Call(ctx, node, path, request, reply)
	if err != nil {
		s.opt.Log.Debug("cannot exchange connection lists", "node", node, "err", err)
	}
	return err
}

func (s *Service) send(send connlist.Send) {
	var reply connlist.Reply
	err := s.call(send.To, updatePath, updateRequest{s.opt.Node(), *send.Update}, &reply)
	s.update(func() {
		if err != nil {
			s.ledger.Failed(s.now(), send.To)
		} else {
			s.ledger.Delivered(s.now(), send.To, reply)
		}
	})
}

// fetch asks the nodes that are most likely to have the lists of the addresses.
func (s *Service) fetch(keys []connlist.Address) {
	routers, byNode := routersOf(s.host.Members()), map[string][]connlist.Address{}
	s.mu.Lock()
	for _, key := range keys {
		if a := s.addresses[key]; a != nil {
			peers := routers.peers(a.instances[0])
			for _, p := range peers[:min(len(peers), host.MaxFanOut)] {
				byNode[p.node.Name] = append(byNode[p.node.Name], key)
			}
		}
	}
	s.mu.Unlock()
	for node, addresses := range byNode {
		go func() {
			var reply fetchReply
			if s.call(node, fetchPath, fetchRequest{addresses}, &reply) == nil {
				s.update(func() { s.ledger.Fetched(s.now(), reply.Lists) })
			}
		}()
	}
}

// peer is an instance on another node, as gossip has it.
type peer struct {
	node *mesh.Node
	*mesh.Instance
}

func (p peer) isMaster() bool { return ipc.RouterState(p.State) == ipc.Master }

// routers has the other nodes' instances by family and VRID.
type routers map[[2]int][]peer

func routersOf(members []mesh.Node) routers {
	out := routers{}
	for n := range xslices.Refs(members) {
		for x := range xslices.Refs(n.Digest.Instances) {
			key := [2]int{x.Family, x.VRID}
			out[key] = append(out[key], peer{n, x})
		}
	}
	return out
}

// peers returns the other nodes of an instance's virtual router: those that are alive first, then by
// effective priority.
func (r routers) peers(i *instance) (out []peer) {
	for _, p := range r[[2]int{i.Family, i.VRID}] {
		if p.Name == i.Instance || i.hasAnyOf(p.VIPs) {
			out = append(out, p)
		}
	}
	suspect := func(p peer) int {
		if p.node.Status == mesh.Alive {
			return 0
		}
		return 1
	}
	slices.SortFunc(out, func(a, b peer) int {
		// Between equal priorities the higher address wins (RFC 9568 section 6.4.3).
		return cmp.Or(suspect(a)-suspect(b), b.Effective-a.Effective, b.Source.Compare(a.Source), cmp.Compare(a.node.Name, b.node.Name))
	})
	return out
}

// hasAnyOf reports whether the instance has one of the prefixes' addresses, not counting those that
// are on several interfaces.
func (i *instance) hasAnyOf(prefixes []string) bool {
	for _, p := range ipc.ParsePrefixes(prefixes) {
		if slices.ContainsFunc(i.addresses, func(a *address) bool { return a.key == connlist.Address{IP: p.Addr()} }) {
			return true
		}
	}
	return false
}

// recipients returns the nodes that get an instance's lists: the next backups in line, and any other
// holder.
func recipients(peers []peer) (nodes []string) {
	backups := 0
	for _, p := range peers {
		if p.IsBackup() && backups < backupCount {
			backups++
		} else if !p.isMaster() {
			continue
		}
		nodes = append(nodes, p.node.Name)
	}
	return nodes
}

// chooseBackups updates who gets the lists, and looks for successors in the gossip.
func (s *Service) chooseBackups() {
	routers := routersOf(s.host.Members())
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range s.instances {
		if !slices.ContainsFunc(i.addresses, func(a *address) bool { return s.ledger.Has(a.key) }) {
			continue
		}
		peers := routers.peers(i)
		nodes := recipients(peers)
		if !slices.ContainsFunc(peers, peer.IsBackup) {
			i.aloneAt = s.now()
		}
		for _, a := range i.addresses {
			if a.instances[0] == i {
				s.ledger.SetBackups(a.key, nodes)
			}
		}
		// The gossip of a dead predecessor says MASTER too, but since before this node took over.
		isSuccessor := func(p peer) bool { return p.isMaster() && p.node.Status == mesh.Alive && p.Since.After(i.gainedAt) }
		if slices.ContainsFunc(peers, isSuccessor) {
			s.succeeded(i)
		}
	}
}

// spareOrphans keeps the sockets of the instances that no router will take over after a stop.
func (s *Service) spareOrphans() {
	if !s.opt.Clustered() {
		return // any router may be a backup
	}
	routers := routersOf(s.host.Members())
	mayTakeOver := func(p peer) bool { return p.node.Status == mesh.Alive && (p.IsBackup() || p.isMaster()) }
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range s.instances {
		if i.hasOutsider || slices.ContainsFunc(routers.peers(i), mayTakeOver) {
			continue
		}
		for _, a := range i.addresses {
			s.ledger.Spare(a.key)
		}
	}
}

// hasOutsider reports whether a router has advertised an instance on the LAN, but never on the peer link.
func hasOutsider(x *ipc.InstanceStatus) bool {
	return slices.ContainsFunc(x.Heard, func(onLAN ipc.Heard) bool {
		isCopy := func(h ipc.Heard) bool { return h.Node != "" && h.Source == onLAN.Source }
		return !onLAN.Foreign && !slices.ContainsFunc(x.Heard, isCopy)
	})
}

// memberReturned lets a holder that gossip had given up get the lists of the addresses that this node
// has lost to it.
func (s *Service) memberReturned(*mesh.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.addresses {
		if s.ledger.IsLost(key) {
			s.lost.Ring()
			return
		}
	}
}

func (s *Service) succeeded(i *instance) {
	for _, a := range i.addresses {
		if s.ledger.AwaitsSuccessor(a.key) {
			s.ledger.Succeeded(s.now(), a.key)
			s.wake.Ring()
		}
	}
}

// advertSlack allows for the advert that caused a loss, which arrives just before it.
const advertSlack = 20 * time.Millisecond

// hearsMaster reports whether another router has advertised an instance since its loss.
func hearsMaster(x *ipc.InstanceStatus, sinceLoss time.Duration) bool {
	return slices.ContainsFunc(x.Heard, func(h ipc.Heard) bool {
		return h.Priority > 0 && !h.Foreign && time.Duration(h.AgeMS)*time.Millisecond-advertSlack <= sinceLoss
	})
}

// The pause between two searches for a successor doubles between these bounds.
const minSearchPause, maxSearchPause = 10 * time.Millisecond, 250 * time.Millisecond

// findSuccessors polls the adverts and the gossip after a loss, until every lost address has a
// successor or its sockets are closed anyway.
func (s *Service) findSuccessors() {
	var until time.Time
	var pause time.Duration
	var again <-chan time.Time
	for {
		select {
		case <-s.lost:
			until, pause = time.Now().Add(connlist.CloseTimeout), 0
		case <-again:
		case <-s.ctx.Done():
			return
		}
		ctx, cancel := context.WithTimeout(s.ctx, maxSearchPause)
		_, _ = s.host.Snapshot(ctx) // it reaches Observe; without it, gossip and the timeout remain
		cancel()
		s.chooseBackups()
		s.wake.Ring()
		pause = backoff.Next(pause, minSearchPause, maxSearchPause)
		again = nil
		if s.awaitsSuccessor() && time.Now().Before(until) {
			again = time.After(pause)
		}
	}
}

func (s *Service) awaitsSuccessor() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.addresses {
		if s.ledger.AwaitsSuccessor(key) {
			return true
		}
	}
	return false
}
