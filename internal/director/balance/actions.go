package balance

import (
	"fmt"
	"net/netip"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/notify"
	"github.com/keepmesh/keepmesh/internal/notify/mail"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// changed passes a checker's new state to the planner. As keepalived does, it mails about every
// change of a checker, with the real server's state in the subject.
func (b *Balancer) changed(a *checks.Changed) {
	s := &b.slots[a.Checker]
	vs, real := b.names(s.owner)
	model := b.model(a.Checker)
	if a.Up != a.Was || a.First {
		b.log.Info(changeText(model.Kind, real, a)+"check changed", "vs", vs, "rs", real, "check", b.kind(a.Checker), "up", a.Up, "first", a.First, "attempts", a.Attempts, "reason", a.Reason)
		b.saver.touch()
	}
	if a.Up != a.Was {
		b.opt.Event(phrase.Either(a.Up, reasoncode.CheckPassed, reasoncode.CheckFailed), real, fmt.Sprintf("%s of %s %s%s", b.kind(a.Checker), vs, phrase.Either(a.Up, "succeeded", "failed"), because(a.Reason)))
	}
	before := b.planner.Alive(s.id)
	b.settle(a)
	if text := mailText(model, a); text != "" && b.plan.made.Virtual[s.owner.vs].Model.RealServers[s.owner.real].SMTPAlert {
		after := b.planner.Alive(s.id)
		if before != after || !b.plan.setup.NoMails {
			b.table.after(func() { b.opt.Mail(mail.RealServer(b.plan.setup.RouterID, real, vs, after, text)) })
		}
	}
}

// changeText returns keepalived's log prefix for a failed server (check_tcp.c, check_http.c), which
// people search for.
func changeText(kind config.CheckerKind, real string, a *checks.Changed) string {
	if a.Up || !a.Was {
		return ""
	}
	word := string(kind)
	if kind == config.CheckHTTP || kind == config.CheckSSL {
		word = "HTTP_CHECK"
	}
	return fmt.Sprintf("%s on service %s failed: ", word, real)
}

// weightOf converts a checker's weight for the planner. A result without a weight resets the
// previous one.
func weightOf(a *checks.Changed) lvs.Weight {
	switch {
	case !a.Up || a.Weight.Mode == checks.WeightNone:
		return lvs.Weight{Kind: lvs.WeightReset}
	case a.Weight.Mode == checks.WeightSet:
		return lvs.Weight{Kind: lvs.WeightSet, N: int64(a.Weight.Value)}
	}
	return lvs.Weight{Kind: lvs.WeightAdd, N: int64(a.Weight.Value)}
}

// mailNames are the checkers' names in keepalived's mails. It sends none about other kinds.
var mailNames = map[config.CheckerKind]string{
	config.CheckTCP: "TCP CHECK", config.CheckUDP: "UDP CHECK", config.CheckPing: "ICMP CHECK", config.CheckDNS: "DNS_CHECK:",
	config.CheckHTTP: "CHECK", config.CheckSSL: "CHECK", config.CheckSMTP: "CHECK", config.CheckMisc: "MISC CHECK", config.CheckBFD: "BFD CHECK",
}

// mailText returns keepalived's mail text for a checker, or "" if it sends none. A MISC_CHECK also
// mails its first result.
func mailText(c *config.Checker, a *checks.Changed) string {
	name, word, more := mailNames[c.Kind], phrase.Either(a.Up, "succeed", "failed"), ""
	if name == "" || a.Up == a.Was && !(c.Kind == config.CheckMisc && a.First) {
		return ""
	}
	switch c.Kind {
	case config.CheckHTTP, config.CheckSSL:
		more = phrase.Either(a.Up, "", " : HTTP request failed")
	case config.CheckSMTP:
		more = phrase.Either(a.Up || a.Reason == "", "", " : "+a.Reason)
	case config.CheckMisc:
		word = phrase.Either(a.Up, "succeeded", phrase.Either(a.ScriptTimedOut, "timed out", word))
	case config.CheckBFD:
		name, word = name+" "+c.Name, phrase.Either(a.Up, "succeeded", word)
	default:
	}
	return name + " " + word + " on service" + more
}

// act carries out the planner's actions. Scripts, FIFO lines and mails wait for the kernel update.
func (b *Balancer) act(actions []lvs.Action) {
	b.moved = true
	for _, a := range actions {
		switch a := a.(type) {
		case lvs.Kernel:
			b.drifted(&a)
			b.table.enqueue(a.Ops)
		case lvs.RealChanged:
			b.realChanged(&a)
		case lvs.QuorumChanged:
			b.quorumChanged(&a)
		case lvs.WeightChanged:
			b.weightChanged(&a)
		case lvs.SyncDaemons:
			b.syncer.request(a)
		}
	}
}

// drifted reports that another program has changed the IPVS table.
func (b *Balancer) drifted(a *lvs.Kernel) {
	if a.Drift == 0 {
		return
	}
	b.repairs += uint64(a.Drift)
	first := a.Ops[0].String()
	b.log.Warn("another program changed the IPVS table, restoring it", "entries", a.Drift, "first", first)
	b.opt.Event(reasoncode.IPVSRestored, "", fmt.Sprintf("another program changed the IPVS table: %d entries restored, ipvsadm %s", a.Drift, first))
}

// found is a server of the active or the previous plan.
type found struct {
	v       *translate.Virtual
	vs      *lvs.VirtualServer
	scripts *virtual
	real    int
	plan    *Plan
}

// find looks a virtual server up, and one of its real servers if real is valid.
func (b *Balancer) find(id string, real netip.AddrPort) (f found, ok bool) {
	for _, p := range []*Plan{b.plan, b.previous} {
		if p == nil {
			continue
		}
		n, known := p.byID[id]
		if !known {
			continue
		}
		f = found{v: &p.made.Virtual[n], vs: &p.made.Config.VirtualServers[n], scripts: &p.virtual[n], plan: p}
		if !real.IsValid() {
			return f, true
		}
		for f.real = range f.vs.Reals {
			if f.vs.Reals[f.real].ID() == real {
				return f, true
			}
		}
	}
	return found{}, false
}

func because(reason string) string {
	if reason == "" {
		return ""
	}
	return ": " + reason
}

// reasons describes the causes of a change other than a checker.
var reasons = map[lvs.Cause]string{
	lvs.AtStart: "the start", lvs.ByReload: "the new configuration", lvs.Removed: "removed from the configuration",
	lvs.Stopping: "the daemon is stopping", lvs.ByDrain: "an operator drained or undrained a real server",
}

// reason describes the cause of a change.
func (b *Balancer) reason(c lvs.Cause) string {
	text := reasons[c]
	if text == "" && b.cause.active {
		text = b.kind(b.cause.number) + because(b.cause.reason)
	}
	return text
}

func (b *Balancer) realChanged(a *lvs.RealChanged) {
	f, ok := b.find(a.VS, a.Real)
	if !ok {
		return
	}
	model := f.v.Model.RealServers[f.real]
	vs, rs := f.v.Name, f.realName()
	s := f.scripts.reals[f.real]
	change := notify.Server{Real: rs, Virtual: vs, Up: a.Up, Script: phrase.Either(a.Up, s.up, s.down)}
	reason := b.reason(a.Cause)
	if a.Cause != lvs.FirstResult {
		staysInTable := f.vs.Reals[f.real].Inhibit || b.drains.planned[lvs.Drain{VS: a.VS, Real: a.Real, On: true}] != nil
		b.log.Info(poolText(rs, vs, a.Up, staysInTable && a.Cause == lvs.ByChecker), "reason", reason)
		b.opt.Event(phrase.Either(a.Up, reasoncode.RealServerUp, reasoncode.RealServerDown), rs, fmt.Sprintf("%s in %s%s", phrase.Either(a.Up, "UP", "DOWN"), vs, because(reason)))
	}
	router := f.plan.setup.RouterID
	b.table.after(func() {
		b.opt.Tell(change)
		if (a.Cause == lvs.Removed || a.Cause == lvs.Stopping) && model.SMTPAlert {
			b.opt.Mail(mail.RealServer(router, rs, vs, false, phrase.Either(a.Cause == lvs.Stopping, "Shutting down", "Removing")))
		}
	})
}

func (f *found) realName() string { return f.v.RealName(&f.vs.Reals[f.real]) }

func (b *Balancer) weightChanged(a *lvs.WeightChanged) {
	f, ok := b.find(a.VS, a.Real)
	if !ok {
		return
	}
	rs, vs := f.realName(), f.v.Name
	b.log.Info(fmt.Sprintf("Changing weight from %d to %d for %s service %s of VS %s", a.From, a.To, phrase.Either(a.Alive, "active", "inactive"), rs, vs), "reason", b.reason(lvs.ByWeight))
	b.opt.Event(reasoncode.WeightChanged, rs, fmt.Sprintf("weight %d, was %d, in %s%s", a.To, a.From, vs, because(b.reason(lvs.ByWeight))))
}

func (b *Balancer) quorumChanged(a *lvs.QuorumChanged) {
	f, ok := b.find(a.VS, netip.AddrPort{})
	if !ok {
		return
	}
	change := notify.Server{Virtual: f.v.Name, Up: a.Up, Script: phrase.Either(a.Up, f.scripts.quorumUp, f.scripts.quorumDown)}
	text := quorumText(a, true)
	b.log.Info(quorumText(a, false)+" for VS "+f.v.Name, "reason", b.reason(a.Cause))
	if a.Sorry && f.vs.Sorry != nil {
		b.log.Info(sorryText(&f, !a.Up))
	}
	b.opt.Event(phrase.Either(a.Up, reasoncode.VirtualServerUp, reasoncode.VirtualServerDown), f.v.Name, phrase.Either(a.Up, "UP", "DOWN")+": "+text+because(b.reason(a.Cause)))
	router := f.plan.setup.RouterID
	b.table.after(func() {
		b.opt.Tell(change)
		if f.v.Model.SMTPAlert {
			b.opt.Mail(mail.VirtualServer(router, f.v.Name, a.Up, text))
		}
	})
}

// poolText returns keepalived's log line for a real server. An inhibited one stays in the table.
func poolText(rs, vs string, up, inhibited bool) string {
	word, to := pooled(up, inhibited)
	return fmt.Sprintf("%s service %s %s VS %s", word, rs, phrase.Either(inhibited, "of", to), vs)
}

func pooled(in, inhibited bool) (word, to string) {
	return phrase.Either(inhibited, phrase.Either(in, "Enabling", "Disabling"), phrase.Either(in, "Adding", "Removing")), phrase.Either(in, "to", "from")
}

// sorryText returns keepalived's log line for a sorry server.
func sorryText(f *found, in bool) string {
	s := f.vs.Sorry
	word, to := pooled(in, s.Inhibit)
	return fmt.Sprintf("%s sorry server %s %s VS %s", word, f.v.RealName(&lvs.Real{Addr: s.Addr, Port: s.Port}), to, f.v.Name)
}

// quorumText returns keepalived's mail text or log line. Its mails show a plus even if the
// hysteresis is subtracted.
func quorumText(a *lvs.QuorumChanged, mailed bool) string {
	word := phrase.Either(a.Up, "Gained quorum", "Lost quorum")
	switch {
	case a.Cause == lvs.Stopping:
		return "Shutting down"
	case (a.Cause == lvs.AtStart || a.Cause == lvs.ByReload) && (mailed || !a.Up):
		word = "Starting with quorum " + phrase.Either(a.Up, "up", "down")
	}
	format := phrase.Either(mailed || a.Up, "%s %d+%d=%d <= %d", "%s %d-%d=%d > %d")
	return fmt.Sprintf(format, word, a.Quorum, a.Hysteresis, a.Threshold, a.Weight)
}
