package fencing

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
)

// sendReleased tells the members that this node has removed the instance's addresses. If this node
// was cut off, a new master learns from it that ARP caches may point to the wrong host. The nonce
// is the time since this node ran its MASTER scripts.
func (sh *shared) sendReleased(in *instance) {
	if sh.link.IsOpen() && in.veto != nil {
		sh.broadcastReleased(in, in.release.Age(sh.loop.Now()))
	}
}

// sendMessage sends the message that an action of the veto machine asks for.
func (sh *shared) sendMessage(in *instance, action veto.Action) {
	link, port := sh.link, in.settings.UDPPort
	switch a := action.(type) {
	case *veto.Ask:
		for _, to := range a.To {
			_ = link.SendQuery(link.Peer(to), port, in.tag, a.Nonce, a.About)
		}
	case *veto.SendAnswer:
		_ = link.SendAnswer(link.Peer(a.To), port, in.tag, a.Answer)
	case *veto.SendUnheard:
		for _, host := range a.Reaches {
			_ = link.SendSeen(link.Peer(a.To), port, in.tag, a.Nonce, wire.Seen{Outcome: veto.Answered, Address: host})
		}
		_ = link.Send(link.Peer(a.To), port, wire.TypeUnheard, in.tag, a.Nonce)
	case *veto.SendYield:
		_ = link.Send(link.Peer(a.To), port, wire.TypeYield, in.tag, a.Nonce)
	case *veto.SendDecline:
		_ = link.Send(link.Peer(a.To), port, wire.TypeDecline, in.tag, a.Nonce)
	case *veto.SendApart:
		_ = link.SendSeen(link.Peer(a.To), port, in.tag, a.Nonce, wire.Seen{Outcome: veto.Silent, Address: a.Host})
	}
}

// broadcastReleased sends a Released message with this age to all members that have instances.
func (sh *shared) broadcastReleased(in *instance, age time.Duration) {
	for _, p := range sh.link.Routers() {
		_ = sh.link.Send(p, in.settings.UDPPort, wire.TypeReleased, in.tag, uint64(age))
	}
}
